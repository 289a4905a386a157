package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// pushStatuses has the api.PushStatus of each subscription that has pushed a message. Every replica keeps it, so that it survives a
// change of leader. The results come from the log, so they include those of agents.
type pushStatuses map[api.ShardID]*api.PushStatus

// record processes an applied entry. now is the entry's time as clients see it.
func (p pushStatuses) record(now int64, out *broker.Output) {
	for _, push := range out.Pushes {
		if p[push.Shard] == nil {
			p[push.Shard] = new(api.PushStatus)
		}
		p[push.Shard].Record(at(now), push.PushResult)
	}
	for _, id := range out.Dropped {
		delete(p, id)
	}
}

// payload returns the Payload of the reply to an api.Status.
func (p pushStatuses) payload(id api.ShardID) []byte {
	if p[id] == nil {
		return nil
	}
	return api.Payload(p[id])
}

// failing returns api.Load.Failing for a shard with this many undelivered messages. It is 0 at lower levels, so that no alarm with a
// metric that older nodes cannot read enters the metadata.
func (rs *replicaState) failing(id api.ShardID, backlog int64) int64 {
	status := rs.pushes[id]
	if status == nil || rs.b.Level() < api.FeatureFailingMetric {
		return 0
	}
	return status.Failing(at(rs.displayClock().At(rs.now)), backlog).Milliseconds()
}
