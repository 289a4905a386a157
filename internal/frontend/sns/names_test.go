package sns

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// nameAtLevel3 returns the name that release 0.3.0 gives to a subscription.
func nameAtLevel3(protocol, endpoint string) string {
	return fmt.Sprintf("sns-%.12x", sha256.Sum256([]byte(endpointOfRequest(protocol, endpoint).Text)))
}

var endpointsByProtocol = map[string]string{
	"https": "https://user:1234@example.com/", "sqs": queues + "q", "sms": "+15550100", "email": "a@example.com", "email-json": "a@example.com",
}

func TestNameDoesNotFollowFromTheEndpoint(t *testing.T) {
	r := newRig(t)
	other := r.ok("CreateTopic", "Name", "other").Result.TopicARN
	for protocol, endpoint := range endpointsByProtocol {
		r.subscribe(topicT, protocol, endpoint)
		name := r.stored(protocol, endpoint).Name
		require.NotEqual(t, nameAtLevel3(protocol, endpoint), name)

		r.subscribe(other, protocol, endpoint)
		_, _, err := r.fake.SubscriptionAttributes(t.Context(), "1", "other", name)
		require.ErrorIs(t, err, api.ErrSubscriptionNotExist, "another topic reveals the name")
	}
}

func TestNamesOfLevel3KeepWorking(t *testing.T) {
	r := newRig(t)
	for protocol, endpoint := range endpointsByProtocol {
		r.level.Store(uint32(api.Level3))
		arn := r.subscribe(topicT, protocol, endpoint)
		r.level.Store(0)
		require.Equal(t, arn, r.subscribe(topicT, protocol, endpoint))
		require.Equal(t, nameAtLevel3(protocol, endpoint), r.stored(protocol, endpoint).Name)
	}
}

func TestSubscriptionThatReplacesAnEndedOneGetsAKeyedName(t *testing.T) {
	r := newRig(t)
	r.level.Store(uint32(api.Level3))
	r.get(unsubscribeLink(r.confirmedHook()))
	r.level.Store(0)
	r.subscribe(topicT, "https", hook)
	r.listedARN()
	require.NotEqual(t, nameAtLevel3("https", hook), r.stored("https", hook).Name)
}
