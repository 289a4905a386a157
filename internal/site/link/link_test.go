package link_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/link"
)

// randomBytes returns data that cannot be compressed.
func randomBytes(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size), byte(size >> 8)}).Read(b)
	return b
}

func TestOnlyThePairedSiteIsAccepted(t *testing.T) {
	for name, pair := range map[string]link.Pair{
		"another secret":             {Secret: "theirs", Self: 1, Other: 2},
		"another cluster":            {Secret: "ours", Self: 3, Other: 2},
		"a node of the same cluster": south(),
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				pair.Addrs = []string{"b"}
				b, a := n.node("b", 0, south()), n.node("a", 0, pair)
				wait(time.Second)
				_, err := a.call(t.Context(), link.Requests, []byte("x"))
				require.ErrorIs(t, err, api.ErrSiteDown)
				require.Zero(t, b.State().LastReceived)
				require.Positive(t, b.State().ReceivedWire, "it has tried")
			})
		})
	}
}

func TestErrorsKeepTheirMeaning(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		fails := func(with error) error {
			b.Handle(link.Status, func(_ []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
				reply(nil, with)
				return api.Answered{}
			})
			_, err := a.call(t.Context(), link.Status, nil)
			return err
		}
		require.EqualError(t, fails(fmt.Errorf("because: %w", api.ErrSite("no"))), api.ErrSite("no").Error())
		refusal := api.ErrSite("node %d is stopping", 3)
		refusal.RetryAfter, refusal.Effect = time.Second, api.EffectPartial
		require.Equal(t, refusal, fails(refusal))
		require.ErrorIs(t, fails(api.ErrNoContact), api.ErrNoContact)
		require.EqualError(t, fails(errors.New("disk")), "at the other site: disk")
		err := fails(errors.Join(api.ErrSiteDown, api.ErrUnknownOutcome))
		require.ErrorIs(t, err, api.ErrUnknownOutcome)
		require.NotErrorIs(t, err, api.ErrSiteDown)
		for _, nobodys := range []link.Service{link.Reports, link.Joins, 200} {
			_, err = a.call(t.Context(), nobodys, nil)
			require.ErrorIs(t, err, api.ErrSiteDown)
		}
	})
}

// blockUntilCancelled returns a handler that responds when it is cancelled, and reports whether the response was sent.
func blockUntilCancelled(sent chan<- bool) link.Handler {
	return func(_ []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
		return api.Background(func(ctx context.Context) ([]byte, error) {
			<-ctx.Done()
			return []byte("all the same"), nil
		}, func(answer []byte, err error) { sent <- reply(answer, err) })
	}
}

func TestCancelledCallGetsItsAnswerLate(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		sent, done, late := make(chan bool, 1), make(chan error, 1), make(chan []byte, 1)
		b.Handle(link.Requests, blockUntilCancelled(sent))
		call := a.Start(link.Requests, nil, time.Time{}, func(_ []byte, err error) { done <- err }, func(answer []byte) { late <- answer })
		wait(time.Minute)
		require.Empty(t, done, "a call may take any time")
		call.Cancel()
		call.Cancel()
		require.ErrorIs(t, <-done, context.Canceled)
		require.True(t, <-sent)
		require.Equal(t, "all the same", string(<-late))
		require.Empty(t, done)
	})
}

func TestBlackHole(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		require.InDelta(t, roundTrip, a.State().RoundTrip, float64(time.Millisecond))
		sent, done := make(chan bool, 1), make(chan error, 1)
		b.Handle(link.Requests, blockUntilCancelled(sent))
		a.Start(link.Requests, nil, time.Time{}, func(_ []byte, err error) { done <- err }, nil)
		wait(roundTrip)
		n.partition("b", true)
		wait(1500 * time.Millisecond)
		require.False(t, a.Up())
		require.Zero(t, elapsed(func() { require.ErrorIs(t, <-a.replicate(api.SyncMode, nil), api.ErrSiteDown) }))
		require.Less(t, elapsed(func() { require.ErrorIs(t, <-done, api.ErrUnknownOutcome) }), 3*time.Second)
		require.False(t, <-sent, "the handler learns that nobody has its answer")
		require.Positive(t, a.Down())

		n.partition("b", false)
		wait(3 * time.Second)
		require.NoError(t, <-a.replicate(api.SyncMode, nil))
		require.Zero(t, a.Down())
	})
}

func TestAnotherNodeTakesOverBeforeTheLinkIsDown(t *testing.T) {
	for name, one := range map[string]struct {
		fail  func(*network, *node)
		lossy bool
	}{
		"silent":  {func(n *network, o *node) { n.partition(o.addr, true) }, true},
		"gone":    {func(_ *network, o *node) { o.Close() }, true},
		"unfit":   {func(_ *network, o *node) { o.unhealthy.Store(true) }, false},
		"leaving": {func(n *network, o *node) { go o.Drain(n.t.Context()) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, func(t *testing.T, n *network) {
				called, other := n.node("b", 0, south()), n.node("c", 0, south())
				a := n.node("a", 0, north("b", "c"))
				wait(time.Second)
				require.NoError(t, <-a.replicate(api.SyncMode, nil))
				if len(called.takeReceived()) == 0 {
					called, other = other, called
				}
				other.takeReceived()
				one.fail(n, called)
				outcomes := make(chan error, 200)
				for range cap(outcomes) {
					a.Start(link.Requests, nil, time.Time{}, func(_ []byte, err error) { outcomes <- err }, nil)
					wait(10 * time.Millisecond)
					require.True(t, a.Up())
				}
				for range cap(outcomes) {
					err := <-outcomes
					require.True(t, err == nil || one.lossy && errors.Is(err, api.ErrUnknownOutcome), err)
				}
				require.Greater(t, len(other.takeReceived()), 80)
			})
		})
	}
}

func TestStripesArriveInOrder(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		for i, w := range n.wires {
			w.held.Store(int64(i%5) * int64(30*time.Millisecond))
		}
		var sent [][]byte
		used := n.carriers(50<<10, func() {
			var last <-chan error
			for i := range 60 {
				sent = append(sent, randomBytes(1+i*i*i%100_000))
				last = a.replicate(api.AsyncMode, sent[i])
			}
			require.NoError(t, <-last)
		})
		require.True(t, len(used) >= 6, "%d connections were used", len(used))
		require.Equal(t, sent, b.takeReceived())
	})
}

func TestLostPacketDoesNotDelaySyncMode(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		ship := func() { require.NoError(t, <-a.replicate(api.SyncMode, randomBytes(2000))) }
		both := n.carriers(2000, ship)
		require.Len(t, both, 2)
		for _, w := range both {
			w.held.Store(int64(300 * time.Millisecond))
			require.Equal(t, roundTrip, elapsed(ship))
			w.held.Store(0)
			wait(time.Second)
		}
		require.Len(t, b.takeReceived(), 3, "doubles are dropped")
	})
}

func TestRateLimitsOnlyAsyncMode(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, _ := n.pair(100_000)
		all := elapsed(func() {
			flood := a.replicate(api.AsyncMode, randomBytes(1_000_000))
			require.Equal(t, roundTrip, elapsed(func() { require.NoError(t, <-a.replicate(api.SyncMode, randomBytes(300_000))) }))
			require.Equal(t, roundTrip, elapsed(func() {
				_, err := a.call(t.Context(), link.Requests, randomBytes(100))
				require.NoError(t, err)
			}))
			require.NoError(t, <-flood)
		})
		require.InDelta(t, 10, all.Seconds(), 0.3)
	})
}

func TestLargeMessagesAreCompressed(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		text, before := bytes.Repeat([]byte(`{"order":17,"amount":250}`), 40_000), a.State()
		require.NoError(t, <-a.replicate(api.AsyncMode, text))
		require.True(t, bytes.Equal(text, b.takeReceived()[0]))
		after := a.State()
		require.EqualValues(t, len(text), after.Sent-before.Sent)
		require.Less(t, after.SentWire-before.SentWire, uint64(len(text)/100))
	})
}

func TestAnotherPairEndsAllConnections(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		a, b := n.pair(0)
		a.SetPair(north("b", "c"))
		require.NoError(t, <-a.replicate(api.SyncMode, nil), "addresses alone change nothing")
		b.SetPair(link.Pair{})
		wait(roundTrip)
		require.ErrorIs(t, <-a.replicate(api.SyncMode, nil), api.ErrSiteDown, "it has waited for another node, and was never sent")
		require.Zero(t, a.State().Connections+b.State().Connections)
	})
}

func TestInvitation(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		made := link.Invitation{Site: api.Site{Number: 4, Name: "north", Cluster: 1 << 63, Addrs: []string{"gone", "a"}}, Secret: link.NewSecret()}
		host, guest := n.node("a", 0, link.Pair{Secret: made.Secret, Self: 1 << 63}), n.node("b", 0, link.Pair{})
		code := made.Code()
		v, err := link.ReadCode(" " + code + "\n")
		require.NoError(t, err)
		require.Equal(t, made, *v)
		for i := range code {
			_, err := link.ReadCode(code[:i] + code[i+1:])
			require.Error(t, err)
		}

		answer, err := guest.Join(t.Context(), v, []byte("may I"))
		require.NoError(t, err)
		require.Equal(t, "may I", string(answer))

		host.SetPair(north())
		_, err = guest.Join(t.Context(), v, nil)
		require.ErrorIs(t, err, link.ErrNotInvited)
		host.Close()
		_, err = guest.Join(t.Context(), v, nil)
		require.ErrorIs(t, err, link.ErrNotReached)
	})
}

func TestStateSaysWhyTheLinkIsDown(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.node("b", 0, link.Pair{})
		a := n.node("a", 0, link.Pair{Secret: "ours", Self: 1, Other: 2, Addrs: []string{"b"}})
		wait(time.Second)
		s := a.State()
		require.ErrorIs(t, s.Failure, link.ErrWrongKey, "it has unlinked")
		require.ErrorContains(t, s.Failure, "b: ")
		require.False(t, s.Answered)
		require.GreaterOrEqual(t, s.Silent, time.Second)
	})
}
