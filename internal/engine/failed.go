package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// keepingFailed returns the command to log for a Delete or a Forget. If the request says that a subscription gives the
// messages up, that is a Fail.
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
	if !fail.Reason.IsFailure() || m.b.Subscriber(req.Shard) == nil {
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

const (
	// failedInterval is the time between two parts of a shard's failed messages that leave, in milliseconds.
	failedInterval = 100
	// shortTransferList is the length of a transfer list from which no more failed messages join it, because they take more
	// memory there.
	shortTransferList = 1024
)

// maybeDeadLetterFailed moves a shard's failed messages to its dead-letter queue, a part at a time.
func (m *Machine) maybeDeadLetterFailed(s *shard) {
	if s.movingFailed || !m.mayDeadLetterFailed(s) {
		return
	}
	s.movingFailed = true
	again := func(*Result, error) {
		s.movingFailed = false
		m.maybeDeadLetterFailed(s)
	}
	m.alarms.set(m.nextFailedStep(s), func(now int64) {
		if m.mayDeadLetterFailed(s) && !m.holdsFailed(s) {
			m.Submit(now, api.Request{Shard: s.id, Call: &api.ChangeFailed{Action: api.DeadLetterFailed}}, again)
		} else {
			again(nil, nil)
		}
	})
}

// holdsFailed reports whether a shard's failed messages must wait for room before they start for the dead-letter queue.
// On the transfer list, nobody could delete or redrive them. They start all the same if they could expire while they
// wait, as below api.FeatureRecordedAges.
func (m *Machine) holdsFailed(s *shard) bool {
	return m.lacksRoomForSends(s.id) && m.expiry.restartsRetention(s.id)
}

// nextFailedStep returns the time of the next step of maybeDeadLetterFailed.
func (m *Machine) nextFailedStep(s *shard) int64 {
	if m.holdsFailed(s) {
		return m.now + recheckDelay
	}
	return m.now + failedInterval
}

// mayDeadLetterFailed reports whether a shard has failed messages that can start for its dead-letter queue if there is
// room.
func (m *Machine) mayDeadLetterFailed(s *shard) bool {
	if m.b.Failed(s.id) == 0 || !m.leading || m.views.byID[s.id] != s || !m.b.Serves(s.id) {
		return false
	}
	if a, _, _ := m.b.Attributes(s.id); a.DeadLetter.Queue == 0 {
		return false
	}
	// An outbox has its whole backlog on that list.
	return m.isOutbox(s.id) || m.b.TransferCount(s.id) < shortTransferList
}

// isOutbox reports whether a shard belongs to a subscription that delivers to a queue.
func (rs *replicaState) isOutbox(id api.ShardID) bool {
	sub := rs.b.Subscriber(id)
	return sub != nil && sub.Forward
}

// inPublishOrder returns the first messages of an outbox's transfer list, as far as their positions ascend within one
// lane. A redrive puts older messages behind newer ones, but transfer.Pack needs ascending ids.
func inPublishOrder(dead []broker.InTransit) []broker.InTransit {
	for i := 1; i < len(dead); i++ {
		if dead[i].Seq < dead[i-1].Seq || dead[i].Lane != dead[0].Lane {
			return dead[:i]
		}
	}
	return dead
}

// outboxHead returns the first messages of an outbox's transfer list, and how many of them go to the dead-letter queue:
// those that are too old or had failed. No dead letter follows a message for the subscription's queue.
func (m *Machine) outboxHead(id api.ShardID, policy api.DeadLetterPolicy, list []broker.InTransit) ([]broker.InTransit, int) {
	list = inPublishOrder(list)
	if policy.Queue == 0 || len(list) == 0 {
		return list, 0
	}
	lane, _ := m.b.Lane(id, list[0].Lane)
	deadLetters := 0
	for i, d := range list {
		tooOld := policy.LimitsAge() && d.Seq < lane.Age
		if !tooOld && !d.GivenUp {
			continue
		}
		if i > deadLetters {
			return list[:i], deadLetters
		}
		deadLetters++
	}
	return list, deadLetters
}
