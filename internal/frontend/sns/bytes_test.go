package sns

import (
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/test/golden"
)

// TestBytes pins the hashes that stored subscriptions have.
func TestBytes(t *testing.T) {
	names := nameAtLevel3("sqs", queues+"q") + " " + nameAtLevel3("https", hook)
	golden.Bytes(t, "names of SNS subscriptions", api.Level3, []byte(names))
	golden.Bytes(t, "public UUID of a subscription", api.Level3, []byte(notification.PublicUUID(&api.Subscription{ID: 1, Name: "s"})))
}
