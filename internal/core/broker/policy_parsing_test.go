package broker

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/topic"
)

var halfAnEntryOfPolicy = `{"a":["` + strings.Repeat("a", policyBytesPerEntry/2) + `"]}`

// unparsedBytes returns how many bytes of policies the next publishes would have to parse. It parses them.
func unparsedBytes(b *Broker) (bytes int) {
	for _, s := range b.shards {
		if s.sub != nil {
			bytes += s.sub.filter.ParsePolicy()
		}
	}
	return bytes
}

func TestFirstPublishAfterARestartParsesNoPolicy(t *testing.T) {
	r := newTopicRig(t)
	for i := range 6 {
		r.subscribe(api.SubscriptionID(1+i), withPolicy(halfAnEntryOfPolicy, true))
	}
	restarted, err := Decode(r.b.set, r.b.Encode())
	require.NoError(t, err)
	require.Zero(t, unparsedBytes(restarted))
}

func TestPoliciesThatArriveTogetherAreParsedOverSeveralEntries(t *testing.T) {
	for entries, left := range []int{6, 4, 2, 0} {
		r := newTopicRig(t)
		for i := range 6 {
			r.subscribe(api.SubscriptionID(1+i), withPolicy(halfAnEntryOfPolicy, true))
		}
		r.b.unparsed = nil
		for i := range 6 { // as Broker.replace does with the shards of a topic that moves here
			id := api.SubscriptionID(1 + i).Shard()
			s := r.b.shards[id]
			r.b.unregister(id, s)
			s.sub.filter = topic.NewFilter(&s.sub.Subscriber)
			r.b.insert(id, s)
		}
		for i := range entries {
			r.subscribe(api.SubscriptionID(100+i), nil)
		}
		require.Equal(t, left*len(halfAnEntryOfPolicy), unparsedBytes(r.b))
	}
}
