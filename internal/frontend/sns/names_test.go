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

// renameAsAtLevel3 replaces a subscription with one that has the same ARN, and the name of nameAtLevel3.
func (r *rig) renameAsAtLevel3(protocol, endpoint string) {
	s := r.stored(protocol, endpoint)
	require.NoError(r.t, r.fake.Unsubscribe(r.t.Context(), "1", "t", s.Name))
	settings := api.SubscriptionSettings{Protocol: &s.Protocol, Endpoint: &s.Endpoint, Format: &s.Format}
	settings.SNS.Identity = &s.SNS.SNSIdentity
	settings.SNS.Confirmation = &s.SNS.Confirmation
	settings.SNS.Stored = &api.MapChange{Set: s.SNS.Stored}
	_, err := r.fake.Subscribe(r.t.Context(), "1", "t", nameAtLevel3(protocol, endpoint), settings)
	require.NoError(r.t, err)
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
		arn := r.subscribe(topicT, protocol, endpoint)
		r.renameAsAtLevel3(protocol, endpoint)
		require.Equal(t, arn, r.subscribe(topicT, protocol, endpoint))
		require.Equal(t, nameAtLevel3(protocol, endpoint), r.stored(protocol, endpoint).Name)
	}
}

func TestSubscriptionThatReplacesAnEndedOneGetsAKeyedName(t *testing.T) {
	r := newRig(t)
	arn := r.confirmedHook()
	r.renameAsAtLevel3("https", hook)
	r.get(unsubscribeLink(arn))
	r.subscribe(topicT, "https", hook)
	r.listedARN()
	require.NotEqual(t, nameAtLevel3("https", hook), r.stored("https", hook).Name)
}
