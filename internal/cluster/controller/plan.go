package controller

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Plan returns the Bootstrap command for a new cluster with the default number of replicas. cluster is a random cluster id.
func Plan(cluster uint64, nodes []api.Node, key api.AccessKey, limits *api.Limits) *meta.Bootstrap {
	return &meta.Bootstrap{
		Cluster:    cluster,
		MaxQueues:  limits.QueuesPerOwner,
		MaxSources: limits.SourcesPerDeadLetterQueue,
		Nodes:      nodes,
		Sets:       FirstSets(nodes, api.DefaultReplicas),
		Key:        key,

		MaxTopics:        limits.TopicsPerOwner,
		MaxSubscriptions: limits.SubscriptionsPerTopic,
	}
}

// FirstSets places the sets of a new cluster. Set 0 is on the first five nodes, or on the first three if there are
// fewer. There are as many data sets as nodes, so that each node can lead one. Data set i has replicas on node i and the
// nodes after it, and node i is its preferred leader.
func FirstSets(nodes []api.Node, factor int) []api.Set {
	controllers := api.DefaultReplicas
	if len(nodes) >= api.MaxReplicas {
		controllers = api.MaxReplicas
	}
	sets := []api.Set{{ID: api.ControllerSet, Replicas: replicas(nodes, 0, controllers)}}
	for i := range nodes {
		sets = append(sets, api.Set{ID: api.SetID(i + 1), Replicas: replicas(nodes, i, factor)})
	}
	return sets
}

// replicas returns up to count nodes, starting at nodes[first] and wrapping around.
func replicas(nodes []api.Node, first, count int) []api.NodeID {
	var ids []api.NodeID
	for i := range min(count, len(nodes)) {
		ids = append(ids, nodes[(first+i)%len(nodes)].ID)
	}
	return ids
}
