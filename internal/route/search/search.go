// Package search decides how a request finds the leader of its set: which node to ask, what the node's answer means, how long to
// back off between rounds, and when to give up. It has no goroutines, clocks or connections. The router and the simulator execute
// its decisions:
//
//	Begin ──► Step ──┬─ Node: ask it ──┬─ reply ───► Settle: the final answer
//	            ▲    │                 └─ error ───► Hold ──► Failed ──► Step …
//	            └────┼─ Backoff: after it, or when the leader changes, AfterBackoff ──► Step …
//	                 └─ Err: the final answer
//
// A request for a placement unit that is active at the other site continues as a Crossing.
package search

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/route/layout"
)

const (
	// The shortest and longest backoff between two rounds over all replicas.
	minBackoff = 5 * time.Millisecond
	maxBackoff = 200 * time.Millisecond
)

// View is what a node knows about a set at the moment of a decision.
type View struct {
	Self       api.NodeID                     // the searching node
	Replicas   []api.NodeID                   // according to the metadata
	Others     []api.NodeID                   // nodes to ask if no replica leads; after a recovery the metadata may be stale
	Leader     api.NodeID                     // according to this node's replica; 0: unknown, or there is no replica
	LastLeader api.NodeID                     // the node that last answered as leader; 0: none
	Peer       func(api.NodeID) liveness.Peer // the state of another node
	Random     func(n int64) int64            // [0, n)
	Validity   *expiry.Validity               // of requests to the set

	// Lost says that the set is known to be lost. Each replica is still asked once, because the set may be back.
	Lost bool
}

// responsive reports whether a node may be sent requests.
func (v *View) responsive(node api.NodeID) bool {
	return node == v.Self || !v.Peer(node).Suspect()
}

// relay returns the node that must relay requests to a node, or 0 if that node is responsive or no relay is known.
func (v *View) relay(node api.NodeID) api.NodeID {
	if v.responsive(node) {
		return 0
	}
	return v.Peer(node).Relay
}

// outOfReach reports whether requests cannot reach a node, even through a relay.
func (v *View) outOfReach(node api.NodeID) bool {
	return node != v.Self && v.Peer(node).OutOfReach()
}

// Step is what to do next: ask Node, back off, or answer with Err.
type Step struct {
	Node    api.NodeID
	Via     api.NodeID    // the node that relays the request to Node; 0: none
	Backoff time.Duration // a change of leader ends it early
	Err     error
}

// Search is the state of one request that is looking for the leader. It is not safe for concurrent use.
type Search struct {
	set   api.SetID
	req   api.Request
	limit time.Duration
	began time.Time

	node     api.NodeID // the node that was asked last
	via      api.NodeID
	since    time.Time     // when it was asked
	queued   time.Duration // how long that attempt waited for its link
	expires  time.Time     // of that attempt; zero: it does not leave this node, or cannot expire
	hint     api.NodeID    // a node that was named as leader and not asked yet; 0: none
	hintVia  api.NodeID    // the node that gave the hint, if it must relay because this node cannot reach hint; otherwise 0
	asked    []api.NodeID  // in this round; initially backed by askedBuf
	askedBuf [4]api.NodeID
	rounds   int
	spent    time.Duration // time spent looking for the leader
	steps    api.Steps     // of the attempts
}

// Begin starts the search and returns its first step. The request must not change during the search. The search takes no longer than
// limit, not counting the time that a long poll waits at a leader.
func (s *Search) Begin(set api.SetID, req api.Request, limit time.Duration, v *View, now time.Time) Step {
	s.set, s.req, s.limit, s.began = set, req, limit, now
	s.asked = s.askedBuf[:0]
	return s.next(v, now)
}

// Request returns the request to send to the node of the last step. For a long poll, the wait is reduced to the time that is left.
func (s *Search) Request(now time.Time) api.Request {
	if s.rounds == 0 && len(s.asked) <= 1 || s.req.Wait() <= 0 {
		return s.withExpiry(s.req)
	}
	return s.withExpiry(s.req.WithWait(s.req.Wait() - now.Sub(s.began)))
}

// next chooses the node to ask.
func (s *Search) next(v *View, now time.Time) Step {
	node := s.choose(v)
	if node == 0 {
		return s.nextOrBackOff(&api.NotLeaderError{Set: s.set}, v, now)
	}
	s.asked = append(s.asked, node)
	s.node, s.via, s.hintVia, s.since = node, s.hintVia, 0, now
	s.expires = time.Time{}
	if node != v.Self {
		s.setExpiry(v.Validity, expiry.InCluster, now)
	}
	if s.via == 0 {
		s.via = v.relay(node)
	}
	return Step{Node: node, Via: s.via}
}

// choose picks the most promising node that was not asked in this round, or 0 if there is none. The order is: the hinted node, the
// leader according to the local replica, the last leader, this node, the other replicas, and View.Others.
func (s *Search) choose(v *View) api.NodeID {
	if n := s.hint; n != 0 {
		s.hint = 0
		return n
	}
	for _, n := range [...]api.NodeID{v.Leader, v.LastLeader, v.Self} {
		if slices.Contains(v.Replicas, n) && s.mayAsk(v, n) {
			return n
		}
	}
	if n := len(v.Replicas); n > 0 {
		first := int(v.Random(int64(n)))
		for i := range n {
			if node := v.Replicas[(first+i)%n]; s.mayAsk(v, node) {
				return node
			}
		}
	}
	for _, n := range v.Others {
		if s.mayAsk(v, n) {
			return n
		}
	}
	return 0
}

func (s *Search) mayAsk(v *View, node api.NodeID) bool {
	return !slices.Contains(s.asked, node) && (v.responsive(node) || v.relay(node) != 0)
}

// SearchTime returns the time from the start of the search until the last node was asked or, if no node has answered, until now. It
// returns 0 for a long poll, whose search time cannot be separated from its waiting time.
func (s *Search) SearchTime(now time.Time, answered bool) time.Duration {
	switch {
	case s.req.Wait() != 0:
		return 0
	case answered:
		return s.since.Sub(s.began)
	}
	return now.Sub(s.began)
}

// Failed returns the next step, given the error of the node that was asked last. Hold must have returned 0 for the error.
func (s *Search) Failed(err error, v *View, now time.Time) Step {
	if s.req.Wait() <= 0 {
		s.spent += now.Sub(s.since)
	}
	var not *api.NotLeaderError
	switch {
	case errors.As(err, &not):
		s.recordHint(not.Leader, v)
	case errors.Is(err, api.ErrUnknownOutcome):
		s.steps.Record(err)
		if !s.req.Repeatable() {
			return Step{Err: err}
		}
	case errors.Is(err, api.ErrExpired):
		s.noteExpired(v.Validity, now)
		s.hint, s.hintVia = s.node, s.via
	case errors.Is(err, api.ErrDropped), errors.Is(err, api.ErrStopping):
	default:
		return Step{Err: s.finalError(err)}
	}
	return s.nextOrBackOff(err, v, now)
}

// recordHint remembers the leader that the asked node has named. If this node cannot reach that leader, the asked node will relay
// the request.
func (s *Search) recordHint(leader api.NodeID, v *View) {
	switch {
	case leader == 0 || leader == s.node || slices.Contains(s.asked, leader):
	case v.responsive(leader):
		s.hint = leader
	case s.via == 0 && s.node != v.Self:
		s.hint, s.hintVia = leader, s.node
	}
}

// nextOrBackOff asks the next node, or backs off if all nodes were asked in this round. It ends the search if the time is up or no
// leader can be reachable.
func (s *Search) nextOrBackOff(err error, v *View, now time.Time) Step {
	others := slices.ContainsFunc(v.Others, func(n api.NodeID) bool { return s.mayAsk(v, n) })
	switch {
	case s.req.Expired(func() time.Time { return now }):
		return Step{Err: s.finalError(api.ErrExpired)}
	case s.spent >= s.limit || (liveness.LacksMajority(v.Replicas, v.outOfReach) && !others):
		return Step{Err: s.finalError(&NoLeaderError{s.set, err})}
	case s.hint != 0 || others || slices.ContainsFunc(v.Replicas, func(n api.NodeID) bool { return s.mayAsk(v, n) }):
		return s.next(v, now)
	case v.Lost:
		return Step{Err: s.finalError(&NoLeaderError{s.set, err})}
	}
	s.rounds++
	pause := backoff.After(s.rounds, minBackoff, maxBackoff)
	pause = pause/2 + time.Duration(v.Random(int64(pause/2)))
	s.asked = s.asked[:0]
	s.spent += pause
	return Step{Backoff: pause}
}

// AfterBackoff returns the next step after a backoff. If a change of leader ended the backoff, the next backoffs are short again,
// because the new leader may need a moment before it serves.
func (s *Search) AfterBackoff(leaderChanged bool, v *View, now time.Time) Step {
	if leaderChanged {
		s.rounds = 1
	}
	return s.next(v, now)
}

// OutcomeUnknown reports whether an attempt whose answer was lost may have been executed. It is valid both during the search and
// after its end.
func (s *Search) OutcomeUnknown() bool { return s.steps.Uncertain() }

// finalError returns the error with which the search ends. Receives and watches ignore their earlier attempts, because a
// lost delivery only leaves a lock that expires.
func (s *Search) finalError(err error) error {
	if kind := s.req.Call.Kind(); kind == api.KindReceive || kind == api.KindWatch {
		return err
	}
	return s.steps.Failure(err)
}

// Settle turns the leader's reply into the final answer. If an earlier attempt may have been executed, a refusal does not tell what
// became of that attempt, so the outcome is unknown. If the shard has been relocated since, the error matches both the refusal and
// api.ErrUnknownOutcome. The caller may then retry at the new location, and must pass the result through Conclude.
func (s *Search) Settle(reply *api.Reply) (*api.Reply, error) {
	switch {
	case !s.steps.Uncertain():
	case reply.Err != nil && layout.Outdated(reply.Err) && isClientWrite(s.req):
		return nil, fmt.Errorf("set %d: an earlier attempt got no response: %w; the last attempt: %w", s.set, api.ErrUnknownOutcome, reply.Err)
	case reply.Err != nil && (reply.Err.Is(api.ErrSiteDown) || refusesRepetition(s.req, reply)):
		return nil, s.finalError(reply.Err)
	}
	return Conclude(s.steps, s.req, reply, nil)
}

// Conclude returns the final answer to a request, given its steps and the outcome of its last step.
func Conclude(steps api.Steps, req api.Request, reply *api.Reply, err error) (*api.Reply, error) {
	switch {
	case err != nil:
		return nil, steps.Failure(err)
	case steps.Uncertain() && refusesRepetition(req, reply):
		return nil, fmt.Errorf("the request was retried, and an earlier attempt may have succeeded: %w", api.ErrUnknownOutcome)
	}
	return reply, nil
}

// refusesRepetition reports whether a refusal may apply only to the repetition, while an earlier attempt succeeded. A leader with a
// full disk refuses a request before it looks for duplicates. A nearly full queue likewise refuses the last messages of a joined send.
// A delete may find its handles invalid because the earlier attempt deleted the messages.
//
// api.ErrNoJob is passed on: callers use it to skip a shard, and a repetition never causes it.
func refusesRepetition(req api.Request, reply *api.Reply) bool {
	if reply.Err != nil {
		return isClientWrite(req) && !reply.Err.Is(api.ErrNoJob)
	}
	if send, ok := req.Call.(*api.Send); ok {
		return send.Joined && len(reply.IDs) < len(send.Bodies)
	}
	return req.FailsIfRepeated() && slices.ContainsFunc(reply.Errors, func(e *api.Error) bool { return e != nil })
}

// isClientWrite reports whether a client changes a queue or topic with the request. Receive and Queries do not count, because the
// shard offers their results again. Discard counts, because a node sends it for a client that resends or reconciles.
func isClientWrite(req api.Request) bool {
	kind := req.Call.Kind()
	return kind == api.KindDiscard || (kind.ForClients() && kind.Logged() && !kind.Waits())
}

// NoLeaderError means that no leader of a set was found in time. The request was certainly not executed, unless it was a receive:
// see finalError.
type NoLeaderError struct {
	Set  api.SetID
	Last error // the error of the last node asked
}

func (e *NoLeaderError) Error() string {
	return fmt.Sprintf("set %d: no leader found: %v", e.Set, e.Last)
}
func (e *NoLeaderError) Unwrap() error { return e.Last }

// RequestEffect implements api.EffectReporter.
func (*NoLeaderError) RequestEffect() api.Effect { return api.EffectNone }

// Is makes the error match api.ErrNoContact.
func (e *NoLeaderError) Is(target error) bool { return target == api.ErrNoContact }
