package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// drawnEvent is a message for a topic whose only subscription needs the header "wanted".
type drawnEvent struct {
	keys   api.MessageKeys
	wanted bool
}

func publishOfEvents(window time.Duration, events ...drawnEvent) *api.Publish {
	c := &api.Publish{Bodies: bodies(len(events))}
	for _, e := range events {
		a := api.MessageAttributes{MessageKeys: e.keys}
		if e.wanted {
			a.Typed = []api.TypedAttribute{{Name: "wanted", Type: "String", Value: []byte("yes")}}
		}
		c.Attributes = append(c.Attributes, a.Pack())
	}
	if c.HasDedupID() {
		c.DedupWindow = window
	}
	return c
}

func newTopicForEvents(t *testing.T) (r topicRig, subscription api.ShardID) {
	r = newTopicRig(t)
	r.one(start, command.Op{Call: &api.RaiseLevel{Level: api.SetLevel(api.FeatureTopicDedup)}})
	return r, r.subscribe(1, func(s *api.Subscriber, _ *api.ShardAttributes) { s.Headers = []string{"wanted"} })
}

// TestStandardTopicAgainstModel compares a topic with a map of its deduplication ids. Its batches mix accounts,
// messages with and without ids, and messages that no subscription wants.
func TestStandardTopicAgainstModel(t *testing.T) {
	type first struct {
		id api.MsgID
		at int64
	}
	drawEvents := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) drawnEvent {
		keys := api.MessageKeys{
			DedupID:    rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "id"),
			DedupScope: rapid.SampledFrom([]string{"", "", "2"}).Draw(t, "account"),
		}
		return drawnEvent{keys, rapid.IntRange(0, 2).Draw(t, "wanted") > 0}
	}), 1, 5)
	checkHistories(t, 100, func(rt *rapid.T) {
		r, subscription := newTopicForEvents(t)
		now, known := int64(start), make(map[api.MessageKeys]first)
		window := rapid.SampledFrom([]time.Duration{time.Second, time.Hour}).Draw(rt, "window")
		for range 20 {
			now += rapid.SampledFrom([]int64{0, 1, window.Milliseconds() - 1}).Draw(rt, "wait")
			events := drawEvents.Draw(rt, "events")
			c := publishOfEvents(window, events...)
			c.AllowUnmatched, c.ReportUnmatched = true, true
			result := r.one(now, toTheTopic(c))
			require.Nil(rt, result.Err)
			var delivered []int
			duplicates := 0
			for i, e := range events {
				own := api.NewMsgID(7, r.b.Index(), uint16(i))
				want, got := own, own
				switch f, found := known[e.keys]; {
				case found && e.keys.DedupID != "" && now-f.at < window.Milliseconds():
					want = f.id
					duplicates++
				case e.wanted:
					known[e.keys] = first{own, now}
					delivered = append(delivered, i)
				default:
					want = 0
				}
				if len(result.Stored) > 0 {
					got = result.Stored[i].ID
				}
				require.Equal(rt, want, got, i)
			}
			require.Equal(rt, duplicates, result.Duplicates)
			require.Equal(rt, delivered, r.placedSlots()[subscription])
			if rapid.Bool().Draw(rt, "restore") {
				restored, err := Decode(7, r.b.Encode())
				require.NoError(rt, err)
				r.b = restored
			}
		}
	})
}

func TestDeduplicationIDsOfAStandardTopic(t *testing.T) {
	event := func(id int) drawnEvent { return drawnEvent{api.MessageKeys{DedupID: fmt.Sprint(id)}, true} }
	publish := func(r topicRig, after, window time.Duration, events ...drawnEvent) Result {
		return r.one(start+after.Milliseconds(), toTheTopic(publishOfEvents(window, events...)))
	}
	newTopic := func(t *testing.T) (topicRig, api.ShardID) {
		r, subscription := newTopicForEvents(t)
		require.Nil(t, publish(r, 0, time.Minute, event(1)).Err)
		return r, subscription
	}
	t.Run("cost nothing while no message has one", func(t *testing.T) {
		r, subscription := newTopicForEvents(t)
		require.Nil(t, publish(r, 0, time.Minute, drawnEvent{wanted: true}).Err)
		require.False(t, r.b.Has(theTopic.DedupShard()))
		publish(r, 0, time.Minute, event(1))
		publish(r, 0, time.Minute, drawnEvent{wanted: true})
		require.Equal(t, []api.ShardID{subscription}, r.out.Touched)
	})
	t.Run("follow a changed window", func(t *testing.T) {
		r, _ := newTopic(t)
		require.Equal(t, 1, publish(r, 30*time.Minute, time.Hour, event(1)).Duplicates)
		require.Zero(t, publish(r, 30*time.Minute, time.Minute, event(1)).Duplicates)
	})
	t.Run("need no subscription for a repeat", func(t *testing.T) {
		r, subscription := newTopic(t)
		r.one(start, command.Op{Shard: subscription, Call: &api.DropShard{}})
		require.Equal(t, 1, publish(r, 0, time.Minute, event(1)).Duplicates)
		require.Equal(t, api.ErrNoSubscription, publish(r, 0, time.Minute, event(1), event(2)).Err)
	})
	t.Run("are not remembered from a refused batch", func(t *testing.T) {
		r, _ := newTopic(t)
		require.Equal(t, api.ErrNoMatch, publish(r, 0, time.Minute, event(2), drawnEvent{}).Err)
		result := publish(r, 0, time.Minute, event(2))
		require.Nil(t, result.Err)
		require.Zero(t, result.Duplicates)
	})
	t.Run("do not return after the topic was dropped", func(t *testing.T) {
		r, _ := newTopic(t)
		r.one(start, command.Op{Shard: theTopic.Shard(), Call: &api.DropShard{}})
		require.Equal(t, api.ErrNoSubscription, publish(r, 0, time.Minute, event(2)).Err)
		require.False(t, r.b.Has(theTopic.DedupShard()))
	})
}
