package local

import (
	"context"
	"iter"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
)

// Router sends requests to the leaders of sets. *route.Router implements it. A set's refusal is returned in the reply.
type Router interface {
	// Do runs a request at the leader of a set.
	Do(ctx context.Context, id api.SetID, req api.Request) (*api.Reply, error)
	// Here runs a request at the set of this site that has its shard, and never forwards it to the other site.
	Here(ctx context.Context, req api.Request) (*api.Reply, error)
	// There is like Here, but runs the request at the other site.
	There(ctx context.Context, req api.Request) (*api.Reply, error)
	// StartHere starts a request at the leader of a set, and never forwards it to the other site.
	StartHere(id api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending
	// ServeSite serves a request that the other site has forwarded.
	ServeSite(payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending
	SiteSaturated() bool
	SiteRefusing() bool
}

// Replica is this node's replica of a data set.
type Replica struct {
	Set     api.SetID
	Host    *set.Host
	Machine *engine.Machine // may be used only on the loop of Host
}

// ReplicationProgress reads the progress on the replica's loop. It returns false if the replica has stopped, or if ctx ends first.
func (r Replica) ReplicationProgress(ctx context.Context) (engine.ReplicationProgress, bool) {
	result := make(chan engine.ReplicationProgress, 1)
	if !r.Host.Exec(func(set.Now) { result <- r.Machine.ReplicationProgress() }) {
		return engine.ReplicationProgress{}, false
	}
	select {
	case stats := <-result:
		return stats, true
	case <-ctx.Done():
		return engine.ReplicationProgress{}, false
	}
}

// Sets reaches the replica sets of this site.
type Sets struct {
	Router // set by site.Service.Attach

	// Leader returns the leader of a set as this node's replica knows it, or 0.
	Leader func(api.SetID) api.NodeID
	// Replicas lists this node's replicas of data sets.
	Replicas iter.Seq[Replica]
	// FirstIndex returns the raft index at which the logs of the data sets begin.
	FirstIndex func() uint64
}

// HighestIndex returns the highest raft index of the data sets on this node, and at least FirstIndex.
//
// Each site records how far the other site's logs have advanced, so that a cluster that later replaces that site repeats none of its
// message ids. The nodes report this index when the sites are linked, and with every lease request. See api.SiteOfNumber.
func (s *Sets) HighestIndex() uint64 {
	highest := s.FirstIndex()
	for r := range s.Replicas {
		highest = max(highest, r.Host.Status().Last)
	}
	return highest
}

// Mirrors lists the mirrored placement units of a set.
func (s *Sets) Mirrors(ctx context.Context, id api.SetID) (all []api.MirrorStatus, err error) {
	for from := api.ShardID(0); ; {
		reply, err := api.RefusalToError(s.Do(ctx, id, api.Request{Shard: from, Call: &api.MirrorControl{Step: api.MirrorList}}))
		if err != nil {
			return nil, err
		}
		page, err := api.ReadPayload[[]api.MirrorStatus](reply.Payload)
		if err != nil {
			return nil, err
		}
		all, from = append(all, page...), reply.NextUnit
		if from == 0 {
			return all, nil
		}
	}
}
