package liveness

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// View says what works for one node at one moment. It is immutable. An unknown peer or set has the zero value.
type View struct {
	At    time.Duration
	Peers map[api.NodeID]Peer
	Sets  map[api.SetID]Set

	Isolated     bool          // every set is out of reach
	MetadataLost bool          // set 0 is unavailable, and not just electing a leader
	MetadataAge  time.Duration // how long this process has run without news from a leader of set 0
	Listened     time.Duration // how long this process has run in total, without its pauses and while not isolated

	peerIDs []api.NodeID // the keys of Peers
	setIDs  []api.SetID  // the keys of Sets
	current bool         // the table was synchronized after the latest absence of this node
	latest  pause        // of this process
}

// Peer is the state of a node. This node is listed too, and is never silent.
type Peer struct {
	Silence time.Duration // without the pauses of this process that could explain it
	Relay   api.NodeID    // a peer that has contact with both nodes; 0 if none is known
	Hung    bool          // its disk hangs
	Exited  bool          // its process is known to have ended

	first pause // the first pause since its last answer, unless that is View.latest
}

// Set is the state of a replica set.
type Set struct {
	OutOfReach bool          // no majority answers, even through relays
	ReachedFor time.Duration // how long a majority has answered
	NoQuorum   bool          // the local replica cannot commit: its majority has failed, or does not answer directly
	Exited     bool          // the processes of a majority have ended
	Failed     []api.NodeID  // the replicas that are out of reach, hung or without data; ascending
	Minority   bool          // the replicas that have not failed are fewer than a majority

	Leader        api.NodeID // the node that has answered the latest probe; 0 if none has, or none is needed
	Leaderless    bool       // the leader is in doubt, and no node has answered
	LeaderlessFor time.Duration
	ServedBy      api.NodeID // if Leaderless: a peer that accepts clients and reaches the leader, or 0

	Unavailable bool // it has been leaderless for longer than an election explains, which decides readiness
	Lost        bool // new work belongs on other sets, until a leader answers
	Refuses     bool // it is lost and no election is expected, so requests do not wait for one
}

// UnavailableEverywhere reports whether the set is unavailable at this node, and at all nodes that it reaches.
func (s Set) UnavailableEverywhere() bool { return s.Unavailable && s.ServedBy == 0 }

// pause is a period in which this process did not run.
type pause struct{ from, to time.Duration }

// after returns the length of the part of the pause that follows t.
func (p pause) after(t time.Duration) time.Duration { return max(p.to-max(p.from, t), 0) }

// PeerAt returns the state of a peer with a silence that was measured after the view was made.
func (v *View) PeerAt(id api.NodeID, measured, now time.Duration) Peer {
	return v.withSilence(v.Peers[id], measured, now)
}

// withSilence sets p.Silence to the measured silence, less two pauses of this process. One is the first pause since the
// peer's last answer, because no ping may have been sent before it. The other is the latest, because an answer may
// still be unread. A running peer would have answered between them, so repeated pauses cannot hide a dead peer.
func (v *View) withSilence(p Peer, measured, now time.Duration) Peer {
	p.Silence = max(measured-p.first.after(now-measured)-v.latest.after(now-measured), 0)
	return p
}

// Resuming reports whether this process has just been paused, even if no observation has shown that yet.
func (v *View) Resuming(now time.Duration) bool {
	return now-v.At > PausedAfter || (v.latest.to != 0 && now-v.latest.to < FreshFor)
}

// WasAway reports whether this node's table may be outdated, because the node has started, was paused or
// was cut off from set 0, and has not synchronized since.
func (v *View) WasAway(now time.Duration) bool { return !v.current || now-v.At >= AwayAfter }

// JustReturned reports whether a set has been in reach of this running process for less than AwayAfter.
func (v *View) JustReturned(id api.SetID, now time.Duration) bool {
	return v.Sets[id].ReachedFor < AwayAfter || now-v.At >= AwayAfter
}

// StoppedReporting reports whether a node whose metrics have expired is down; see rule 7 of DESIGN.md.
// heardAt is the value of Listened when its metrics last arrived, and interval is how often they are due.
func (v *View) StoppedReporting(heardAt, interval time.Duration) bool {
	return v.Listened-heardAt >= MissedReports*interval
}

// ServesOtherSet reports whether a set other than the given one has a leader for this node, or may be electing one.
func (v *View) ServesOtherSet(id api.SetID) bool {
	for _, other := range v.setIDs {
		s := v.Sets[other]
		if other != id && !s.OutOfReach && !s.Exited && !s.Unavailable {
			return true
		}
	}
	return false
}

// ServesWithout reports whether a set is unavailable everywhere, while this node serves another set.
// Its clients would then gain nothing at another node.
func (v *View) ServesWithout(id api.SetID) bool {
	return v.Sets[id].UnavailableEverywhere() && v.ServesOtherSet(id)
}

// LacksMajority reports whether the replicas that do not fail are no majority. It is false without replicas.
func LacksMajority(replicas []api.NodeID, fails func(api.NodeID) bool) bool {
	failed := 0
	for _, id := range replicas {
		if fails(id) {
			failed++
		}
	}
	return failed > 0 && 2*failed >= len(replicas)
}

// Reported converts the milliseconds of silence in another node's status to a Peer. A nil value counts as 0.
func Reported(quiet *int64) (p Peer) {
	if quiet != nil {
		p.Silence = time.Duration(*quiet) * time.Millisecond
	}
	return p
}

// Overdue reports whether a peer has missed a ping.
func (p Peer) Overdue() bool { return p.Silence >= OverdueAfter }

// Suspect reports whether requests for a peer must go through a relay, or not at all.
func (p Peer) Suspect() bool { return p.Silence >= SuspectAfter }

// Down reports whether a peer is shown as not answering, and gets no replicas.
func (p Peer) Down() bool { return p.Silence >= DownAfter }

// OutOfReach reports whether requests cannot reach a peer, even through a relay.
func (p Peer) OutOfReach() bool { return p.Silence >= UnreachableAfter && p.Relay == 0 }
