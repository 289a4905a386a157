// Package mutants checks that the named tests catch the deliberate bugs of internal/base/mutant. Run: make mutants
package mutants
