package msgindex

import "iter"

// Key identifies one lane of one shard.
type Key struct {
	Shard uint64
	Lane  int64 // due time in milliseconds, 0 for the main sequence
}

// Ref says where a message is stored and when it was sent.
type Ref struct {
	Index uint64
	Slot  uint16
	Time  int64  // Unix milliseconds, cluster time
	Bytes uint32 // the message's size, averaged over its run
}

// Run is N messages with consecutive positions, stored in consecutive slots of one entry.
type Run struct {
	Seq, Index uint64
	Time       int64
	Bytes      uint32 // total size of the messages
	Slot, N    uint16
}

// File describes a complete and durable reference file.
type File struct {
	Name string // in the directory
	Size int64
	CRC  uint32 // CRC32C of all bytes
}

// Options identify the owner of the references and limit their memory use.
type Options struct {
	Cluster uint64
	Set     uint16
	// CacheBytes limits the cache of chunks and blocks read from disk. The default is 16 MiB and the minimum 4 MiB.
	CacheBytes int64
	// TailBytes limits the total size of the encoded tails of main lanes, which are also part of the snapshot. Above the limit, the
	// longest tails are written as chunks early, if they have at least 64 runs. The default is 16 MiB, about 3 million runs.
	TailBytes int64
	// Go runs read-ahead work on another goroutine. The caller must wait for that goroutine before it closes the file system. If Go
	// is nil, there is no read-ahead.
	Go func(work func())

	// Tests set these to get many chunks and levels from few runs.
	runs       int    // maximum runs in a chunk or block
	inSnapshot uint64 // maximum runs in a level that is kept in memory
}

// Needed describes the references that a Merge must keep. It lists the shards in ascending order and, for each shard, its lanes in
// ascending order with the first position that can still be looked up. Merge drops everything else. It may iterate over a shard's
// lanes twice.
type Needed interface {
	Shards(f func(shard uint64, lanes iter.Seq2[int64, uint64]) error) error
}

// Span is positions [Lo, Hi) of a lane.
type Span struct {
	Lane   int64
	Lo, Hi uint64
}

// Live describes the positions of the messages that may still be delivered. It lists the shards in ascending order and,
// for each shard, its lanes in ascending order. A lane is a sorted list of disjoint spans that is not empty, so a walk
// can search it. The list is valid until the next one is yielded.
type Live interface {
	Shards(f func(shard uint64, lanes iter.Seq[[]Span]) error) error
}
