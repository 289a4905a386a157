package route

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
)

const (
	// stallTimeout is how long a set may answer no request at all before a poll turns to the other shards. A set that is merely slow
	// answers other requests meanwhile, and the poll keeps waiting for it. Asking all shards at once would add load exactly when
	// there is too much.
	stallTimeout = 60 * time.Millisecond
	// stallTicks is how often the poll checks within stallTimeout.
	stallTicks = 3

	// How long a shard is presumed empty after it had no message, and after it stalled.
	emptyFor   = 50 * time.Millisecond
	stalledFor = 500 * time.Millisecond
)

// poll is a receive from a queue with several shards. It sends probes, which are receives that do not wait, to one shard after
// another. In between it sleeps until the queue's pollGroup wakes it. It is never parked at a shard, so shards do not lock messages
// for it that it will not take.
type poll struct {
	r       *Router
	by      api.Caller
	request api.Receive
	q       *api.Queue // the newest layout that the poll knows
	turn    uint64

	answers  chan *probe
	inFlight int // probes without an answer
	onLost   int // those of them whose set was lost when they started
	got      []api.Message
	sawEmpty bool  // a shard has answered that it has no message
	failed   error // why a shard could not give that answer
	skipped  error // replaces failed for a shard on a lost set
	ended    error // an error that all shards would return
}

// probe is a receive at one shard that does not wait. It follows the shard through relocations.
type probe struct {
	retrier    *retrier
	shard      api.Shard
	relocating atomic.Bool // the shard is being relocated
	onLost     bool        // its set was lost when it started
	got        []api.Message
	err        error
}

// pollShards executes a receive that waits until the given time, or not at all if the time is zero.
func (c *call) pollShards(ctx context.Context, q *api.Queue, until time.Time) (*api.Reply, error) {
	p := &poll{r: c.r, by: c.req.By, request: *c.req.Call.(*api.Receive), q: q, turn: c.r.turns.receive(q), answers: make(chan *probe)}
	asking, cancel := context.WithCancel(ctx)
	waits := !until.IsZero()
	if waits {
		p.probeLikelyShards(asking)
		p.wait(asking, until)
	}
	p.sweep(asking)
	for p.inFlight > 0 && !p.finished(ctx) && !(p.sawEmpty && (waits || p.onLost == p.inFlight)) {
		p.handleProbe(<-p.answers)
	}
	failed := p.failed
	if failed == nil && !p.sawEmpty {
		failed = p.skipped
	}
	for cancel(); p.inFlight > 0; {
		p.handleProbe(<-p.answers)
	}
	switch {
	case len(p.got) > 0:
		return &api.Reply{Messages: p.got}, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case p.ended != nil:
		return nil, p.ended
	case failed != nil && (!waits || !p.sawEmpty || errors.As(failed, new(*api.Error))):
		return nil, failed
	}
	return &api.Reply{}, nil
}

// oneShardAtATime reports whether the poll may ask a shard only after all shards that it has asked have answered. That holds for a
// receive that can be repeated: a shard whose answer is missing may have locked messages for the attempt id, and a repeat could not
// tell that shard from the one whose messages the client has got.
func (p *poll) oneShardAtATime() bool {
	return p.request.Attempt != api.DedupHash{}
}

func (p *poll) finished(ctx context.Context) bool {
	return len(p.got) > 0 || p.ended != nil || ctx.Err() != nil
}

// shards returns the order in which to ask the shards, and makes the probes prefer the priority whose turn it is.
func (p *poll) shards() []api.Shard {
	order, prefer := layout.ShardsByPriority(p.q, p.turn, p.r.empty.has, p.r.priorities.get)
	p.request.Schedule.Prefer = prefer
	return order
}

// probeLikelyShards probes the shards that are not presumed empty, so that a busy queue needs no watches. It does nothing if other
// polls are already waiting, because then no shard is likely to have messages.
func (p *poll) probeLikelyShards(ctx context.Context) {
	if p.r.pollGroups.hasWaiters(p.q.ID) {
		return
	}
	for _, shard := range p.shards() {
		if p.finished(ctx) || p.r.empty.has(shard.ID) || !p.await(ctx, p.start(ctx, p.q, shard, false, nil)) {
			return
		}
	}
}

// wait sleeps in the queue's pollGroup and probes each shard for which it is woken, until the poll has messages or its time is up.
func (p *poll) wait(ctx context.Context, until time.Time) {
	if p.finished(ctx) {
		return
	}
	v := p.r.pollGroups.join(p.r, p.q)
	defer p.r.pollGroups.leave(v)
	deadline := p.r.cfg.Clock.NewTimer(clock.Until(p.r.cfg.Clock, until))
	defer deadline.Stop()
	s := &waiter{maxMessages: p.request.Max, wakeups: make(chan wakeup, 1)}
	defer v.removeWaiter(s)
	for v.addWaiter(s); !p.finished(ctx); {
		select {
		case woken := <-s.wakeups:
			p.await(ctx, p.start(ctx, woken.q, woken.shard, false, woken.done))
			if !p.finished(ctx) {
				v.addWaiter(s)
			}
		case answer := <-p.answers:
			p.handleProbe(answer)
		case <-v.ctx.Done():
			p.ended = context.Cause(v.ctx)
		case <-ctx.Done():
		case <-deadline.C():
			return
		}
	}
}

// sweep probes the shards in turn until one has messages. Only the probe of the last shard counts as an empty receive in the
// statistics.
func (p *poll) sweep(ctx context.Context) {
	p.sawEmpty, p.failed = false, nil
	var asked [api.MaxShards]bool
	for counted := false; !p.finished(ctx); {
		left := slices.DeleteFunc(p.shards(), func(s api.Shard) bool { return asked[s.ID.Ordinal()] })
		if len(left) == 0 {
			return
		}
		asked[left[0].ID.Ordinal()] = true
		counts := len(left) == 1 && !counted
		counted = counted || counts
		p.await(ctx, p.start(ctx, p.q, left[0], counts, nil))
	}
}

// start sends a probe to a shard of q. If done is not nil, it receives whether the probe got messages.
func (p *poll) start(ctx context.Context, q *api.Queue, shard api.Shard, counts bool, done chan<- bool) *probe {
	b := &probe{retrier: p.r.newRetrier(q), shard: shard}
	receive := p.request
	receive.Wait, receive.Probe = 0, !counts || receive.Probe
	req := api.Request{Call: &receive, By: p.by}
	p.inFlight++
	if q.Standard() && p.r.cfg.Meta.Table().OnLostSet(shard) {
		b.onLost = true
		p.onLost++
	}
	go func() {
		b.err = b.retrier.repeat(ctx, func() error { return b.receive(ctx, req) })
		if done != nil {
			done <- len(b.got) > 0
		}
		p.answers <- b
	}()
	return b
}

// receive asks the shard at its place in the retrier's current layout. A retired shard has no messages.
func (b *probe) receive(ctx context.Context, req api.Request) error {
	shard, there := b.retrier.q.FindShard(b.shard.ID.Ordinal())
	if !there {
		return nil
	}
	reply, err := b.retrier.ask(ctx, shard, req)
	if err == nil {
		b.got = reply.Messages
		b.retrier.r.priorities.note(shard.ID, reply.ReadyPriorities)
	} else if layout.Outdated(err) {
		b.relocating.Store(true)
	}
	return err
}

// await waits for the answer to a probe and reports whether it arrived. A stalled probe continues in the background, unless
// the poll asks one shard at a time.
func (p *poll) await(ctx context.Context, b *probe) bool {
	ticker := clock.NewTicker(p.r.cfg.Clock, stallTimeout/stallTicks)
	defer ticker.Stop()
	answers := &p.r.answers[b.shard.Set&api.MaxSetID]
	for lastCount, silent := answers.Load(), 0; !p.finished(ctx); {
		select {
		case answer := <-p.answers:
			p.handleProbe(answer)
			if answer == b {
				return true
			}
		case <-ticker.C:
			if now := answers.Load(); now != lastCount && !b.relocating.Load() {
				lastCount, silent = now, 0
			} else {
				silent++
				if silent == stallTicks && !p.oneShardAtATime() {
					p.r.empty.note(b.shard.ID, stalledFor)
					return false
				}
			}
		}
	}
	return false
}

// handleProbe handles the answer to a probe. It releases any messages beyond the requested number. These are the last messages of
// the answer, so each FIFO group keeps its order.
func (p *poll) handleProbe(b *probe) {
	p.inFlight--
	if b.onLost {
		p.onLost--
	}
	if b.retrier.q.Placement.Epoch() >= p.q.Placement.Epoch() {
		p.q = b.retrier.q
	}
	fit := min(len(b.got), p.request.Max-len(p.got))
	p.got = append(p.got, b.got[:fit]...)
	p.r.releaseUnclaimed(b.shard.Set, b.shard.ID, api.HandlesOf(b.got[fit:]))
	switch {
	case errors.Is(b.err, context.Canceled):
	case len(b.got) > 0:
		p.r.empty.note(b.shard.ID, 0)
	case b.err == nil:
		p.r.empty.note(b.shard.ID, emptyFor)
		p.sawEmpty = true
	case canSkip(p.q, b.err):
		p.r.empty.note(b.shard.ID, stalledFor)
		p.skipped = b.err
	case errors.Is(b.err, api.ErrTooMany), errors.Is(b.err, api.ErrDiskFull):
		p.failed = b.err
	case errors.As(b.err, new(*api.Error)), p.oneShardAtATime():
		p.ended = b.err
	case p.failed == nil:
		p.failed = b.err
	}
}

// emptyShards remembers which shards recently had no message for a receive. It is a hash table that ignores collisions, because a
// collision only affects the order of probes.
type emptyShards struct {
	clock clock.Clock
	began time.Duration            // by clock.Mono
	until [shardHints]atomic.Int64 // since began
}

// shardHints is the size of the hash tables in which a router keeps what it has learned about shards.
const shardHints = 1 << 10

func hintOf(shard api.ShardID) uint64 {
	return (uint64(shard.Queue())*(api.MaxActiveShards+1) + uint64(shard.Ordinal())) % shardHints
}

func (e *emptyShards) of(shard api.ShardID) *atomic.Int64 { return &e.until[hintOf(shard)] }

// note presumes the shard empty for d.
func (e *emptyShards) note(shard api.ShardID, d time.Duration) {
	e.of(shard).Store(int64(e.clock.Mono() - e.began + d))
}

func (e *emptyShards) has(shard api.ShardID) bool {
	return e.clock.Mono()-e.began < time.Duration(e.of(shard).Load())
}

// shardPriorities remembers the priorities that each shard had after its last probe. An entry has the shard's id above the priorities,
// so after a collision the priorities are unknown.
type shardPriorities [shardHints]atomic.Uint64

func (t *shardPriorities) note(shard api.ShardID, ready api.PrioritySet) {
	t[hintOf(shard)].Store(uint64(shard)<<8 | uint64(ready))
}

func (t *shardPriorities) get(shard api.ShardID) api.PrioritySet {
	entry := t[hintOf(shard)].Load()
	if entry>>8 != uint64(shard) {
		return 0
	}
	return api.PrioritySet(entry)
}
