// Package notice tells the user of a command which messages a change of settings endangers. A notice never makes the
// command fail: if the key may not read what the notice needs, the notice says less.
package notice
