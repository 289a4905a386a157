package fetch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/store"
)

// slowPeers runs a task for the messages 1 to 3. It records the requests, and the test answers them.
type slowPeers struct {
	f        *Fetcher
	now      clock.Reading
	requests map[api.NodeID][]Request // without probes
	probe    Request                  // the latest

	missing []store.Ref
	ended   bool
}

func newSlowPeers(linkFull bool) *slowPeers {
	p := &slowPeers{requests: map[api.NodeID][]Request{}}
	var receiveTime ReceiveTime
	if linkFull {
		receiveTime = func(api.NodeID) time.Duration { return p.now.Mono }
	}
	p.f = New(1<<30, 1, receiveTime)
	refs := []store.Ref{{Index: 1}, {Index: 2}, {Index: 3}}
	w := NewMessagesTask(refs, func(_ clock.Reading, _ []store.Message, missing []store.Ref, _ bool) {
		p.missing, p.ended = missing, true
	})
	w.Preferred = 1
	p.f.Add(w)
	return p
}

func (p *slowPeers) elapse(d time.Duration) {
	for end := p.now.Mono + d; p.now.Mono < end; p.now.Mono += 50 * time.Millisecond {
		p.f.Run(p.now, func() []api.NodeID { return []api.NodeID{1, 2} }, func(to api.NodeID, r Request) {
			if r.Kind == Status {
				p.probe = r
			} else {
				p.requests[to] = append(p.requests[to], r)
			}
		})
	}
}

// answer responds with the messages of refs, after checking the first of the requested ones.
func (p *slowPeers) answer(from api.NodeID, q Request, checked uint32, refs ...store.Ref) {
	a := &Response{ID: q.ID, Kind: q.Kind, Verdict: Found, Intact: true, Checked: checked}
	for _, ref := range refs {
		a.Messages = append(a.Messages, store.Message{Ref: ref})
	}
	p.f.HandleResponse(p.now, from, a)
}

func TestRequestIsSentOnceWhileItsResponseMayBeArriving(t *testing.T) {
	p := newSlowPeers(true)
	p.elapse(time.Minute)
	require.Len(t, p.requests[1], 1)
	require.Empty(t, p.requests[2])
	q := p.requests[1][0]
	p.answer(1, q, 3, q.Refs...)
	require.True(t, p.ended)
	require.Empty(t, p.missing)
}

func TestDroppedRequestIsNoticedOnAFullLink(t *testing.T) {
	t.Run("the peer answers a probe", func(t *testing.T) {
		p := newSlowPeers(true)
		p.elapse(5 * time.Second)
		p.answer(1, p.probe, 0)
		p.elapse(ResponseTimeout)
		require.Len(t, p.requests[2], 1)
	})
	t.Run("the peer has no replica", func(t *testing.T) {
		p := newSlowPeers(true)
		p.elapse(maxBusyWait + ResponseTimeout)
		require.Len(t, p.requests[2], 1)
	})
}

func TestLateResponseCountsForTheMessagesThatItsRequestNamed(t *testing.T) {
	p := newSlowPeers(false)
	p.elapse(time.Millisecond)
	p.answer(1, p.requests[1][0], 1) // node 1 does not have the first message
	p.elapse(ResponseTimeout * 3 / 2)
	require.Len(t, p.requests[2], 1, "the second request to node 1 has timed out")

	late := p.requests[1][1]
	p.answer(1, late, 2, late.Refs...)
	p.elapse(time.Minute)
	require.True(t, p.ended)
	require.Equal(t, []store.Ref{{Index: 1}}, p.missing)
}
