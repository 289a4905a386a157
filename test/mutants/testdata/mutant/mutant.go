// Package mutant selects the deliberate bug of a process. Only patched files import it.
package mutant

import "os"

var selected = os.Getenv("CMQ_MUTANT")

// On reports whether the bug is enabled. It replaces the word mutated in a patch.
func On(name string) bool { return name == selected }

// If lets a patch replace a part of an expression.
func If[T any](mutated bool, wrong, right T) T {
	if mutated {
		return wrong
	}
	return right
}

// OldRelease is true while the simulator runs a node of the previous release, which cannot have bugs that use a newer feature level.
var OldRelease bool

// RunAs sets OldRelease until restore is called. The simulator has only one thread.
func RunAs(oldRelease bool) (restore func()) {
	before := OldRelease
	OldRelease = oldRelease
	return func() { OldRelease = before }
}
