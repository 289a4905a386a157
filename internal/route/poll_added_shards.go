package route

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// An api.Assignment has no epoch, so a shard cannot tell that a poll comes from a node that does not know all shards
// yet. It lets the poll wait, although new messages go to other shards. The poll's own node therefore extends the poll
// to the added shards as soon as its table has them.

// QueuesChanged extends the waiting polls of these queues to the shards that an assignment has added. It must be called
// after each change of the table.
func (r *Router) QueuesChanged(ids []api.QueueID) {
	table := r.cfg.Meta.Table()
	for _, id := range ids {
		q := table.QueueByID(id)
		if q == nil || !q.Attributes.Assigned() {
			continue
		}
		if group := r.pollGroups.find(id); group != nil {
			group.ensureWatchers(q, place{})
		}
		for _, p := range r.parked.list(id) {
			p.interruptIfOutdated(table)
		}
	}
}

// parkedPoll is a receive that waits at the only shard of its layout.
type parkedPoll struct {
	q         *api.Queue
	interrupt func() // may be called more than once, and after the poll has ended
}

func (p *parkedPoll) interruptIfOutdated(table Table) {
	if now := layout.Current(table, p.q); now.Attributes.Assigned() && len(now.Shards) > 1 {
		p.interrupt()
	}
}

// park registers a poll. The caller must remove it from r.parked afterwards.
func (r *Router) park(p *parkedPoll) {
	r.parked.add(p)
	p.interruptIfOutdated(r.cfg.Meta.Table()) // the table may have changed since the poll chose its shard
}

// receiveAtOnlyShard returns api.ErrSealed if the queue gains shards while the receive waits.
func (t *retrier) receiveAtOnlyShard(ctx context.Context, req api.Request) (*api.Reply, error) {
	waiting, interrupt := context.WithCancel(ctx)
	defer interrupt()
	p := &parkedPoll{q: t.q, interrupt: interrupt}
	t.r.park(p)
	defer t.r.parked.remove(p)
	reply, err := t.ask(waiting, t.q.Shards[0], req)
	if errors.Is(err, context.Canceled) && waiting.Err() != nil && ctx.Err() == nil {
		return nil, api.ErrSealed
	}
	return reply, err
}

// parkFirstAttempt and unparkFirstAttempt do the same for a first attempt, which has no goroutine. Queues without a
// link skip the registration. If one is linked and split during the wait, its shard refuses the attempt.
func (c *call) parkFirstAttempt() {
	if c.req.Wait() > 0 && c.queue.SplitsByAssignment() {
		c.parked = &parkedPoll{q: c.queue, interrupt: c.leaderRequest.Cancel}
		c.r.park(c.parked)
	}
}

func (c *call) unparkFirstAttempt(err error) error {
	if c.parked == nil {
		return err
	}
	c.r.parked.remove(c.parked)
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(err, context.Canceled) && c.cancelled && !c.abandoned {
		return api.ErrSealed
	}
	return err
}

// parkedPolls holds this node's parked polls by queue.
type parkedPolls struct {
	mu sync.Mutex
	of map[api.QueueID]map[*parkedPoll]struct{}
}

func (ps *parkedPolls) add(p *parkedPoll) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.of == nil {
		ps.of = make(map[api.QueueID]map[*parkedPoll]struct{})
	}
	if ps.of[p.q.ID] == nil {
		ps.of[p.q.ID] = make(map[*parkedPoll]struct{})
	}
	ps.of[p.q.ID][p] = struct{}{}
}

func (ps *parkedPolls) remove(p *parkedPoll) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.of[p.q.ID], p)
	if len(ps.of[p.q.ID]) == 0 {
		delete(ps.of, p.q.ID)
	}
}

func (ps *parkedPolls) list(queue api.QueueID) []*parkedPoll {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Collect(maps.Keys(ps.of[queue]))
}
