package command

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfProperties(t *testing.T) {
	headers, refusal := api.ReadHeaders([]byte(`{"b": "é", "a": "1"}`))
	require.Nil(t, refusal)
	p := Properties{
		ID: 1, Attributes: headers, Publication: &api.Publication{Tags: []string{"t"}, RoutingKey: "k"},
		Source: &api.Source{Queue: 2, Enqueued: time.UnixMilli(3), DequeueCount: 4, Cause: "c", Why: "w", Since: time.UnixMilli(5)},
	}
	_, head := p.encode(api.Level2)
	golden.Bytes(t, "properties of a stored message", api.Level2, head)
}

func TestBytesOfFeedBatch(t *testing.T) {
	changes := FeedBatch{Epoch: 1, Copy: 2, Feed: api.Feed{Term: 3, Number: 4}, First: 5, Final: true, Batches: [][]byte{{6}, {7, 8}}}
	f := codec.Writer(nil)
	changes.Fields(&f)
	golden.Bytes(t, "pieces of a copied queue or topic", featureRelocation, f.Out)
}
