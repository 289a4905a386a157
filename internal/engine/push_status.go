package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// pushStatuses has the status of each subscription that has pushed a message. Every replica keeps it, so that it survives a change of
// leader. The results come from the log, so they include those of agents.
type pushStatuses map[api.ShardID]*pushStatus

type pushStatus struct {
	api.PushStatus
	fatal map[command.LaneSeq]string // the errors of the last attempts of messages that are on the transfer list

	failed *failedAnswers // nil if the subscription has no failed message
}

// maxFatalErrors limits pushStatus.fatal, because a dead-letter queue may be unreachable for days.
const maxFatalErrors = 10_000

// record processes an applied entry. now is the entry's time as clients see it.
func (p pushStatuses) record(now int64, b *broker.Broker, out *broker.Output) {
	failed := false
	for _, push := range out.Pushes {
		if p[push.Shard] == nil {
			p[push.Shard] = new(pushStatus)
		}
		p[push.Shard].Record(at(now), push.PushResult)
		failed = failed || !push.Accepted
	}
	if failed {
		p.recordFatal(out.Events())
		p.recordFailed(out.Events())
	}
	for _, r := range out.Removed {
		if status := p[r.Shard]; status != nil && status.fatal != nil && b.TransferCount(r.Shard) == 0 {
			status.fatal = nil
		}
		if status := p[r.Shard]; status != nil && status.failed != nil && b.Failed(r.Shard) == 0 {
			status.failed = nil
		}
	}
	for _, id := range out.Dropped {
		delete(p, id)
	}
}

// recordFatal remembers the errors of the attempts that put their messages on the transfer list.
func (p pushStatuses) recordFatal(events []event.Event) {
	for i := range events {
		e := &events[i]
		if e.Kind != event.Exhausted && e.Kind != event.Outdated && e.Kind != event.GivenUp {
			continue
		}
		result, reported := e.By.PushResult()
		status := p[e.Shard]
		if !reported || status == nil || len(status.fatal) >= maxFatalErrors {
			continue
		}
		if status.fatal == nil {
			status.fatal = make(map[command.LaneSeq]string)
		}
		for n := range e.N {
			status.fatal[command.LaneSeq{Lane: e.Lane, Seq: e.Seq + n}] = result.Answer
		}
	}
}

// recordFailed remembers the errors of the attempts after which their messages became failed messages.
func (p pushStatuses) recordFailed(events []event.Event) {
	for i := range events {
		e := &events[i]
		status := p[e.Shard]
		if e.Kind != event.Failed || status == nil {
			continue
		}
		if status.failed == nil {
			status.failed = new(failedAnswers)
		}
		result, _ := e.By.PushResult()
		for n := range e.N {
			status.failed.add(command.LaneSeq{Lane: e.Lane, Seq: e.Seq + n}, result.Answer)
		}
	}
}

// errorsOf returns api.TransferListInfo.PushErrors. A message that became too old while it waited gets the endpoint's latest error, unless
// the endpoint works again.
func (p pushStatuses) errorsOf(id api.ShardID, dead []broker.InTransit) map[int]string {
	status := p[id]
	if status == nil {
		return nil
	}
	errors := make(map[int]string)
	for i := range dead {
		if answer, known := status.fatal[dead[i].LaneSeq]; known {
			errors[i] = answer
		} else if status.Failures > 0 {
			errors[i] = status.LastError
		}
	}
	return errors
}

// statusPayload returns the Payload of the reply to an api.Status.
func (m *Machine) statusPayload(id api.ShardID) []byte {
	if m.b.Subscriber(id) == nil {
		return m.queueShardDetails(id)
	}
	var status api.PushStatus
	if known := m.pushes[id]; known != nil {
		status = known.PushStatus
	}
	status.Discards, _ = m.b.Discards(id, m.now)
	status.Filtered = m.b.Filtered(id)
	status.FailedMessages = m.b.Failed(id)
	status.Replay = m.replayStatus(id)
	if status == (api.PushStatus{}) {
		return nil
	}
	return api.Payload(status)
}

// failing returns api.Load.Failing and Blocked for a shard with this many undelivered messages.
func (rs *replicaState) failing(id api.ShardID, backlog int64) (failing, blocked int64) {
	status := rs.pushes[id]
	if status == nil {
		return 0, 0
	}
	failing = status.Failing(at(rs.displayClock().At(rs.now)), backlog).Milliseconds()
	if status.Blocked {
		blocked = failing
	}
	return failing, blocked
}
