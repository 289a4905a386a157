package frontend

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// taggedQueue is a backend with one queue, and with a copy of the metadata that lags behind.
type taggedQueue struct {
	unshared
	known, current *api.Queue
	failure        error
	syncs          int
	beforeChange   func() // runs once
}

func (*taggedQueue) SharedLevel() api.SharedLevel { return api.NewestLevel }

func queueWithTags(keys ...string) *api.Queue {
	q, tags := new(api.Queue), map[string]string{}
	for _, key := range keys {
		tags[key] = ""
	}
	q.Attributes.SQS.Tags = api.NewTextMap(tags)
	return q
}

func (u *taggedQueue) KnownQueue(string, string) *api.Queue { return u.known }

func (u *taggedQueue) FindQueue(context.Context, string, string) (*api.Queue, error) {
	u.syncs++
	if u.failure == nil {
		u.known = u.current
	}
	return u.current, u.failure
}

func (u *taggedQueue) SetQueueAttributes(_ context.Context, _, _ string, settings api.QueueSettings) (*api.Queue, error) {
	if f := u.beforeChange; f != nil {
		u.beforeChange = nil
		f()
	}
	attributes, refusal := settings.Apply(api.QueueAttributes{SQS: u.current.Attributes.SQS}, 0)
	if refusal != nil {
		return nil, refusal
	}
	u.current = &api.Queue{Attributes: attributes}
	return u.current, nil
}

const denyByTag = `{"version":"2.0","statement":[{"effect":"allow","action":"*","resource":"*"},{"effect":"deny","resource":"*",
	"action":["cmqqueue:DeleteQueue","cmqqueue:SendMessage"],"condition":{"string_equal":{"qcs:resource_tag":["a&","b&"]}}}]}`

func TestDenialByTagHoldsWhileTheMetadataLags(t *testing.T) {
	for name, row := range map[string]struct {
		backend taggedQueue
		action  Action
		allowed bool
	}{
		"just created":               {taggedQueue{current: queueWithTags("a")}, SendMessage, false},
		"just tagged":                {taggedQueue{known: queueWithTags(), current: queueWithTags("a")}, DeleteQueue, false},
		"unknown, and no controller": {taggedQueue{failure: context.DeadlineExceeded}, SendMessage, false},
		"known, and no controller":   {taggedQueue{known: queueWithTags(), failure: context.DeadlineExceeded}, SendMessage, true},
		"missing":                    {taggedQueue{failure: api.ErrQueueNotExist}, SendMessage, true},
	} {
		_, denied := NewBackend(&row.backend).Authorize(newUserCaller(t, denyByTag), row.action, "q", "")
		require.Equal(t, row.allowed, denied == nil, name)
	}
}

func TestDestinationThatWasJustCreatedIsDeniedByTag(t *testing.T) {
	b := NewBackend(&taggedQueue{current: queueWithTags("a")})
	require.Error(t, b.checkDestination(&Target{caller: newUserCaller(t, denyByTag)}, "q"))
}

// A policy can name hundreds of queues, and a topic can have hundreds of subscriptions.
func TestOnlyResourcesThatTheRequestNamesCauseASync(t *testing.T) {
	u := &taggedQueue{failure: api.ErrQueueNotExist}
	b, target := NewBackend(u), &Target{caller: newUserCaller(t, denyByTag)}
	stored := api.NewTextMap(map[string]string{"Policy": `{"Id":"/123456789012/a /123456789012/b"}`})
	require.Equal(t, stored, b.redactStored(target, stored))
	require.NoError(t, b.checkIndirect(target, UnbindDeadLetterQueue, api.TraceLocation{Queue: "source"}, ""))
	require.Zero(t, u.syncs)
}

func TestConcurrentTagChangesDoNotLiftADenial(t *testing.T) {
	u := &taggedQueue{current: queueWithTags("a", "b")}
	b := NewBackend(u)
	remove := func(key string) {
		target, _ := b.Authorize(newUserCaller(t, denyByTag), SetQueueAttributes, "q", "")
		_, err := b.SetQueueAttributes(t.Context(), target, api.QueueSettings{SQS: api.SQSSettings{Tags: &api.MapChange{Remove: []string{key}}}})
		require.NoError(t, err)
	}
	u.beforeChange = func() { remove("b") }
	remove("a")
	require.NotEmpty(t, u.current.Attributes.SQS.Tags)
}
