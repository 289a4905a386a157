// Package notice tells the user of a command which messages a change of settings endangers. A notice never makes the
// command fail: if the key may not read what the notice needs, the notice says less. A loss is different: the
// command must get a confirmation for it, and what cannot be read counts as a loss.
package notice
