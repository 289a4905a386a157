//go:build integration

package console_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

func TestFormsEditTagsAndAWSAttributes(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q", "tags", "a=1\nb=2", "awsAttributes", "KmsMasterKeyId=alias/a")
	s.confirm("", "queue/q/settings", "tags", "b=3")
	queue, err := s.client.Queue("q").Attributes(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]string{"b": "3"}, queue.Tags.Values)
	require.Equal(t, map[string]string{"KmsMasterKeyId": "alias/a"}, queue.AWSAttributes.Values)
	require.Contains(t, s.postRefused("queue/q/settings", "awsAttributes", "Policy=x"), "Policy must be a JSON object")

	s.postAccepted("topics", "name", "t")
	s.confirm("", "topic/t/settings", "awsAttributes", "DisplayName=Shop")
	require.Contains(t, s.page("topic/t/settings"), "DisplayName=Shop")
}

func TestAwaitedDeadLetterPolicyIsShownAndEdited(t *testing.T) {
	s := open(t).signInWithBothKeys()
	_, err := s.client.CreateQueue(t.Context(), "q", client.Settings{AwaitedDeadLetter: &client.DeadLetterPolicy{Queue: "failed", MaxReceiveCount: 4}})
	require.NoError(t, err)
	for _, path := range []string{"queue/q", "queue/q/dead-letters", "queue/q/settings"} {
		require.Contains(t, s.page(path), "no effect until the queue failed is created", path)
	}
	awaited := func() *client.DeadLetterPolicy {
		queue, err := s.client.Queue("q").Attributes(t.Context())
		require.NoError(t, err)
		return queue.AwaitedDeadLetter
	}
	s.confirm("", "queue/q/settings", "receives", "5")
	require.Equal(t, &client.DeadLetterPolicy{Queue: "failed", MaxReceiveCount: 5}, awaited())
	s.confirm("", "queue/q/settings", "deadLetter", "")
	require.Nil(t, awaited())
}

func TestSkippedQueueDelayIsShownAndCorrected(t *testing.T) {
	const notice = "The delay of queue q does not apply"
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "q", "delaySeconds", "1h")
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "usual", "protocol", "queue", "endpoint", "q")
	require.NotContains(t, s.page("queue/q"), notice)
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "queue", "endpoint", "q", "queueDelay", "false")
	require.Contains(t, s.page("queue/q"), notice)
	_, review := s.post("queue/q/settings", "delaySeconds", "2h")
	require.Contains(t, review, notice)
	s.confirm("", "topic/t/subscription/s", "queueDelay", "true")
	require.NotContains(t, s.page("queue/q"), notice)
}

func TestNewTopicHasTheSizeLimitOfSNS(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.postAccepted("topics", "name", "t")
	topic, err := s.client.Topic("t").Attributes(t.Context())
	require.NoError(t, err)
	require.Equal(t, 256<<10, topic.MaxMsgSize)
}

func TestSubscriptionGetsAnotherURLAndHeaders(t *testing.T) {
	const page = "topic/t/subscription/s"
	s := open(t).signInWithBothKeys()
	s.postAccepted("topics", "name", "t")
	s.postAccepted("topic/t/subscribe", "subscription", "s", "protocol", "http", "endpoint", "https://old.test/",
		"pushHeaders", "x-key=hunter2")
	require.Contains(t, s.page(page), ">X-Key=</textarea>")
	_, refusal := s.post(page, "newEndpoint", "https://new.test/", "confirm", "")
	require.Contains(t, refusal, "push-header X-Key")
	require.Contains(t, s.postRefused(page, "newEndpoint", "https://new.test/"), "push-header X-Key", "in the review")
	require.Contains(t, s.postRefused(page, "newEndpoint", "https://old.test/***"), "in the place of a credential")
	change := []string{"newEndpoint", "https://new.test/", "pushHeaders", "X-Key=hunter3\nContent-Type=a/b"}
	_, review := s.post(page, change...)
	require.Contains(t, review, "--push-header=X-Key=SECRET")
	s.confirm("", page, change...)
	at, err := s.client.Topic("t").Subscription(t.Context(), "s")
	require.NoError(t, err)
	require.Equal(t, "https://new.test/", at.Endpoint)
	require.Equal(t, map[string]string{"X-Key": "***", "Content-Type": "a/b"}, at.Push.Headers.Values)
}

func TestSlowedSubscriptionNamesTheSettingThatEndsIt(t *testing.T) {
	const page, why = "topic/t/subscription/s", "The endpoint often answers 429 or 503"
	s, ctx := open(t).signInWithBothKeys(), t.Context()
	s.postAccepted("topics", "name", "t")
	topic, agent := s.client.Topic("t"), s.client.Agent("plant")
	id, err := topic.Subscribe(ctx, "s", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "https://a.test/", Push: client.PushSettings{Agent: new("plant")},
	})
	require.NoError(t, err)
	_, err = topic.BatchPublish(ctx, []string{"delivered", "waits"}, client.PublishOptions{})
	require.NoError(t, err)
	got, err := agent.Receive(ctx, id, client.ReceiveOptions{Max: 1, Wait: 10 * time.Second})
	require.NoError(t, err)
	result := &client.PushResult{Delivered: true, Concurrency: 1, Slowdown: client.SlowedByRefusals}
	require.NoError(t, agent.Finish(ctx, id, got[0].Handle, result))
	require.Contains(t, s.awaitText(page, why), "set Pacing to “fixed”")

	_, review := s.post(page, "pacing", "fixed")
	require.Contains(t, review, "--pacing=fixed")
	s.confirm("", page, "pacing", "fixed")
	at, err := topic.Subscription(ctx, "s")
	require.NoError(t, err)
	require.Equal(t, new(client.FixedPacing), at.Push.Pacing)
	require.NotContains(t, s.page(page), why)
}

// The APIs accept the strategy, because Tencent's clients send it without being asked.
func TestFormRefusesValuesWithoutEffect(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.postAccepted("topics", "name", "t")
	for name, value := range map[string]string{"rateLimit": "5", "notifyStrategy": "BACKOFF_RETRY"} {
		form := []string{"subscription", "s", "protocol", "queue", "endpoint", "q", name, value}
		page := s.postRefused("topic/t/subscribe", form...)
		require.Contains(t, page, "would have no effect")
	}
}

func TestNewFIFOQueueHasAWindowUnlessTheFormSaysZero(t *testing.T) {
	s := open(t).signInWithBothKeys()
	s.postAccepted("new-queue", "name", "usual", "fifo", "true", "dedupWindowSeconds", "")
	s.postAccepted("new-queue", "name", "off", "fifo", "true", "dedupWindowSeconds", "0s")
	for name, minutes := range map[string]float64{"usual": 5, "off": 0} {
		at, err := s.client.Queue(name).Attributes(t.Context())
		require.NoError(t, err)
		require.Equal(t, minutes, at.DedupWindow.Minutes(), name)
	}
}
