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
