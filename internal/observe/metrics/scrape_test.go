package metrics

import (
	"context"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

// oneSet is a node's only replica. It has one queue.
type oneSet struct {
	Replica
	leader  api.NodeID
	silent  bool
	arrived int64
}

func (s *oneSet) All() []Replica                       { return []Replica{s} }
func (s *oneSet) Leader(api.SetID) api.NodeID          { return s.leader }
func (s *oneSet) Set() api.SetID                       { return 1 }
func (s *oneSet) Stats() ReplicaStats                  { return ReplicaStats{} }
func (s *oneSet) TakePublished() map[api.TopicID]int64 { return nil }

func (s *oneSet) Loads(context.Context, *api.ListLoads) ([]uint64, bool) {
	return api.AppendLoad(nil, api.QueueID(1).Shard(0), &api.Load{All: api.Flow{Arrived: s.arrived}}), !s.silent
}

func TestTrafficIsNotCountedAgainAfterASetMissesAScrape(t *testing.T) {
	set := &oneSet{leader: 1, arrived: 100}
	c := newQueueCollector(&Exporter{cfg: Sources{Self: 1, Clock: clock.Real(), Metadata: meta.New(), Replicas: set}})
	scrape := func() int64 {
		c.Collect(make(chan prometheus.Metric, 100))
		return c.ranking.others.flow.Arrived
	}
	require.EqualValues(t, 100, scrape())
	set.silent = true
	require.EqualValues(t, 100, scrape())
	set.silent, set.arrived = false, 101
	require.EqualValues(t, 101, scrape())

	set.silent, set.leader = true, 2
	scrape()
	require.Empty(t, c.ranking.seen, "the queue has left this node")
	require.Empty(t, c.exporter.queueCounters.queues)
}
