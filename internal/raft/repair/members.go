package repair

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Voters returns the nodes whose votes and acknowledgements count, including the outgoing voters of a joint configuration.
func Voters(conf *raftpb.ConfState) []uint64 {
	all := slices.Concat(conf.GetVoters(), conf.GetVotersOutgoing())
	slices.Sort(all)
	return slices.Compact(all)
}

// Membership decodes the membership in a response. It returns nil if there is none, as from a replica that
// has no state yet.
func Membership(p []byte) *raftpb.ConfState {
	conf := new(raftpb.ConfState)
	if proto.Unmarshal(p, conf) != nil || len(conf.GetVoters()) == 0 {
		return nil
	}
	return conf
}
