// Package engine is the state machine of a data set (one Raft group) as the Raft driver sees it. On the leader it turns requests
// into log entries, and committed entries into replies. Package node creates one Machine per replica, and other goroutines reach it
// through a Service. The goroutine that drives the replica is called the loop.
//
// Package core/broker alone decides what a command does to a queue. This package adds the state that is local to one replica: which
// requests wait for which entry, which long polls are parked, where the messages are stored (the references, see store/msgindex),
// and the leader's housekeeping (retention, dead letters), which it logs as commands.
//
//	Submit ──► queue ──► NextEntry ──► raft ──► Apply ──► broker ──► Result ──► ReadBodies
//	   │         ▲
//	   ▼         │ a send, an expired lock or an ended delay makes a message ready
//	 parked polls
//
// The loop never waits for a disk. A reply leaves the loop with message positions, and another goroutine reads the messages. Send
// times that are not in memory are also read on another goroutine, while the requests that need them wait. A snapshot is started
// without delay, encoded in steps between entries, and written to disk by a maintain.SnapshotJob.
//
// A message that this replica cannot read is fetched from another replica. If no replica has it, the leader deletes it through the
// log and reports that: see ReadRepair.
//
// Queries about prepared messages are delivered like messages. A front end that can pass queries on to producers parks a call, and
// the leader logs a query when it is due and such a call is waiting: see queryState.
//
// A placement unit is a shard of a queue, or a topic with its subscriptions. When a unit is relocated, the old set exports it
// through a feed (feed.go and package seed), and the new set applies the exported changes (handover.go and package incoming).
//
// A unit that has a mirror at another site sends its changes there through a stream (package mirroring), and its replies may wait
// for the mirror's ack (mirror_guard.go). The mirror's set applies the changes (mirror.go and package incoming).
//
// Nothing is proposed for a poll that would return no message. A parked poll is queued directly after the send that wakes it, so
// both go into one entry. Consumers of stored messages have priority over sends (turn.go).
//
// DESIGN.md lists the parts of a Machine, the state that each part owns, and the invariants.
package engine
