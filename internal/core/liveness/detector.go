// Package liveness decides which peers are alive, which replica sets can serve, and whether this process was paused.
// It has no goroutines, clocks or I/O. Package contact passes observations to a Detector, sends its probes, and
// publishes its View to the rest of the node. DESIGN.md has the rules.
package liveness

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Input is what a node observes at one moment. All times are readings of one monotonic clock.
type Input struct {
	Now       time.Duration
	Peers     []PeerInput // ascending
	Sets      []SetInput
	Own       Report        // only Hung and Empty are used
	CurrentAt time.Duration // when the table last had all changes of set 0
}

// PeerInput is what the network knows about a peer.
type PeerInput struct {
	ID      api.NodeID
	Silence time.Duration
	Exited  bool
	Report  Report // its latest
}

// Report is what a node tells its peers. It has only that node's own observations.
type Report struct {
	AskedAt   time.Duration
	Serves    bool         // it accepts clients
	Reached   []api.NodeID // the nodes that answer it
	Unreached []api.SetID  // the sets whose leader it does not reach
	Hung      []api.NodeID // the nodes whose disks its replicas have seen hanging for LostAfter
	Empty     []api.SetID  // the sets whose replica it lacks, or is repairing
}

// SetInput is what the metadata and the local replica know about a set.
type SetInput struct {
	ID       api.SetID
	Replicas []api.NodeID
	Recorded bool       // the metadata lists it as lost
	Local    bool       // this node has a replica
	Leader   api.NodeID // according to that replica, if it is a member; this node only if it serves
}

// Probes lists the requests that are due.
type Probes struct {
	Reports bool        // ask the peers for reports
	Leaders []api.SetID // find the leader of each set, and call Probed
	Sync    bool        // synchronize the table, and call Synchronized
}

// Detector remembers how long each symptom has lasted. It is not safe for concurrent use.
type Detector struct {
	self    api.NodeID
	view    *View // the latest
	sets    map[api.SetID]*history
	ran     time.Duration // how long this process has run, without its pauses
	awayAt  time.Duration // the end of the latest absence: the start, a long pause, or no contact with set 0
	syncAt  time.Duration // when the latest successful synchronization began
	syncing bool
}

// history is the past of one set. Its times are values of Detector.ran.
type history struct {
	outOfReachAt, minorityAt, ledAt time.Duration // the latest time at which each was true
	failedSince                     map[api.NodeID]time.Duration

	doubted bool // only a probe can tell whether this node reaches the leader
	probing bool
	probeAt time.Duration // when the next probe is due
	leader  api.NodeID    // the result of the latest probe since doubted was set
}

// New returns the Detector of a process that starts now.
func New(self api.NodeID, now time.Duration) *Detector {
	return &Detector{self: self, view: &View{At: now}, sets: map[api.SetID]*history{}, awayAt: now}
}

// Observe returns the view for an input, which it modifies. Call it at least once in each Ping.
func (d *Detector) Observe(in *Input) *View {
	old := d.view
	v := &View{At: in.Now, Peers: map[api.NodeID]Peer{}, Sets: map[api.SetID]Set{}, latest: old.latest}
	v.peerIDs, v.setIDs = make([]api.NodeID, 0, len(in.Peers)+1), make([]api.SetID, len(in.Sets))
	ran := in.Now - old.At
	if ran > PausedAfter {
		ran, v.latest = Ping, pause{old.At + Ping, in.Now}
	}
	d.ran += ran
	d.judgePeers(v, in)
	v.Isolated = len(in.Sets) > 0
	for i := range in.Sets {
		v.setIDs[i] = in.Sets[i].ID
		s := d.judgeSet(v, in, &in.Sets[i])
		v.Sets[in.Sets[i].ID], v.Isolated = s, v.Isolated && s.OutOfReach
	}
	v.Listened = old.Listened
	if !v.Isolated {
		v.Listened += ran
	}
	cutOff := v.Sets[api.ControllerSet].OutOfReach
	if cutOff || len(in.Sets) == 0 || in.Now-old.At >= AwayAfter {
		d.awayAt = in.Now
	}
	v.current = d.syncAt > d.awayAt
	v.MetadataAge = min(old.MetadataAge+ran, in.Now-in.CurrentAt)
	v.MetadataLost = cutOff || v.MetadataAge >= AwayAfter
	d.view = v
	return v
}

// judgePeers fills v.Peers, and clears the reports that are outdated or come from a silent peer.
func (d *Detector) judgePeers(v *View, in *Input) {
	var hung []api.NodeID
	if !v.Resuming(in.Now) { // a write that spans a pause only seems to hang
		hung = slices.Clone(in.Own.Hung)
	}
	for i, o := range in.Peers {
		v.peerIDs = append(v.peerIDs, o.ID)
		p := Peer{Exited: o.Exited, first: d.view.Peers[o.ID].first}
		if v.latest != d.view.latest && p.first.after(in.Now-o.Silence) == 0 {
			p.first = d.view.latest
		}
		p = v.withSilence(p, o.Silence, in.Now)
		v.Peers[o.ID] = p
		if p.Suspect() || in.Now-o.Report.AskedAt >= FreshFor {
			in.Peers[i].Report = Report{}
		}
		hung = append(hung, in.Peers[i].Report.Hung...)
	}
	v.peerIDs = append(v.peerIDs, d.self)
	for _, id := range v.peerIDs {
		p := v.Peers[id]
		p.Hung = slices.Contains(hung, id)
		p.Relay = in.findPeer(func(o *PeerInput) bool { return slices.Contains(o.Report.Reached, id) })
		v.Peers[id] = p
	}
}

// findPeer returns the first peer that matches, or 0.
func (in *Input) findPeer(match func(*PeerInput) bool) api.NodeID {
	for i := range in.Peers {
		if match(&in.Peers[i]) {
			return in.Peers[i].ID
		}
	}
	return 0
}

// judgeSet applies rules 1 to 4 of DESIGN.md to a set, and updates its history.
func (d *Detector) judgeSet(v *View, in *Input, set *SetInput) (s Set) {
	h := d.sets[set.ID]
	if h == nil {
		h = &history{outOfReachAt: d.ran, failedSince: map[api.NodeID]time.Duration{}}
		d.sets[set.ID] = h
	}
	lacks := func(fails func(Peer) bool) bool {
		return LacksMajority(set.Replicas, func(id api.NodeID) bool { return fails(v.Peers[id]) })
	}
	s.OutOfReach, s.Exited = lacks(Peer.OutOfReach), lacks(func(p Peer) bool { return p.Exited })
	s.NoQuorum = lacks(func(p Peer) bool { return p.Hung || p.Silence >= UnreachableAfter })
	if s.OutOfReach || in.Now-d.view.At >= AwayAfter {
		h.outOfReachAt = d.ran
	}
	s.ReachedFor, s.Failed = d.ran-h.outOfReachAt, d.failedReplicas(v, in, set)
	s.Minority = LacksMajority(set.Replicas, func(id api.NodeID) bool { return slices.Contains(s.Failed, id) })
	if s.Minority {
		h.minorityAt = d.ran
	}
	// A set whose leader answers is not lost, unless disks hang: such a leader answers, but cannot commit.
	hangs := s.Minority && slices.ContainsFunc(s.Failed, func(id api.NodeID) bool { return v.Peers[id].Hung })
	if !h.doubted {
		h.ledAt, h.probeAt, h.leader = d.ran, d.ran, 0
	}
	unanswered := h.doubted && h.leader == 0 && !set.Local // only a leader ends this, not a missing report
	h.doubted = hangs || unanswered || inDoubt(v, in, set)
	if h.doubted && !hangs {
		s.Leader = h.leader
	}
	if !h.doubted || s.Leader != 0 {
		return s
	}
	s.Leaderless, s.LeaderlessFor, s.ServedBy = true, d.ran-h.ledAt, peerServing(v, in, set)
	timedOut := s.LeaderlessFor >= RequestWait
	s.Unavailable = timedOut || (s.Minority && s.LeaderlessFor >= DownAfter)
	s.Lost = timedOut || set.Recorded || d.view.Sets[set.ID].Lost || LacksMajority(set.Replicas, func(id api.NodeID) bool {
		return v.Peers[id].Hung || (slices.Contains(s.Failed, id) && d.ran-h.failedSince[id] >= LostAfter)
	})
	s.Refuses = (s.Lost && s.Minority) || (timedOut && d.ran-h.minorityAt >= RequestWait)
	s.NoQuorum = s.NoQuorum || s.Minority || s.Refuses
	return s
}

// failedReplicas returns Set.Failed, and notes when each failure began.
func (d *Detector) failedReplicas(v *View, in *Input, set *SetInput) (failed []api.NodeID) {
	for _, id := range set.Replicas {
		p := v.Peers[id]
		empty := in.findPeer(func(o *PeerInput) bool { return o.ID == id && slices.Contains(o.Report.Empty, set.ID) }) != 0
		if p.OutOfReach() || p.Hung || empty || (id == d.self && slices.Contains(in.Own.Empty, set.ID)) {
			failed = append(failed, id)
		}
		if !slices.Contains(d.view.Sets[set.ID].Failed, id) {
			d.sets[set.ID].failedSince[id] = d.ran - min(p.Silence, UnreachableAfter)
		}
	}
	slices.Sort(failed)
	return failed
}

// inDoubt reports whether only a probe can tell if this node reaches the leader of a set. That is so if a possible
// leader is silent, or reports no leader itself. Without a local replica to name the leader, every replica is possible.
func inDoubt(v *View, in *Input, set *SetInput) bool {
	candidates, unknown := set.Replicas, set.Recorded
	if set.Local {
		candidates, unknown = []api.NodeID{set.Leader}, set.Leader == 0
	}
	return unknown || in.findPeer(func(o *PeerInput) bool {
		doubts := v.Peers[o.ID].Suspect() || slices.Contains(o.Report.Unreached, set.ID)
		return doubts && slices.Contains(candidates, o.ID)
	}) != 0
}

// peerServing returns Set.ServedBy. While a replica is silent, any peer may have a better route. Otherwise only replicas
// compare their routes: a node without a replica notices a missing leader late.
func peerServing(v *View, in *Input, set *SetInput) api.NodeID {
	silent := slices.ContainsFunc(set.Replicas, func(id api.NodeID) bool { return v.Peers[id].Suspect() })
	return in.findPeer(func(o *PeerInput) bool {
		knows := silent || (set.Local && slices.Contains(set.Replicas, o.ID))
		return knows && o.Report.Serves && !slices.Contains(o.Report.Unreached, set.ID)
	})
}

// Due returns the probes that the latest view needs. The caller must send them.
func (d *Detector) Due() (p Probes) {
	for _, id := range d.view.peerIDs {
		p.Reports = p.Reports || d.view.Peers[id].Overdue()
	}
	for _, id := range d.view.setIDs {
		h := d.sets[id]
		p.Reports = p.Reports || h.doubted
		if h.doubted && !h.probing && d.ran >= h.probeAt {
			h.probing, h.probeAt = true, d.ran+ProbeEvery
			p.Leaders = append(p.Leaders, id)
		}
	}
	slices.Sort(p.Leaders)
	p.Sync = !d.view.current && !d.syncing && d.view.At > d.awayAt
	d.syncing = d.syncing || p.Sync
	return p
}

// Probed records which node has answered as the leader of a set, or 0 if none has.
func (d *Detector) Probed(id api.SetID, leader api.NodeID) {
	h := d.sets[id]
	h.leader, h.probing = leader, false
	if leader != 0 {
		h.ledAt = d.ran
	}
}

// Synchronized records the end of the synchronization that was due at the given time.
func (d *Detector) Synchronized(dueAt time.Duration, ok bool) {
	d.syncing = false
	if ok {
		d.syncAt = dueAt
	}
}
