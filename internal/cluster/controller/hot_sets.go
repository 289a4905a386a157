package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A set is not used as a target if its synced writes take at least slowSync, and at least slowerBy times as long as those of the hot
// set.
const (
	slowSync = 100 * time.Millisecond
	slowerBy = 5
)

// loadedShard is an active shard that its set has listed in a report.
type loadedShard struct {
	*subject
	shard api.Shard
	load  api.ShardLoad

	gathered bool // see planner.isGathered
}

// movesByCopying is also true for a gathered queue. The controller has put it on this set, so it must not lose its
// order when it leaves.
func (t loadedShard) movesByCopying() bool { return t.gathered || t.subject.movesByCopying() }

// hotSetSearch is the state of the search for a step that takes load off one hot set.
type hotSetSearch struct {
	*planner
	from    *projectedSet
	targets []*projectedSet // the sets that could take load, best first
	unfit   []string        // for each other set, the reason why it cannot
	waits   string          // non-empty until the set has been measured as hot for long enough
}

// unloadHotSet plans steps for a hot set. Gathered queues leave first. Otherwise it splits the queue that causes the
// load. If no single queue does, or that queue cannot be split, it moves a shard to another set.
func (p *planner) unloadHotSet(from *projectedSet) {
	hotShards := p.loadedShards(from)
	if from.hotSince == 0 || from.busy < hotLoad || len(hotShards) == 0 {
		return
	}
	r := &hotSetSearch{planner: p, from: from, waits: notMeasuredReason(from)}
	if from.measuredSinceChange() && !from.expectsShard {
		r.waits = notYet("hot", time.Duration(from.ended-max(from.hotSince, from.changed))*time.Millisecond, MinHotTime)
	}
	r.findTargets()
	if r.releaseGathered(hotShards) {
		return
	}
	busiest := hotShards[0]
	whyNot := r.split(busiest)
	if whyNot == "" || r.move(hotShards) {
		return
	}
	if len(r.targets) == 0 {
		whyNot = "no other set can take any of the load: " + cmp.Or(strings.Join(r.unfit, "; "), "no other set has reported its load")
	} else {
		whyNot += "; no move would lower the highest load"
	}
	p.steps = append(p.steps, Step{Subject: busiest.name(), Verb: "stay", From: setsOf(busiest.ActiveShards()), Why: r.why(busiest), Waits: whyNot})
}

// loadedShards returns the set's active shards whose queue or topic is not being relocated, busiest first.
func (p *planner) loadedShards(o *projectedSet) (list []loadedShard) {
	for _, load := range o.Shards {
		q := subjectOf(p.Table, load.Shard.Queue())
		if q == nil || p.relocating[q.ID] {
			continue
		}
		if shard, ok := q.FindShard(load.Shard.Ordinal()); ok && shard.Set == o.id && !shard.Sealed {
			list = append(list, loadedShard{q, shard, load, p.isGathered(q, load)})
		}
	}
	slices.SortStableFunc(list, func(a, b loadedShard) int { return cmp.Compare(b.load.Busy, a.load.Busy) })
	return list
}

// findTargets collects the sets that could take load. It puts sets that another node leads first, and otherwise orders them from
// least to most busy.
func (r *hotSetSearch) findTargets() {
	for _, o := range r.byBusy() {
		if o == r.from {
			continue
		}
		if why := cmp.Or(r.unhealthyReason(o), r.noGainReason(o)); why != "" {
			r.unfit = append(r.unfit, why)
		} else {
			r.targets = append(r.targets, o)
		}
	}
	slices.SortStableFunc(r.targets, func(a, b *projectedSet) int { return falseFirst(a.leader == r.from.leader, b.leader == r.from.leader) })
}

// noGainReason returns the reason why moving load to the set would not raise throughput, or "" if it would.
func (r *hotSetSearch) noGainReason(to *projectedSet) string {
	switch from := r.from; {
	case to.expectsShard || !to.measuredSinceChange():
		return notMeasuredReason(to)
	case to.peakLoad() > maxTargetLoad:
		return fmt.Sprintf("set %d is %s busy", to.id, percent(to.peakLoad()))
	case slowDiskReason(from, to) != "":
		return slowDiskReason(from, to)
	case from.Bottleneck == api.ByLimit: // the rate limit applies to each set separately
		return ""
	case to.Processors >= maxProcessorLoad:
		return fmt.Sprintf("the processors of node %d, which leads set %d, are %s busy", to.leader, to.id, percent(to.Processors))
	case from.Bottleneck == api.ByDisk && slices.Contains(r.Table.Set(to.id).Replicas, from.leader):
		return fmt.Sprintf("set %d writes to the same disk, that of node %d", to.id, from.leader)
	case from.Bottleneck == api.ByReplication && to.leader == from.leader:
		return fmt.Sprintf("set %d has the same leader as the busy set, node %d", to.id, to.leader)
	}
	return ""
}

// slowDiskReason returns a message if the target's disks are much slower than those of the source, and otherwise "".
func slowDiskReason(from, to *projectedSet) string {
	if to.Sync < slowSync || to.Sync < slowerBy*from.Sync {
		return ""
	}
	return fmt.Sprintf("a disk write on set %d takes %d ms", to.id, to.Sync.Milliseconds())
}

// unusedTargets returns the target sets on which the queue has no active shard, and which may store it.
func (r *hotSetSearch) unusedTargets(t loadedShard) []*projectedSet {
	has := setsOf(t.ActiveShards())
	return slices.DeleteFunc(slices.Clone(r.targets), func(o *projectedSet) bool {
		return slices.Contains(has, o.id) || r.Table.KeylessNode(o.id, t.Shards) != 0
	})
}

// split plans to give the queue up to twice as many active shards. It doubles because the demand beyond the set's capacity cannot be
// measured. It returns the reason why the queue cannot be split, or "" if it has added a step.
func (r *hotSetSearch) split(t loadedShard) (whyNot string) {
	active, free := t.ActiveShards(), r.unusedTargets(t)
	free = free[:min(len(free), len(active), max(0, api.MaxActiveShards-len(active)))]
	sets := setsOf(active)
	total, _ := r.Loads.ofShards(r.Now, active)
	each := total / float64(len(active)+len(free))
	highest := r.from.busy - t.load.Busy + each
	for _, o := range free {
		sets, highest = append(sets, o.id), max(highest, o.peakLoad()+each)
	}
	switch {
	case t.Placement.Pinned:
		return "it is pinned"
	case t.topic:
		return "a topic cannot be split"
	case t.Ordered():
		return "the queue keeps the order of its messages, so it cannot be split"
	case t.Attributes.Keyed():
		return "the queue is FIFO, deduplicates or has maxInFlightPerGroup, so it cannot be split"
	case t.deadLetters:
		return "the queue keeps the dead letters of FIFO groups in order, so it cannot be split"
	case t.limitsLocks():
		return fmt.Sprintf("its maxInFlight of %d would apply to each shard separately", t.Attributes.MaxInFlight)
	case t.load.Busy < r.from.busy/2:
		return "no single queue causes half of the set's load"
	case len(free) == 0:
		return "no other set is available for another shard of the queue"
	case r.nearlyFull(t, len(sets)):
		return fmt.Sprintf("after a split, the queue's maxMsgHeapNum of %d would be divided among %d shards, and its backlog is too large for that", t.Attributes.MaxMsgHeapNum, len(sets))
	case highest > r.from.busy-minGain:
		return "splitting it would not lower the highest load"
	}
	r.add(t.subject, meta.Relocate{Way: api.Sealing, Sets: sets, Why: r.why(t)}, r.waits, r.cooldownReason(t.subject, splitCooldown, abortCooldown))
	return ""
}

// move plans the move of a shard to another set that lowers the highest load most. It chooses a shard in its cooldown only if there
// is no alternative. It reports whether it has found a move.
func (r *hotSetSearch) move(hotShards []loadedShard) bool {
	type choice struct {
		loadedShard
		to       *projectedSet
		highest  float64
		cooldown string
	}
	var choices []choice
	for _, t := range hotShards {
		for _, to := range r.unusedTargets(t) {
			then := to.peakLoad() + t.load.Busy
			if highest := max(then, r.from.busy-t.load.Busy); then < hotLoad && highest <= r.from.busy-minGain && r.movable(t, to) {
				choices = append(choices, choice{t, to, highest, r.cooldownReason(t.subject, moveCooldown, abortCooldown)})
			}
		}
	}
	if len(choices) == 0 {
		return false
	}
	best := slices.MinFunc(choices, func(a, b choice) int {
		return cmp.Or(falseFirst(a.cooldown != "", b.cooldown != ""), cmp.Compare(a.highest, b.highest), falseFirst(a.movesByCopying(), b.movesByCopying()))
	})
	c := meta.Relocate{Way: api.Copying, Ordinal: best.shard.ID.Ordinal(), Sets: []api.SetID{best.to.id}}
	if !best.movesByCopying() {
		c = meta.Relocate{Way: api.Sealing, Sets: setsOf(best.ActiveShards())}
		c.Sets[slices.Index(c.Sets, r.from.id)] = best.to.id
	}
	c.Why = fmt.Sprintf("%s; set %d is %s busy", r.why(best.loadedShard), best.to.id, percent(best.to.busy))
	r.add(best.subject, c, r.waits, best.cooldown)
	return true
}

// movable reports whether a shard may move to a set. A copy needs disk space for the shard's messages, which is at most the size of
// the whole source set.
func (r *hotSetSearch) movable(t loadedShard, to *projectedSet) bool {
	if t.Placement.Pinned {
		return false
	}
	if !t.movesByCopying() {
		return !r.nearlyFull(t, len(t.ActiveShards()))
	}
	bytes := r.Size(r.from.id)
	if !t.topic { // the queue's own size limit does not apply to published messages and dead letters
		bytes = min(bytes, uint64(t.load.Backlog)*uint64(api.DefaultLimits().MaxMsgSize.Max))
	}
	return !slices.ContainsFunc(r.Table.Set(to.id).Replicas, func(id api.NodeID) bool { return r.node(id).FreeBytes < bytes })
}

// nearlyFull reports whether any active shard of the queue would be more than half full if maxMsgHeapNum were divided among the
// given number of shards.
func (r *hotSetSearch) nearlyFull(t loadedShard, shards int) bool {
	return slices.ContainsFunc(t.ActiveShards(), func(s api.Shard) bool { return 2*r.load(s).Backlog > t.Attributes.MaxMsgHeapNum/int64(shards) })
}

func (r *hotSetSearch) why(t loadedShard) string {
	return fmt.Sprintf("set %d is %s busy (%s), %s by this one with %d requests, %d messages and %d KiB a second",
		r.from.id, percent(r.from.busy), r.from.Bottleneck, percent(t.load.Busy), t.load.Requests, t.load.Messages, t.load.Bytes>>10)
}

// limitsLocks reports whether the queue's maxInFlight is below the default. The limit applies per shard, so every additional shard,
// even a sealed one, would raise the total.
func (s *subject) limitsLocks() bool {
	return s.Attributes.MaxInFlight != 0 && s.Attributes.MaxInFlight < api.DefaultMaxInFlight
}

// movesByCopying reports whether the queue or topic must be moved by copying instead of sealing.
func (s *subject) movesByCopying() bool {
	return s.topic || s.Linked() || s.limitsLocks() || s.Attributes.Keyed() || s.deadLetters
}
