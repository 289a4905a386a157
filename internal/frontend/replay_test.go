package frontend

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// replayingTopic has one topic with one subscription, whose shard has no status of a replay, or does not answer.
type replayingTopic struct {
	unshared
	topic        api.Topic
	subscription api.Subscription
	statusErr    error
}

func (*replayingTopic) SharedLevel() api.SharedLevel           { return api.NewestLevel }
func (r *replayingTopic) KnownTopic(string, string) *api.Topic { return &r.topic }

func (r *replayingTopic) ListSubscriptions(
	context.Context, string, string, string, int, int,
) (int, []*api.Subscription, error) {
	return 1, []*api.Subscription{&r.subscription}, nil
}

func (r *replayingTopic) SubscriptionAttributes(
	context.Context, string, string, string,
) (*api.Subscription, int64, error) {
	return &r.subscription, 0, r.statusErr
}

func (*replayingTopic) ClearFilterTags(context.Context, string, string, string) error { return nil }

func TestFilterChangeIsRefusedWhileAReplayMayBeRunning(t *testing.T) {
	r := &replayingTopic{subscription: api.Subscription{Name: "s", Owner: "me", Tags: []string{"a"}}}
	clearTags := func(allowed string) error {
		b := NewBackend(r)
		caller := newUserCaller(t, `{"version":"2.0","statement":[{"effect":"allow","action":"`+allowed+`","resource":"*"}]}`)
		target, denied := b.Authorize(caller, ClearSubscriptionFilterTags, "t", "s")
		require.Nil(t, denied)
		return b.ClearFilterTags(t.Context(), target)
	}
	const subscriber, manager = "cmqtopic:*Subscri*", "cmqtopic:*"

	r.statusErr = context.DeadlineExceeded
	require.NoError(t, clearTags(subscriber), "the topic never had a window")
	r.topic.HistorySince = 1
	require.ErrorIs(t, clearTags(subscriber), r.statusErr)
	require.NoError(t, clearTags(manager))

	r.statusErr = nil
	require.NoError(t, clearTags(subscriber))
	r.subscription.Push.ReplayFrom = 1
	require.ErrorIs(t, clearTags(subscriber), api.ErrPermission, "the shard is not open yet")
	r.subscription.Tags = nil
	require.NoError(t, clearTags(subscriber), "nothing changes")
}
