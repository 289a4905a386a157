package plainpost

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUnmatchedMessageIsAcceptedOnlyIfAFilterHasRejectedIt(t *testing.T) {
	r := newRig(t)
	const accepting = toTopic + "?unmatched=accept"
	require.Equal(t, "422 no_subscription", r.post(accepting, "x").outcome())
	require.Equal(t, "422 no_subscription", r.post(toTopic, "x").outcome())
	r.cmq("Subscribe", "topicName=t", "subscriptionName=paid", "protocol=queue", "endpoint=q", "filterTag.1=paid")
	refused := r.post(toTopic, "x")
	require.Equal(t, "422 no_match", refused.outcome())
	require.Contains(t, refused.Message, "add tag=TAG")
	require.Equal(t, "422 no_match", r.post(toTopic+"?tag=other&unmatched=refuse", "x").outcome())
	require.Equal(t, "200", r.post(toTopic+"?tag=other", "filtered").outcome())
	require.Equal(t, "200", r.post(accepting, "filtered").outcome())
	require.Equal(t, "200", r.post(accepting+"&tag=paid", "wanted").outcome())
	messages, err := r.fake.Receive(t.Context(), "1", "q", 16, new(30*time.Second), 0)
	require.NoError(t, err)
	require.Len(t, messages, 1)
	require.Equal(t, "wanted", string(messages[0].Body))

	require.Equal(t, "400 parameter", r.post(toTopic+"?unmatched=yes", "x").outcome())
	require.Equal(t, "400 parameter", r.post(toQueue+"?unmatched=accept", "x").outcome())
}
