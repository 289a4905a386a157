package broker

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// job applies the operations on jobs; see queue.Job. Subscriptions have no jobs, because their messages must go to their queue or
// endpoint. They need only Reclaim, for the messages that a ChangeMessage moves.
func (b *Broker) job(s *shard, op *command.Op, r *Result) {
	_, reclaims := op.Call.(*command.Reclaim)
	if s.sub != nil && !(reclaims && s.MovesByID()) {
		r.Err = api.ErrParameters
		return
	}
	switch c := op.Call.(type) {
	case *command.StartJob:
		r.Err = s.StartJob(c.ID, c.Spec)
		if r.Err == nil {
			b.jobs.Insert(op.Shard)
		}
	case *command.SetJobState:
		r.Err = s.SetJobState(c)
	case *command.Pick:
		r.N, r.Err = s.Pick(c)
	case *command.Reclaim:
		r.N = s.Reclaim(c.Number, c.State)
	}
}

// AddsHoles is queue.Shard.AddsHoles.
func (b *Broker) AddsHoles(id api.ShardID, step []command.Picked) bool {
	s := b.shards[id]
	return s != nil && s.AddsHoles(step)
}

// EndedJob returns the newest job of a shard if it has ended.
func (b *Broker) EndedJob(id api.ShardID) (Job, bool) {
	if s := b.shards[id]; s != nil {
		return s.EndedJob()
	}
	return Job{}, false
}

// changeMessage applies a ChangeMessage. It does not depend on the feature level in force, so a copy or mirror applies it as its owner did.
func changeMessage(s *shard, c *api.ChangeMessage) *api.Error {
	if !api.WellFormed(c) {
		return api.ErrParameters
	}
	if s.IsFailed(command.LaneSeq(c.At)) {
		return changeFailedMessage(s, c)
	}
	return s.ChangeMessage(c)
}
