package route

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/clock"
	"github.com/opencmq/cmq/internal/cmq"
)

// remoteJobsTimeout is how long a list of jobs waits for the other site.
const remoteJobsTimeout = 4 * time.Second

// Jobs gives the newest job of each of the owner's queues that had one. The jobs of queues that are active at the other site are read
// there. If that site does not answer, or runs release 0.2.0, they are listed as their mirrors at this site have them.
func (r *Router) Jobs(ctx context.Context, owner string) ([]cmq.QueueJob, error) {
	table := r.cfg.Meta.Table()
	if table.Level() < cmq.MovesMessages {
		return nil, cmq.ErrNotYet
	}
	queues := table.Queues(owner)
	parts, err := r.jobsOfSets(ctx, setsWith(table, queues))
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(queues, (*cmq.Queue).Linked) {
		parts = append(parts, r.jobsOfOtherSite(ctx)...)
	}
	found := make(map[cmq.ShardID]cmq.JobStatus)
	for _, part := range parts {
		if known, ok := found[part.Shard]; !ok || known.Standby && !part.Standby {
			found[part.Shard] = part
		}
	}
	list := []cmq.QueueJob{}
	for _, q := range queues {
		var own []cmq.JobStatus
		for _, shard := range placesOf(table, q) {
			if part, ok := found[shard.ID]; ok {
				own = append(own, part)
				delete(found, shard.ID) // a shard that is being copied has two places
			}
		}
		if len(own) > 0 {
			list = append(list, cmq.QueueJob{Queue: q.Name, JobStatus: newestJob(own)})
		}
	}
	slices.SortFunc(list, func(a, b cmq.QueueJob) int { return cmp.Compare(a.Queue, b.Queue) })
	return list, nil
}

// jobsOfSets lists the jobs of all shards of these sets, including the shards that they do not serve.
func (r *Router) jobsOfSets(ctx context.Context, sets []cmq.SetID) (all []cmq.JobStatus, err error) {
	for _, set := range sets {
		reply, err := refused(r.Do(ctx, set, cmq.Request{Call: &cmq.Job{WithStandby: true}}))
		if err != nil {
			return nil, err
		}
		parts, err := cmq.ReadPayload[[]cmq.JobStatus](reply.Payload)
		if err != nil {
			return nil, err
		}
		all = append(all, parts...)
	}
	return all, nil
}

// jobsOfOtherSite lists the jobs of the other site's shards, or none if that site does not answer.
func (r *Router) jobsOfOtherSite(ctx context.Context) (parts []cmq.JobStatus) {
	ctx, cancel := clock.WithTimeout(ctx, r.cfg.Clock, remoteJobsTimeout)
	defer cancel()
	reply, err := refused(r.There(ctx, cmq.Request{Call: &cmq.Job{}}))
	if err == nil {
		parts, err = cmq.ReadPayload[[]cmq.JobStatus](reply.Payload)
	}
	if err != nil {
		r.log.Debug("the other site did not list its jobs; they are listed as their mirrors have them", "err", err)
	}
	return parts
}

// jobsHere answers the other site's request for the jobs of all shards.
func (r *Router) jobsHere(ctx context.Context) (*cmq.Reply, error) {
	parts, err := r.jobsOfSets(ctx, dataSets(r.cfg.Meta.Table()))
	if err != nil {
		return nil, err
	}
	return &cmq.Reply{Payload: cmq.Payload(parts)}, nil
}
