package set

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/repair"
)

// Voters decodes a snapshot's membership for store.Options. It returns the voters, including the outgoing voters of a joint
// configuration, or nil if the membership cannot be decoded.
func Voters(membership []byte) []uint64 {
	conf := new(raftpb.ConfState)
	if proto.Unmarshal(membership, conf) != nil {
		return nil
	}
	return repair.Voters(conf)
}

// others returns the other replicas of the set. The local membership may be outdated during a repair or a download, so the
// result then includes every node that may be a member.
func (r *Replica) others() []api.NodeID {
	var out []api.NodeID
	add := func(ids ...uint64) {
		for _, id := range ids {
			if id := api.NodeID(id); id != r.id && !slices.Contains(out, id) {
				out = append(out, id)
			}
		}
	}
	confs := []*raftpb.ConfState{r.conf}
	if r.repair != nil { // add the membership that peers reported
		confs = append(confs, r.repair.Members)
	}
	if r.download != nil && r.download.Conf != nil {
		confs = append(confs, r.download.Conf)
		add(uint64(r.download.From))
	}
	for _, conf := range confs {
		add(conf.GetVoters()...)
		add(conf.GetVotersOutgoing()...)
		add(conf.GetLearners()...)
	}
	if r.repair != nil || r.conf == nil {
		for _, id := range r.cfg.Replicas {
			add(uint64(id))
		}
	}
	slices.Sort(out)
	return out
}
