package recovery

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store"
)

// membership has the voters of a set. During a change, the set needs a majority of both lists.
type membership struct{ incoming, outgoing []api.NodeID }

// latestMembership returns the membership at the end of a replica's log. The snapshot alone may be from before the set
// grew or shrank. A change counts as begun once it is in the log, and as ended only once that is committed.
func latestMembership(st *store.Store) (m membership, err error) {
	snapshot, err := st.LatestSnapshot()
	if err != nil {
		return m, err
	}
	var conf raftpb.ConfState
	if err := proto.Unmarshal(snapshot.ConfState, &conf); err != nil {
		return m, fmt.Errorf("the members in the snapshot: %w", err)
	}
	m = membership{nodeIDs(conf.GetVoters()), nodeIDs(conf.GetVotersOutgoing())}
	for index := snapshot.Index + 1; index <= st.Log().LastIndex(); index++ {
		e, err := st.Log().Entry(index)
		if err != nil {
			return m, err
		}
		if raftpb.EntryType(e.Type) != raftpb.EntryConfChangeV2 {
			continue
		}
		var change raftpb.ConfChangeV2
		if err := proto.Unmarshal(e.Data, &change); err != nil {
			return m, fmt.Errorf("the membership change at index %d: %w", index, err)
		}
		m.apply(&change, index <= st.Log().HardState().Commit)
	}
	return m, nil
}

func (m *membership) apply(change *raftpb.ConfChangeV2, committed bool) {
	switch {
	case change.GetTransition() == raftpb.ConfChangeTransitionJointExplicit:
		m.outgoing = slices.Clone(m.incoming)
	case committed, len(change.GetChanges()) > 0: // a leader proposes a step only after the previous one is committed
		m.outgoing = nil
	}
	for _, c := range change.GetChanges() {
		node := api.NodeID(c.GetNodeId())
		m.incoming = slices.DeleteFunc(m.incoming, func(id api.NodeID) bool { return id == node })
		if c.GetType() == raftpb.ConfChangeAddNode {
			m.incoming = append(m.incoming, node)
		}
	}
}

// voters returns the nodes of both lists, in ascending order.
func (m *membership) voters() []api.NodeID {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.incoming, m.outgoing))))
}

// hasMajority reports whether the nodes in left can elect a leader.
func (m *membership) hasMajority(left []api.NodeID) bool {
	among := func(voters []api.NodeID) bool {
		lost := slices.DeleteFunc(slices.Clone(voters), func(id api.NodeID) bool { return slices.Contains(left, id) })
		return 2*len(lost) < len(voters)
	}
	return among(m.incoming) && (len(m.outgoing) == 0 || among(m.outgoing))
}

func nodeIDs(numbers []uint64) (ids []api.NodeID) {
	for _, n := range numbers {
		ids = append(ids, api.NodeID(n))
	}
	return ids
}
