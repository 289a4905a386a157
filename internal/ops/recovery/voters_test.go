package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

func TestGrowingSetNeedsBothMajorities(t *testing.T) {
	m := membership{incoming: []api.NodeID{1, 2, 3}}
	grow := &raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointExplicit.Enum()}
	for _, id := range []uint64{4, 5} {
		grow.Changes = append(grow.Changes, &raftpb.ConfChangeSingle{Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &id})
	}
	m.apply(grow, false)
	require.False(t, m.hasMajority([]api.NodeID{1, 2}))
	require.True(t, m.hasMajority([]api.NodeID{1, 2, 5}))
	for _, committed := range []bool{false, true} {
		m.apply(&raftpb.ConfChangeV2{}, committed)
		require.Equal(t, committed, m.hasMajority([]api.NodeID{3, 4, 5}))
	}
}
