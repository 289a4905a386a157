package frontend

import (
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// A lookup by id ends at the first message, but a replay gives a queue the same id again. A queue's shards do not know
// about replays, so the front end turns such a lookup into a search.

// getsReplays reports whether the target is a queue that subscribes to a topic which has had a rewind window.
func (b *Backend) getsReplays(t *Target) bool {
	delivers := func(known api.AgentSubscription) bool {
		s := known.Subscription
		return known.Topic.HasHistoryShard() && s.Protocol == api.ProtocolQueue && strings.EqualFold(s.Endpoint, t.name)
	}
	return t.subscription == "" && slices.ContainsFunc(b.unguarded.KnownSubscriptions(t.owner), delivers)
}

// forEveryCopy returns call, or the equivalent peek or job that selects every message with its id.
func (b *Backend) forEveryCopy(t *Target, call api.Call) api.Call {
	needsSearch := func(look *api.Peek) bool { return look.ID != 0 && len(look.IDs) == 0 && b.getsReplays(t) }
	switch c := call.(type) {
	case *api.Peek:
		if needsSearch(c) {
			look := asSearch(*c)
			look.State = api.StateAll
			return &look
		}
	case *api.Job:
		if c.Spec != nil && needsSearch(&c.Spec.Filter) {
			job := *c
			job.Spec = new(*c.Spec)
			job.Spec.Filter = asSearch(c.Spec.Filter)
			return &job
		}
	}
	return call
}

func asSearch(look api.Peek) api.Peek {
	look.IDs = []api.MsgID{look.ID}
	look.ID = 0
	return look
}
