package flow

import (
	"context"
	"io"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// link simulates a connection in virtual time, and records what becomes of the requests.
type link struct {
	*Window
	rate      float64
	roundTrip time.Duration
	runsEvery time.Duration // the destination gets the processor only at multiples of this; 0: always
	err       error         // of the probes

	clock, busyUntil time.Time
	events           []event
	submitted        int
	order            []int // the numbers of the sent requests
	failures         []error
	longestQueue     time.Duration
}

type event struct {
	at  time.Time
	run func()
}

func newLink(rate float64, roundTrip time.Duration) *link {
	l := &link{rate: rate, roundTrip: roundTrip, clock: time.Unix(0, 0)}
	l.Window = NewWindow(l.sendProbe, func() time.Time { return l.clock })
	return l
}

func (l *link) sendProbe(done func(error)) { l.transmit(0, func() { done(l.err) }) }

func (l *link) transmit(size int64, answered func()) {
	queue := max(l.busyUntil.Sub(l.clock), 0) + seconds(float64(size)/l.rate)
	l.busyUntil, l.longestQueue = l.clock.Add(queue), max(l.longestQueue, queue)
	at := l.busyUntil.Add(l.roundTrip + l.runsEvery).Truncate(l.runsEvery)
	i := sort.Search(len(l.events), func(i int) bool { return l.events[i].at.After(at) })
	l.events = slices.Insert(l.events, i, event{at, answered})
}

func (l *link) advance(d time.Duration) {
	end := l.clock.Add(d)
	for len(l.events) > 0 && !l.events[0].at.After(end) {
		e := l.events[0]
		l.events, l.clock = l.events[1:], e.at
		e.run()
	}
	l.clock = end
}

func (l *link) submit(r Request) *Request {
	number := l.submitted
	l.submitted++
	r.Fail = func(err error) { l.failures = append(l.failures, err) }
	r.Send = func(time.Duration) {
		l.order = append(l.order, number)
		l.transmit(r.Size, func() {})
	}
	l.Submit(&r)
	return &r
}

func (l *link) burst(count int, size int64) {
	for range count {
		l.submit(Request{Size: size})
	}
}

func TestBurstWaitsAtTheSenderAndKeepsItsOrder(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	l.burst(90, 50_000)
	l.advance(4500 * time.Millisecond)
	require.Len(t, l.order, 90)
	require.IsIncreasing(t, l.order)
	require.Less(t, l.longestQueue, time.Second/2)
	require.True(t, l.Saturated())
	l.advance(saturatedFor)
	require.False(t, l.Saturated())
}

func TestOverloadIsRefusedAtOnceAndKeepsTheLinkFull(t *testing.T) {
	for _, roundTrip := range []time.Duration{time.Millisecond, 150 * time.Millisecond} {
		for _, size := range []int64{500, 20_000, 250_000, 1_000_000} {
			l := newLink(1e6, roundTrip)
			for range 90e6 / size {
				l.burst(1, size)
				l.advance(seconds(float64(size) / 3e6))
			}
			require.Greater(t, int64(len(l.order))*size, int64(28e6), "%v, %d bytes", roundTrip, size)
			l.failures = nil
			l.burst(3, 1e6)
			require.Contains(t, l.failures, ErrSaturated, "%v, %d bytes", roundTrip, size)
			l.advance(maxWait)
			require.Empty(t, l.waiting)
		}
	}
}

func TestFastLinkRefusesNothing(t *testing.T) {
	for name, c := range map[string]struct{ roundTrip, runsEvery time.Duration }{
		"near": {time.Millisecond, 0}, "far": {150 * time.Millisecond, 0},
		"busy processor":  {time.Millisecond, 200 * time.Millisecond},
		"starved process": {time.Millisecond, 500 * time.Millisecond},
	} {
		for _, size := range []int64{2000, 250_000, 1_000_000} {
			l := newLink(1e9, c.roundTrip)
			l.burst(1, 50_000)
			l.advance(time.Second)
			l.runsEvery = c.runsEvery
			l.burst(int(32e6/size), size)
			l.advance(maxWait)
			require.Equal(t, l.submitted, len(l.order), "%s, %d bytes", name, size)
			require.False(t, l.Saturated(), "%s, %d bytes", name, size)
		}
	}
}

func TestIdleLinkForgetsThatItWasSlow(t *testing.T) {
	l := newLink(50_000, time.Millisecond)
	l.burst(20, 100_000)
	l.advance(time.Minute)
	l.rate = 1e9
	l.burst(1, 100_000)
	l.advance(time.Second)
	require.Less(t, l.Transit(1e6), 10*time.Millisecond)
}

func TestSmallRequestOvertakesOnlyOtherKeys(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	l.burst(2, 500_000)
	l.submit(Request{Size: 100})
	l.submit(Request{Size: 100, Key: 1})
	l.advance(maxWait)
	require.Equal(t, []int{0, 3, 1, 2}, l.order)
}

func TestSelfLimitedRequestWaitsAndIsNotRefused(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	l.burst(100, 100_000)
	l.advance(2 * time.Second)
	require.Contains(t, l.failures, ErrSaturated)
	l.submit(Request{Size: 100_000, SelfLimited: true})
	require.NotContains(t, l.order, 100)
	l.advance(maxWait)
	require.Contains(t, l.order, 100)
}

func TestUselessRequestsAreNotSent(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	require.False(t, l.Withdraw(l.submit(Request{Size: 500_000})))
	require.True(t, l.Withdraw(l.submit(Request{Size: 500_000})))
	l.submit(Request{Size: 500_000, Deadline: l.clock.Add(time.Second / 4)})
	l.advance(maxWait)
	require.Equal(t, []int{0}, l.order)
	require.Equal(t, []error{context.DeadlineExceeded}, l.failures)
}

func TestLostConnectionFailsTheWaitingRequests(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	l.burst(2, 500_000)
	l.err = io.EOF
	l.advance(time.Second)
	l.burst(1, 500_000)
	require.Equal(t, []error{io.EOF}, l.failures)
	require.Equal(t, []int{0, 2}, l.order)
}

func TestQueueOfRepliesStopsGrowing(t *testing.T) {
	for _, size := range []int{5000, 250_000} {
		l := newLink(1e6, time.Millisecond)
		replies, arrived := NewReplies(l.sendProbe, l.now), 0
		for range 90e6 / size {
			ticket, admitted := replies.Admit()
			if admitted {
				l.transmit(int64(size), func() {
					arrived += size
					replies.Arrived(size)
					replies.Ended(ticket)
				})
			}
			l.advance(seconds(float64(size) / 3e6))
		}
		require.Greater(t, arrived, 28_000_000)
		require.Less(t, l.longestQueue, maxWait)
		require.True(t, replies.Saturated())
		l.advance(maxWait)
		require.False(t, replies.limited)
	}
}

func TestConsumersThatWaitForTheirRepliesAreAdmitted(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	replies := NewReplies(l.sendProbe, l.now)
	var receive func()
	receive = func() {
		ticket, admitted := replies.Admit()
		require.True(t, admitted)
		l.transmit(100_000, func() {
			replies.Arrived(100_000)
			replies.Ended(ticket)
			receive()
		})
	}
	for range 20 {
		receive()
	}
	l.advance(time.Minute)
}

func TestCallsWithoutAReplyReturnTheirCreditOnce(t *testing.T) {
	l := newLink(1e6, time.Millisecond)
	replies := NewReplies(l.sendProbe, l.now)
	var keepFull func()
	keepFull = func() {
		l.transmit(100_000, func() {
			replies.Arrived(100_000)
			keepFull()
		})
	}
	for range 20 {
		keepFull()
	}
	admit := func(want bool) Ticket {
		t.Helper()
		ticket, admitted := replies.Admit()
		require.Equal(t, want, admitted)
		return ticket
	}
	early := admit(true)
	l.advance(maxWait)
	admit(false)
	replies.Ended(early)
	failed := admit(true)
	replies.Ended(failed)
	poll := admit(true)
	admit(false)
	l.advance(maxWait)
	admit(true)
	replies.Ended(poll)
	admit(false)
}
