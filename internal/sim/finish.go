package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/transfer"
	"github.com/opencmq/cmq/internal/sim/check"
)

const (
	// settleTime is how long the cluster is left idle after the faults. Every operation, lock, delay and dead-letter transfer in
	// progress ends within this time, including a transfer that has lost its last request and waits to retry.
	settleTime = moveTimeout + transfer.MaxBackoff + time.Second
	// endLimit is the time after the faults within which a run must end.
	endLimit = 60 * time.Second
	// roomLimit is how long after the faults a node with a small disk has to free space by itself, which it tries periodically.
	// Restarts and repairs may have used the very last byte. In that case the operator must enlarge the disk.
	roomLimit = 60 * time.Second
	// elections is the number of election timeouts within which a majority must serve again in liveness mode.
	elections       = 10
	electionTimeout = 1200 * time.Millisecond
)

// endOfFaults ends the load phase, heals the faults and starts the last part of the run.
func (w *world) endOfFaults() {
	w.resumeQueues()
	w.phase = settling
	w.ended, w.limit, w.repairDeadline = w.now, w.now+endLimit, w.now+repairLimit
	if len(w.damagedNodes()) > 0 {
		w.limit += repairLimit
	}
	if w.knobs.operations { // a site may have to be replaced first
		w.limit += endLimit
	}
	for _, n := range w.nodes {
		w.enlargeDisk(n)
	}
	w.trace.logf(w.now, "the faults end")
	for id, s := range w.memberships {
		if s.wanted != nil && len(s.wanted) < w.cfg.Nodes {
			s.wanted, s.reported.Voters = w.siteOf(id).nodeIDs(), nil
		}
	}
	w.lostReplyPercent = 0
	w.pair.heal()
	for _, q := range w.queues {
		if q.deadLetterQueue != nil {
			w.stats.hits["queues with dead letters"]++
		}
	}
	if w.cfg.Mode == Liveness {
		w.serveWithMajority()
		return
	}
	w.net.healAll()
	for _, n := range w.nodes {
		n.heal()
	}
	w.settle()
}

// settle leaves the cluster idle before the final counts are read. It first waits for a running backup, which holds back the
// transfers between sets, and for relocations and switches, because time stands still for a placement unit during its handover.
func (w *world) settle() {
	if w.backup != nil && !w.backup.done || w.unfinished() != "" {
		w.after(repairPoll, w.settle)
		return
	}
	w.after(settleTime+w.knobs.longestPause(), func() { w.endPushing(func() { w.endMoving(w.readFinalCounts) }) })
}

// enlargeDisk removes the size limit of a node with a small disk. It does so at once if any node is damaged, because the repair must
// finish before the queues are drained. Otherwise it first gives the node roomLimit to free space by itself. Until then the repair
// of other nodes may have to wait: it takes a majority to decide which state is wrong, and a node without space does not reach the
// entry at which the states are compared.
func (w *world) enlargeDisk(n *node) {
	switch {
	case n.diskSize < 0:
	case len(w.damagedNodes()) > 0: // a set may need this node for its majority while another node is refilled
		n.diskSize = -1
	default:
		w.limit += roomLimit
		w.repairDeadline = w.ended + roomLimit + repairLimit
		w.after(roomLimit, func() {
			w.stats.hit("small disks enlarged")
			n.diskSize = -1
			n.freeDisk()
		})
	}
}

// heal ends every fault of a node and starts it if it is down.
func (n *node) heal() {
	n.returnDisk()
	n.freeDisk()
	n.clearResourceFaults()
	n.keptDown = false
	n.slowFactor, n.crashCountdown, n.recoveryCrash = 1, 0, 0
	n.disk.OnOp(nil)
	n.disk.FailSyncs(0)
	n.resume()
	if !n.up {
		n.w.after(n.rng.between(0, 500*time.Millisecond), n.start)
	}
}

// readFinalCounts reads the counters of all idle queues, and then drains the queues. It first waits until every replica has repaired
// itself without any client requests, because a consumer's read would repair the message that it reads.
func (w *world) readFinalCounts() {
	if !w.repaired() || w.placement != nil && !w.placement.settled() {
		w.after(repairPoll, w.readFinalCounts)
		return
	}
	w.oracle.checkMessagesReadable()
	w.checkStandbyBytes()
	w.checkErasure(w.countAndDrain)
}

func (w *world) countAndDrain() {
	if o := w.operations(); o != nil {
		w.phase = draining
		o.ledger.drain(w.now + deliveryLimit)
		return
	}
	waiting := len(w.queues)
	for i, q := range w.queues {
		a := w.newActor(q, 1000+i)
		a.readStatus(func(op *check.Op) {
			waiting--
			if waiting == 0 {
				w.drain()
			}
		})
	}
}

// readStatus retries a status request until it succeeds.
func (a *actor) readStatus(then func(op *check.Op)) {
	a.status(func(op *check.Op) {
		if op.Outcome == check.OK {
			then(op)
			return
		}
		a.readStatus(then)
	})
}

func (w *world) drain() {
	w.phase = draining
	w.endLongPauses(func() {
		for i, q := range w.queues {
			w.newActor(q, 2000+i).drainAfterSources(settleTime)
		}
	})
}

// drainAfterSources drains a queue after the FIFO queues whose dead letters it gets. Their drains can create dead letters, because a
// message that has reached its receive count in a receive without a lock is dead-lettered by the next receive. It waits at most
// patience for these to arrive, so a transfer that never ends shows as a lost message. A queue that was paused until
// now can create dead letters too.
func (a *actor) drainAfterSources(patience time.Duration) {
	const poll = 50 * time.Millisecond
	for _, source := range a.w.queues {
		if source.deadLetterQueue != a.q || (!source.attrs.Groups.FIFO && !source.hasLongPauses()) {
			continue
		}
		if source.drained {
			if patience <= 0 || !a.w.hasTransfers(source) {
				continue
			}
			patience -= poll
		}
		a.w.after(poll, func() { a.drainAfterSources(patience) })
		return
	}
	a.drain()
}

// hasTransfers reports whether some replica of the queue has messages in its transfer list.
func (w *world) hasTransfers(q *queue) bool {
	for _, n := range w.nodes {
		for _, p := range n.replicas {
			for shard := range p.m.Broker().WithTransfers {
				if shard.Queue() == q.id {
					return true
				}
			}
		}
	}
	return false
}

// drainLock is longer than the drain of a queue takes.
const drainLock = 20 * time.Second

// drain receives and deletes until the queue is empty.
func (a *actor) drain() {
	a.receiveOnce(&api.Receive{Max: 16, Lock: drainLock}, 3*time.Second, func(op *check.Op) {
		switch {
		case op.Outcome == check.OK && len(op.Messages) == 0 && !a.q.decided:
			a.commitUndecided()
		case op.Outcome == check.OK && len(op.Messages) == 0:
			a.q.drained = true
			a.w.maybeFinish()
		case op.Outcome == check.OK:
			if a.q.attrs.Keyed() { // a receive may get only one message of each group, so a backlog takes long
				a.w.limit = max(a.w.limit, a.w.now+endLimit)
			}
			a.deleteDrained(op)
		case op.Outcome == check.Fail: // the limit of messages in flight is reached, or there is no leader
			a.w.after(50*time.Millisecond, a.drain)
		default: // wait until any messages that the receive may have locked are visible again
			a.w.after(drainLock+a.w.knobs.longestPause()+time.Second, a.drain)
		}
	})
}

func (a *actor) deleteDrained(op *check.Op) {
	var handles []api.Handle
	for i := range op.Messages {
		handles = append(handles, op.Messages[i].Handle)
	}
	a.remove(check.Delete, handles, func(del *check.Op) {
		if del.Outcome == check.OK {
			a.drain()
			return
		}
		a.deleteDrained(op)
	})
}

func (w *world) maybeFinish() {
	for _, q := range w.queues {
		if !q.drained {
			return
		}
	}
	if !w.oracle.caughtUp() || w.differences()+w.pair.pendingWork() != "" || !w.pair.readReports() || !w.repaired() || slices.ContainsFunc(w.sites, func(s *site) bool { return s.divergence() != "" }) || w.placement != nil && !w.placement.settled() {
		w.after(50*time.Millisecond, w.maybeFinish)
		return
	}
	w.oracle.checkReplicasEqual()
	w.oracle.checkLayout()
	if w.pair == nil {
		w.checkTraces()
	}
	w.checkFailedMessages(w.pushes(), func() { w.checkErasure(func() { w.phase = finished }) })
}

// describeBlockers describes the state that keeps the run from ending, for the text of a violation.
func (w *world) describeBlockers() string {
	var s strings.Builder
	s.WriteString(w.unfinished())
	for _, n := range w.nodes {
		if n.site.lost {
			continue
		}
		if !n.up {
			s.WriteString(fmt.Sprintf("node %d is down; ", n.id))
			continue
		}
		if !n.serves() {
			s.WriteString(fmt.Sprintf("node %d belongs to no cluster; ", n.id))
		}
		for _, p := range n.replicas {
			st := p.r.Status(n.now())
			s.WriteString(fmt.Sprintf("node %d set %d: leader %d leading %t term %d log %d..%d commit %d applied %d fetching %t in repair %t; ",
				n.id, p.set, st.Leader, st.Leading, st.Term, st.First, st.Last, st.Committed, st.Applied, st.Fetching, st.Repairing))
		}
	}
	for _, q := range w.queues {
		if w.phase == draining && !q.drained {
			s.WriteString("queue " + q.name + " is not drained; ")
		}
		if q.push != nil && !q.idle {
			s.WriteString("subscription " + q.name + " is not delivered; ")
		}
	}
	return s.String()
}

// serveWithMajority heals only a majority of the nodes. The other nodes keep their faults for ever, and their links stay cut. In
// seeds with the fault "fulldisk" their disks are full from now on. The majority must acknowledge a send, a receive and a delete on
// every set within the time limit.
func (w *world) serveWithMajority() {
	full := slices.ContainsFunc(w.faults, func(f *fault) bool { return f.name == "fulldisk" })
	inside := w.majority()
	if w.placement != nil {
		w.loseZone(inside)
	}
	w.net.endGlobalFaults()
	for p, l := range w.net.links {
		if inside[p.from] && inside[p.to] {
			l.cuts = 0
		}
	}
	for _, n := range w.nodes {
		if inside[n.id] {
			n.diskSize = -1
			n.heal()
		} else if !n.up {
			n.abandoned = true
		} else if full {
			n.fillDisk(n.rng.Int64N(64 << 10))
		}
	}
	w.trace.logf(w.now, "majority: %v", inside)
	if full {
		w.after(20*spaceInterval, w.probeAllSets) // by then all nodes know which disks are full
		return
	}
	w.probeAllSets()
}

func (w *world) probeAllSets() {
	w.limit = w.now + elections*electionTimeout
	ids := w.setIDs()
	waiting := len(ids)
	for _, id := range ids {
		w.probeSet(id, func() {
			waiting--
			if waiting == 0 {
				w.limit = w.now + endLimit
				w.awaitRelocations()
			}
		})
	}
}

// awaitRelocations waits until relocations and switches have ended and the mirrors have caught up. The majority must complete these
// too.
func (w *world) awaitRelocations() {
	w.healRelayedLinks()
	if slices.ContainsFunc(w.sites, (*site).relocates) || w.pair.pendingWork() != "" {
		w.after(repairPoll, w.awaitRelocations)
		return
	}
	w.phase = finished
}

// majority chooses the nodes that must serve. It leaves out damaged nodes.
func (w *world) majority() map[api.NodeID]bool {
	inside := map[api.NodeID]bool{}
	if w.placement != nil && w.placement.allHaveFive() {
		w.stats.hit("pairs of nodes lost")
		for _, i := range newStream(w.cfg.Seed, "core").Perm(len(w.nodes))[2:] {
			inside[w.nodes[i].id] = true
		}
		return inside
	}
	if w.placement != nil {
		lost := w.placement.expendableZone(newStream(w.cfg.Seed, "core"))
		for _, n := range w.nodes {
			inside[n.id] = n.zone != lost
		}
		return inside
	}
	for _, s := range w.sites {
		if s.lost {
			continue
		}
		for _, n := range s.healthyMajority(newStream(w.cfg.Seed, "core").Perm(len(s.nodes))) {
			inside[n.id] = true
		}
	}
	return inside
}

// healthyMajority takes nodes in the given order. If a diverged replica has filled others, and they have become the
// majority, their state counts as correct. The damaged node then replaces the one whose replica they have fenced.
func (s *site) healthyMajority(order []int) []*node {
	var healthy, damaged []*node
	outvoted := false
	for _, i := range order {
		switch n := s.nodes[i]; {
		case len(n.fencedSets) > 0:
			outvoted = outvoted || n.damage == nil
		case n.damage == nil:
			healthy = append(healthy, n)
		default:
			damaged = append(damaged, n)
		}
	}
	if outvoted {
		healthy = append(healthy, damaged...)
	}
	return healthy[:min(len(healthy), len(s.nodes)/2+1)]
}

// probeSet opens a new queue on the set, and sends, receives and deletes a message. It retries each request until it is
// acknowledged.
func (w *world) probeSet(id api.SetID, done func()) {
	q := &queue{w: w, name: fmt.Sprint("life ", id), id: api.QueueID(1000 + int(id)), set: id, attrs: defaultAttributes(), version: 1}
	q.shard = q.id.Shard(0)
	a := w.newActor(q, 3000+int(id))
	step := func(req api.Request, then func(r *api.Reply)) {
		var try func()
		try = func() {
			a.call(id, req, 2*time.Second, func(ans answer) {
				if ans.outcome == check.OK && (req.Call.Kind() != api.KindReceive || len(ans.reply.Messages) > 0) {
					then(ans.reply)
					return
				}
				w.after(10*time.Millisecond, try)
			})
		}
		try()
	}
	lock := 2 * time.Second
	step(api.Request{Shard: q.shard, Call: &api.OpenShard{Attributes: q.attrs, Version: 1}}, func(*api.Reply) {
		step(api.Request{Shard: q.shard, Call: &api.Send{Bodies: [][]byte{[]byte("alive")}}}, func(*api.Reply) {
			step(api.Request{Shard: q.shard, Call: &api.Receive{Max: 1, Lock: lock}}, func(r *api.Reply) {
				h := []api.Handle{r.Messages[0].Handle}
				step(api.Request{Shard: q.shard, Call: &api.Delete{Handles: h}}, func(*api.Reply) { done() })
			})
		})
	})
}
