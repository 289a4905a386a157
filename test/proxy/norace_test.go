//go:build !race

package proxy

// The tests of this package run other processes, in which the race detector sees nothing.
// Because this file exists, make race leaves the package out: see tools/packages.sh.
