// Package cli tests whole command lines against a fake service or real nodes. The commands run in the test's process,
// and some start other programs or receive signals.
package cli
