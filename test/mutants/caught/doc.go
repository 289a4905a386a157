// Package caught checks that the tests and the simulator catch the deliberate bugs of package mutants. Run: make mutants
package caught
