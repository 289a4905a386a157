// Package tier gives a test its size in each tier of tests. docs/develop/testing.md describes the tiers.
package tier

import "testing"

// Size returns short under go test -short, which make test uses, and full otherwise. Use it for the number of seeds, repetitions or items,
// and never to leave out an assertion. Call it only in _test.go files, because tools/packages.sh searches only those for shortened tests.
func Size[T any](short, full T) T {
	if testing.Short() {
		return short
	}
	return full
}
