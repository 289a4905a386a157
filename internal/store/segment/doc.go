// Package segment stores the Raft log of one replica in segment files. The log is also the message store: it holds every message
// body exactly once. Entries are appended at the end, read by index, and dropped from the front one segment at a time.
//
// The main type is Log. The package knows nothing about consensus. The caller (package set, through package store) decides which
// entries exist, conflict or are committed. The package guarantees three things:
//
//  1. Append with sync returns nil only when the bytes are on disk.
//  2. Synced data is either read back unchanged or reported as a *DamageError.
//  3. A batch that was not synced is either complete or absent after a crash.
//
// # Files of a directory
//
//	0000000007.seg      one segment: header, batches and, when it is full, a footer
//	0000000008.seg      the spare: the next segment, preallocated so that a full disk shows early
//	hardstate           the hard state file: term, vote and the first live segment, in two slots
//	*.seg.tmp           being created; not part of the log
//
// # Segment file
//
//	0     identity, 64 bytes, durable before the file gets its name      (format.go: header)
//	512   begin block, 64 bytes, written together with the first batch   (format.go: begin)
//	4096  batch, batch, …                                                (format.go: record, commit)
//	      [FOOTER COMMIT] once the segment is sealed; the file ends here  (footer.go)
//	      zeros up to the preallocated size until it is sealed
//
// A batch is what one Append wrote:
//
//	[TRUNCATE] ENTRY* COMMIT
//
// Numbers are little endian. Records start at multiples of 8. A COMMIT record only ends a batch; it does not mean that Raft has
// committed the entries.
//
// # Sync watermarks
//
// Each COMMIT records a sync watermark: the offset up to which the segment had been synced when the batch was built. The begin block
// records the offset at which the previous segment ends, which had been synced too. At a restart, unreadable bytes below any
// watermark are damage. Unreadable bytes above all watermarks are a torn write and are dropped. See DESIGN.md in package store.
//
// # Concurrency
//
// Only one goroutine, the appending goroutine, may call Append and Close. Any goroutine may call the reading methods at
// the same time.
package segment
