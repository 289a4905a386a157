package adminapi

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Balanced is a parameter of ListNodes and ChangeNode. With it, Nodes.Planned shows the moves that cluster.balance: on would cause.
const Balanced = "balanced"

// Copies is a parameter of ListNodes and ChangeNode. With it, the node asks the leader of each set and fills in Nodes.Copies.
const Copies = "copies"

// Nodes lists the nodes of the cluster, and the current and planned moves of replicas.
type Nodes struct {
	Cluster  string     `json:"cluster"`  // its name
	Secret   bool       `json:"secret"`   // the cluster has a secret, which each node needs
	Next     api.NodeID `json:"next"`     // a node id that has never been used
	Nodes    []Member   `json:"nodes"`    // ascending
	Changing []Move     `json:"changing"` // moves in progress
	Planned  []Move     `json:"planned"`  // the moves that will follow, in order, if nothing else changes
	Balance  bool       `json:"balance"`  // the value of cluster.balance
	Waits    []string   `json:"waits"`    // why a change has not been made yet

	Replicas int `json:"replicas,omitempty"` // how many replicas each data set should have

	Copies map[api.SetID]int `json:"copies,omitempty"` // for each set, the number of replicas that are up and complete

	Warnings []string `json:"warnings,omitempty"` // about the change that was requested
}

// Member is a node of the cluster.
type Member struct {
	Node     api.NodeID  `json:"node"`
	Peer     string      `json:"peer"` // its address for other nodes
	Zone     string      `json:"zone,omitempty"`
	Version  string      `json:"version,omitempty"`
	Answers  bool        `json:"answers"`
	Quiet    int64       `json:"quiet,omitempty"` // milliseconds since it last responded
	Draining bool        `json:"draining,omitempty"`
	Room     uint64      `json:"roomBytes"` // free bytes on its disk, excluding the reserve
	Sets     []api.SetID `json:"sets"`      // the sets that have a replica on the node
}

// Move is a change of the nodes that hold a set's replicas.
type Move struct {
	Set  api.SetID    `json:"set"`
	From []api.NodeID `json:"from"`
	To   []api.NodeID `json:"to"`
	Why  string       `json:"why,omitempty"`

	Bytes  uint64 `json:"bytes"`            // bytes that the new replicas must fetch
	Copied uint64 `json:"copied,omitempty"` // bytes fetched so far, while the move is in progress
	Risk   string `json:"risk,omitempty"`   // a failure that the set would not tolerate during the move; empty: one node may fail

	Blocked string `json:"blocked,omitempty"` // why a move in progress cannot end now; also in Nodes.Waits
}

// NodeChange is a request to change a node's membership.
type NodeChange struct {
	Do        string     `json:"do"` // drain, keep (cancels drain), remove, or add (reserves the id in Nodes.Next)
	Node      api.NodeID `json:"node"`
	Peer      string     `json:"peer,omitempty"`  // to add: the new node's peer address; a repeated request to this node reserves the same id
	Successor api.NodeID `json:"heir,omitempty"`  // to drain: the node that gets its replicas; 0: the node with the fewest
	Force     bool       `json:"force,omitempty"` // even if that leaves fewer replicas of each message
	DryRun    bool       `json:"try,omitempty"`   // change nothing, and show the resulting moves in Nodes.Planned

	IgnoreSettings bool `json:"ignoreSettings,omitempty"` // drain even if the successor's settings may lose messages or lower security
}

// ReplicasChange is a request to change the number of replicas of each set.
type ReplicasChange struct {
	Replicas int  `json:"replicas"`         // 3 or 5
	Force    bool `json:"force,omitempty"`  // even if the cluster would no longer survive the loss of a zone
	DryRun   bool `json:"dryRun,omitempty"` // change nothing, and show the resulting moves in Nodes.Planned
}

// ReplicationFactor returns how many replicas each data set should have.
func (n *Nodes) ReplicationFactor() int { return max(n.Replicas, api.DefaultReplicas) }

// Holders returns the nodes that have a replica of each set.
func (n *Nodes) Holders() map[api.SetID][]*Member {
	holders := map[api.SetID][]*Member{}
	for i := range n.Nodes {
		for _, set := range n.Nodes[i].Sets {
			holders[set] = append(holders[set], &n.Nodes[i])
		}
	}
	return holders
}

// SetsToResize lists the sets whose number of replicas is not the replication factor. Set 0 may have more.
func (n *Nodes) SetsToResize() []api.SetID {
	sets := []api.SetID{}
	for set, nodes := range n.Holders() {
		if len(nodes) < n.ReplicationFactor() || (len(nodes) > n.ReplicationFactor() && set != api.ControllerSet) {
			sets = append(sets, set)
		}
	}
	slices.Sort(sets)
	return sets
}
