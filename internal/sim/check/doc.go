// Package check verifies a history: all requests that the clients of a cluster sent, and the replies that they got. It uses nothing
// but the history, so the same rules serve the simulator and the end-to-end tests of a live cluster.
//
// A History is a list of operations. Each Op has a call time and a return time from a single clock, and one of three outcomes, as in
// Jepsen: OK (it took effect), Fail (it did not take effect and never will) or Info (unknown). Check returns a Report of the
// violations of these rules. The rules of queues have numbers up to I24, of which only those that can be decided from outside are
// checked:
//
//	I1  no acknowledged message is lost       I2  no message is invented or damaged
//	I3  a failed send is never delivered      I4  ids are unique and increase
//	I5  a lock excludes other consumers       I6  only the current handle is accepted
//	I7  a delete is final                     I8  dequeue counts increase
//	I9  no message is in two queues           I10 a delay never ends early
//	I11 an idle queue has no locks or delays  I12 a rewind restores the messages it covers
//	I14 an idle queue's counts are exact      I24 retention ends neither early nor late
//
// Transactions (transactions.go):
//
//	T1 no undecided message is delivered
//	T2 no rolled-back message is delivered, and no message is decided twice
//	T3 no undecided message is lost
//	T4 a remembered decision is the one that was applied
//
// A delete by receipt (receipts.go) may also use an earlier delivery of an unlocked message; I6 and I7 allow for that.
//
// Purges (purge.go):
//
//	E1 a purge removes the messages that the queue had when it began
//
// Producer sessions:
//
//	S1 a send is stored once, however often it is retried
//
// Relocated queues (order.go):
//
//	R1 the handles of a shard ordinal increase
//	R2 an ordered queue keeps its order
//
// Groups (groups.go), backoff (backoff.go) and deduplication (dedup.go):
//
//	G1 a FIFO group has one consumer at a time   G2 a FIFO group keeps its order
//	G3 no group exceeds its limit                B1 no retry comes before the end of its pause
//	G5 a message keeps its sequence number, and the numbers rise within a FIFO group
//	U1 an id stores one message in its window    U2 a new or expired id suppresses no message
//
// Changes of a delay (change_delay.go):
//
//	C1 a cancelled message is not delivered      C2 a new delay is kept
//	C3 a delayed message is found by its id
//
// Changes of a message by its id, and pauses (change_message.go):
//
//	M1 a removed message is not delivered        M2 only force takes a message from its consumer
//	M3 that consumer's handle is refused         M4 a paused queue delivers nothing
//
// Ages (ages.go), which leave out the pauses at level 10, also for I1:
//
//	A1 no message is dead-lettered before the end of its time to live
//
// G2 and G5 follow a group into a FIFO queue that gets its dead letters or moved messages, and into a restored cluster (group_paths.go).
// G4, that no long poll ends empty while a group is ready, cannot be decided from outside, because a deposed leader may answer a poll.
// The simulator's oracle checks it.
//
// Peeks (peek.go), which change nothing:
//
//	L1 a message shown as live is not deleted    L2 a message shown as ready is not locked
//	L3 a message shown as deleted is deleted     L4 a message shown as prepared is not decided
//
// Topics (topics.go):
//
//	P1 a publish that matches a subscription is not rejected
//	P2 a publish that matches no subscription is rejected, unless it allows unmatched messages
//	P3 a message of a FIFO topic has one sequence number, which is above those of the messages that were acknowledged before it
//	P4 a publish that reports unmatched messages gives the id 0 to exactly those
//
// Deliveries to endpoints (push.go):
//
//	D1 a message counted as delivered was delivered   D2 the endpoint gets the right attempt number
//	D3 the retry schedule is kept                     D4 the outcome of an attempt is recorded
//	D5 an ordered subscription keeps its order
//
// Loss is checked only if the history ends with a drain (PhaseDrain), in which every queue is received from and deleted from until
// it is empty. Without a drain, only the observed deliveries are checked. The time is linear in the length of the history, except
// for sorting.
package check
