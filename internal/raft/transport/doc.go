// Package transport manages the connections between nodes. It carries set.Message values between replicas without a delivery
// guarantee, and calls (a request and its reply) between nodes. It knows nothing about the state of sets or queues. Package node
// creates one Transport and gives it a Handler.
//
// A node dials every peer and sends on the connections that it dialled. It receives on the connections that the peer dialled. There
// are three connections in each direction, so that a heartbeat or a small call never waits behind megabytes of data:
//
//	control   Raft's heartbeats, votes and acknowledgements; fetch requests and status responses; digests
//	bulk      MsgApp, MsgSnap and fetched data. An empty MsgApp goes here too: if it overtook
//	          one with entries, the follower would reject it and the leader would start probing.
//	call      requests of package route; replies return on the same connection
//
// A fourth connection is opened on demand for control calls (control_calls.go). DESIGN.md has the rules for full links.
//
// The flow of data:
//
//	Send ──► queue ─► writer ═══ control, bulk ═══► reader ──► Handler.Receive
//	Start ─► queue ─► writer ═══════ call ════════► reader ──► Handler.Call
//	  ▲                                                              │
//	  └── pending calls ◄─ reader ◄═══ same connection ═══ writer ◄──┘
//
// Both nodes send pings, so a peer that disappears without closing its connections is detected within Config.IdleTimeout. A caller
// that cannot wait that long checks SilentFor and calls AbortCalls. The connections then stay open, because the peer may only be
// busy. A connection with invalid data (a bad checksum or length, or a message that does not parse) is closed and dialled again.
//
// Pings are small, so they do not prove that data gets through. stalls.go detects a bulk or call connection that delivers nothing.
//
// Before an orderly stop, Drain ends the calls without an unknown outcome (drain.go).
package transport
