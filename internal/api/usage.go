package api

import "time"

// ReportUsage reports a node's disk usage and load to the leader of set 0. Reply: Payload is a list with the Usage of every node.
type ReportUsage struct{ Usage Usage } // with Usage.Node 0: only read the list

// Kind implements Call.
func (*ReportUsage) Kind() Kind { return KindReportUsage }

// Usage is the disk usage and load of a node.
type Usage struct {
	Node      NodeID
	Directory uint64        // id of its data directory
	FreeBytes uint64        `json:"Room"` // free bytes on its disk, excluding the reserve
	Sets      []SetUsage    // the sets that have a replica on the node
	Age       time.Duration // time since the node reported this
}

// SetUsage is the disk usage and load of one replica.
type SetUsage struct {
	Set   SetID
	Bytes uint64 // of its files
	Leads bool
	Rate  uint64   // messages stored, delivered and deleted per second, while it leads
	Load  *SetLoad `json:",omitempty"` // nil if it does not lead, or has not led for long enough

	LacksMessages bool `json:",omitempty"` // the replica waits for messages that a peer may have
}

// SetLoad is what the leader of a data set has measured over some seconds.
type SetLoad struct {
	Span, Age time.Duration // length of the measurement, and time from its end to the report

	Busy       float64       // the fraction of the set's capacity that is in use, from 0 to 1
	Bottleneck Bottleneck    `json:"Bound"` // the resource that Busy refers to
	Sync       time.Duration // typical duration of a synced write
	// Processors is the CPU utilization of the leader's machine by all processes, as a fraction; 0 if it is unknown.
	Processors float64

	// Shards lists the busiest shards, the shards of queues that have several, and sealed shards that have run empty. A topic and
	// its subscriptions count as one shard.
	Shards []ShardLoad
}

// Bottleneck is the resource that limits a set's throughput.
type Bottleneck uint8

// The bottlenecks.
const (
	ByLoop        Bottleneck = iota + 1 // the time of the single goroutine that drives the set
	ByReplication                       // the limit on bytes in flight to the other replicas
	ByDisk                              // the limit on bytes in flight, while they wait for the leader's disk
	ByLimit                             // the configured limit on messages stored per second
)

func (b Bottleneck) String() string { return enumName(b, "loop", "replication", "disk", "limit") }

// ShardLoad is a shard's part of the load of its set.
type ShardLoad struct {
	Shard ShardID
	Epoch uint64 // the queue's epoch, as the leader's node knew it

	Busy float64 // the fraction of the set's capacity that the shard uses, from 0 to 1
	Loop float64 // the fraction of time that the leader's loop spends on the shard
	// Rates per second: requests, stored messages, and bytes written to the log.
	Requests, Messages, Bytes int64

	Backlog int64 `json:"Held"` // ready, locked and delayed messages
	Drained bool  // the shard is sealed and empty, and has lost no message for LossMemory

	// Topic is a topic on this set that feeds the queue, or else the topic that sends it most of its messages. It is 0
	// if there is none. The next fields are set only with it.
	Topic      TopicID `json:",omitempty"`
	TopicBytes int64   `json:",omitempty"` // per second, from that topic
	HeldBytes  int64   `json:",omitempty"` // of all messages in the shard, including prepared ones and dead letters

	// Unchanged is Work.Unchanged per second. Only the shard of a topic has it.
	Unchanged int64 `json:",omitempty"`
}

// Forwarding is the way from the shard of a subscription to a shard of its queue.
type Forwarding struct{ From, To ShardID }

// Work counts the requests that a leader received for a shard.
type Work struct {
	Requests int64
	Stored   int64 // messages
	Handles  int64 // receipt handles that were deleted, released or changed
	Bytes    int64 // approximate bytes written to the log

	// Unchanged counts the published messages that a subscription of FormatSNSRaw need not convert, so that a queue on
	// the topic's set can refer to them.
	Unchanged int64
}

// Plus is the sum of both.
func (w Work) Plus(o Work) Work {
	return Work{
		Requests: w.Requests + o.Requests, Stored: w.Stored + o.Stored, Handles: w.Handles + o.Handles,
		Bytes: w.Bytes + o.Bytes, Unchanged: w.Unchanged + o.Unchanged,
	}
}
