package broker

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// fifoPublish returns a publish to a FIFO topic whose messages have the sequence numbers after last.
func fifoPublish(last uint64, keys ...api.MessageKeys) *api.Publish {
	c := &api.Publish{Bodies: bodies(len(keys)), FIFO: true, AllowUnmatched: true, AllowNoSubscription: true}
	for i, k := range keys {
		c.Attributes = append(c.Attributes, api.PackedAttributes{}.WithKeys(k).WithSequence(last+1+uint64(i)))
	}
	return c
}

// TestFIFOTopicAgainstModel compares a topic with a map of its deduplication ids, across snapshots and the end of the window.
func TestFIFOTopicAgainstModel(t *testing.T) {
	type first struct {
		Stored
		at int64
	}
	window := api.TopicDedupWindow.Milliseconds()
	drawKeys := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) api.MessageKeys {
		return api.MessageKeys{GroupID: fmt.Sprint(rapid.IntRange(0, 1).Draw(t, "group")), DedupID: fmt.Sprint(rapid.IntRange(0, 3).Draw(t, "id"))}
	}), 1, 4)
	checkHistories(t, 100, func(rt *rapid.T) {
		r, now, known := newTopicRig(t), int64(start), make(map[api.MessageKeys]first)
		r.one(now, command.Op{Call: &api.RaiseLevel{Level: featureSNS}})
		queue, perGroup := r.subscribe(1, forward), rapid.Bool().Draw(rt, "per group")
		var last uint64
		for range 20 {
			now += rapid.SampledFrom([]int64{0, 1, window / 2, window - 1}).Draw(rt, "wait")
			keys := drawKeys.Draw(rt, "keys")
			c := fifoPublish(last, keys...)
			c.DedupPerGroup = perGroup
			result := r.one(now, toTheTopic(c))
			var want []Stored
			var delivered []int
			for i, k := range keys {
				if !perGroup {
					k.GroupID = ""
				}
				if f, found := known[k]; !found || now-f.at >= window {
					known[k] = first{Stored{ID: api.NewMsgID(7, r.b.Index(), uint16(i)), Seq: c.Attributes[i].Sequence(), Time: now}, now}
					last, delivered = known[k].Seq, append(delivered, i)
				}
				want = append(want, known[k].Stored)
			}
			require.Nil(rt, result.Err)
			require.Equal(rt, want, result.Stored)
			require.Equal(rt, len(keys)-len(delivered), result.Duplicates)
			require.Equal(rt, delivered, r.placedSlots()[queue])
			if rapid.Bool().Draw(rt, "restore") {
				restored, err := Decode(7, r.b.Encode())
				require.NoError(rt, err)
				r.b = restored
			}
			require.Equal(rt, last, r.b.LastSequence(theTopic.Shard()))
		}
	})
}

func TestDedupShard(t *testing.T) {
	a, b := api.MessageKeys{GroupID: "g", DedupID: "a"}, api.MessageKeys{GroupID: "g", DedupID: "b"}
	newTopic := func(t *testing.T) topicRig {
		r := newTopicRig(t)
		r.one(start, command.Op{Call: &api.RaiseLevel{Level: featureSNS}})
		require.Nil(t, r.one(start, toTheTopic(fifoPublish(0, a))).Err)
		require.True(t, r.b.IsDedupShard(theTopic.DedupShard()))
		return r
	}
	t.Run("is no subscription", func(t *testing.T) {
		newTopic(t).refused(api.ErrNoSubscription)
	})
	t.Run("is dropped with its topic", func(t *testing.T) {
		r := newTopic(t)
		r.one(start, command.Op{Shard: theTopic.Shard(), Call: &api.DropShard{}})
		require.Equal(t, api.ErrNoSubscription, r.one(start, toTheTopic(fifoPublish(1, b))).Err)
		require.False(t, r.b.Has(theTopic.DedupShard()))
	})
	t.Run("does not remember a refused publish", func(t *testing.T) {
		r := newTopic(t)
		s := r.subscribe(1, tagged("x"))
		c := fifoPublish(1, a, b)
		c.AllowUnmatched, c.AllowNoSubscription = false, false
		require.Equal(t, api.ErrNoMatch, r.one(start, toTheTopic(c)).Err)
		c.Publication.Tags = []string{"x"}
		require.Equal(t, 1, r.one(start, toTheTopic(c)).Duplicates)
		require.Equal(t, map[api.ShardID][]int{s: {1}}, r.placedSlots())
		c.Publication.Tags = nil
		require.Equal(t, 2, r.one(start, toTheTopic(c)).Duplicates, "a duplicate needs no matching subscription")
	})
	t.Run("does not make the topic active at the site that is not its home", func(t *testing.T) {
		r := newTopic(t)
		s := r.subscribe(1, func(_ *api.Subscriber, a *api.ShardAttributes) { a.Site.Home = r.b.set.Site()%api.LastSite + 1 })
		require.False(t, r.b.Has(s))
		require.Equal(t, Uninitialized, r.b.Role(theTopic.DedupShard()))
		require.Equal(t, api.ErrOtherSite, r.one(start, toTheTopic(fifoPublish(1, b))).Err)

		promote := &api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18, Topic: true}
		require.Nil(t, r.one(start, command.Op{Shard: theTopic.Shard(), Call: promote}).Err)
		require.Greater(t, r.b.LastSequence(theTopic.Shard()), uint64(1<<32), "the other site may have given higher numbers")
	})
}
