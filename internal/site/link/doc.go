// Package link connects the nodes of two sites, and carries calls and shipments between them. It knows nothing of what they mean.
//
// Each node calls one node of the other site, whichever answers first, and turns to another when that one fails, falls silent or says that it is of
// no use. What it has with that node is a session: a bundle of connections for each way, so that nothing waits behind what goes another way.
//
//	Start ──► way ──► bundle: compress, cut into numbered frames ══ TLS ══► put in order, drop doubles ──► Handler
//
// A session ends as a whole when one of its connections does, and nothing is ever sent again: who calls knows whether that would do harm.
//
// Both sides of a connection prove in TLS 1.3 that they have a key which comes from the secret of the pair and the id of their cluster (keys.go).
// Before there is a pair, the same port takes the call of a cluster that was invited (invitation.go).
package link
