package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// TestSetCreation checks that a set is created on all its members or not at all, and that a set number is never reused.
func TestSetCreation(t *testing.T) {
	s := cluster(t)
	tell := func(c Command) *api.Error { return s.Apply(c, start).Err }
	list := s.Table().Sets()
	last, nodes := list[len(list)-1].ID, s.Table().Nodes()
	a, b := NodeIncarnation{nodes[0].ID, 50}, NodeIncarnation{nodes[1].ID, 60}
	both := &CreateSet{[]NodeIncarnation{b, a}}
	require.Equal(t, api.ErrParameters, tell(both), "before the level that knows it")
	require.Nil(t, tell(&RaiseLevel{featureMembershipChanges}))
	require.Equal(t, api.ErrParameters, tell(&CreateSet{[]NodeIncarnation{a, a}}))
	require.Equal(t, api.ErrParameters, tell(&CreateSet{[]NodeIncarnation{a, {99, 1}}}), "there is no such node")
	require.Equal(t, api.ErrParameters, tell(&CreateSet{[]NodeIncarnation{{a.Node, 0}}}), "its directory is not known")
	require.Nil(t, tell(both))
	require.Equal(t, api.ErrMembershipChanged, tell(both), "one at a time")

	require.Nil(t, tell(&ReportReplicaCreated{last + 1, a}))
	require.Nil(t, tell(&ReportReplicaCreated{last + 1, a}))
	require.Equal(t, api.ErrMembershipChanged, tell(&ReportReplicaCreated{last + 1, NodeIncarnation{b.Node, 61}}), "its disk was replaced")
	require.Nil(t, s.Table().Set(last+1))
	require.Nil(t, tell(&AbortSetCreation{last + 1}))
	require.True(t, s.Table().Dropped(last+1))
	require.Equal(t, api.ErrMembershipChanged, tell(&ReportReplicaCreated{last + 1, b}), "too late")

	s, err := DecodeState(s.Encode())
	require.NoError(t, err)
	tell = func(c Command) *api.Error { return s.Apply(c, start).Err }
	require.Nil(t, tell(both))
	require.Nil(t, tell(&ReportReplicaCreated{last + 2, a}))
	s, err = DecodeState(s.Encode())
	require.NoError(t, err)
	require.Nil(t, s.Apply(&ReportReplicaCreated{last + 2, b}, start).Err)
	require.Equal(t, []api.NodeID{b.Node, a.Node}, s.Table().Set(last+2).Replicas)
	require.Zero(t, s.Table().PendingSet().Set)
	s.RecoverReplicas([]api.Set{{ID: last + 3, Replicas: []api.NodeID{a.Node}}, {ID: last + 2, Replicas: []api.NodeID{b.Node}}})
	require.Equal(t, last+4, s.NextSet(), "a disk had a set that this state was too old to know")
	require.Equal(t, []api.NodeID{b.Node}, s.Table().Set(last+2).Replicas)
	q := s.Apply(&CreateQueue{Owner: owner, Name: "many", Shards: len(list) + 1}, start)
	require.Nil(t, q.Err)
	require.Equal(t, last+3, q.Queue.Shards[len(list)].Set, "new queues come to it")
}
