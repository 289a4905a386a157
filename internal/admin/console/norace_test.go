//go:build !race

package console_test

// The tests of this package spend their time in nodes, which the tests of test/scenarios already run with the race detector.
// Because this file exists, make race leaves the package out: see tools/packages.sh.
