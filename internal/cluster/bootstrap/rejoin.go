package bootstrap

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// VotesOutside reports whether the node may have a voting replica of a set that is not listed.
func (n *Node) VotesOutside(sets []api.SetID) bool {
	unlisted := func(set api.SetID) bool { return !slices.Contains(sets, set) }
	return n.HasVotingData && (len(n.VotesIn) == 0 || slices.ContainsFunc(n.VotesIn, unlisted))
}

// KeptSets returns the sets that no recovery has changed since the cluster had this id, according to all nodes that know.
func KeptSets(cluster datadir.Number, responses []Node) (kept []api.SetID) {
	var recoveries []datadir.FormerCluster
	for _, n := range responses {
		if i := slices.IndexFunc(n.Former, func(f datadir.FormerCluster) bool { return f.ID == cluster }); i >= 0 {
			recoveries, kept = append(recoveries, n.Former[i:]...), slices.Clone(n.Former[i].Kept)
		}
	}
	for _, r := range recoveries {
		kept = slices.DeleteFunc(kept, func(set api.SetID) bool { return !slices.Contains(r.Kept, set) })
	}
	return kept
}

// Rejoin handles a member that votes only in KeptSets, for example because its disk was wiped, and whose cluster was recovered
// without it. It returns the id of the recovered cluster that the node should join, or 0 if the node must stay where it is.
//
// has holds the end of the node's log for each set. If a log is ahead of the point from which the recovered cluster started, it may
// hold the last copy of some data. Rejoin then returns 0 and an explanation in why.
func Rejoin(self *Node, has []datadir.LogEnd, responses []Node) (to datadir.Number, why string) {
	var ends []datadir.LogEnd
	for i := range responses {
		former := responses[i].FormerCluster(self.Cluster)
		switch {
		case former == nil:
			continue
		case to != 0 && to != responses[i].Cluster:
			return 0, fmt.Sprintf("cluster %v was recovered twice, into the separate clusters %v and %v, so this node cannot tell which to join", self.Cluster, to, responses[i].Cluster)
		}
		to, ends = responses[i].Cluster, append(ends, former.Ends...)
	}
	if to == 0 {
		return 0, ""
	}
	for _, h := range has {
		if h.Index != 0 && !slices.ContainsFunc(ends, func(e datadir.LogEnd) bool { return e.Set == h.Set && !behind(e, h) }) {
			return 0, fmt.Sprintf("the cluster was recovered without this node, whose log reaches index %d in set %d and may hold data that the recovered cluster lacks: "+
				"keep the data directory until you are sure that no message is missing, and start the node with an empty data directory", h.Index, h.Set)
		}
	}
	return to, ""
}

// behind reports whether log a is less up to date than log b, by Raft's rule: first the term, then the index.
func behind(a, b datadir.LogEnd) bool {
	if b.Term == 0 { // b is a commit index
		return a.Index < b.Index
	}
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index)) < 0
}
