// Package backup copies a running cluster to a destination outside it (Create), checks such a copy (Verify), and builds a node's
// data directory from it (Restore). The cmq backup commands call it, with the admin address of any node as the Source and a
// directory or an S3 bucket as the Destination. The backup logic depends only on these two interfaces.
//
// # What is copied
//
// Replicas request data from each other by logical address: a snapshot by its log index, entries by index, and messages by (index,
// slot). A backup sends the same requests to the leader of each replica set. So it does not matter which node was the leader during
// the last backup, and the files on the nodes may change during the run. Messages never change, so those in an earlier backup can
// always be reused.
//
// The leader lists the messages to copy (package copylist). Create stores snapshots, files, entries and messages without
// parsing them, so it also works at later feature levels. New data for a restore must therefore be in one of these.
//
//	generations/000007.json       the manifest of a generation (a complete backup), which lists its objects
//	after-000007/generations/…    the manifests of partial generations (partial.go)
//	backup.json                   a copy of the newest manifest; the only one that release 0.2.0 reads and writes
//	backup.lock, locks/…          the writer's lock, in a directory (lock.go) and in a bucket (lease.go)
//	unfinished.json               the messages that an incomplete run has stored; the next run reuses them
//	set-001/image-…               the snapshot of the set's state machine at Index ("image" is the released name)
//	set-001/refs-…                the snapshot's reference files
//	set-001/log-…                 the entries after Index, up to End
//	set-001/messages-…            the messages that the snapshot refers to
//
// Log and message objects contain the leader's responses as they were received (see package transport), each prefixed with its
// length (u32, little endian). The checksum of every object is in the manifest and is also part of the object's name, so no object
// is ever replaced by different bytes. Generations share objects. encrypted.go describes how an encrypted backup differs.
//
// # Why the next run cannot harm a generation
//
//  1. Only the holder of the lock writes or deletes. Readers take no lock.
//  2. A manifest is written after all its objects were written, or read back without damage.
//  3. Old generations are deleted after the new manifest is durable: first their manifests, then the objects that no other manifest
//     lists.
//
// # Why the copies of all sets are consistent
//
// Each set is copied up to its own last entry, while messages move between sets: dead letters, messages that a topic delivers to
// queues, and messages that jobs move. The source set numbers these transfers and keeps each message until the target set has it.
// The target remembers the highest number that it has accepted. So the copies of two sets are consistent if the target's copy has
// nothing that the source's copy has not yet sent, and the source's copy has forgotten nothing that the target's copy is missing.
//
// No order of asking the sets guarantees this, because messages move in both directions. The backup therefore sets a barrier for the
// few milliseconds in which it reads the last index of every set: the leaders reject transfers, and the senders retry them. A
// transfer that is half done is in both copies. After a restore the source sends it again, and the target recognizes the duplicate.
//
// The barrier also rejects the steps of relocations, and the changes that a relocation sends to a shard's copy. So the sets are
// copied as they were between two steps, and after a restore the relocation continues from there, as it does after any change of
// leaders.
//
// The controller's set is read last, because every queue and relocation that a data set has must be in the metadata. It is read
// before the barrier is lifted, because the metadata must not know of a step that the copies of the data sets are missing. The
// barrier does not stop the creation of a queue or a change of its settings, so the metadata may be ahead of a shard in these. The
// restored controller therefore sends every shard its settings again (meta.State.ResetToSingleNode).
package backup
