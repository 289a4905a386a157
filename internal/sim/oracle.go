package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/sim/check"
	"github.com/opencmq/cmq/internal/store/segment"
)

// oracle sees the state of all nodes, and checks the invariants that no fault may break: one leader per term, one vote per node and
// term, matching logs, equal states, no loss of committed entries, and cluster time that never runs ahead.
type oracle struct {
	w    *world
	sets map[api.SetID]*setHistory

	ownerships          []ownership
	nextTransferNumbers map[api.ShardID]uint64 // the number of each shard's next dead letter to be transferred
}

// setHistory is everything that the oracle has seen of one set.
type setHistory struct {
	leaders map[uint64]api.NodeID          // term → leader
	votes   map[ballot]api.NodeID          // voter and term → candidate
	voters  map[ballot]map[api.NodeID]bool // candidate and term → the nodes that voted for it
	entries map[position]uint64            // hash of every entry ever sent or stored
	log     map[uint64]applied             // index → the entry that the first replica applied there
	digests map[uint64]stateDigest         // index → digest of the state after it
	commit  uint64                         // highest index that any replica has applied
	level   api.SetLevel                   // feature level in force after that index

	// ahead is how far cluster time was ahead of true time when a leader last applied an entry. aheadAt is when that was, and term
	// is that leader's term.
	ahead   time.Duration
	aheadAt time.Duration
	term    uint64

	hasWallOffset bool // a batch has followed the raise to the floor, so the wall offset is recorded
}

type ballot struct {
	node api.NodeID
	term uint64
}

type position struct{ index, term uint64 }

type applied struct {
	term, hash uint64
	node       api.NodeID
}

type stateDigest struct {
	digest string
	node   api.NodeID
}

// digestEvery is the number of indexes between two comparisons of the replicas' states.
const digestEvery = 8

// drift is how much faster than true time cluster time may run. It covers a slew of 500 ppm and the drift of the monotonic clocks,
// with a margin.
const drift = 1000 // ppm

// wallOffsetError covers the tolerance of the recorded wall offset, rounding, and the slew while an entry commits.
const wallOffsetError = 5 * time.Millisecond

func newOracle(w *world) *oracle {
	o := &oracle{w: w, sets: map[api.SetID]*setHistory{}, nextTransferNumbers: map[api.ShardID]uint64{}}
	for _, id := range w.setIDs() {
		o.trackSet(id)
	}
	return o
}

// trackSet makes the oracle track a set from now on.
func (o *oracle) trackSet(id api.SetID) {
	if o.sets[id] == nil {
		o.sets[id] = &setHistory{
			leaders: map[uint64]api.NodeID{}, votes: map[ballot]api.NodeID{}, voters: map[ballot]map[api.NodeID]bool{}, entries: map[position]uint64{},
			log: map[uint64]applied{}, digests: map[uint64]stateDigest{}, level: api.FirstLevel,
		}
	}
}

// knownSets returns all sets that exist or have existed, including sets whose creation was abandoned.
func (o *oracle) knownSets() []api.SetID { return slices.Sorted(maps.Keys(o.sets)) }

// checkSent checks an outgoing Raft message: one leader per term, one vote per term, and log matching.
func (o *oracle) checkSent(from *replica, e *set.Envelope) {
	m := e.Raft
	if m == nil {
		return
	}
	t, id := o.sets[from.set], from.node.id
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		if old, ok := t.leaders[m.GetTerm()]; ok && old != id {
			o.w.violation("one leader a term", "set %d: nodes %d and %d both lead term %d", from.set, old, id, m.GetTerm())
		}
		t.leaders[m.GetTerm()] = id
		for _, entry := range m.GetEntries() {
			o.checkEntry(t, from, entry.GetIndex(), entry.GetTerm(), entry.GetData())
		}
	case raftpb.MsgVoteResp:
		if m.GetReject() {
			return
		}
		b := ballot{id, m.GetTerm()}
		if old, ok := t.votes[b]; ok && old != e.To {
			o.w.violation("one vote a term", "set %d: node %d voted for %d and for %d in term %d", from.set, id, old, e.To, m.GetTerm())
		}
		t.votes[b] = e.To
		at := ballot{e.To, m.GetTerm()}
		if t.voters[at] == nil {
			t.voters[at] = map[api.NodeID]bool{e.To: true}
		}
		t.voters[at][id] = true
	}
}

// checkEntry checks Raft's log matching property: an index and a term identify one entry.
func (o *oracle) checkEntry(t *setHistory, p *replica, index, term uint64, data []byte) {
	at, h := position{index, term}, hashBytes(data)
	if old, ok := t.entries[at]; ok && old != h {
		o.w.violation("log matching", "set %d: node %d has another entry at index %d, term %d than others", p.set, p.node.id, index, term)
	}
	t.entries[at] = h
}

// checkApplied checks that every replica applies the same entries in the same order and reaches the same state.
func (o *oracle) checkApplied(p *replica, index, term uint64, data []byte) {
	t := o.sets[p.set]
	h := hashBytes(data)
	if old, ok := t.log[index]; !ok {
		t.log[index] = applied{term, h, p.node.id}
		o.checkLevel(t, p, index, data)
		o.checkFairness(p, data)
	} else if old.term != term || old.hash != h {
		o.w.violation("commit lost", "set %d: index %d was applied by node %d in term %d and, differently, by node %d in term %d",
			p.set, index, old.node, old.term, p.node.id, term)
	}
	o.w.trace.mix(7, uint64(p.node.id), uint64(p.set), index, h)
	if index > t.commit {
		t.commit = index
		o.checkOwners(p)
		o.w.pair.observeUnits(p)
		if p.r.Leading() && data != nil {
			o.checkTime(t, p, term, true)
		}
	}
	if index%digestEvery == 0 {
		o.checkState(p, index)
	}
}

// checkState compares the replica's state after an index with the state of the other replicas.
func (o *oracle) checkState(p *replica, index uint64) {
	if o.w.exempt(p.diverged(), "a fault has made a replica's state differ") {
		return
	}
	t := o.sets[p.set]
	d := fmt.Sprint(p.m.Broker().Digest())
	if old, ok := t.digests[index]; !ok {
		t.digests[index] = stateDigest{d, p.node.id}
		o.w.trace.mix(8, hashBytes([]byte(d)))
	} else if old.digest != d {
		o.w.violation("states differ", "set %d: nodes %d and %d differ after index %d", p.set, old.node, p.node.id, index)
	}
}

// checkRestored compares the state in a snapshot with the state of the replicas that applied the log up to its index.
func (o *oracle) checkRestored(p *replica, index uint64) {
	if p.r == nil {
		o.w.stats.hit("starts from an image")
	} else {
		o.w.stats.hit("snapshots installed")
	}
	if index%digestEvery == 0 && index > 0 {
		o.checkState(p, index)
	}
}

// checkOpened compares the log of a replica that has just started with the logs of the other replicas.
func (o *oracle) checkOpened(p *replica) {
	t := o.sets[p.set]
	log := p.st.Log()
	if log.FirstIndex() > 2 {
		o.w.stats.hit("starts with a shortened log")
	}
	for i := log.FirstIndex(); i <= log.LastIndex(); i++ {
		e, err := log.Entry(i)
		var damage *segment.DamageError
		if errors.As(err, &damage) && o.w.exempt(p.node.damage != nil, "a fault has damaged a log entry") {
			continue
		}
		if err != nil {
			o.w.violation("recovery", "set %d node %d: entry %d cannot be read after the start: %v", p.set, p.node.id, i, err)
			return
		}
		o.checkEntry(t, p, e.Index, e.Term, e.Data)
	}
}

// checkLeader checks that a new leader was elected by a majority, that it has every committed entry, and that its cluster time is
// not ahead.
func (o *oracle) checkLeader(p *replica, term uint64) {
	t := o.sets[p.set]
	o.w.stats.hit("leaders")
	o.w.trace.logf(o.w.now, "node %d leads set %d in term %d", p.node.id, p.set, term)
	if last := p.st.Log().LastIndex(); last < t.commit && t.log[t.commit].term < term {
		o.w.violation("leader completeness", "set %d: node %d leads term %d with a log up to %d, but index %d is committed", p.set, p.node.id, term, last, t.commit)
	}
	if votes := max(len(t.voters[ballot{p.node.id, term}]), 1); 2*votes <= o.w.voterCount(p.set) {
		o.w.violation("elected by a majority", "set %d: node %d leads term %d with %d votes of %d", p.set, p.node.id, term, votes, o.w.voterCount(p.set))
	}
	o.checkTime(t, p, term, false)
}

// checkTime checks that a leader's cluster time is not ahead of the previous leader's by more than the clocks may drift. It may fall
// behind, because a new leader knows the old leader's time only from messages, which take a while. The time of a leader that
// committed nothing is not binding, because no other node needs to know it. A replica with no memory of cluster time may jump ahead,
// which happens after it and a majority have been down. Such a jump is recorded in the history. Once the wall
// offset is recorded, only a wrong wall clock excuses it, because it ends locks and delays early.
func (o *oracle) checkTime(t *setHistory, p *replica, term uint64, committed bool) {
	ms := p.r.Time(p.node.now())
	if ms == 0 || term < t.term {
		return
	}
	at := time.Duration(ms-epoch)*time.Millisecond - o.w.now
	allowed := t.ahead + (o.w.now-t.aheadAt)/1_000_000*drift + 2*time.Millisecond
	switch {
	case t.term == 0 || at <= allowed:
	case p.knewClusterTime:
		o.w.violation("time rule", "set %d: node %d has cluster time %v ahead of what is possible", p.set, p.node.id, at-allowed)
	case t.hasWallOffset && !o.w.wallClocksWrong && o.w.offTime == 0 && at > allowed+wallOffsetError:
		o.w.violation("time rule", "set %d: cluster time jumps ahead by %v at a restart, although all wall clocks are right", p.set, at-allowed)
	default:
		o.w.exempt(true, "cluster time jumped at a leader with no memory of it")
		o.w.stats.hit("jumps of cluster time")
		o.w.trace.logf(o.w.now, "cluster time of set %d jumps ahead by %v", p.set, at-t.ahead)
		o.w.history.Jumps = append(o.w.history.Jumps, check.Jump{At: o.w.now, Ahead: at - t.ahead})
		committed = true
	}
	if committed {
		t.ahead, t.aheadAt, t.term = at, o.w.now, term
	}
}

// checkReadFailure checks that a failure to read a body has a legitimate cause:
//
//   - The entry was dropped or the message deleted in the meantime.
//   - The operating system refused to open a file. The replica does not ask its peers then; the client retries.
//   - This replica cannot read the body, and the replicas that may have it are unreachable. That no longer counts once the faults
//     have been over for a while and every node is repaired.
func (o *oracle) checkReadFailure(p *replica, err error) {
	dropped := errors.Is(err, segment.ErrCompacted) || errors.Is(err, segment.ErrUnavailable)
	if o.w.exempt(dropped, "a body was read after its log entry was dropped") {
		o.w.stats.hit("bodies gone")
		return
	}
	if errors.Is(err, maintain.ErrLost) && o.w.exempt(!p.r.Leading(), "a former leader did not find a body") {
		o.w.stats.hit("bodies gone") // the message was deleted, and this replica has not applied that yet
		return
	}
	refused := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	if refused && o.w.exempt(p.node.mayExit(), "the file of a body could not be opened") {
		o.w.stats.hit("bodies behind files that could not be opened")
		return
	}
	if errors.Is(err, maintain.ErrUnsure) && o.w.exempt(!o.w.healthy(), "the replicas with a body were unreachable") {
		o.w.stats.hit("bodies out of reach")
		return
	}
	o.w.violation("reference", "set %d node %d: %v", p.set, p.node.id, err)
}

// healthy reports whether every node must be able to answer: the faults have ended, the nodes have had time to return, and none is
// damaged.
func (w *world) healthy() bool {
	return w.cfg.Mode == Safety && w.phase >= settling && w.now > w.ended+settleTime && len(w.damagedNodes()) == 0
}

// checkMessagesReadable checks that every running replica can read every message that its state needs. It skips a replica that is
// being refilled: the messages of its old snapshot may be gone from all replicas, and its state is about to be replaced.
func (o *oracle) checkMessagesReadable() {
	for _, n := range o.w.nodes {
		for _, p := range n.replicas {
			st := p.r.Status(n.now())
			if o.w.exempt(st.Fetching || (st.Repairing && o.w.placement != nil), "a replica is being refilled") {
				continue
			}
			if problem := p.unreadable(); problem != "" {
				o.w.violation("live set", "set %d node %d: %s", p.set, n.id, problem)
			} else if o.w.knobs.groups {
				o.checkOneLanePerKey(p)
			}
		}
	}
}

// checkReplicasEqual checks at the very end that all replicas of each set have the same state.
func (o *oracle) checkReplicasEqual() {
	for _, id := range o.w.setIDs() {
		var first string
		for _, holder := range o.w.holders(id) {
			p := o.w.node(holder).replica(id)
			d := fmt.Sprint(p.m.Broker().Digest())
			if first == "" {
				first = d
			}
			if d != first {
				o.w.violation("states differ", "set %d: node %d differs from another one at the end", id, holder)
			}
		}
	}
}

// caughtUp reports whether every replica has applied all committed entries.
func (o *oracle) caughtUp() bool {
	for _, id := range o.w.setIDs() {
		for _, holder := range o.w.holders(id) {
			n := o.w.node(holder)
			if p := n.replica(id); !n.serves() || p == nil || p.r.Status(n.now()).Applied < o.sets[id].commit {
				return false
			}
		}
	}
	return true
}
