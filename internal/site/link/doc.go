// Package link connects the nodes of two sites, and carries calls and replication requests between them. It does not interpret the
// payloads. Package site creates one Link per node, and registers a Handler for each Service.
//
// Each node calls one node of the other site, whichever responds first. It changes to another node when that one fails, stops
// responding or reports that it is unhealthy. The connections to that node form a session. A session has several independent
// channels, each with its own connections, so that traffic on one channel never delays another.
//
//	Start ──► channel: compress, split into numbered frames ══ TLS ══► reorder, drop duplicates ──► Handler
//
// A session ends as a whole when one of its connections does. The link never retries a call that may have been served, because only
// the caller knows whether a retry is safe. A call may have an expiry time, after which it is not served (expiry.go).
//
// Both ends of a connection prove in TLS 1.3 that they have a key derived from the pair's secret and their cluster id (keys.go).
// Before the sites are linked, the same port accepts the join call of an invited cluster (invitation.go).
package link
