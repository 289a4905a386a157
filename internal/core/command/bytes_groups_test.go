package command

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfGroups(t *testing.T) {
	bodies := [][]byte{{1}, {2}, {3}}
	headers := []api.PackedAttributes{
		api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g", DedupID: "d"}),
		api.PackedAttributes{}.WithKeys(api.MessageKeys{Priority: api.PriorityLow}),
		api.PackedAttributes{}.WithKeys(api.MessageKeys{DedupID: "e"}),
	}
	for name, call := range map[string]api.Call{
		"a send with keys":           &api.Send{Bodies: bodies, Attributes: headers},
		"a publish to a FIFO topic":  &api.Publish{Bodies: bodies[:1], Attributes: headers[:1], FIFO: true},
		"a receive with its attempt": &api.Receive{Max: 4, ReceiveOptions: api.AllReceiveOptions, Attempt: api.DedupHash{5, 6}},
		"the policies of groups": &api.OpenShard{Version: 7, Attributes: api.ShardAttributes{
			Groups:  api.GroupPolicy{FIFO: true, MaxInFlight: 8, MaxGroups: 9},
			Dedup:   api.DedupPolicy{Window: 10 * time.Second, ByContent: true, MaxIDs: 11},
			Backoff: api.Backoff{Delay: 12 * time.Second, MaxDelay: 13 * time.Second},
		}},
	} {
		b := NewBuilder()
		b.Reset(Header{Level: featureGroups, Proposer: 31, Number: 32})
		b.Add(Op{Shard: 47, Call: call})
		golden.Bytes(t, "batch with "+name, version+featureGroups, b.Finish(33))
	}
}

func TestBytesOfDelayChanges(t *testing.T) {
	const level = featureGroupedDelays
	golden.Bytes(t, "batch with an operation of kind 50", version+level, encodeAt(api.SetLevel(level), changeDelayOp()))

	found := []api.PeekedMessage{{At: api.Position{Lane: 2, Seq: 3}}}
	messages := []api.Message{{ID: 4, Body: []byte("b"), Enqueued: time.UnixMilli(5), Attributes: api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g"})}}
	requeue := (&api.ChangeDelay{Delay: 6 * time.Second}).At(found, messages)
	golden.Bytes(t, "batch with a requeued message", version+level, encodeAt(api.SetLevel(level), Op{Shard: 1, Call: requeue}))
}

func TestBytesOfTagsForGroups(t *testing.T) {
	send := &api.Send{Bodies: [][]byte{[]byte("b")}, Delay: time.Second, GroupedDelay: true}
	receive := &api.Receive{
		Max: 2, At: api.Span{Lane: 3, Seq: 4, N: 1}, Schedule: api.Schedule{RetriesFirst: true, Prefer: 8}, OrderedDeadLetters: true,
	}
	batch := encodeAt(api.Level4, Op{Shard: 1, Call: send}, Op{Shard: 1, Call: receive})
	golden.Bytes(t, "batch with the tagged fields for groups", version+api.Level4, batch)
}

func TestBytesOfFairness(t *testing.T) {
	var ops []Op
	for _, fairness := range []api.Fairness{api.QueueFairness, api.SubscriptionFairness} {
		ops = append(ops, Op{Shard: 1, Call: &api.Receive{Max: 2, Schedule: api.Schedule{Fairness: fairness}}})
	}
	batch := encodeAt(api.SetLevel(api.FeatureFairness), ops...)
	golden.Bytes(t, "batch with the rules of fair share", version+api.SetLevel(api.FeatureFairness), batch)
}

func TestBytesOfPostponedRetry(t *testing.T) {
	const level = api.SetLevel(api.FeatureFairness)
	change := &api.ChangeVisibility{Handles: []api.Handle{7}, Lock: 1e9, Retry: true}
	golden.Bytes(t, "batch with a postponed retry", version+level, encodeAt(level, Op{Shard: 1, Call: change}))
}

func TestBytesOfKeptDeadLetters(t *testing.T) {
	calls := []api.Call{
		&api.Clear{KeepLeaving: true}, &api.Clear{},
		&api.ChangeMessage{Change: api.ChangeDeadLetter, NoExpiry: true}, &api.ChangeMessage{Change: api.ChangeDeadLetter},
	}
	data := encodeAt(api.Level6, Op{Call: calls[0]}, Op{Call: calls[1]}, Op{Call: calls[2]}, Op{Call: calls[3]})
	golden.Bytes(t, "batch that keeps dead letters", version+featureKeptDeadLetters, data)
	b, err := Parse(data)
	require.NoError(t, err)
	op, ops := Op{}, b.Ops()
	for _, want := range calls {
		require.True(t, ops.Next(&op))
		require.Equal(t, want, op.Call)
	}
}

func TestBytesOfRewinds(t *testing.T) {
	calls := []api.Call{&Rewind{To: []LaneSeq{{1, 2}}, InFlight: true}, &Rewind{To: []LaneSeq{{3, 4}}}}
	data := encodeAt(api.Level6, Op{Call: calls[0]}, Op{Call: calls[1]})
	golden.Bytes(t, "batch that rewinds messages in flight", version+featureRewindInFlight, data)
	b, err := Parse(data)
	require.NoError(t, err)
	op, ops := Op{}, b.Ops()
	for _, want := range calls {
		require.True(t, ops.Next(&op))
		require.Equal(t, want, op.Call)
	}

	f := codec.Writer(nil)
	tags := api.BeginTags(&f)
	api.TaggedFields(&tags, &api.Rewind{ID: 5, Copies: []string{"c"}, At: &api.Position{Ordinal: 6, Lane: 7, Seq: 8}, AnyTime: true})
	tags.End()
	golden.Bytes(t, "optional fields of a rewind request", api.Level6, f.Out)
}
