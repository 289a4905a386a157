package route_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// withDeduplication returns a cluster with the queue "q", which has three shards and deduplicates.
func withDeduplication(t *testing.T) *cluster {
	c := newCluster()
	_, err := c.router(1).CreateQueue(t.Context(), "me", "q", api.QueueSettings{Shards: 3, DedupWindowSeconds: new(int64(60))})
	require.NoError(t, err)
	return c
}

// sendWithIDs returns a send of n messages, each with its own deduplication id.
func sendWithIDs(n int) *api.Send {
	send := new(api.Send)
	for i := range n {
		send.Bodies = append(send.Bodies, []byte("m"))
		send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{DedupID: fmt.Sprint(i)}))
	}
	return send
}

// loseFirstAnswers makes each shard's first answer to a send get lost.
func (c *cluster) loseFirstAnswers() {
	var answered [api.MaxShards]bool
	c.after = func(_ api.NodeID, req api.Request) error {
		if req.Call.Kind() != api.KindSend || answered[req.Shard.Ordinal()] {
			return nil
		}
		answered[req.Shard.Ordinal()] = true
		return api.ErrUnknownOutcome
	}
}

func TestSendWithDeduplicationIDsIsRepeated(t *testing.T) {
	c := withDeduplication(t)
	c.loseFirstAnswers()
	reply, err := frontend.Ask(t.Context(), c.router(3), "me", "q", sendWithIDs(12))
	require.NoError(t, err)
	require.NotContains(t, reply.IDs, api.MsgID(0))
	_, status, err := c.router(3).QueueAttributes(t.Context(), "me", "q")
	require.NoError(t, err)
	require.EqualValues(t, 12, status.Active)

	c.loseFirstAnswers()
	mixed := sendWithIDs(12)
	mixed.Attributes[5] = api.PackedAttributes{}
	_, err = frontend.Ask(t.Context(), c.router(3), "me", "q", mixed)
	require.ErrorIs(t, err, api.ErrUnknownOutcome, "a message without an id would be stored twice")
}
