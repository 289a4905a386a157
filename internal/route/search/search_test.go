package search

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/core/liveness"
)

var start = time.Unix(1_000_000, 0)

// world holds what node 3, which searches, knows about the other nodes.
type world struct {
	now   time.Time
	view  View
	quiet map[api.NodeID]time.Duration
}

func newWorld() *world {
	w := &world{now: start, quiet: map[api.NodeID]time.Duration{}}
	w.view = View{Self: 3, Replicas: []api.NodeID{1, 2, 3}, Random: func(int64) int64 { return 0 }}
	w.view.Peer = func(id api.NodeID) liveness.Peer { return liveness.Peer{Silence: w.quiet[id]} }
	w.view.Validity = new(expiry.Validity)
	return w
}

func notLeader(leader api.NodeID) error { return &api.NotLeaderError{Set: 1, Leader: leader} }

// run searches until the answers are used up, and returns the nodes asked, in order. Each answer takes a millisecond.
func (w *world) run(s *Search, req api.Request, answers ...error) (asked string, last Step) {
	var log []string
	step := s.Begin(1, req, 8*time.Second, &w.view, w.now)
	for {
		switch {
		case step.Err != nil:
			return strings.Join(log, " "), step
		case step.Node == 0:
			log = append(log, "rest")
			w.now = w.now.Add(step.Backoff)
			step = s.AfterBackoff(false, &w.view, w.now)
			continue
		case step.Via != 0:
			log = append(log, fmt.Sprintf("%d>%d", step.Via, step.Node))
		default:
			log = append(log, fmt.Sprint(step.Node))
		}
		if len(answers) == 0 {
			return strings.Join(log, " "), step
		}
		w.now = w.now.Add(time.Millisecond)
		step = s.Failed(answers[0], &w.view, w.now)
		answers = answers[1:]
	}
}

func TestOrderOfNodesAsked(t *testing.T) {
	send, receive := api.Request{Call: &api.Send{}}, api.Request{Call: &api.Receive{Wait: time.Minute}}
	for _, row := range []struct {
		name    string
		set     func(w *world)
		req     api.Request
		answers []error
		asked   string
		err     error
	}{
		{"the node itself first", nil, send, nil, "3", nil},
		{"whom its replica follows", func(w *world) { w.view.Leader, w.view.LastLeader = 2, 1 }, send, nil, "2", nil},
		{"who answered last", func(w *world) { w.view.LastLeader = 1 }, send, nil, "1", nil},
		{"a hint before all others", nil, send, []error{notLeader(2)}, "3 2", nil},
		{"everybody once, then a rest", nil, send, []error{notLeader(0), notLeader(0), notLeader(0)}, "3 1 2 rest 3", nil},
		{"a hint at somebody who was asked is none", nil, send, []error{notLeader(1), notLeader(3)}, "3 1 2", nil},
		{"dropped means not stored", nil, send, []error{api.ErrDropped, api.ErrStopping}, "3 1 2", nil},
		{"a send is not repeated", nil, send, []error{api.ErrUnknownOutcome}, "3", api.ErrUnknownOutcome},
		{"one of a session is", nil, api.Request{Call: &api.Send{Session: api.Session{ID: 1}}}, []error{api.ErrUnknownOutcome}, "3 1", nil},
		{"a receive is", nil, receive, []error{api.ErrUnknownOutcome}, "3 1", nil},
		{"busy is an answer", nil, receive, []error{api.ErrBusy}, "3", api.ErrBusy},
		{"but not to an earlier attempt", nil, api.Request{Call: &api.Delete{}}, []error{api.ErrUnknownOutcome, api.ErrBusy}, "3 1", api.ErrUnknownOutcome},
		{"a quiet node is left out", func(w *world) { w.quiet[1] = liveness.SuspectAfter }, send, []error{notLeader(0), notLeader(0)}, "3 2 rest 3", nil},
		{"through a node that hears the leader", func(w *world) { w.quiet[1] = liveness.SuspectAfter }, send, []error{notLeader(0), notLeader(1)}, "3 2 2>1", nil},
		{"not through two", func(w *world) { w.quiet[1] = liveness.SuspectAfter }, send, []error{notLeader(0), notLeader(1), notLeader(1)}, "3 2 2>1 rest 3", nil},
		{"no majority is in reach", func(w *world) { w.quiet[1], w.quiet[2] = liveness.UnreachableAfter, liveness.UnreachableAfter }, send, []error{notLeader(0)}, "3", api.ErrNoContact},
		{"nodes beside the replicas last", func(w *world) { w.view.Others = []api.NodeID{7} }, send, []error{notLeader(0), notLeader(0), notLeader(0)}, "3 1 2 7", nil},
	} {
		t.Run(row.name, func(t *testing.T) {
			w := newWorld()
			if row.set != nil {
				row.set(w)
			}
			asked, last := w.run(new(Search), row.req, row.answers...)
			require.Equal(t, row.asked, asked)
			require.ErrorIs(t, last.Err, row.err)
		})
	}
}

// A search ends after its time limit and reports what is known about the request. The time that a poll waits at leaders does not
// count.
func TestSearchEnds(t *testing.T) {
	refusals := func(first error) []error {
		list := []error{first}
		for range 1000 {
			list = append(list, notLeader(0))
		}
		return list
	}
	for _, row := range []struct {
		call  api.Call
		first error
		want  error
	}{
		{new(api.Send), notLeader(0), api.ErrNoContact},
		{new(api.Delete), notLeader(0), api.ErrNoContact},
		{new(api.Delete), api.ErrUnknownOutcome, api.ErrUnknownOutcome},
		{new(api.Receive), api.ErrUnknownOutcome, api.ErrNoContact},
	} {
		w := newWorld()
		_, last := w.run(new(Search), api.Request{Call: row.call}, refusals(row.first)...)
		require.ErrorIs(t, last.Err, row.want)
		require.Equal(t, row.want == api.ErrNoContact, errors.Is(last.Err, api.ErrNoContact))
		require.InDelta(t, 8, w.now.Sub(start).Seconds(), 0.3)
	}
}

// A change of leader resets the backoff, and the next leader waits only for the rest of a poll's time.
func TestLeaderChangeResetsBackoff(t *testing.T) {
	w, s := newWorld(), new(Search)
	req := api.Request{Call: &api.Receive{Wait: time.Minute}}
	var answers []error
	for range 30 {
		answers = append(answers, notLeader(0))
	}
	w.run(s, req, answers...)
	w.now = start.Add(20 * time.Second)
	require.Equal(t, 40*time.Second, s.Request(w.now).Wait())
	require.Equal(t, time.Minute, req.Wait())
	for range 3 {
		s.Failed(notLeader(0), &w.view, w.now)
	}
	s.AfterBackoff(true, &w.view, w.now)
	s.Failed(notLeader(0), &w.view, w.now)
	s.Failed(notLeader(0), &w.view, w.now)
	require.Equal(t, minBackoff, s.Failed(notLeader(0), &w.view, w.now).Backoff, "half of twice the first backoff")
}

// The search reports an unknown outcome as soon as an attempt may have been executed, whether it continues or has ended. A client
// that times out at that moment must not be told that nothing was stored.
func TestOutcomeUnknown(t *testing.T) {
	for _, row := range []struct {
		call           api.Call
		answer         error
		outcomeUnknown bool
	}{
		{new(api.Send), api.ErrDropped, false},
		{new(api.Send), api.ErrBusy, false},
		{new(api.Send), api.ErrUnknownOutcome, true},
		{new(api.Delete), api.ErrUnknownOutcome, true},
	} {
		w, s := newWorld(), new(Search)
		w.run(s, api.Request{Call: row.call}, row.answer)
		require.Equal(t, row.outcomeUnknown, s.OutcomeUnknown(), "%T: %v", row.call, row.answer)
	}
}

// The handles of a repeated delete may be invalid because the first attempt deleted the messages. A full disk that refuses a
// repeated send may have had room for the first attempt.
func TestRefusedRepetition(t *testing.T) {
	invalid, full := &api.Reply{Errors: []*api.Error{nil, api.ErrHandleInvalid}}, &api.Reply{Err: api.ErrDiskFull}
	joined := &api.Send{Joined: true, Bodies: make([][]byte, 2)}
	for _, row := range []struct {
		call    api.Call
		first   error
		refusal *api.Reply
		answer  error
	}{
		{&api.Delete{}, api.ErrUnknownOutcome, invalid, api.ErrUnknownOutcome},
		{&api.ChangeVisibility{}, api.ErrUnknownOutcome, invalid, api.ErrUnknownOutcome},
		{&api.ChangeVisibility{Lock: time.Second}, api.ErrUnknownOutcome, invalid, nil},
		{&api.Delete{}, api.ErrDropped, invalid, nil},
		{&api.Send{Session: api.Session{ID: 1}}, api.ErrUnknownOutcome, full, api.ErrUnknownOutcome},
		{&api.Send{Session: api.Session{ID: 1}}, api.ErrDropped, full, nil},
		{joined, api.ErrUnknownOutcome, &api.Reply{IDs: []api.MsgID{1}}, api.ErrUnknownOutcome},
		{joined, api.ErrDropped, &api.Reply{IDs: []api.MsgID{1}}, nil},
		{&api.Publish{FIFO: true}, api.ErrUnknownOutcome, full, api.ErrUnknownOutcome},
		{&api.Publish{FIFO: true}, api.ErrDropped, full, nil},
		{&api.Receive{}, api.ErrUnknownOutcome, full, nil},
		{&api.Job{}, api.ErrUnknownOutcome, &api.Reply{Err: api.ErrNoJob}, nil},
	} {
		w, s := newWorld(), new(Search)
		w.run(s, api.Request{Call: row.call}, row.first)
		_, err := s.Settle(row.refusal)
		require.ErrorIs(t, err, row.answer, "%T after %v", row.call, row.first)
		_, err = s.Settle(&api.Reply{Errors: []*api.Error{nil, nil}, IDs: []api.MsgID{1, 2}})
		require.NoError(t, err)
	}
}

// A refusal would tell the client that nothing was done.
func TestNoChangeIsReportedAsRefusedAfterALostAnswer(t *testing.T) {
	for _, kind := range []api.Kind{
		api.KindSend, api.KindPublish, api.KindDelete, api.KindRelease, api.KindChangeVisibility, api.KindDeadLetterNow, api.KindDecide, api.KindJob,
		api.KindDiscard,
	} {
		for _, refusal := range []*api.Error{api.ErrDiskFull, api.ErrHeapFull, api.ErrQueueNotExist, api.ErrNoSubscription, api.ErrOtherSite} {
			s := Search{req: api.Request{Call: kind.New()}}
			s.steps.Record(api.ErrUnknownOutcome)
			_, err := s.Settle(&api.Reply{Err: refusal})
			require.ErrorIs(t, err, api.ErrUnknownOutcome, "%s refused with %v", kind, refusal)
			require.NotErrorIs(t, err, refusal, "%s", kind)
		}
	}
}

// The request may be retried at the shard's new location, but must not be reported as not executed.
func TestShardLeavesAfterALostAnswer(t *testing.T) {
	req, moved := api.Request{Call: &api.Delete{}}, &api.Reply{Err: api.ErrMoved}
	s := new(Search)
	newWorld().run(s, req, api.ErrUnknownOutcome)
	_, err := s.Settle(moved)
	require.ErrorIs(t, err, api.ErrMoved)
	require.ErrorIs(t, err, api.ErrUnknownOutcome)

	var lost api.Steps
	lost.Record(api.ErrUnknownOutcome)
	_, err = Conclude(lost, req, &api.Reply{Errors: []*api.Error{nil}}, nil)
	require.NoError(t, err)
	_, err = Conclude(lost, req, &api.Reply{Errors: []*api.Error{api.ErrHandleInvalid}}, nil)
	require.ErrorIs(t, err, api.ErrUnknownOutcome)
	_, err = Conclude(lost, req, nil, api.ErrNoContact)
	require.ErrorIs(t, err, api.ErrUnknownOutcome)
	require.NotErrorIs(t, err, api.ErrNoContact)
}

func TestSearchTime(t *testing.T) {
	began := time.Unix(1000, 0)
	s := Search{req: api.Request{Call: &api.Send{}}, began: began, since: began.Add(time.Second)}
	require.Equal(t, time.Second, s.SearchTime(began.Add(time.Minute), true), "the rest is the leader's")
	require.Equal(t, time.Minute, s.SearchTime(began.Add(time.Minute), false))
	s.req.Call = &api.Receive{Wait: time.Hour}
	require.Zero(t, s.SearchTime(began.Add(time.Minute), true))
}
