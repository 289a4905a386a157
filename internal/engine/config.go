package engine

import (
	"cmp"
	"log/slog"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Config holds the settings and dependencies of a Machine.
type Config struct {
	Set    api.SetID
	Node   api.NodeID
	Logger *slog.Logger

	// FS and Dir locate the files of the references, and Refs holds their options.
	FS   vfs.FS
	Dir  string
	Refs msgindex.Options

	// Messages reads messages from this replica's files. It calls got for each, in any order, with the index in refs and the message
	// or an error. It should read neighbours in one entry together. store.ErrMessageNotFound means that no file has the message.
	// Messages is called from any goroutine.
	Messages func(refs []store.Ref, got func(i int, msg store.Message, err error))
	// Fetch asks the other replicas for messages that this replica cannot read, and stores those it gets. It calls done
	// on the loop with these messages. The error is maintain.ErrLost if no replica has the remaining ones; any other
	// error means that this could not be determined now.
	Fetch func(refs []store.Ref, done func(got []store.Message, err error))
	// RepairRefs repairs the damaged references of positions [lo, hi) with data from the other replicas, through
	// Machine.RepairRefs or Machine.SalvageRefs. It calls done on the loop, with maintain.ErrLost if the references
	// that are still unreadable are lost. Nil: repair is not possible.
	RepairRefs func(key msgindex.Key, lo, hi uint64, done func(error))
	// Go runs work on another goroutine, and afterwards runs then on the loop. It never runs then before Go has returned, and not at
	// all if the loop has ended.
	Go func(work, then func())
	// Exec runs call on the loop and waits for it. It returns false if the loop has ended.
	Exec func(call func()) bool

	// Traces stores the events of messages. Holders returns a function that tells the leader which nodes had an entry at the time of
	// the call to Holders. A machine that serves no requests needs neither.
	Traces  *trace.Index
	Holders func() func(index uint64) []api.NodeID

	// Instant reads the clock of api.Request.Expires. A machine that serves no requests of other nodes does not need it.
	Instant func() time.Time

	// YieldCPU is called between the steps of a search, to leave the processors to other work. It may be nil.
	YieldCPU func()
	// RunSearch calls match, which searches this many bytes of messages, when the node can spare a processor. It may be nil.
	RunSearch func(bytes int, match func())
	// ReplayReaders is how many pages of replays the set reads at a time. It is raised to minReplayReaders.
	ReplayReaders int
	// ReplayBudget limits the replays into queues. Nil: they stop only at a full disk.
	ReplayBudget ReplayBudget
	// ReportBudget limits the reconciliation report. Nil: it stops only at a full disk.
	ReportBudget ReportBudget
	// Reads limits the bytes that the replicas of a node read at a time; see NewReadLimit. It may be nil.
	Reads *semaphore.Weighted

	// Read is the barrier for a linearizable read. It calls done on the loop when everything committed before the call is applied,
	// or with an error.
	Read func(done func(err error))
	// TransfersPending is called on the leader when a shard has messages waiting for its dead-letter queue, or when an outbox of a topic has
	// messages for its queue. topic is 0 unless the shard is such an outbox. The calls for all outboxes that one entry has filled
	// are consecutive. TransfersPending must not block.
	TransfersPending func(shard, topic api.ShardID)
	// OnJob is called on the leader for a shard with a running job: when the replica becomes leader, and after each entry that
	// touches the shard. It must not block. Nil: jobs are not run.
	OnJob func(shard api.ShardID)
	// JobWaitReason returns api.JobStatus.WaitReason for a running job. It must not block, and may be nil.
	JobWaitReason func(shard api.ShardID) string
	// OnBacklogRefusal is called when the leader refuses a request that it cannot commit in time. It may be nil.
	OnBacklogRefusal func()
	// EntryLimit is set.Replica.EntryLimit. Nil: no link limits the size of entries.
	EntryLimit func(waiting int) int
	// QueueName returns the name of a queue or subscription for log lines. If it is nil or returns "", the id is logged instead.
	QueueName func(api.QueueID) string
	// SharedLevel returns the feature level that this cluster and its linked site both have. Nil: there is no other site.
	SharedLevel func() api.SharedLevel
	// SequenceNumbersFrom returns the time, in Unix milliseconds, before which messages have no api.Message.Order. It
	// returns 0 while the node's metadata is too old to have that time, and then no message has one. Nil: all have one.
	SequenceNumbersFrom func() int64
	// ListedOnlyAtOtherSite reports whether a subscription's shard has arrived from the other site without its record.
	// Nil: there is no other site.
	ListedOnlyAtOtherSite func(api.ShardID) bool
	// Link connects to the other site. Nil: there is none, and mirrored units behave as if the other site never answered.
	Link Link

	// Memory is the budget of the node. Nil: there is no limit.
	Memory *Memory

	// MinFoldLanes is the number of fully deleted delayed lanes from which a shard folds them. 0 means minFoldLanes.
	MinFoldLanes int
	// TurnThreshold is how many messages a shard's consumers must handle in one entry before its sends take turns with them. 0 means
	// turnThreshold.
	TurnThreshold int64
	// MaxRate is the maximum number of messages that the leader stores per second. 0 means no limit.
	MaxRate int
	// IndexOffset is datadir.Identity.IndexOffset. The log has begun there, so those indexes were not skipped.
	IndexOffset uint64
	// ExportBytes is the approximate size of one Export reply or replication request. 0 means exportBytes.
	ExportBytes int
	// PageRanges is the number of ranges or lanes on one page of what a mirror or a copy has. 0 means pageRanges.
	PageRanges int
	// FewReportEntries is the number of open entries up to which the report needs no room. 0 means fewMessages.
	FewReportEntries int64
	// NoDowntime makes gaps in the log count for retention, so that the leader also needs no keepalive entries. It is for a test server,
	// whose clock jumps.
	NoDowntime bool
	// ClusterTime makes replies show cluster time instead of wall-clock time. It is for test checkers that know only cluster time.
	ClusterTime bool
}

// queueName returns the name of a queue, or else its id, in the form that CLI commands accept.
func (c *Config) queueName(id api.QueueID) string { return cmp.Or(c.knownName(id), id.String()) }

// knownName returns the name of a queue or subscription, or "" if it is unknown.
func (c *Config) knownName(id api.QueueID) string {
	if c.QueueName == nil {
		return ""
	}
	return c.QueueName(id)
}

// messageID returns the id of a message that was first stored on this set.
func (c *Config) messageID(ref store.Ref) api.MsgID { return api.NewMsgID(c.Set, ref.Index, ref.Slot) }

func (c *Config) minFoldLanes() int { return cmp.Or(c.MinFoldLanes, minFoldLanes) }

func (c *Config) turnThreshold() int64 { return cmp.Or(c.TurnThreshold, turnThreshold) }

func (c *Config) pageRanges() int { return cmp.Or(c.PageRanges, pageRanges) }

func (c *Config) exportBytes() int { return cmp.Or(c.ExportBytes, exportBytes) }
