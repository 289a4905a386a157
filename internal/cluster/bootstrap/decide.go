package bootstrap

import (
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Node is the bootstrap state of a node, which it reports to other nodes on request.
type Node struct {
	ID            api.NodeID     `json:"node"`
	Name          string         `json:"name"`              // cluster.name in its configuration
	Nodes         []api.NodeID   `json:"list"`              // cluster.nodes in its configuration
	JoinOnly      bool           `json:"joins,omitzero"`    // configured to join a cluster and never to bootstrap one
	Level         uint16         `json:"level,omitzero"`    // the newest feature level that its program can write
	Version       string         `json:"version,omitzero"`  // the version of its program
	Site          api.SiteID     `json:"site,omitzero"`     // from site.number in its configuration; 0 means the first site
	Cluster       datadir.Number `json:"cluster,omitzero"`  // the cluster that it is a member of
	Stamp         datadir.Number `json:"stamp,omitzero"`    // the number in the headers of that cluster's files
	Promise       datadir.Number `json:"promise,omitzero"`  // the cluster that it has promised to bootstrap
	HasVotingData bool           `json:"votes,omitzero"`    // it has voting replicas, not only replicas that other nodes must still fill
	VotesIn       []api.SetID    `json:"votesIn,omitempty"` // the sets of those replicas
	// Former lists the identities that the cluster had before it was recovered without its lost nodes.
	Former []datadir.FormerCluster `json:"former,omitempty"`

	ActiveLevel uint16 `json:"inForce,omitzero"` // the active feature level of its cluster; 0 means the first level
	Release     string `json:"release,omitzero"` // the first release that supports ActiveLevel

	FirstBlock api.IndexBlock `json:"firstBlock,omitzero"` // from site.number, like Site

	IndexOffset uint64 `json:"indexOffset,omitzero"` // of the cluster that it is a member of

	Replicas int `json:"replicas,omitzero"` // cluster.replicas in its configuration

	StorageKeys []string `json:"storageKeys,omitempty"` // the fingerprints of the keys that its files may need

	Encryption api.EncryptionMode `json:"encryption,omitempty"` // from its configuration
	Encrypted  bool               `json:"encrypted,omitempty"`  // it, or another node of either site, encrypts its files
}

// site returns the node's site.number setting.
func (n *Node) site() int { return max(n.Site, api.FirstSite).Number(n.FirstBlock) }

// Step is the next action of a node that belongs to no cluster.
type Step int

// The steps.
const (
	Wait     Step = iota // wait, then ask the other nodes again
	Join                 // join Decision.Cluster, which already has a history
	Create               // ask all other nodes to promise, then become a member with initial replicas
	Complete             // fulfil the promise: become a member with initial replicas
)

func (s Step) String() string { return []string{"wait", "join", "found", "complete"}[s] }

// Decision is a step, together with a reason that is shown to the operator.
type Decision struct {
	Step    Step
	Cluster datadir.Number // the cluster to join or to complete
	Stamp   datadir.Number
	Reason  string

	// IndexOffset is that of the cluster. Only the coordinator chooses it, when it becomes the first member. All other
	// nodes learn it from a member, so a Plan does not need it.
	IndexOffset uint64
}

// Decide returns the next step for a node that belongs to no cluster and has queried all other configured nodes. responses holds the
// nodes that answered.
func Decide(self *Node, responses []Node) Decision {
	if members := slices.DeleteFunc(slices.Clone(responses), func(n Node) bool { return n.Cluster == 0 || excludedByRecovery(&n, responses) }); len(members) > 0 {
		return decideJoin(self, members)
	}
	if self.JoinOnly {
		return wait("this node is set to join a cluster (cluster.join), but no node in cluster.nodes belongs to a cluster yet")
	}
	present := []api.NodeID{self.ID}
	for i := range responses {
		present = append(present, responses[i].ID)
	}
	if unreachable := Missing(self.Nodes, present); len(unreachable) > 0 {
		return wait("%s not answered; a new cluster is bootstrapped only when all nodes of cluster.nodes answer, because a missing node may have existing data", nodesHave(unreachable))
	}
	for i := range responses {
		if why := configMismatch(self, &responses[i]); why != "" {
			return wait("%s", why)
		}
	}
	if coordinator := slices.Min(self.Nodes); coordinator != self.ID {
		return wait("node %d is bootstrapping the cluster", coordinator)
	}
	return Decision{Step: Create}
}

// Missing returns the nodes of list that are not in present. A bootstrap needs both a response and a promise from every node, so it
// waits until the result is empty.
func Missing(list, present []api.NodeID) []api.NodeID {
	return slices.DeleteFunc(slices.Clone(list), func(id api.NodeID) bool { return slices.Contains(present, id) })
}

// excludedByRecovery reports whether n has returned with its old disk after its cluster was recovered without it.
func excludedByRecovery(n *Node, responses []Node) bool {
	return slices.ContainsFunc(responses, func(o Node) bool { return o.FormerCluster(n.Cluster) != nil })
}

// FormerCluster returns the record of the identity that the node's cluster had under id before a recovery, or nil if the cluster
// never had that id.
func (n *Node) FormerCluster(id datadir.Number) *datadir.FormerCluster {
	i := slices.IndexFunc(n.Former, func(f datadir.FormerCluster) bool { return f.ID == id })
	if i < 0 {
		return nil
	}
	return &n.Former[i]
}

// decideJoin returns the next step for a node that has found members of an existing cluster.
func decideJoin(self *Node, members []Node) Decision {
	first := &members[0]
	for i := range members {
		if m := &members[i]; m.Cluster != first.Cluster {
			return wait("node %d belongs to cluster %v and node %d to cluster %v; name only nodes of one cluster in cluster.nodes", first.ID, first.Cluster, m.ID, m.Cluster)
		}
	}
	if first.Name != self.Name {
		return wait("node %d belongs to a cluster named %q, but this node is configured for %q (cluster.name)", first.ID, first.Name, self.Name)
	}
	if first.site() != self.site() {
		return wait("node %d belongs to site %d, but this node is configured for site %d (site.number)", first.ID, first.site(), self.site())
	}
	for i := range members {
		if m := &members[i]; m.ActiveLevel > self.Level {
			return wait("the cluster of node %d is at feature level %d, and this program supports levels up to %d: install cmq %s or newer",
				m.ID, m.ActiveLevel, self.Level, m.Release)
		}
		if !self.Encryption.MayStore(members[i].Encrypted) {
			return wait("%s", lacksStorageKey(self))
		}
	}
	if older := OlderNodes(members); len(older) > 0 && !HasFloor(members) {
		return wait("%s", BelowFloor(older[0].ID, older[0].Version))
	}
	step := Join
	if self.Promise == first.Cluster {
		step = Complete
	}
	return Decision{Step: step, Cluster: first.Cluster, Stamp: first.Stamp, IndexOffset: first.IndexOffset}
}

func wait(format string, args ...any) Decision {
	return Decision{Step: Wait, Reason: fmt.Sprintf(format, args...)}
}

// nodesHave formats the start of a sentence: "node 1 has" or "nodes 1 and 2 have".
func nodesHave(ids []api.NodeID) string {
	if len(ids) == 1 {
		return fmt.Sprintf("node %d has", ids[0])
	}
	return fmt.Sprintf("nodes %s and %d have", api.JoinIDs(ids[:len(ids)-1]), ids[len(ids)-1])
}

// configMismatch returns the reason why two nodes cannot bootstrap a cluster together, or "" if they can.
func configMismatch(self, other *Node) string {
	switch {
	case other.Name != self.Name:
		return fmt.Sprintf("cluster.name is %q here and %q on node %d", self.Name, other.Name, other.ID)
	case other.site() != self.site():
		return fmt.Sprintf("site.number is %d here and %d on node %d; set the same number on all nodes", self.site(), other.site(), other.ID)
	case !sameNodes(self.Nodes, other.Nodes):
		return fmt.Sprintf("cluster.nodes names nodes %v here and %v on node %d; set the same list on all nodes", self.Nodes, other.Nodes, other.ID)
	case other.Level != self.Level:
		return fmt.Sprintf("node %d runs another release (%s, while this node runs %s); install the same release on all nodes", other.ID, other.Version, self.Version)
	case !self.Encryption.MayStore(other.Encrypted):
		return lacksStorageKey(self)
	case !other.Encryption.MayStore(self.Encrypted):
		return lacksStorageKey(other)
	case other.Replicas != self.Replicas:
		return fmt.Sprintf("cluster.replicas is %d here and %d on node %d; set the same number on all nodes", self.Replicas, other.Replicas, other.ID)
	}
	return ""
}

func lacksStorageKey(n *Node) string {
	return fmt.Sprintf("other nodes encrypt their files, but node %d has no storage key; %s", n.ID, api.AdviceStorageKey)
}

func sameNodes(a, b []api.NodeID) bool {
	a, b = slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))
	return slices.Equal(a, b)
}

// Plan is the new cluster that the coordinator asks the other nodes to promise.
type Plan struct {
	Cluster datadir.Number        `json:"cluster"`
	Sets    []datadir.HeldReplica `json:"sets"`
}

// CheckPlan returns the reason why this node cannot promise the coordinator's plan, or "" if it can. The node must store the promise
// durably before it responds.
//
// A new promise may replace an older one. The coordinator asks again with another cluster id only if it lost its data before it
// became a member.
func CheckPlan(self, coordinator *Node, plan *Plan) string {
	switch {
	case self.Cluster != 0:
		return fmt.Sprintf("node %d belongs to cluster %v", self.ID, self.Cluster)
	case self.JoinOnly:
		return fmt.Sprintf("node %d is set to join a cluster (cluster.join), so it cannot bootstrap a new cluster", self.ID)
	case plan.Cluster == 0 || coordinator.ID != slices.Min(append([]api.NodeID{coordinator.ID}, self.Nodes...)):
		return fmt.Sprintf("node %d is not the node that should bootstrap the cluster; the node with the lowest id in cluster.nodes does that", coordinator.ID)
	}
	return configMismatch(self, coordinator)
}
