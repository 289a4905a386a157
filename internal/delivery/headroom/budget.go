// Package headroom tells the replays into queues how much they may copy, so that they leave room for other sends on the
// disks and in the accounts' quotas. Package node creates one Budget, and package engine asks it before each page.
// The reconciliation report uses the same budget of disk space.
//
// Free space and stored messages are measured only every few seconds, and the replays of all nodes use them. So the
// replays of one node may take only a share of the measured room until the next measurement. Far from a limit, that
// share is more than they can copy.
package headroom

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// A margin is the room that replays leave to other sends. The margins are the quota of messages and the disk's soft
	// threshold, divided by these numbers. They are small, because a large replay whose queue has no consumers cannot
	// end inside them.
	quotaMarginShare = 10
	diskMarginShare  = 2
	// A replay that can end by using a part of the margins leaves only the margins divided by this number. Scripts wait
	// for the end of a replay before they start consumers. Messages that keep failing may use that part too.
	finalMarginShare = 4
	// timesStored is how often one disk can have a copy: in the subscription, and in the queue.
	timesStored = 2
	// copyOverhead estimates the bytes that a stored copy needs beside its body and attributes.
	copyOverhead = 100
	// maxWindow bounds api.ReplayRoom.MaxWindow. It is one receive of the largest size.
	maxWindow = 256
	// absentAfter is the age of its report at which a node no longer counts for the majority of a set.
	absentAfter  = 20 * time.Second
	queryTimeout = 2 * time.Second
)

// Measurement is the free bytes of a disk above its soft threshold, or the messages of an account.
type Measurement struct {
	Value int64
	Age   time.Duration
}

// Config is what a Budget needs. Only Do may block.
type Config struct {
	Table func() *meta.Table
	// Disk and Messages return false if there is no measurement yet.
	Disk     func(api.NodeID) (Measurement, bool)
	Messages func(account string) (Measurement, bool)
	// SoftThreshold returns the free bytes below which this node's disk counts as full.
	SoftThreshold func() int64
	// Do executes a request at the leader of a set.
	Do      func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)
	Context context.Context
	Clock   clock.Clock
}

// Budget implements engine.ReplayBudget, engine.ReportBudget and reports.Budget. It is safe for concurrent use.
type Budget struct {
	cfg Config

	mu       sync.Mutex
	disks    map[api.NodeID]ledger // bytes
	accounts map[string]ledger     // messages; only of accounts with a quota
}

// New returns the Budget of a node.
func New(cfg Config) *Budget {
	return &Budget{cfg: cfg, disks: make(map[api.NodeID]ledger), accounts: make(map[string]ledger)}
}

// target is where the copies of one replay are stored.
type target struct {
	sub   *api.Subscription
	queue *api.Queue // nil: it does not exist
	quota int64      // of the queue's account; 0: none
	// maxSize is the larger of the topic's and the queue's maximum message size. The queue's does not limit the copies,
	// and the topic's may have been lowered since they were published.
	maxSize int
	// sets has the topic's set, and then each set of the queue. A set that has both stores each copy twice.
	sets []*api.Set
}

// targetOf returns false if this node does not know the subscription yet.
func targetOf(table *meta.Table, outbox api.ShardID) (to target, known bool) {
	to.sub = table.SubscriptionByShard(outbox)
	if to.sub == nil || table.TopicByID(to.sub.Topic) == nil {
		return to, false
	}
	to.queue = table.QueueOf(to.sub)
	if to.queue != nil {
		to.maxSize = max(table.TopicByID(to.sub.Topic).MaxMsgSize, to.queue.Attributes.MaxMsgSize)
	}
	if a := table.Account(to.sub.Account()); a != nil {
		to.quota = a.Quotas.Backlog
	}
	to.sets = append(to.sets, table.Set(table.TopicByID(to.sub.Topic).Set))
	for i := 0; to.queue != nil && i < len(to.queue.Shards); i++ {
		if set := table.Set(to.queue.Shards[i].Set); !slices.Contains(to.sets[1:], set) {
			to.sets = append(to.sets, set)
		}
	}
	to.sets = slices.DeleteFunc(to.sets, func(s *api.Set) bool { return s == nil })
	return to, true
}

// margins is the room that a replay must leave.
type margins struct {
	messages int64 // of the quota
	bytes    int64 // on each disk, above its soft threshold
}

// Room returns what the replay of a subscription that forwards to a queue may copy now. The replay expects to make
// restCopies more copies, with restBytes in all.
func (b *Budget) Room(outbox api.ShardID, restCopies, restBytes int64) api.ReplayRoom {
	table := b.cfg.Table()
	to, known := targetOf(table, outbox)
	switch {
	case !known:
		return api.ReplayRoom{MaxWindow: 1}
	case to.queue == nil: // the few copies that are read ahead wait in the subscription, or fail
		return api.ReplayRoom{Copies: math.MaxInt64}
	}
	shares := sharesOf(table)
	leave := margins{messages: to.quota / quotaMarginShare, bytes: b.cfg.SoftThreshold() / diskMarginShare}
	final := margins{messages: leave.messages / finalMarginShare, bytes: leave.bytes / finalMarginShare}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.fits(&to, final, restCopies, restBytes) {
		leave = final
	}
	room := b.roomOutside(&to, leave, shares)
	room.MaxWindow = to.maxWindow(final)
	if room.Copies == 0 {
		room.Spare = b.roomOutside(&to, final, shares).Copies
	}
	if to.sub.Push.Paused { // room would not let it continue
		room.WaitsFor = ""
	}
	return room
}

// sharesOf returns the number of shares into which the nodes divide the measured room. Even a single node takes only
// half, because a copy can need more space than it is charged.
func sharesOf(table *meta.Table) int64 { return max(int64(len(table.Nodes())), 2) }

// fits reports whether the rest of a replay fits outside these margins. It reserves nothing, so replays that fit only
// one at a time all proceed, and each stops when the others have left too little for its rest.
func (b *Budget) fits(to *target, leave margins, copies, bytes int64) bool {
	for _, set := range to.sets {
		if room, _ := b.roomOnDisks(set, leave.bytes, 1); room < timesStored*(bytes+copies*copyOverhead) {
			return false
		}
	}
	room, _ := b.roomInQuota(to, leave.messages, 1)
	return room >= copies
}

// roomOutside returns this node's share of the room outside these margins, without MaxWindow and Spare.
func (b *Budget) roomOutside(to *target, leave margins, shares int64) api.ReplayRoom {
	copies, counted := b.roomInQuota(to, leave.messages, shares)
	known := counted
	for _, set := range to.sets {
		bytes, measured := b.roomOnDisks(set, leave.bytes, shares)
		if measured && bytes <= 0 {
			return api.ReplayRoom{WaitsFor: api.ReplayAwaitsDiskSpace}
		}
		known = known && measured
	}
	switch {
	case counted && copies <= 0:
		return api.ReplayRoom{WaitsFor: api.ReplayAwaitsQuota}
	case known:
		return api.ReplayRoom{Copies: uint64(copies)}
	}
	return api.ReplayRoom{}
}

// maxWindow returns api.ReplayRoom.MaxWindow, which takes at most half of each of these margins.
func (to *target) maxWindow(final margins) int64 {
	window := min(maxWindow, final.bytes/2/int64(to.maxSize+copyOverhead))
	if to.quota > 0 {
		window = min(window, final.messages/2)
	}
	return max(window, 1)
}

func (b *Budget) roomInQuota(to *target, margin, shares int64) (messages int64, counted bool) {
	if to.quota <= 0 {
		return math.MaxInt64, true
	}
	account := to.sub.Account()
	stored, counted := b.cfg.Messages(account)
	room := to.quota - margin - stored.Value
	share := (room + shares - 1) / shares // rounded up, so that a replay can use all of the room
	return share - b.accounts[account].unmeasured(b.cfg.Clock.Mono(), stored.Age), counted
}

// roomOnDisks returns the room that a majority of the set's disks still have, because the set refuses sends only when
// no majority has room. Absent nodes are left out, unless all seem absent, as when set 0 collects no reports.
func (b *Budget) roomOnDisks(set *api.Set, margin, shares int64) (bytes int64, measured bool) {
	var present, all []int64
	for _, node := range set.Replicas {
		free, known := b.cfg.Disk(node)
		if !known {
			continue
		}
		room := (free.Value-margin)/shares - b.disks[node].unmeasured(b.cfg.Clock.Mono(), free.Age)
		all = append(all, room)
		if free.Age < absentAfter {
			present = append(present, room)
		}
	}
	if len(present) == 0 {
		present = all
	}
	if len(present) == 0 {
		return 0, false
	}
	slices.Sort(present)
	majority := len(set.Replicas)/2 + 1
	return present[max(len(present)-majority, 0)], true
}

// Reserve charges the copies that a page may make. The caller then calls settle with the page's real size.
func (b *Budget) Reserve(outbox api.ShardID, reserved int) (settle func(copies, bytes int)) {
	to, _ := targetOf(b.cfg.Table(), outbox)
	b.mu.Lock()
	defer b.mu.Unlock()
	messages := new(charge)
	if to.quota > 0 {
		account := to.sub.Account()
		b.accounts[account], messages = b.accounts[account].current(b.cfg.Clock.Mono())
	}
	messages.amount += int64(reserved)
	return func(copies, bytes int) {
		b.mu.Lock()
		defer b.mu.Unlock()
		messages.amount -= int64(reserved - copies)
		for _, set := range to.sets {
			b.chargeDisks(set, copies, bytes)
		}
	}
}

func (b *Budget) chargeDisks(set *api.Set, messages, bytes int) {
	for _, node := range set.Replicas {
		var disk *charge
		b.disks[node], disk = b.disks[node].current(b.cfg.Clock.Mono())
		disk.amount += int64(bytes + messages*copyOverhead)
	}
}

var errNoQueue = errors.New("this node does not know the subscription's queue")

// Backlog asks the leaders of a subscription's queue what it holds.
func (b *Budget) Backlog(outbox api.ShardID) (backlog api.QueueBacklog, err error) {
	to, _ := targetOf(b.cfg.Table(), outbox)
	if to.queue == nil {
		return backlog, errNoQueue
	}
	ctx, cancel := clock.WithTimeout(b.cfg.Context, b.cfg.Clock, queryTimeout)
	defer cancel()
	delaysCopies := to.sub.UsesQueueDelay() && to.queue.Attributes.Delay > 0
	for _, shard := range to.queue.Shards {
		reply, err := api.RefusalToError(b.cfg.Do(ctx, shard.Set, api.Request{Shard: shard.ID, Call: &api.Status{}}))
		if err != nil {
			return backlog, err
		}
		details, err := api.ReadPayload[api.QueueShardDetails](reply.Payload)
		if err != nil {
			return backlog, err
		}
		backlog.Fresh += reply.Status.Active - details.Stuck
		backlog.Undeleted += reply.Status.Active + reply.Status.Inactive
		backlog.Rewindable += reply.Status.Rewindable
		if delaysCopies {
			backlog.Delayed += reply.Status.Delayed
			backlog.Undeleted += reply.Status.Delayed
		}
	}
	return backlog, nil
}
