package sim

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/segment"
	"github.com/opencmq/cmq/internal/store/snapshotfile"
)

// cluster is the cluster id in all simulated stores.
const cluster = 7

func directory(id api.SetID) string { return datadir.SetDir(dataDir, id) }

func (n *node) storeOptions(id api.SetID) store.Options {
	k := &n.w.knobs
	return store.Options{
		Cluster: cluster, Set: uint16(id), Replica: uint64(n.id),
		SegmentSize: k.segmentSize, InitialSegmentSize: k.segmentSize / 4, CacheBytes: k.cacheBytes, ReadCacheBytes: k.cacheBytes,
		Rand: newStream(n.w.cfg.Seed, fmt.Sprint("salt ", n.id, " ", id, " ", n.incarnation)), Logger: n.logger(),
		Message: engine.StoredMessage, Voters: set.Voters,
	}
}

// createSet creates a replica that is a member of its set from the start, with a snapshot of the empty state at the site's first
// index. In some seeds the set starts with a single voter (knobs.firstVoter), and the first log entries add the other nodes. That
// voter then starts from a snapshot after those entries. The other nodes start from a snapshot that names only the first voter, and
// have the entries in their logs.
func (n *node) createSet(id api.SetID) (*store.Store, error) {
	boot, members := snapshotfile.Snapshot{Index: n.site.firstBlock.Start() + 1, Term: 1}, n.w.firstMembers(id)
	var added []segment.Entry
	if firstVoter := n.w.knobs.firstVoter; firstVoter != 0 {
		for _, other := range members {
			if other != firstVoter {
				added = append(added, addition(boot.Index+1+uint64(len(added)), other))
			}
		}
		if n.id == firstVoter {
			boot.Index, added = boot.Index+uint64(len(added)), nil
		} else {
			members = []api.NodeID{firstVoter}
		}
	}
	conf := &raftpb.ConfState{}
	for _, member := range members {
		conf.Voters = append(conf.Voters, uint64(member))
	}
	boot.ConfState = encode(conf)
	st, err := store.Create(n.fs, directory(id), n.storeOptions(id), store.Snapshot{Snapshot: boot})
	if err == nil && len(added) > 0 {
		if err = st.Log().Append(added, segment.HardState{Term: 1, Commit: added[len(added)-1].Index}, true); err != nil {
			err = errors.Join(err, n.disk.RemoveExternally(directory(id))) // a replica must never exist without these entries
		}
	}
	return st, err
}

// addition returns the configuration change that adds a node as a voter.
func addition(index uint64, id api.NodeID) segment.Entry {
	kind, node := raftpb.ConfChangeAddNode, uint64(id)
	return segment.Entry{Index: index, Term: 1, Type: uint8(raftpb.EntryConfChange), Data: encode(&raftpb.ConfChange{Type: &kind, NodeId: &node})}
}

func encode(m proto.Message) []byte {
	p, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return p
}

// openStore opens the store of a replica. If there is none, it creates an initial store while the node bootstraps the cluster, and
// otherwise an empty store for the other replicas to fill.
func (n *node) openStore(id api.SetID) (*store.Store, error) {
	st, err := store.Open(n.fs, directory(id), n.storeOptions(id))
	if !errors.Is(err, store.ErrNotExist) {
		return st, err
	}
	switch identity := n.dir.Identity(); {
	case identity.Promised == identity.ID && n.id != n.w.knobs.lateNode:
		return n.createSet(id)
	case len(identity.Sets) == 0 || n.damage != nil || n.id == n.w.knobs.lateNode: // the node has just joined, or the directory was removed
		n.w.stats.hit("replicas made anew")
		return store.CreateLost(n.fs, directory(id), n.storeOptions(id))
	}
	return nil, err
}
