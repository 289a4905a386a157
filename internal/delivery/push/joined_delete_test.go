package push

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// useOneThread makes a goroutine that yields let the others run, whatever the machine's load is.
func useOneThread(t *testing.T) {
	before := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

func deleteRequest(h api.Handle, by api.Caller) api.Request {
	return api.Request{By: by, Call: &api.Delete{Handles: []api.Handle{h}}}
}

func TestOnlyDeliveredMessagesShareADelete(t *testing.T) {
	useOneThread(t)
	const messages = 64
	for _, row := range []struct {
		name, agent string
		failure     error
		joins       bool
	}{
		{name: "delivered", joins: true},
		{name: "given up", failure: &Failure{Reason: Answered, Status: 400, Final: true}},
		{name: "delivered by an agent", agent: "office"},
	} {
		bubble(t, func(t *testing.T, r *rig) {
			var calls, requests atomic.Int64
			r.cfg.Agent = row.agent
			r.sets.before = func(req api.Request) error {
				if req.Call.Kind() == api.KindDelete {
					calls.Add(1)
					requests.Add(int64(api.RequestsIn(req.Call)))
				}
				return nil
			}
			respond := make(chan struct{})
			id, e := r.subscribe(api.ExponentialRetry, func(context.Context, string, int) error {
				<-respond
				return row.failure
			}, func(s *api.Subscription) { s.Push = api.PushAttributes{Concurrency: messages, Agent: row.agent} })
			r.sets.publish(id, bodies("m", messages)...)
			r.Update(r.outlets)
			r.pass(time.Second)
			close(respond)
			r.pass(0)
			require.Len(t, e.seen, messages, row.name)
			require.Len(t, r.shard(id).deleted, messages, row.name)
			require.EqualValues(t, messages, requests.Load(), "%s: each message counts as a request", row.name)
			require.Equal(t, row.joins, calls.Load() < messages, row.name)
		})
	}
}

func TestEachJoinedDeleteGetsItsOwnOutcome(t *testing.T) {
	useOneThread(t)
	outcome := func(h api.Handle) *api.Error { return []*api.Error{nil, nil, api.ErrHandleInvalid}[h%3] }
	for _, failure := range []error{nil, api.ErrUnknownOutcome} {
		call := func(req api.Request) (*api.Reply, error) {
			if failure != nil {
				return nil, failure
			}
			reply := new(api.Reply)
			for _, h := range *api.HandlesIn(req.Call) {
				reply.Errors = append(reply.Errors, outcome(h))
			}
			return reply, nil
		}
		var j deleteJoiner
		var attempts sync.WaitGroup
		for h := range api.Handle(50) {
			attempts.Go(func() {
				reply, err := j.do(deleteRequest(h, ""), call)
				if assert.Equal(t, failure, err) && err == nil {
					assert.Equal(t, []*api.Error{outcome(h)}, reply.Errors)
				}
			})
		}
		attempts.Wait()
	}
}

func TestJoinedDeleteHasOneResultAndALimitedSize(t *testing.T) {
	var j deleteJoiner
	first, _ := j.add("200", 0)
	for h := range api.Handle(maxJoined) {
		j.add("200", h+1)
	}
	require.Len(t, first.handles, maxJoined)
	other, i := j.add("204", maxJoined+1)
	require.Zero(t, i)
	require.Equal(t, api.Caller("204"), other.by)
}

func TestDeleteDoesNotWaitForAnEarlierDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j deleteJoiner
		var sent atomic.Int64
		respond := make(chan struct{})
		defer close(respond)
		for h := range api.Handle(3) {
			go j.do(deleteRequest(h, ""), func(api.Request) (*api.Reply, error) {
				sent.Add(1)
				<-respond
				return nil, api.ErrStopping
			})
			synctest.Wait()
			require.EqualValues(t, h+1, sent.Load())
		}
	})
}
