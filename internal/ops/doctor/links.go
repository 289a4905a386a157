package doctor

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// judgeLink reports a node that does not answer the reporting node although it is running. Both ends of a link give the same text, so
// that their findings are merged. ok is false if nothing shows that the node is running.
func judgeLink(node string, s *adminapi.State, other *adminapi.Node) (f Finding, ok bool) {
	link := fmt.Sprintf("nodes %d and %d", min(s.Node, other.ID), max(s.Node, other.ID))
	const means = "The two nodes cannot replicate to each other. They send requests through a third node if there is one, and a node that reaches " +
		"no majority leads no replica set. No data is lost, but the cluster may not survive another failure."
	switch {
	case other.Stalled:
		return Finding{Error, node, "the link between " + link + " delivers small packets but loses large ones; the likely cause is a wrong MTU", means,
			"Compare the MTU of both nodes (ip link) with that of every switch, tunnel and overlay network between them, and test the path with " +
				"ping -M do -s SIZE. Do not block ICMP. The nodes recover by themselves once large packets arrive."}, true
	case IsSilent(s, other.ID) && authFailure(s, other.ID) == "" && (other.Via != 0 || leadsRemotely(s, other.ID)):
		return Finding{Error, node, "the link between " + link + " is broken: both nodes are running, but they cannot reach each other", means,
			"Check the firewalls, the routes and the MTU between the peer addresses of the two nodes. They reconnect by themselves."}, true
	}
	return Finding{}, false
}

// leadsRemotely reports whether a node answers the reporting node's requests as a leader, although it has no contact with its replica.
func leadsRemotely(s *adminapi.State, id api.NodeID) bool {
	return slices.ContainsFunc(s.Sets, func(t adminapi.Set) bool { return t.RemoteLeader == id })
}

// linksExplainNoLeader reports whether a replica knows no leader because of a network fault that judgeLink reports. The set's disks are
// then not lost, so cmq recover would do harm.
func linksExplainNoLeader(s *adminapi.State, t *adminapi.Set) bool {
	return slices.ContainsFunc(s.Nodes, func(o adminapi.Node) bool {
		_, broken := judgeLink("", s, &o)
		return broken && slices.Contains(t.Voters, o.ID)
	})
}

// shareKnowledge completes the states of the nodes with what the other nodes have reported: which nodes are running, and which lead.
// Behind a broken link, a node learns both only from the reports of its peers, which may not have arrived yet.
func shareKnowledge(nodes []*nodeStatus) {
	for _, a := range nodes {
		for _, b := range nodes {
			for i := range a.state.Nodes {
				if o := &a.state.Nodes[i]; o.Via == 0 && o.ID != b.state.Node && a != b && hears(&b.state, o.ID) {
					o.Via = b.state.Node
				}
			}
			for i := range a.state.Sets {
				t := &a.state.Sets[i]
				follows := func(o adminapi.Set) bool { return o.Set == t.Set && o.Leader != 0 }
				if j := slices.IndexFunc(b.state.Sets, follows); j >= 0 && t.Leader == 0 && t.RemoteLeader == 0 {
					t.RemoteLeader = b.state.Sets[j].Leader
				}
			}
		}
	}
}

// hears reports whether node id is known to answer the reporting node.
func hears(s *adminapi.State, id api.NodeID) bool {
	return slices.ContainsFunc(s.Nodes, func(o adminapi.Node) bool {
		return o.ID == id && o.Quiet != nil && !liveness.Reported(o.Quiet).Suspect()
	})
}
