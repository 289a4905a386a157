package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestReplicasMove moves a replica to another node, with the commands that an operator and the set's leader would send, and then
// removes the old node from the cluster.
func TestReplicasMove(t *testing.T) {
	s := cluster(t)
	tell := func(c Command) *api.Error { return s.Apply(c, start).Err }
	old := s.Table().Sets()[1]
	require.GreaterOrEqual(t, len(old.Replicas), 2)
	leaves, wanted := old.Replicas[0], append([]api.NodeID{9}, old.Replicas[1:]...)
	require.Equal(t, api.ErrParameters, tell(&DrainNode{leaves, true, 0, false}), "before the level that knows it")
	require.Nil(t, tell(&RaiseLevel{featureMembershipChanges}))
	require.Equal(t, api.ErrParameters, tell(&SetReplicas{old.ID, old.Replicas, wanted}), "there is no node 9")
	require.Nil(t, tell(&PutNode{api.Node{ID: 9, Peer: "p"}}))
	require.Equal(t, api.ErrParameters, tell(&SetReplicas{old.ID, old.Replicas, []api.NodeID{9, 9}}))
	require.Equal(t, api.ErrParameters, tell(&SetReplicas{old.ID, old.Replicas, nil}))
	require.Equal(t, api.ErrMembershipChanged, tell(&SetReplicas{old.ID, wanted, wanted}), "somebody else was faster")

	next := s.NextNode()
	require.Nil(t, tell(&ReserveNodeID{next}))
	require.Equal(t, api.ErrMembershipChanged, tell(&ReserveNodeID{next}), "somebody else was told so")
	require.Equal(t, next+1, s.Table().NextNode())

	require.Nil(t, tell(&DrainNode{leaves, true, 0, false}))
	require.Equal(t, api.ErrMembershipChanged, tell(&DrainNode{old.Replicas[1], true, 0, false}), "another operator was faster, and now there are too few others")
	require.Nil(t, tell(&DrainNode{leaves, true, 0, false}), "the same again")
	require.Nil(t, tell(&SetReplicas{old.ID, old.Replicas, wanted}))
	set := s.Table().Set(old.ID)
	require.True(t, set.IsNewReplica(9))
	require.False(t, set.IsNewReplica(leaves))
	require.ElementsMatch(t, append([]api.NodeID{9}, old.Replicas...), set.Holders())
	require.Equal(t, api.ErrMembershipChanged, tell(&SetReplicas{old.ID, old.Replicas, old.Replicas[1:]}), "one change at a time")

	require.Nil(t, tell(&SetReplicas{old.ID, old.Replicas, old.Replicas}), "this ends it")
	require.Nil(t, tell(&ReportVoters{old.ID, 5, old.Replicas, true}))
	require.NotNil(t, s.Table().Set(old.ID).Wanted, "some others belong to it yet")
	require.Nil(t, tell(&ReportVoters{old.ID, 6, old.Replicas, false}))
	require.Nil(t, s.Table().Set(old.ID).Wanted)

	require.Nil(t, tell(&SetReplicas{old.ID, old.Replicas, wanted}))
	require.Nil(t, tell(&SetReplicas{old.ID, old.Replicas, old.Replicas}))
	require.False(t, s.Table().ReplicaRemoved(old.ID, 9), "it may vote until the set has taken that back")
	require.Equal(t, api.ErrMembershipChanged, tell(&RemoveNode{9}))
	require.Nil(t, tell(&ReportVoters{old.ID, 7, old.Replicas, false}))
	require.True(t, s.Table().ReplicaRemoved(old.ID, 9))

	require.Nil(t, tell(&SetReplicas{old.ID, old.Replicas, wanted}))
	require.False(t, s.Table().Set(old.ID).IsNewReplica(9), "it may have got a vote before that was taken back")
	require.Equal(t, api.ErrMembershipChanged, tell(&RemoveNode{leaves}))
	require.Nil(t, tell(&ReportVoters{old.ID, 5, wanted, false}))
	require.Equal(t, old.Replicas, s.Table().Set(old.ID).Replicas, "that is older than what is known")
	require.Nil(t, tell(&ReportVoters{old.ID, 8, wanted, false}))
	set = s.Table().Set(old.ID)
	require.Equal(t, wanted, set.Replicas)
	require.Equal(t, []api.NodeID{leaves}, set.Former)

	places := func(at int64, nodes ...api.NodeID) api.LeaderPreference {
		was := s.Table().Set(old.ID)
		require.Nil(t, s.Apply(&SetReplicas{old.ID, was.Replicas, nodes}, at).Err)
		require.Nil(t, s.Apply(&ReportVoters{old.ID, was.Index + 1, nodes, false}, at).Err)
		return s.Table().Set(old.ID).Preference
	}
	a, b := wanted[0], wanted[1]
	rest := wanted[2:]
	require.Zero(t, set.Preference, "it got other nodes")
	require.Equal(t, api.LeaderPreference{Since: start + 1, Previous: a}, places(start+1, append([]api.NodeID{b, a}, rest...)...))
	require.Equal(t, api.LeaderPreference{Since: start + 2, Previous: b, Reversals: 1}, places(start+2, append([]api.NodeID{a, b}, rest...)...))

	for _, other := range s.Table().Sets() {
		if other.ID != old.ID {
			rest := allBut(other.Replicas, leaves)
			require.Nil(t, tell(&SetReplicas{other.ID, other.Replicas, rest}))
			require.Nil(t, tell(&ReportVoters{other.ID, 9, rest, false}))
		}
	}
	restored, err := DecodeState(s.Encode())
	require.NoError(t, err)
	for _, s := range []*State{s, restored} {
		require.Nil(t, s.Apply(&RemoveNode{leaves}, start).Err)
		require.Equal(t, api.ErrNodeRemoved, s.Apply(&PutNode{api.Node{ID: leaves}}, start).Err)
		require.Nil(t, s.Table().Node(leaves))
	}
	require.Equal(t, s.Digest(), restored.Digest())
}

func allBut(nodes []api.NodeID, excluded api.NodeID) (others []api.NodeID) {
	for _, id := range nodes {
		if id != excluded {
			others = append(others, id)
		}
	}
	return others
}
