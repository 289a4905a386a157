package engine

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meter"
)

// Stats counts the requests that one machine has served as leader.
type Stats struct {
	Sent, Received, Deleted, Released, Empty, Busy atomic.Uint64

	Published   atomic.Uint64 // messages published to topics, each once
	Steps       atomic.Uint64 // work of requests on the loop, beside the work for their bytes; see cost.go
	Repeated    atomic.Uint64 // messages that were already stored: a producer session resent them, or they were duplicates
	Full        atomic.Uint64 // requests refused because a disk is full
	Repaired    atomic.Uint64 // messages that could not be read here and came from another replica
	Quarantined atomic.Uint64 // messages that were deleted because no replica could read them

	Removed  [api.RemovalEnd]atomic.Uint64 // messages that left a queue or subscription
	Filtered atomic.Uint64                 // published messages that a filter did not accept, once for each such subscription
	ByTopic  TopicCounts                   // Published, by topic

	Committed, RolledBack atomic.Uint64 // prepared messages that were decided
	Asked                 atomic.Uint64 // queries about prepared messages passed to front ends
	Prepared              atomic.Int64  // prepared messages in this replica's state
	Undecided             atomic.Int64  // undecided messages; 0 unless this replica leads
}

// complete gives a call the result of its operation.
func (m *Machine) complete(c *Call, index uint64, r *broker.Result) {
	s := m.views.byID[c.req.Shard]
	switch call := c.req.Call.(type) {
	case *api.Send:
		if s != nil {
			s.sends -= int64(c.expected)
		}
		m.completeSend(c, index, r)
	case *api.Publish:
		m.completePublish(c, index, r)
	case *api.Prepare:
		m.completeSend(c, index, r)
	case *api.Decide:
		m.completeDecide(c, call.Decisions, r.Errors)
		c.finish(handled(r), nil)
	case *api.Queries:
		if r.Err != nil {
			c.refuse(r.Err)
			return
		}
		m.queries.complete(c, r.Queries)
	case *api.Receive:
		m.polls.unreserve(c)
		m.expiry.recheckRewindWindow(s)
		m.completeReceive(s, c, r)
	case *api.Delete, *api.ChangeVisibility, *api.DeadLetterNow:
		m.expiry.recheckRewindWindow(s)
		m.answerByReceipt(c, r)
	case *api.Release:
		m.stats.Released.Add(uint64(len(call.Handles)))
		c.finish(handled(r), nil)
	case *api.Spread:
		delete(m.views.byID, c.req.Shard) // a Spread has no shard of its own, so drop the view that add created
		c.finish(&Result{Reply: api.Reply{Errors: slices.Clone(r.Errors), NextTransfers: slices.Clone(r.Numbers)}}, nil)
	case *api.RaiseLevel:
		delete(m.views.byID, c.req.Shard) // a RaiseLevel changes the set and has no shard
		c.finish(&Result{Reply: api.Reply{Level: api.SetLevel(r.Number)}}, nil)
	case *api.OpenSession:
		c.finish(&Result{Reply: api.Reply{Err: r.Err, SessionEpoch: r.Number}}, nil)
	case *api.Handover:
		m.completeHandover(c, call, r)
	case *api.Follow:
		m.completeFollow(c)
	case *api.Replicate:
		m.completeReplicate(c, c.replicate)
	case *api.MirrorControl:
		m.answerMirror(c, call, r.Err)
	case *api.Rewind:
		m.completeRewind(c, r)
	case *api.SetShard:
		m.completeSetShard(c, r)
	case *api.ChangeFailed:
		c.finish(failedChanged(r), nil)
	case *api.Replay:
		c.finish(&Result{Reply: api.Reply{Err: r.Err, Payload: api.Payload(m.replayStatus(c.req.Shard))}}, nil)
	case *api.ChangeMessage:
		m.expiry.recheckRewindWindow(s)
		c.finish(handled(r), nil)
	case *api.Job:
		m.expiry.recheckRewindWindow(s)
		m.answerJob(c, r.Err)
	case *command.SetClock:
		m.metering.hourEntryPending = false
		delete(m.views.byID, c.req.Shard)
	case *api.Status:
		m.answerStatus(c)
	case *command.Fold:
		m.completeFold(c.req.Shard)
	case *command.Expire:
		if s != nil && !s.round.isStep(c) {
			s.sweep = false
		}
		c.finish(&Result{}, nil)
	default:
		m.expiry.recheckRewindWindow(s)
		if ledger, _ := c.req.Shard.Outbox(); ledger != 0 {
			delete(m.views.byID, c.req.Shard) // a ledger's outbox has no shard
		}
		c.finish(&Result{Reply: api.Reply{Err: r.Err, NextTransfer: r.Number, Removed: slices.Clone(r.Numbers)}}, nil)
	}
}

// oneError combines a Result with the error slot of an operation on one handle, to save an allocation.
type oneError struct {
	Result
	errors [1]*api.Error
}

// handled copies the result of an operation on handles or decisions. The broker's result is valid only until the next entry.
func handled(r *broker.Result) *Result {
	res := new(oneError)
	res.Reply.Err, res.Reply.Errors = r.Err, append(res.errors[:0], r.Errors...)
	return &res.Result
}

func (m *Machine) completeSend(c *Call, index uint64, r *broker.Result) {
	if r.Err != nil {
		c.refuse(r.Err)
		return
	}
	if r.Index != 0 {
		index = r.Index
		m.stats.Repeated.Add(uint64(r.N))
	} else {
		m.stats.Sent.Add(uint64(r.N - r.Duplicates))
		if r.Duplicates > 0 {
			m.stats.Repeated.Add(uint64(r.Duplicates))
		}
	}
	m.stored(c, index, r)
}

var errTopicDedupFull = api.ErrDedupFull.Variant(api.ErrDedupFull.Reason, api.Phrasef(
	"the topic remembers its maximum number of deduplication ids; try again later, or shorten dedupWindowSeconds"))

func (m *Machine) completePublish(c *Call, index uint64, r *broker.Result) {
	delete(m.views.byID, c.req.Shard) // no shard has the topic's id, so nothing else would drop this view
	if r.Err != nil && r.Err.Is(api.ErrDedupFull) {
		c.refuse(errTopicDedupFull)
		return
	}
	if r.Err != nil {
		c.refuse(r.Err)
		return
	}
	if r.Index != 0 { // its session has repeated it
		m.completeSend(c, index, r)
		return
	}
	m.stats.Published.Add(uint64(r.N - r.Duplicates))
	m.stats.ByTopic.add(api.TopicID(c.req.Shard.Queue()), r.N-r.Duplicates)
	if r.Duplicates > 0 {
		m.stats.Repeated.Add(uint64(r.Duplicates))
	}
	m.stored(c, index, r)
}

// stored answers a call with the ids of the messages that it stored.
func (m *Machine) stored(c *Call, index uint64, r *broker.Result) {
	res := new(oneID)
	ids := res.id[:]
	if r.N > 1 {
		ids = make([]api.MsgID, r.N)
	}
	for i := range ids {
		ids[i] = api.NewMsgID(cmp.Or(r.Set, m.cfg.Set), index, r.FirstSlot+uint16(i))
	}
	numbers := &res.Reply.Positions
	publish, isPublish := c.req.Call.(*api.Publish)
	if isPublish {
		numbers = &res.Reply.Sequences
	}
	// A session does not remember how many messages of a repeated request were duplicates, but their ids show it.
	count, isRepeat := r.Duplicates, r.Index != 0
	for i := 0; isRepeat && i < len(r.Stored); i++ {
		if id := r.Stored[i].ID; id != ids[i] && id != 0 {
			count++
		}
	}
	var duplicates []int
	for i, stored := range r.Stored {
		hasOriginalID := stored.ID != ids[i] && stored.ID != 0
		if count > 0 && count < r.N && hasOriginalID {
			duplicates = append(duplicates, i)
		}
		ids[i] = stored.ID
		if !isPublish || publish.FIFO {
			*numbers = append(*numbers, stored.Seq)
		}
	}
	if duplicates != nil {
		res.Reply.Payload = api.Payload(duplicates)
	}
	if len(r.Stored) > 0 && m.b.GroupPolicy(c.req.Shard).FIFO {
		shown := m.displayClockOf(c.req.Shard)
		for _, stored := range r.Stored {
			res.Reply.Orders = append(res.Reply.Orders, m.cfg.orderOf(shown, stored.Time, stored.Seq))
		}
	}
	res.Reply.IDs, res.Reply.Duplicates = ids[:r.N], uint64(count)
	// A node or site below this level could not read the reply.
	res.Reply.Discarded = r.Discarded && m.sharedLevel() >= api.FeatureFilteredPosts
	c.finish(&res.Result, nil)
}

// oneID combines a Result with space for the single id that most sends return, to save an allocation.
type oneID struct {
	Result
	id [1]api.MsgID
}

func (m *Machine) completeReceive(s *shard, c *Call, r *broker.Result) {
	switch {
	case r.Err != nil:
		c.refuse(r.Err)
	case len(r.Deliveries) > 0:
		m.polls.wakeRepeats(s, c.req.Call.(*api.Receive).Attempt)
		m.deliver(s, c, r)
	case !m.b.Serves(c.req.Shard): // a later operation of the same entry has removed the shard
		c.refuse(m.b.WhyNotServed(c.req.Shard))
	case c.cancelled || c.until == 0 || c.until <= m.now:
		m.polls.endEmpty(s, c)
	case !m.leading:
		c.finish(nil, &api.NotLeaderError{Set: m.cfg.Set})
	default:
		// Another receive got the messages first, so this one waits again.
		m.polls.park(m.views.shard(c.req.Shard), c)
	}
}

// oneDelivery combines a Result with space for the single message that most receives return, to save an allocation.
type oneDelivery struct {
	Result
	at       [1]command.LaneSeq
	messages [1]api.Message
}

// newDelivery returns a result with space for n messages.
func newDelivery(n int) *Result {
	if n == 1 {
		one := new(oneDelivery)
		one.purpose = forDelivery
		one.Result.positions, one.Reply.Messages = one.at[:], one.messages[:]
		return &one.Result
	}
	reply := api.Reply{Messages: make([]api.Message, n)}
	return &Result{Reply: reply, purpose: forDelivery, positions: make([]command.LaneSeq, n)}
}

func (m *Machine) deliver(s *shard, c *Call, r *broker.Result) {
	deliveries := r.Deliveries
	res := newDelivery(len(deliveries))
	res.shard, res.published, res.displayClock = c.req.Shard, m.b.Subscriber(c.req.Shard) != nil, m.displayClockOf(c.req.Shard)
	options := c.req.Call.(*api.Receive).ReceiveOptions
	res.mayLackLock = options.AllowNoLock
	res.inOrder = options.BatchGroups && m.b.GroupPolicy(c.req.Shard).FIFO
	for i := range deliveries {
		d := &deliveries[i]
		until := d.Deadline
		if !res.published { // for a subscription, setMessage converts the time
			until = res.displayClock.At(until)
		}
		res.positions[i] = command.LaneSeq{Lane: d.Lane, Seq: d.Seq}
		res.Reply.Messages[i] = api.Message{
			Handle: d.Handle.Outward(c.req.Shard.Queue()), DequeueCount: d.Count, FirstDequeue: at(res.displayClock.At(d.First)), NextVisible: at(until),
			Receipt: api.Receipt{Lane: d.Lane, Seq: d.Seq, First: d.First, Count: d.Count},
		}
	}
	if res.published {
		res.ages = m.ageOrigins(c.req.Shard, deliveries)
	}
	res.Reply.ReadyPriorities = m.b.ReadyPriorities(c.req.Shard)
	m.stats.Received.Add(uint64(len(deliveries)))
	res.traffic = s.flow(m.now)
	res.traffic.all.Received += int64(len(deliveries))
	res.sizeCorrection = meter.Estimate{Out: -r.Estimate.Out, First: -r.Estimate.First}
	m.polls.answer(s, c, res)
}
