package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
)

// keepingFailed returns the command to log for a Delete or a Forget. If the request says that a subscription gives the
// messages up, that is a Fail. The leader decides this, so it also holds for the agents of earlier releases.
func (m *Machine) keepingFailed(req *api.Request, call api.Call) api.Call {
	var fail command.Fail
	switch c := call.(type) {
	case *api.Delete:
		if result, reported := req.By.PushResult(); reported && !result.Accepted {
			fail.Handles, fail.Reason = c.Handles, api.DiscardUndeliverable
		}
	case *api.Forget:
		fail.Number, fail.Cause = c.Number, c.Cause
		fail.Reason, _ = req.By.Removal()
	}
	if !fail.Reason.IsFailure() || m.b.Subscriber(req.Shard) == nil || m.sharedLevel() < api.FeatureFailedMessages {
		return call
	}
	return new(fail)
}

// failedChanged returns the result of a ChangeFailed.
func failedChanged(r *broker.Result) *Result {
	changed := api.FailedChanged{Messages: int64(r.N)}
	if r.Next != nil {
		changed.Next = &api.Position{Lane: r.Next.Lane, Seq: r.Next.Seq}
	}
	return &Result{Reply: api.Reply{Err: r.Err, Payload: api.Payload(changed)}}
}

// evictionInterval is the time between two evictions from one shard, in milliseconds.
const evictionInterval = 100

// maybeEvictFailed removes a shard's failed messages, a part at a time, while the disks are too full for new messages.
func (m *Machine) maybeEvictFailed(s *shard) {
	if s.evicting || !m.mustEvict(s) {
		return
	}
	s.evicting = true
	again := func(*Result, error) {
		s.evicting = false
		m.maybeEvictFailed(s)
	}
	m.alarms.set(m.now+evictionInterval, func(now int64) {
		s.evicting = m.mustEvict(s)
		if s.evicting {
			m.Submit(now, api.Request{Shard: s.id, Call: &api.ChangeFailed{Action: api.EvictFailed}}, again)
		}
	})
}

func (m *Machine) mustEvict(s *shard) bool {
	return m.space >= set.SpaceSoft && m.leading && m.views.byID[s.id] == s && m.b.Serves(s.id) && m.b.Failed(s.id) > 0
}

// isOutbox reports whether a shard belongs to a subscription that delivers to a queue.
func (rs *replicaState) isOutbox(id api.ShardID) bool {
	sub := rs.b.Subscriber(id)
	return sub != nil && sub.Forward
}

// inPublishOrder returns the first messages of an outbox's dead list, as far as their positions ascend. A redrive puts
// older messages behind newer ones, but transfer.Pack needs ascending ids.
func inPublishOrder(dead []broker.Dead) []broker.Dead {
	for i := 1; i < len(dead); i++ {
		if dead[i].Seq < dead[i-1].Seq {
			return dead[:i]
		}
	}
	return dead
}
