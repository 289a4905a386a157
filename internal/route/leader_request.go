package route

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/observe/slow"
	"github.com/opencmq/cmq/internal/route/search"
)

// leaderRequest is a request on its way to the leader of a set. It executes the steps that a search.Search decides. It has no
// goroutine of its own, and continues on the goroutine that delivers an answer or fires a timer.
type leaderRequest struct {
	r         *Router
	set       api.SetID
	search    search.Search
	done      func(*api.Reply, error)
	first     attempt // storage for the first attempt, which saves an allocation
	localOnly bool    // never forward the request to the other site

	mu            sync.Mutex
	current       *attempt    // the attempt that has no answer yet; nil during a backoff
	pending       api.Pending // cancels the work in progress
	cancelled     bool
	leaderChanges uint64 // backoffs.leaderChanges when the last node was chosen
}

// Do executes req at the leader of set and returns its reply, in which Err is a refusal. The error is that of ctx, a
// *search.NoLeaderError, api.ErrBusy, api.ErrUnknownOutcome, or a failure at the leader. The caller must not change req until Do
// returns.
//
// A waiting receive keeps its deadline when the leader changes. A request for a placement unit that is active at the other site is
// forwarded there, see search.Crosses.
func (r *Router) Do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending {
		q := &leaderRequest{r: r, set: set, done: done}
		q.start(req)
		return q
	})
}

// DoHere is like Do, but never forwards the request to the other site.
func (r *Router) DoHere(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	return api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return r.StartHere(set, req, done) })
}

// StartHere is the asynchronous form of DoHere; see api.Pending for done. While the leader is known, requests reach it in the order
// in which they were started, except that requests may overtake queued sends (path.go), and those to set 0 each other.
func (r *Router) StartHere(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	q := &leaderRequest{r: r, set: set, done: done, localOnly: true}
	q.start(req)
	return q
}

// start begins the search for the leader.
func (q *leaderRequest) start(req api.Request) {
	v, now := q.view(), clock.Instant(q.r.cfg.Clock)
	q.doStep(q.search.Begin(q.set, req, q.r.cfg.LeaderWait, &v, now), now)
}

// view returns what this node now knows about the set.
func (q *leaderRequest) view() search.View {
	q.leaderChanges = q.r.backoffs.leaderChanges.Load()
	return q.r.view(q.set)
}

func (r *Router) view(set api.SetID) search.View {
	return search.View{
		Self: r.cfg.Node, Replicas: r.replicas(set), Others: r.fallbackNodes(set),
		Leader: r.cfg.Leader(set), LastLeader: r.LastLeader(set), Peer: r.cfg.Peer, Random: rand.Int64N,
		Validity: &r.validities[set&api.MaxSetID],
		Lost:     r.cfg.Meta.Table().LostSet(set) != nil || (r.cfg.Refuses != nil && r.cfg.Refuses(set)),
	}
}

// fallbackNodes returns further nodes to ask for set 0. After a recovery, set 0 may be on nodes that this node's table does not
// list, and the table itself can only be updated from set 0.
func (r *Router) fallbackNodes(set api.SetID) []api.NodeID {
	if set != api.ControllerSet {
		return nil
	}
	replicas := r.replicas(set)
	return slices.DeleteFunc(slices.Clone(r.cfg.Controllers), func(n api.NodeID) bool { return n == r.cfg.Node || slices.Contains(replicas, n) })
}

func (r *Router) replicas(set api.SetID) []api.NodeID {
	if s := r.cfg.Meta.Table().Set(set); s != nil {
		return s.Replicas
	}
	if set == api.ControllerSet {
		return r.cfg.Controllers
	}
	return nil
}

// LastLeader returns the node that last answered as the leader of a set, or 0 if none did.
func (r *Router) LastLeader(set api.SetID) api.NodeID {
	return api.NodeID(r.leaders[set&api.MaxSetID].Load())
}

// doStep executes a step of the search.
func (q *leaderRequest) doStep(step search.Step, now time.Time) {
	switch {
	case errors.Is(step.Err, api.ErrNoContact) && !q.localOnly && search.CrossesWithoutLeader(q.search.Request(now)) && q.r.cfg.OtherSite.Down() == 0:
		q.forwardToOtherSite(q.r.explainLoss(q.set, step.Err))
	case step.Err != nil:
		q.noteSearch(now, errors.Is(step.Err, api.ErrBusy))
		q.done(nil, q.r.explainLoss(q.set, step.Err))
	case step.Node == 0:
		q.backOff(step.Backoff)
	default:
		q.sendAttempt(step, now)
	}
}

// noteSearch tells the slow-request recorder if a client's request spent a long time looking for a leader.
func (q *leaderRequest) noteSearch(now time.Time, answered bool) {
	if took := q.search.SearchTime(now, answered); q.r.cfg.Slow.Slow(took) {
		if call := q.search.Request(now).Call; call.Kind().ForClients() {
			q.r.cfg.Slow.Note(q.set, api.RequestsIn(call), slow.Wait{For: slow.Election, Took: took})
		}
	}
}

// sendAttempt sends the request to the node that the step names.
func (q *leaderRequest) sendAttempt(step search.Step, now time.Time) {
	a := &q.first
	if a.q != nil {
		a = new(attempt) // the answer to an earlier attempt may still arrive
	}
	a.q, a.node, a.via = q, step.Node, step.Via
	q.mu.Lock()
	if q.cancelled {
		q.mu.Unlock()
		q.done(nil, context.Canceled)
		return
	}
	q.current, q.pending = a, nil
	q.mu.Unlock()
	at := a.start(q.search.Request(now))
	q.mu.Lock()
	if q.current == a {
		q.pending = at
	}
	end := q.cancelled || a.recalled
	q.mu.Unlock()
	if end {
		at.Cancel()
	}
}

// answered handles the outcome of the current attempt.
func (q *leaderRequest) answered(a *attempt, reply *api.Reply, err error) {
	if err != nil && q.hold(a, err) {
		return
	}
	q.mu.Lock()
	q.current, q.pending = nil, nil
	cancelled, recalled := q.cancelled, a.recalled
	q.mu.Unlock()
	known := &q.r.leaders[q.set&api.MaxSetID]
	switch {
	case err == nil:
		known.Store(uint64(a.node))
		q.r.answers[q.set&api.MaxSetID].Add(1)
		q.search.NoteAnswered(&q.r.validities[q.set&api.MaxSetID], q.r.now)
		if outdated(reply) {
			q.r.refresh()
		}
		if a != &q.first {
			q.noteSearch(clock.Instant(q.r.cfg.Clock), true)
		}
		q.replied(reply)
		return
	case cancelled:
		q.done(nil, context.Canceled)
		return
	case recalled:
		err = fmt.Errorf("%w: %w", errReplaced, api.ErrUnknownOutcome)
	}
	if !errors.Is(err, api.ErrBusy) && !errors.Is(err, api.ErrExpired) {
		known.CompareAndSwap(uint64(a.node), 0)
	}
	v, now := q.view(), clock.Instant(q.r.cfg.Clock)
	q.doStep(q.search.Failed(err, &v, now), now)
}

// holdInterval is how often a held request checks whether it can continue early, for example because the leader's process has ended.
const holdInterval = 20 * time.Millisecond

// hold reports whether an attempt that has ended with err may still be executed. If so, it calls answered again later.
func (q *leaderRequest) hold(a *attempt, err error) bool {
	reason := err
	q.mu.Lock()
	if q.cancelled {
		reason = context.Canceled
	}
	q.mu.Unlock()
	v := q.r.view(q.set)
	left := q.search.Hold(reason, &v, clock.Instant(q.r.cfg.Clock))
	if left > 0 {
		q.r.cfg.Clock.AfterFunc(min(left, holdInterval), func() { q.answered(a, nil, err) })
	}
	return left > 0
}

// replied handles the leader's reply, and forwards to the other site the request, or the shares of a Spread, that this site does not
// serve.
func (q *leaderRequest) replied(reply *api.Reply) {
	if q.localOnly || reply.Err == nil && len(reply.NextTransfers) == 0 {
		q.done(q.search.Settle(reply))
		return
	}
	switch req, shares := q.search.Request(clock.Instant(q.r.cfg.Clock)), sharesElsewhere(reply); {
	case search.Elsewhere(reply) && search.Crosses(req):
		q.forwardToOtherSite(nil)
	case q.r.topicOfMissing(req, reply) != 0 && search.Crosses(req):
		q.findMissingShard(req, reply)
	case len(shares) > 0:
		q.finishInBackground(func(ctx context.Context) (*api.Reply, error) { return q.r.spreadThere(ctx, req, shares, reply), nil })
	default:
		q.done(q.search.Settle(reply))
	}
}

// backOff resumes the search after d, or earlier if a leader changes.
func (q *leaderRequest) backOff(d time.Duration) {
	if !q.r.backoffs.enter(q, d) {
		q.resume(true)
		return
	}
	q.mu.Lock()
	cancelled := q.cancelled
	q.mu.Unlock()
	if cancelled && q.r.backoffs.leave(q) {
		q.done(nil, context.Canceled)
	}
}

// resume continues the search after a backoff. another means that a change of leader ended the backoff.
func (q *leaderRequest) resume(another bool) {
	v, now := q.view(), clock.Instant(q.r.cfg.Clock)
	q.doStep(q.search.AfterBackoff(another, &v, now), now)
}

// Cancel implements api.Pending.
func (q *leaderRequest) Cancel() {
	q.mu.Lock()
	q.cancelled = true
	at := q.pending
	q.mu.Unlock()
	switch {
	case q.r.backoffs.leave(q):
		q.done(nil, context.Canceled)
	case at != nil:
		at.Cancel()
	}
}

// backoffs holds the requests that wait for a timer or for a change of leader in any set.
type backoffs struct {
	leaderChanges atomic.Uint64 // incremented under mu
	mu            sync.Mutex
	timers        map[*leaderRequest]clock.Timer
}

// enter starts a request's backoff. It returns false if a leader has changed since the request chose its last node.
func (r *backoffs) enter(q *leaderRequest, d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leaderChanges.Load() != q.leaderChanges {
		return false
	}
	if r.timers == nil {
		r.timers = make(map[*leaderRequest]clock.Timer)
	}
	r.timers[q] = q.r.cfg.Clock.AfterFunc(d, func() {
		if r.leave(q) {
			q.resume(false)
		}
	})
	return true
}

// leave ends a request's backoff. The timer, a cancellation and a change of leader may race; only one of them may continue the
// request, and leave returns true only to that caller.
func (r *backoffs) leave(q *leaderRequest) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	timer := r.timers[q]
	if timer == nil {
		return false
	}
	timer.Stop()
	delete(r.timers, q)
	return true
}

// wakeAll ends all backoffs and resumes their requests on a new goroutine.
func (r *backoffs) wakeAll() {
	r.mu.Lock()
	open := r.timers
	r.timers = nil
	r.leaderChanges.Add(1)
	r.mu.Unlock()
	if len(open) == 0 {
		return
	}
	go func() {
		for q, timer := range open {
			timer.Stop()
			q.resume(true)
		}
	}()
}
