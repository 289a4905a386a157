package sns

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytes pins the hashes by which nodes of different releases find the same subscription.
func TestBytes(t *testing.T) {
	r := newRig(t)
	r.level.Store(uint32(api.FeatureSNS))
	r.subscribe(topicT, "sqs", queues+"q")
	r.subscribe(topicT, "https", hook)
	golden.Bytes(t, "names of SNS subscriptions", api.FeatureSNS, []byte(r.stored("sqs", queues+"q").Name+" "+r.stored("https", hook).Name))
	golden.Bytes(t, "public UUID of a subscription", api.FeatureSNS, []byte(notification.PublicUUID(&api.Subscription{ID: 1, Name: "s"})))
}
