//go:build !race

package lint

// The tests of this package run in a single goroutine, where the race detector finds nothing.
// Because this file exists, make race leaves the package out: see tools/packages.sh.
