package route

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// remoteJobsTimeout is how long a list of jobs waits for the other site.
const remoteJobsTimeout = 4 * time.Second

// Jobs returns the newest job of each of the owner's queues that has had one. The jobs of queues that are active at the other site
// are read there. If that site does not answer, they are listed as their mirrors at this site have them.
// Each queue with a shard on a lost set is listed with api.QueueJob.Lost.
func (r *Router) Jobs(ctx context.Context, owner string) ([]api.QueueJob, error) {
	table := r.cfg.Meta.Table()
	total, queues := table.QueuePage(owner, "", 0, api.MaxSelectedShards)
	sets := setsWith(table, queues)
	if total > len(queues) {
		sets = table.DataSets()
	}
	parts, lost, err := r.jobsOfSets(ctx, sets)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(queues, (*api.Queue).Linked) {
		parts = append(parts, r.jobsOfOtherSite(ctx)...)
	}
	found := make(map[api.ShardID]api.JobStatus)
	for _, part := range parts {
		if known, ok := found[part.Shard]; !ok || known.Standby && !part.Standby {
			found[part.Shard] = part
		}
	}
	if len(lost) > 0 {
		queues = table.Queues(owner)
	}
	list, unknown := []api.QueueJob{}, map[api.QueueID]bool{}
	for _, q := range queues {
		for _, shard := range q.Shards {
			if part, ok := found[shard.ID]; lost[shard.Set] != nil && (!ok || part.Standby) {
				list, unknown[q.ID] = append(list, api.QueueJob{Queue: q.Name, Lost: lost[shard.Set]}), true
				break
			}
		}
	}
	for _, first := range parts {
		q := table.QueueByID(first.Shard.Queue())
		if q == nil || q.Owner != owner || unknown[q.ID] {
			continue
		}
		var own []api.JobStatus
		for _, shard := range placesOf(table, q) {
			if part, ok := found[shard.ID]; ok {
				own = append(own, part)
				delete(found, shard.ID) // the queue may have further parts, and a shard that is being copied has two
			}
		}
		if len(own) > 0 {
			list = append(list, api.QueueJob{Queue: q.Name, JobStatus: newestJob(own)})
		}
	}
	slices.SortFunc(list, func(a, b api.QueueJob) int { return cmp.Compare(a.Queue, b.Queue) })
	return list, nil
}

// jobsOfSets lists the jobs of all shards of these sets, including the shards that they do not serve.
func (r *Router) jobsOfSets(ctx context.Context, sets []api.SetID) (all []api.JobStatus, lost map[api.SetID]*api.Error, _ error) {
	lost = map[api.SetID]*api.Error{}
	for _, set := range sets {
		reply, err := api.RefusalToError(r.Do(ctx, set, api.Request{Call: &api.Job{WithStandby: true}}))
		if refusal := api.LossIn(err); refusal != nil {
			lost[set] = refusal
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		parts, err := api.ReadPayload[[]api.JobStatus](reply.Payload)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, parts...)
	}
	return all, lost, nil
}

// jobsOfOtherSite lists the jobs of the other site's shards, or none if that site does not answer.
func (r *Router) jobsOfOtherSite(ctx context.Context) (parts []api.JobStatus) {
	ctx, cancel := clock.WithTimeout(ctx, r.cfg.Clock, remoteJobsTimeout)
	defer cancel()
	reply, err := api.RefusalToError(r.There(ctx, api.Request{Call: &api.Job{}}))
	if err == nil {
		parts, err = api.ReadPayload[[]api.JobStatus](reply.Payload)
	}
	if err != nil {
		r.log.Debug("the other site did not list its jobs; listing them from the local mirrors instead", "err", err)
	}
	return parts
}

// jobsHere answers the other site's request for the jobs of all shards.
func (r *Router) jobsHere(ctx context.Context) (*api.Reply, error) {
	parts, _, err := r.jobsOfSets(ctx, r.cfg.Meta.Table().DataSets())
	if err != nil {
		return nil, err
	}
	return &api.Reply{Payload: api.Payload(parts)}, nil
}
