package broker

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func withPolicy(text string, onBody bool) func(*api.Subscriber, *api.ShardAttributes) {
	return func(s *api.Subscriber, _ *api.ShardAttributes) {
		s.Policy = api.FilterPolicy{Text: text, OnBody: onBody}
	}
}

func toTheTopic(c *api.Publish) command.Op { return command.Op{Shard: theTopic.Shard(), Call: c} }

// placedSlots returns the slots of the last batch that each shard has received.
func (r *rig) placedSlots() map[api.ShardID][]int {
	slots := make(map[api.ShardID][]int)
	for _, p := range r.out.Placed {
		for i := range p.N {
			slots[p.Shard] = append(slots[p.Shard], int(p.Slot)+i)
		}
	}
	return slots
}

func TestPoliciesChooseMessageByMessage(t *testing.T) {
	r := newTopicRig(t)
	byAttribute, byBody := r.subscribe(1, withPolicy(`{"n":[{"numeric":[">",5]}]}`, false)), r.subscribe(2, withPolicy(`{"color":["red"]}`, true))
	r.subscribe(3, func(s *api.Subscriber, _ *api.ShardAttributes) { s.Inactive = true })
	r.subscribe(4, withPolicy(`not a policy`, false))
	number := api.MessageAttributes{Typed: []api.TypedAttribute{{Name: "n", Type: "Number", Value: []byte("7")}}}
	structured := api.MessageAttributes{Structure: api.JSONStructure}
	c := &api.Publish{
		Bodies:     [][]byte{[]byte(`{"color":"blue"}`), []byte(`{"color":"red"}`), []byte(`{"default":"{\"color\":\"red\"}"}`), []byte(`{"default":"x","color":"red"}`)},
		Attributes: []api.PackedAttributes{number.Pack(), {}, structured.Pack(), structured.Pack()},
	}
	require.Equal(t, api.ErrNoMatch, r.one(start, toTheTopic(c)).Err, "no subscription matches the last message")
	require.Empty(t, r.out.Placed)

	c.AllowUnmatched = true
	result := r.one(start, toTheTopic(c))
	require.Nil(t, result.Err)
	require.Equal(t, 4, result.N)
	require.Equal(t, map[api.ShardID][]int{byAttribute: {0}, byBody: {1, 2}}, r.placedSlots())
}

func TestPolicyOnTheBodyAcceptsADamagedBody(t *testing.T) {
	r := newTopicRig(t)
	byBody := r.subscribe(1, withPolicy(`{"color":["red"]}`, true))
	r.subscribe(2, withPolicy(`{"color":["red"]}`, false))
	r.builder.Reset(command.Header{Level: r.b.level})
	r.builder.Add(toTheTopic(&api.Publish{Bodies: [][]byte{[]byte(`{"color":"red"}`)}}))
	batch, err := command.Parse(bytes.Replace(r.builder.Finish(start), []byte("red"), []byte("rad"), 1))
	require.NoError(t, err)
	require.NoError(t, r.b.Apply(r.b.Index()+1, batch, &r.out))
	require.Equal(t, map[api.ShardID][]int{byBody: {0}}, r.placedSlots())
}

func TestPublishToATopicWithoutSubscriptions(t *testing.T) {
	r := newTopicRig(t)
	c := &api.Publish{Bodies: bodies(2), AllowUnmatched: true}
	require.Equal(t, api.ErrNoSubscription, r.one(start, toTheTopic(c)).Err, "the router has not checked its table")
	c.AllowNoSubscription = true
	require.Equal(t, 2, r.one(start, toTheTopic(c)).N)
	require.Empty(t, r.out.Placed)
	r.one(start, command.Op{Shard: theTopic.Shard(), Call: &api.DropShard{}})
	require.Equal(t, api.ErrNoSubscription, r.one(start, toTheTopic(c)).Err, "the topic is deleted")
}

// BenchmarkPublishWith100Policies publishes one message that one of 100 policies accepts.
func BenchmarkPublishWith100Policies(b *testing.B) {
	for _, onBody := range []bool{false, true} {
		b.Run(fmt.Sprint("on body ", onBody), func(b *testing.B) {
			r := topicRig{newRig(b)}
			for i := range 100 {
				r.subscribe(api.SubscriptionID(100+i), withPolicy(fmt.Sprintf(`{"customer":["c%d"]}`, i), onBody))
			}
			body := fmt.Appendf(nil, `{"customer":"c7","text":"%01000d"}`, 0)
			batch := r.build(start, toTheTopic(&api.Publish{Bodies: [][]byte{body}, Attributes: []api.PackedAttributes{api.PackedFrom([]byte(`{"customer":"c7"}`))}}))
			b.ReportAllocs()
			for b.Loop() {
				if err := r.b.Apply(r.b.Index()+1, batch, &r.out); err != nil || len(r.out.Placed) != 1 {
					b.Fatal(err, r.out.Placed)
				}
			}
		})
	}
}
