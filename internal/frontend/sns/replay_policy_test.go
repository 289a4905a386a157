package sns

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestReplayPoliciesAreAudited(t *testing.T) {
	const policy = `{"PointType":"Timestamp","StartingPoint":"2023-11-14T22:00:00Z"}`
	r := newRig(t)
	r.ok("SetTopicAttributes", setting(topicT, "ArchivePolicy", `{"MessageRetentionPeriod":"1"}`)...)
	audited := func() (actions []string) {
		for _, record := range r.audit.Drain() {
			actions = append(actions, record.Action+" "+record.On+" "+record.ReplayFrom)
		}
		return actions
	}
	arn := r.subscribe(topicT, "https", hook, "ReplayPolicy", policy) // it waits for the confirmation
	require.Equal(t, []string{"RewindSubscription topic 1/t 2023-11-14T22:00:00Z"}, audited())
	r.subscribe(topicT, "https", hook, "ReplayPolicy", policy)
	require.Empty(t, audited())
	r.ok("SetSubscriptionAttributes", setting(arn, "ReplayPolicy", "{}")...)
	require.Equal(t, []string{"CancelReplay topic 1/t "}, audited())
}

func TestReplayThatSkippedMessagesIsNotCompleted(t *testing.T) {
	require.Equal(t, "Completed", showReplayStatus(&api.ReplayStatus{State: api.ReplayFinished}))
	require.Equal(t, "Failed", showReplayStatus(&api.ReplayStatus{State: api.ReplayFinished, Missed: 1}))
	require.Equal(t, "Failed", showReplayStatus(&api.ReplayStatus{State: api.ReplayCancelled}))
}
