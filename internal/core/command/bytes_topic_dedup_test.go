package command

import (
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/golden"
)

func TestBytesOfPublishWithADeduplicationWindow(t *testing.T) {
	const level = api.SetLevel(api.FeatureTopicDedup)
	keys := api.PackedAttributes{}.WithKeys(api.MessageKeys{DedupID: "d", DedupScope: "20"})
	publish := &api.Publish{
		Bodies: [][]byte{[]byte("b")}, Attributes: []api.PackedAttributes{keys},
		DedupWindow: time.Minute, AllowUnmatched: true, ReportUnmatched: true,
	}
	batch := encodeAt(level, Op{Shard: 1, Call: publish})
	golden.Bytes(t, "batch with a publish that deduplicates", version+level, batch)
}
