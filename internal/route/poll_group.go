package route

import (
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
)

// Long polls of a queue with several shards wait at their own node, in a pollGroup. The group keeps one watch at each shard on
// behalf of all its polls:
//
//	shard 0 ── watch: 3 messages ──► watcher ──┐                 ┌─► poll ── probe ──► shard 0
//	shard 1 ── watch …               watcher ──┴─► waiters ──────┼─► poll ── probe ──► shard 0
//	                                    ▲                        └─  poll keeps waiting
//	                                    └── the next watch, when the probes have their answers
//
// A watch is answered at once if the shard has messages, so no message is missed between two watches. Each watcher is a goroutine of
// its own, so a set without a leader does not delay the other shards.

const (
	// watchWait is how long one watch waits.
	watchWait = 10 * time.Second
	// The shortest and longest backoff of a watcher whose polls got no message, because other nodes were faster or too many messages
	// are locked.
	minEmptyBackoff = time.Millisecond
	maxEmptyBackoff = 20 * time.Millisecond
	// watchRetry is the backoff after a failed watch.
	watchRetry = 50 * time.Millisecond
)

// pollGroups holds the pollGroup of each queue for which polls wait at this node.
type pollGroups struct {
	mu sync.Mutex
	of map[api.QueueID]*pollGroup
}

// pollGroup watches the shards of a queue as long as polls wait for it.
type pollGroup struct {
	r     *Router
	queue api.QueueID
	ctx   context.Context // ends when the last poll leaves, or with an error that applies to all polls
	end   context.CancelCauseFunc
	polls int // guarded by pollGroups.mu

	mu          sync.Mutex
	waiters     list.List      // of *waiter, in the order in which they are woken
	waiterAdded chan struct{}  // closed when the next waiter is added; nil: no watcher is waiting for that
	watched     map[place]bool // the places that have a watcher; false: it is backing off after a failure
	// wanted holds, for each place, the newest layout in which ensureWatchers has seen the place since the place's own watcher last
	// called it.
	wanted map[place]*api.Queue
}

// waiter is a poll that can be woken.
type waiter struct {
	maxMessages int         // that the poll takes
	wakeups     chan wakeup // has capacity 1
	at          *list.Element
}

// wakeup tells a poll that a shard has messages.
type wakeup struct {
	q     *api.Queue
	shard api.Shard
	done  chan<- bool // the poll must send whether it got any messages; never blocks
}

// join adds a poll to the queue's group, and creates the group if necessary. The caller must call leave afterwards.
func (vs *pollGroups) join(r *Router, q *api.Queue) *pollGroup {
	vs.mu.Lock()
	v := vs.of[q.ID]
	if v == nil || v.ctx.Err() != nil {
		v = &pollGroup{r: r, queue: q.ID, watched: make(map[place]bool), wanted: make(map[place]*api.Queue)}
		v.ctx, v.end = context.WithCancelCause(context.Background())
		vs.of[q.ID] = v
	}
	v.polls++
	vs.mu.Unlock()
	v.ensureWatchers(q, place{})
	return v
}

func (vs *pollGroups) leave(v *pollGroup) {
	vs.mu.Lock()
	v.polls--
	last := v.polls == 0
	if last && vs.of[v.queue] == v {
		delete(vs.of, v.queue)
	}
	vs.mu.Unlock()
	if last {
		v.end(nil)
	}
}

// find returns the queue's group, or nil.
func (vs *pollGroups) find(queue api.QueueID) *pollGroup {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.of[queue]
}

// hasWaiters reports whether any polls are asleep in the queue's group.
func (vs *pollGroups) hasWaiters(queue api.QueueID) bool {
	v := vs.find(queue)
	if v == nil {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.waiters.Len() > 0
}

// ensureWatchers starts a watcher for each shard of a layout that has none, and finds the shard of the calling watcher, asker. If
// that shard is gone, the caller must end. Otherwise it continues with the returned layout.
//
// The id of a retired shard can be reused on the same set. A watcher that has only learned of the retirement must not end if another
// watcher already relies on it for the new shard. It adopts that watcher's newer layout instead.
func (v *pollGroup) ensureWatchers(q *api.Queue, asker place) (current *api.Queue, own api.Shard, there bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	gone := !slices.ContainsFunc(q.Shards, func(s api.Shard) bool { return place{s.ID, s.Set} == asker })
	if other := v.wanted[asker]; gone && other != nil && other.Placement.Epoch() > q.Placement.Epoch() {
		q = other
	}
	defer delete(v.wanted, asker)
	for _, shard := range q.Shards {
		at := place{shard.ID, shard.Set}
		if other := v.wanted[at]; other == nil || other.Placement.Epoch() < q.Placement.Epoch() {
			v.wanted[at] = q
		}
		if _, watched := v.watched[at]; !watched {
			v.watched[at] = true
			go v.watch(v.r.newRetrier(q), at)
		}
		if at == asker {
			own, there = shard, true
		}
	}
	if !there {
		delete(v.watched, asker)
	}
	return q, own, there
}

// watch runs the watcher of one shard until the shard leaves its set or the group ends.
func (v *pollGroup) watch(t *retrier, at place) {
	for pause := time.Duration(0); v.awaitWaiter(); {
		q, shard, there := v.ensureWatchers(layout.Current(v.r.cfg.Meta.Table(), t.q), at)
		if !there {
			return
		}
		t.q = q
		reply, err := t.ask(v.ctx, shard, api.Request{Call: &api.Watch{Wait: watchWait}})
		if layout.Outdated(err) {
			if err = t.nextLayout(v.ctx); err == nil {
				continue
			}
		}
		t = v.r.newRetrier(t.q)
		switch {
		case err != nil:
			v.fail(at, err)
		case reply.Ready == 0 || v.wake(t.q, shard, reply.Ready):
			pause = 0
		default:
			pause = backoff.Next(pause, minEmptyBackoff, maxEmptyBackoff)
			v.sleep(pause)
		}
	}
}

func (v *pollGroup) sleep(d time.Duration) {
	_ = clock.Sleep(v.ctx, v.r.cfg.Clock, d) // on an error the group has ended, which the watcher notices next
}

// awaitWaiter waits until there is a poll to wake. It returns false if the group has ended.
func (v *pollGroup) awaitWaiter() bool {
	v.mu.Lock()
	if v.waiters.Len() == 0 && v.waiterAdded == nil {
		v.waiterAdded = make(chan struct{})
	}
	waiterAdded := v.waiterAdded
	v.mu.Unlock()
	if waiterAdded != nil {
		select {
		case <-waiterAdded:
		case <-v.ctx.Done():
		}
	}
	return v.ctx.Err() == nil
}

// wake wakes as many polls as are needed to take the shard's messages, and waits for their probes. It returns false if it woke polls
// and none of them got a message.
func (v *pollGroup) wake(q *api.Queue, shard api.Shard, messages uint64) (got bool) {
	v.mu.Lock()
	done, woken := make(chan bool, min(messages, uint64(v.waiters.Len()))), 0
	for taken := uint64(0); taken < messages && woken < cap(done); woken++ {
		s := v.waiters.Remove(v.waiters.Front()).(*waiter)
		s.wakeups <- wakeup{q, shard, done}
		taken += uint64(s.maxMessages)
	}
	v.mu.Unlock()
	for range woken {
		got = <-done || got
	}
	return got || woken == 0
}

// fail makes a watcher back off after an error. If all watchers are failing, or the queue no longer exists, it ends the group's
// polls with the error, so that the clients can try another node.
func (v *pollGroup) fail(at place, err error) {
	if !v.setWatcherHealth(at, false) || errors.Is(err, api.ErrQueueNotExist) {
		v.end(err)
	}
	v.sleep(watchRetry)
	v.setWatcherHealth(at, true)
}

// setWatcherHealth records whether a watcher works, and reports whether any watcher does.
func (v *pollGroup) setWatcherHealth(at place, works bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.watched[at] = works
	for _, works := range v.watched {
		if works {
			return true
		}
	}
	return false
}

// addWaiter registers a poll to be woken once.
func (v *pollGroup) addWaiter(s *waiter) {
	v.mu.Lock()
	defer v.mu.Unlock()
	s.at = v.waiters.PushBack(s)
	if v.waiterAdded != nil {
		close(v.waiterAdded)
		v.waiterAdded = nil
	}
}

// removeWaiter unregisters a poll. If a wakeup is pending, it answers it, so that the watcher does not wait for ever.
func (v *pollGroup) removeWaiter(s *waiter) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.waiters.Remove(s.at)
	select {
	case missed := <-s.wakeups:
		missed.done <- false
	default:
	}
}
