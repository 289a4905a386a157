package api

import (
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Queue is one queue as the controller knows it. Values are immutable once published.
type Queue struct {
	ID         QueueID
	Name       string // as spelled at creation; compared without case
	Owner      string // account
	Creator    string // number of the user who created it; empty for the root user, or if it was not recorded
	Attributes QueueAttributes
	Version    uint64 // grows with every change of Attributes
	Created    time.Time
	Modified   time.Time
	Shards     []Shard // by ordinal; at least one is active
	Placement  Placement

	// DeadLetterName is the name of Attributes.DeadLetter.Queue. It is not stored. The code that reads a queue for a front end sets
	// it in a copy.
	DeadLetterName string
	// SharedBy is the name of Owner in a copy for the list of another account, with which the queue is shared. It is not stored.
	SharedBy string
}

// Shard says where one shard of a queue lives.
type Shard struct {
	ID  ShardID
	Set SetID
	// Epoch is the queue's epoch when the shard came to its set. A node that finds the shard missing on the set may create it only
	// if Epoch is 1.
	Epoch  uint64
	Sealed bool // it accepts no new messages, and still serves its stored messages
}

// The replication factors of a cluster. Three replicas tolerate one failure, and five tolerate two.
const (
	DefaultReplicas = 3
	MaxReplicas     = 5
)

// ValidReplicas reports whether a cluster can have this replication factor.
func ValidReplicas(n int) bool { return n == DefaultReplicas || n == MaxReplicas }

// Set says which nodes hold the replicas of a replica set (one raft group).
type Set struct {
	ID       SetID
	Replicas []NodeID // the first node is the preferred leader

	// Membership changes, in progress and past:
	Wanted     []NodeID // the replicas after the change in progress; nil if there is none
	Former     []NodeID // nodes that had, or may have had, a replica; ascending
	Index      uint64   // index in the set's log as of which Replicas was reported
	Preference LeaderPreference
}

// LeaderPreference records the last change of a set's preferred leader that only reordered its replicas.
type LeaderPreference struct {
	Since     int64  // Unix milliseconds; 0 if there was no such change
	Previous  NodeID // the previous preferred leader
	Reversals int    // number of consecutive changes that went back to the previous preferred leader
}

// Holders returns the nodes that have a replica or are about to get one.
func (s *Set) Holders() []NodeID {
	all := slices.Clone(s.Replicas)
	for _, id := range s.Wanted {
		if !slices.Contains(all, id) {
			all = append(all, id)
		}
	}
	return all
}

// MayVote reports whether a node may be a voter of the set: it is one of Holders, or it was added by a membership change that is
// being rolled back.
func (s *Set) MayVote(id NodeID) bool {
	takenBack := s.Wanted != nil && slices.Equal(s.Wanted, s.Replicas)
	return slices.Contains(s.Holders(), id) || takenBack && slices.Contains(s.Former, id)
}

// IsNewReplica reports whether the node is about to get a replica and has never had one of this set.
func (s *Set) IsNewReplica(node NodeID) bool {
	return slices.Contains(s.Wanted, node) && !slices.Contains(s.Replicas, node) && !slices.Contains(s.Former, node)
}

// Node is one server process and where to reach it. Addresses are "host:port".
type Node struct {
	ID    NodeID
	HTTP  string
	TCP   string
	Peer  string
	Admin string
}

// IsUnreachableLoopback reports whether addr, which the node advertises to clients, is a loopback address although the node's peer
// address is not. Clients on other machines cannot use such an address.
func (n *Node) IsUnreachableLoopback(addr string) bool {
	return n.Peer != "" && !isLoopback(n.Peer) && isLoopback(addr)
}

func isLoopback(addr string) bool {
	host := addr[:max(0, strings.LastIndexByte(addr, ':'))]
	ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return host == "localhost" || err == nil && ip.IsLoopback()
}

// AccessKey is a pair of id and secret that signs requests.
type AccessKey struct {
	ID      string
	Secret  string
	Owner   string // account, or Operators
	User    string // the user who owns the key; empty for the root user, who has all permissions in the account
	Enabled bool
	Expires int64 // Unix milliseconds; 0: never
	Trust   Trust // zero unless the key is a trust rule; see IsRule

	MaxDuration time.Duration // of the temporary keys of a rule; 0: the rule has no limit of its own
	Creator     KeyCreator    // zero if it is unknown, or had no token
}

// Expired reports whether the key has expired at the time now.
func (k *AccessKey) Expired(now time.Time) bool {
	return k.Expires != 0 && now.UnixMilli() >= k.Expires
}

// Operators is the owner of the keys that may manage the cluster: its nodes, keys and versions. These keys have no permissions for
// messages. The keys of accounts, whose owners are numbers, have no permissions for the cluster.
const Operators = "operators"
