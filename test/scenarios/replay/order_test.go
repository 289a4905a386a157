package replay

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/nodetest"
)

var limitedURL = subscriber{pushed(func(s *api.SubscriptionSettings) { s.MaxInFlightPerGroup = new(int64(2)) }), nil}

func forEach(t *testing.T, kinds map[string]subscriber, test func(*testing.T, subscriber)) {
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) { nodetest.Run(t, func(t *testing.T) { test(t, kind) }) })
	}
}

var (
	inOrder   = map[string]subscriber{"ordered": subscribers["ordered URL"], "FIFO": subscribers["FIFO URL"]}
	isolating = map[string]subscriber{"limited": limitedURL, "FIFO": subscribers["FIFO URL"]}
)

func inFirstGroup(body string) bool { return strings.HasPrefix(body, "g0 ") }
func ofFirstGroup(d delivery) bool  { return inFirstGroup(d.Body) }

func withoutFirstGroup(lists ...[]string) []string {
	return slices.DeleteFunc(slices.Concat(lists...), inFirstGroup)
}

func (w *world) pause(name string, paused bool) {
	w.setSubscription(name, api.SubscriptionSettings{Paused: &paused})
}

// rewindIntoBacklog leaves the subscription shop paused, with a replay that begins in the middle of its backlog.
func (w *world) rewindIntoBacklog(shop *sink) (earlier, replayed, fresh []string) {
	shop.settings.Paused = new(true)
	w.subscribe("shop", shop.settings)
	earlier = w.publish(9)
	from := mark()
	replayed = w.publish(60) // several pages
	w.rewind("shop", from)
	return earlier, replayed, w.publish(3)
}

func TestEarlierMessagesGoBeforeAReplay(t *testing.T) {
	forEach(t, inOrder, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		shop := kind.newSink(w, "shop")
		earlier, replayed, fresh := w.rewindIntoBacklog(shop)
		w.Stop(1)
		w.Restart(1)
		w.AwaitReady()
		w.pause("shop", false)
		want := slices.Concat(earlier, replayed, replayed, fresh)
		kind.requireOrder(t, want, bodiesOf(shop.await(len(want))))
		w.awaitFinished("shop")
	})
}

func TestEarlierMessagesGoFirstAtTheOtherSite(t *testing.T) {
	forEach(t, inOrder, func(t *testing.T, kind subscriber) {
		p := startPair(t)
		p.link()
		shop := kind.newSink(p.world, "shop")
		earlier, replayed, fresh := p.rewindIntoBacklog(shop)
		mark()
		p.failOver(func() {})
		p.pause("shop", false)
		want := slices.Concat(earlier, replayed, replayed, fresh)
		kind.requireOrder(t, want, bodiesOf(shop.await(len(want))))
	})
}

func TestMessagesFromBeforeTheWindowGoBeforeAReplay(t *testing.T) {
	forEach(t, inOrder, func(t *testing.T, kind subscriber) {
		w := start(t, 1, 0)
		shop := kind.newSink(w, "shop")
		shop.settings.Paused = new(true)
		w.subscribe("shop", shop.settings)
		from := mark()
		earlier := w.publish(6)
		mark()
		w.setTopic(api.TopicSettings{RewindSeconds: seconds(time.Hour)})
		replayed := w.publish(6)
		w.rewind("shop", from)
		w.pause("shop", false)
		kind.requireOrder(t, slices.Concat(earlier, replayed, replayed), bodiesOf(shop.await(18)))
	})
}

func TestLaterWaitingMessagesStayBehindAReplay(t *testing.T) {
	forEach(t, inOrder, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		shop := kind.newSink(w, "shop")
		w.subscribe("shop", shop.settings)
		from := mark()
		lost := w.publish(6)
		shop.await(6)
		w.pause("shop", true)
		waiting := w.publish(6)
		w.rewind("shop", from)
		w.pause("shop", false)
		kind.requireOrder(t, slices.Concat(lost, lost, waiting, waiting), bodiesOf(shop.await(24)))
	})
}

func TestFailingEarlierMessageHoldsOnlyItsOrder(t *testing.T) {
	for name, othersPass := range map[string]int{"ordered": 0, "FIFO": 6 + 40 + 40 + 2} {
		forEach(t, map[string]subscriber{name: inOrder[name]}, func(t *testing.T, kind subscriber) {
			w := start(t, 1, time.Hour)
			shop := kind.newSink(w, "shop")
			shop.refuseIf(ofFirstGroup)
			earlier, replayed, fresh := w.rewindIntoBacklog(shop)
			w.pause("shop", false)
			shop.await(othersPass)
			status := w.status("shop").Replay
			require.EqualValues(t, 60, status.Accepted, "the history must not expire meanwhile")
			require.Equal(t, othersPass == 0, status.WaitsFor == api.ReplayAwaitsEarlierMessages)
			shop.refuseIf(nil)
			want := slices.Concat(earlier, replayed, replayed, fresh)
			kind.requireOrder(t, want, bodiesOf(shop.await(len(want))))
		})
	}
}

// replayBesideFailure starts a subscription with a replay, whose endpoint refuses the first group.
func (w *world) replayBesideFailure(kind subscriber, from time.Time) *sink {
	shop := kind.newSink(w, "shop")
	shop.refuseIf(ofFirstGroup)
	shop.settings.ReplayFrom = new(from.UnixMilli())
	w.subscribe("shop", shop.settings)
	return shop
}

func TestFailingGroupHoldsOnlyItself(t *testing.T) {
	forEach(t, isolating, func(t *testing.T, kind subscriber) {
		w := start(t, 1, time.Hour)
		from := mark()
		old := w.publish(150)
		shop := w.replayBesideFailure(kind, from)
		fresh := w.publish(9)
		kind.requireOrder(t, withoutFirstGroup(old, fresh), bodiesOf(shop.await(106)))
		require.EqualValues(t, 50, w.status("shop").Replay.Remaining)
		shop.refuseIf(nil)
		kind.requireOrder(t, slices.Concat(old, fresh), bodiesOf(shop.await(159)))
		w.awaitFinished("shop")
	})
}

func TestStatusShowsTheLimitOfBlockedCopies(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		w := start(t, 1, time.Hour)
		from := mark()
		limit := int(api.MaxBlockedCopies().Messages)
		inGroup := api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g0"})
		batch := &api.Publish{Bodies: slices.Repeat([][]byte{[]byte("g0 x")}, 16)}
		batch.Attributes = slices.Repeat([]api.PackedAttributes{inGroup}, 16)
		for range (limit + 2048) / 16 {
			require.NoError(t, w.call(batch))
		}
		shop := w.replayBesideFailure(limitedURL, from)
		require.Equal(t, withoutFirstGroup(w.publish(2)), bodiesOf(shop.await(1)))
		status := w.status("shop").Replay
		require.Equal(t, api.ReplayAwaitsBlockedGroups, status.WaitsFor)
		require.InDelta(t, limit+512, status.Accepted, 514, "at most a page beyond the limit")
	})
}

// A message that is given up at the end of the retention is the only loss, as if the replay had not read ahead.
func TestBlockedCopiesOutlastTheRetention(t *testing.T) {
	for name, deadLetters := range map[string]bool{"without dead letters": false, "with dead letters": true} {
		forEach(t, map[string]subscriber{name: inOrder["FIFO"]}, func(t *testing.T, kind subscriber) {
			w := start(t, 1, time.Hour)
			w.setTopic(api.TopicSettings{MsgRetentionSeconds: seconds(time.Minute)})
			from := mark()
			w.publish(150)
			shop := w.replayBesideFailure(kind, from)
			if deadLetters {
				w.queue("dead", fifoQueue)
				w.setSubscription("shop", api.SubscriptionSettings{DeadLetter: new("dead")})
			}
			<-time.After(3 * time.Minute)
			shop.refuseIf(nil)
			require.Zero(t, w.awaitFinished("shop").Missed)
			require.GreaterOrEqual(t, len(shop.all()), 150-6)
		})
	}
}
