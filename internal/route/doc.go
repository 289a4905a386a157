// Package route delivers a request for a queue or topic to the shard, the replica set and the node that can execute it. The front
// ends call it: Router implements frontend.Unguarded.
//
//	front end ─► Start ─► Table: queue ─► shard ─► set
//	               │
//	               └─► leaderRequest ─┬─► Local: this node's replica
//	                        ▲         └─► Remote ═══► Serve on the other node ─► its Local
//	                        │
//	                   package search decides which node to ask, what an answer means, and when to give up
//
// The format that Routers use with each other is in wire.go.
//
// Clients never see a "not the leader" error: a leaderRequest follows leader hints and waits for an election to end. A request that
// may have been executed is repeated only if it is idempotent, see api.Request.Repeatable. A request without an answer is neither
// repeated nor given up before it has expired, so that it cannot take effect afterwards: see DESIGN.md.
//
// The Table is this node's copy of the metadata and may be stale. If a queue is not in the table, the router looks again after
// Meta.Sync. If a set does not have a shard that the synchronized table lists, the router opens the shard. It never does the
// reverse: a queue or shard is not deleted merely because the metadata does not list it.
//
// A set refuses requests for a shard that a relocation has taken from it. A retrier then repeats the request where package layout
// says. Long polls of a queue with several shards wait at the node that received them (poll.go, poll_group.go).
//
// With two linked sites, a node asks the set at its own site first. If that set refuses because the other site is active, the
// request goes over the link to the same shard there (other_site.go). The other site never forwards it back.
//
// A subscription has one shard, on the set of its topic. The shard is opened before Subscribe returns, because a publish reaches
// only the subscriptions that the set knows.
//
// A Router's only state is its guesses about leaders and empty shards, and the waiting requests. It depends on neither Raft nor the
// engine; package node connects them.
package route
