package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
	"github.com/opencmq/cmq/internal/store/segment"
)

// Damage is limited so that it never justifies the loss of an acknowledged message:
//
// Only one node is damaged at a time, and it counts as damaged until it is fully repaired (see remainingDamage). The cluster
// guarantees to repair data that the other replicas still have. Several nodes are damaged together only in different parts of their
// data.
//
// A replica cannot always detect that its log was truncated or replaced by an older copy. It forgets the entries that it
// acknowledged and the votes that it cast, until it hears from the other replicas. So damage is injected only at a moment when that
// is harmless (see expendable): the other replicas have all entries of this replica, and follow one leader in the same or a later
// term. The fault waits for such a moment. If it damages a stopped node, it stops the node before it waits.

const (
	damagePoll  = 50 * time.Millisecond
	damageTries = 60
	// repairPoll is the interval at which a damaged node is checked.
	repairPoll = 200 * time.Millisecond
	// repairLimit is how long damage may remain after all faults have ended, including the small disks. The scrubber reads the files
	// every 30 seconds.
	repairLimit = 60 * time.Second
)

// nodeDamage marks a node as damaged and not yet repaired.
type nodeDamage struct {
	since     time.Duration
	remaining string // what was still wrong at the last check
}

// damageWhen damages a node, stopped or running, as soon as that is safe. The function do injects the damage and reports whether it
// changed anything. Nothing is damaged if no safe moment comes.
func (f *fault) damageWhen(n *node, stopped bool, do func() bool) {
	w := f.w
	if len(f.site.nodes) < 3 || n.keptDown || len(f.site.damagedNodes()) > 0 {
		return
	}
	n.damage = &nodeDamage{since: w.now, remaining: "not damaged yet"}
	if stopped {
		n.keptDown = true
		n.kill(pick(f.rng, vfs.CrashModes()), "stopped to damage it")
	}
	f.awaitSafeMoment(n, stopped, damageTries, do)
}

func (f *fault) awaitSafeMoment(n *node, stopped bool, tries int, do func() bool) {
	w := f.w
	possible := w.phase == loading && tries > 0 && (stopped || n.serves())
	switch {
	case possible && !w.expendable(n):
		w.after(damagePoll, func() { f.awaitSafeMoment(n, stopped, tries-1, do) })
		return
	case possible && do():
		f.countInjection()
		w.oracle.forgetVotes(n)
		w.watchRepair(n)
	default:
		n.damage = nil
	}
	if stopped {
		n.keptDown = false
		w.after(f.rng.skewedLow(0, time.Second), n.start)
	}
}

// damageAll damages several running nodes at once, as soon as that is safe. The function do reports whether it changed anything.
func (f *fault) damageAll(do func() bool) {
	w := f.w
	if len(f.site.nodes) < 3 || w.cfg.Mode == Liveness || len(f.site.damagedNodes()) > 0 {
		return
	}
	for _, n := range f.site.nodes {
		if n.keptDown || !w.expendable(n) {
			w.after(damagePoll, func() { f.retryDamageAll(do) })
			return
		}
	}
	f.damageAllNow(do)
}

func (f *fault) retryDamageAll(do func() bool) {
	if f.w.phase == loading && f.triesLeft > 0 {
		f.triesLeft--
		f.damageAll(do)
	}
}

func (f *fault) damageAllNow(do func() bool) {
	w := f.w
	if !do() {
		return
	}
	f.countInjection()
	for _, n := range f.site.nodes {
		n.damage = &nodeDamage{since: w.now}
		w.oracle.forgetVotes(n)
	}
	for _, n := range f.site.nodes {
		w.watchRepair(n)
	}
}

// damagedNodes lists the nodes that are damaged and not yet repaired.
func (w *world) damagedNodes() (list []*node) {
	for _, s := range w.sites {
		list = append(list, s.damagedNodes()...)
	}
	return list
}

func (s *site) damagedNodes() (list []*node) {
	for _, n := range s.nodes {
		if n.damage != nil && !s.lost {
			list = append(list, n)
		}
	}
	return list
}

// expendable reports whether the cluster could lose all of the node's data without harm. For each set, all other replicas must be
// healthy, have the node's entries on disk, and follow one leader in the node's term or a later term.
func (w *world) expendable(n *node) bool {
	for _, id := range n.site.firstSets() {
		if !w.expendableIn(n, id) {
			return false
		}
	}
	return true
}

func (w *world) expendableIn(n *node, id api.SetID) bool {
	mine := n.lastRaftState(id)
	var leader api.NodeID
	var term uint64 // of the entry at index mine.last
	first := true
	for _, x := range n.site.nodes {
		if x == n {
			continue
		}
		if !x.serves() {
			return false
		}
		p := x.replica(id)
		st, log := p.r.Status(x.now()), p.st.Log()
		if st.Repairing || st.Fetching || st.Leader == 0 || st.Term < mine.term || log.DurableIndex() < mine.last {
			return false
		}
		t, err := log.Term(mine.last)
		if err != nil && mine.last < log.FirstIndex() {
			t, err = 0, nil // the entry is covered by the replica's snapshot
		}
		if err != nil {
			return false
		}
		if first {
			leader, term, first = st.Leader, t, false
		}
		if st.Leader != leader || t != 0 && term != 0 && t != term {
			return false
		}
	}
	return true
}

// raftState is a replica's latest term and the last index of its log.
type raftState struct{ term, last uint64 }

// lastRaftState returns the state of the node's replica: the current state, or the state when the process ended.
func (n *node) lastRaftState(id api.SetID) raftState {
	if n.up && n.replica(id) != nil {
		return n.replica(id).raftState()
	}
	return n.raftStates[id]
}

func (p *replica) raftState() raftState {
	return raftState{max(p.r.Status(p.node.now()).Term, p.st.Log().HardState().Term), p.st.Log().LastIndex()}
}

// saveRaftStates saves the state of each replica before the process ends.
func (n *node) saveRaftStates() {
	for _, p := range n.replicas {
		if p.r != nil {
			n.raftStates[p.set] = p.raftState()
		}
	}
}

// watchRepair polls a damaged node until it is repaired, and then clears its damage.
func (w *world) watchRepair(n *node) {
	w.after(repairPoll, func() {
		if n.damage == nil || n.abandoned {
			return
		}
		n.damage.remaining = w.remainingDamage(n)
		if n.damage.remaining == "" {
			w.trace.logf(w.now, "node %d is whole again after %v", n.id, w.now-n.damage.since)
			w.stats.hit("nodes healed")
			n.hitIfCrowded("nodes healed")
			n.damage = nil
			return
		}
		w.watchRepair(n)
	})
}

// remainingDamage describes what is still wrong with a node. It returns "" if the node is fully repaired.
func (w *world) remainingDamage(n *node) string {
	if n.losingWrites {
		return "writes may yet be lost"
	}
	if !n.up || len(n.replicas) < len(n.site.firstSets()) {
		return "it is down"
	}
	if c := w.placement; c != nil && len(n.replicas) < len(c.table().DataSets()) {
		return "it lacks the replica of a new set"
	}
	for _, p := range n.replicas {
		if s := p.remainingDamage(); s != "" {
			return fmt.Sprintf("set %d: %s", p.set, s)
		}
	}
	return n.site.divergence()
}

func (p *replica) remainingDamage() (problem string) {
	st := p.r.Status(p.node.now())
	p.divergeNext = p.divergeNext && p.node.w.phase == loading // after the load there may be no further entry to corrupt
	switch {
	case p.divergeNext:
		return "it has yet to go astray"
	case st.Repairing:
		return "it is in repair"
	case st.Fetching:
		return "it fetches a snapshot"
	case p.node.w.placement == nil && !p.node.w.memberships[p.set].isVoter(p.node.id):
		return "it is no member yet"
	case st.Applied < p.node.w.oracle.sets[p.set].commit:
		return fmt.Sprintf("it has applied %d", st.Applied)
	case len(p.st.Log().Holes()) > 0:
		return fmt.Sprintf("holes %v", p.st.Log().Holes())
	case len(p.st.Damage()) > 0:
		return p.st.Damage()[0].String()
	}
	free := func(int) error { return nil }
	err := p.st.Scrub(free, func(d store.Damage) { problem = d.String() })
	if err == nil && problem == "" {
		err = p.m.VerifyRefs(free, func(key msgindex.Key, lo, hi uint64) { problem = fmt.Sprintf("references %v %d to %d", key, lo, hi) })
	}
	if err != nil {
		return err.Error()
	}
	if problem == "" {
		problem = p.unreadable()
	}
	return problem
}

// wipeIfStartRefused handles a damaged node that refuses to start because of the damage, and reports whether that was the case. The
// operator follows the advice in the error and removes the set's directory. The other replicas then refill it.
func (n *node) wipeIfStartRefused(id api.SetID, err error) bool {
	if n.damage == nil {
		return false
	}
	var damage *segment.DamageError
	var foreign *segment.ForeignError
	var version *segment.VersionError
	if !errors.As(err, &damage) && !errors.As(err, &foreign) && !errors.As(err, &version) {
		return false
	}
	n.w.stats.hit("starts refused for damage")
	n.w.trace.logf(n.w.now, "node %d set %d: the operator takes the directory away: %v", n.id, id, err)
	if err := n.disk.RemoveExternally(directory(id)); err != nil {
		n.w.violation("simulator", "%v", err)
	}
	return true
}

// forgetVotes allows a damaged node to vote again in the terms in which it has voted. That is harmless, because no node campaigns in
// those terms any more.
func (o *oracle) forgetVotes(n *node) {
	for id, t := range o.sets {
		term := n.lastRaftState(id).term
		maps.DeleteFunc(t.votes, func(b ballot, _ api.NodeID) bool { return b.node == n.id && b.term <= term })
	}
}

// repaired reports whether no node is damaged. Damage that remains after repairDeadline is a violation.
func (w *world) repaired() bool {
	list := w.damagedNodes()
	if len(list) > 0 && w.now > w.repairDeadline {
		n := slices.MinFunc(list, func(a, b *node) int { return int(a.damage.since - b.damage.since) })
		w.violation("healing", "node %d, damaged at %v, is not whole: %s", n.id, n.damage.since, n.damage.remaining)
	}
	return len(list) == 0
}
