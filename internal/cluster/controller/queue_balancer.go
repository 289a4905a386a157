package controller

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Load thresholds, as fractions of one set's capacity. The gaps between them prevent oscillation, because no step creates the
// condition for the opposite step: a merged queue has less than half of hotLoad, and no move or merge makes a set hot.
const (
	hotLoad          = 0.70 // at or above this, load is taken off a set
	maxTargetLoad    = 0.50 // at or below this, a set may be given more load
	quietLoad        = 0.25 // a queue is merged if its shards together are at or below this
	minGain          = 0.10 // a step must lower the highest load by at least this much
	maxProcessorLoad = 0.85 // fraction of a machine's processors; at or above this, none of its sets can do more work
)

const (
	// MinHotTime is how long a set must have been hot before load is taken off it. It equals two load reports.
	MinHotTime = 10 * time.Second
	// splitCooldown and moveCooldown are the minimum times between a queue's last relocation and a split or a move.
	splitCooldown = 30 * time.Second
	moveCooldown  = 5 * time.Minute
	// abortCooldown is the minimum time after a relocation that was aborted, either by an operator or for a reason that is likely to
	// persist.
	abortCooldown = 5 * time.Minute
	// linkedAbortCooldown replaces abortCooldown for a mirrored queue, whose move is refused for as long as the queue is active at
	// the other site.
	linkedAbortCooldown = 24 * time.Hour
	// orderedAbortCooldown replaces abortCooldown when the order of messages depends on a merge.
	orderedAbortCooldown = 10 * time.Second
)

// QueueBalancer decides which sets should hold the queues and topics. Its fields are the input for that decision.
type QueueBalancer struct {
	*ClusterView
	Table *meta.Table
	Loads Loads

	// ByLoad enables splitting, moving and merging queues for load or disk space. If it is false, only mandatory steps are planned.
	ByLoad     bool
	MergeAfter time.Duration // how long a split queue must have been quiet before it is merged
}

// Step is an action that the controller takes, or plans to take, for a queue or topic.
type Step struct {
	meta.Subject
	Verb     string      // split, move, merge, retire or cancel; or stay, if nothing can be done for a hot set
	From, To []api.SetID // the sets that accept new messages before and after; a retirement has only From
	Why      string
	Waits    string // what the step waits for; empty if it is executed now

	Relocate *meta.Relocate // the command that starts the step; nil for cancel and stay
	Urgent   bool           // the step does not depend on how busy a set is, or on whether a set has a leader
}

// Steps returns the steps to execute now and the steps that wait. It has no side effects, so the plan shown to operators is the plan
// that is executed.
func (s *QueueBalancer) Steps() []Step {
	p := newPlanner(s)
	for _, r := range s.Table.Relocations() {
		p.trackRelocation(r)
	}
	spread := slices.DeleteFunc(s.Table.SplitQueues(), func(q *api.Queue) bool { return q.Attributes.Keyed() })
	for _, q := range spread {
		p.mergeOrdered(&subject{Queue: q})
	}
	if s.ByLoad {
		p.leaveNearlyFullSets()
		for _, set := range slices.Backward(p.byBusy()) {
			p.unloadHotSet(set)
		}
		for _, q := range spread {
			p.merge(&subject{Queue: q})
			p.moveEmptyShard(&subject{Queue: q})
		}
	}
	for _, q := range spread {
		p.retire(&subject{Queue: q})
	}
	if s.ByLoad {
		p.gatherQueues()
	}
	return p.steps
}

// planner builds the list of steps. When it projects the load of the sets, it treats relocations in progress and steps that start
// now as completed.
type planner struct {
	*QueueBalancer
	sets       map[api.SetID]*projectedSet // the data sets that have a valid measurement
	relocating map[api.QueueID]bool        // the queues and topics that have a relocation in progress or planned
	steps      []Step

	nearlyFullSets []api.SetID
}

// projectedSet is a set's expected load after the relocations that are in progress or planned.
type projectedSet struct {
	loadReport
	id      api.SetID
	busy    float64
	changed int64 // when the last relocation to or from the set ended
	// expectsShard is set if a shard will arrive from another set. A hot set can measure only the load that it handles, not the
	// demand, so the load that the shard brings is unknown.
	expectsShard bool
}

// peakLoad returns the higher of the projected and the measured load, by which a target set is judged. A departing shard frees no
// capacity until a measurement confirms it, because the remaining shards may have been waiting for that capacity.
func (o *projectedSet) peakLoad() float64 { return max(o.busy, o.Busy) }

// measuredSinceChange reports whether the whole measurement was taken after the set's last relocation.
func (o *projectedSet) measuredSinceChange() bool { return o.began() >= o.changed }

func newPlanner(s *QueueBalancer) *planner {
	p := &planner{QueueBalancer: s, sets: map[api.SetID]*projectedSet{}, relocating: map[api.QueueID]bool{}}
	p.nearlyFullSets = s.NearlyFullSets()
	for _, set := range s.Table.Sets() {
		if h, ok := s.Loads.of(s.Now, set.ID); ok {
			p.sets[set.ID] = &projectedSet{loadReport: h, id: set.ID, busy: h.Busy}
		}
	}
	for _, r := range s.Table.EndedRelocations() {
		for _, shard := range slices.Concat(r.From, r.To) {
			if o := p.sets[shard.Set]; o != nil {
				o.changed = r.Ended
			}
		}
	}
	return p
}

// byBusy lists the sets, the least busy first.
func (p *planner) byBusy() []*projectedSet {
	return slices.SortedFunc(maps.Values(p.sets), func(a, b *projectedSet) int {
		return cmp.Or(cmp.Compare(a.busy, b.busy), cmp.Compare(a.id, b.id))
	})
}

// trackRelocation projects the load of a relocation in progress, and adds a step to cancel it if a target set has had no leader for
// too long.
func (p *planner) trackRelocation(r *api.Relocation) {
	p.projectLoad(r)
	for _, shard := range r.To {
		if lasts := p.Liveness.Sets[shard.Set].LeaderlessFor; r.Stage == api.Begun && lasts >= liveness.AbsentAfter {
			p.steps = append(p.steps, Step{
				Owner: r.Owner, Name: r.Name, Topic: r.Topic, Verb: "cancel", From: setsOf(r.From), To: setsOf(r.To),
				Why: fmt.Sprintf("set %d has had no leader for %s", shard.Set, seconds(lasts)),
			})
			return
		}
	}
}

// projectLoad shifts the projected load from a relocation's source sets to its target sets.
func (p *planner) projectLoad(r *api.Relocation) {
	p.relocating[r.QueueID] = true
	if r.Method == api.Retiring {
		return
	}
	total, _ := p.Loads.ofShards(p.Now, r.From)
	for _, shard := range r.From {
		if o := p.sets[shard.Set]; o != nil {
			o.busy -= p.load(shard).Busy
		}
	}
	for _, shard := range r.To {
		if o := p.sets[shard.Set]; o != nil {
			o.busy += total / float64(len(r.To))
			o.expectsShard = o.expectsShard || !slices.Contains(setsOf(r.From), shard.Set)
		}
	}
}

// add appends a step for the command c. The step waits for the first non-empty reason in waits, if there is one.
func (p *planner) add(q *subject, c meta.Relocate, waits ...string) *Step {
	c.Subject, c.Epoch = q.name(), q.Placement.Epoch()
	step := Step{Subject: c.Subject, Verb: "stay", From: setsOf(q.ActiveShards()), Why: c.Why}
	if r, refusal := p.Table.Preview(&c); refusal != nil {
		step.Waits = refusal.Text
	} else {
		step.Verb, step.From, step.To, step.Waits, step.Relocate = r.Verb(), setsOf(r.From), setsOf(r.To), cmp.Or(waits...), &c
		if step.Waits == "" {
			p.projectLoad(r)
		}
	}
	if step.Verb == "split" { // each hot set of the queue plans the same split; keep only one
		p.steps = slices.DeleteFunc(p.steps, func(s Step) bool { return s.Subject == step.Subject && s.Verb == step.Verb })
	}
	p.steps = append(p.steps, step)
	return &p.steps[len(p.steps)-1]
}

// mergeOrdered merges an ordered queue that has several active shards into the shard that holds the most messages.
func (p *planner) mergeOrdered(q *subject) {
	if !q.Ordered() || len(q.ActiveShards()) == 1 || p.relocating[q.ID] {
		return
	}
	rank := func(s api.Shard) int64 {
		if load, known := p.Loads.Shard(p.Now, s); known {
			return load.Backlog
		}
		return -1
	}
	into := slices.MaxFunc(q.ActiveShards(), func(a, b api.Shard) int { return cmp.Compare(rank(a), rank(b)) })
	why := fmt.Sprintf("the queue must keep the order of its messages (maxInFlight is 1), but %d shards accept new messages", len(q.ActiveShards()))
	p.add(q, meta.Relocate{Way: api.Sealing, Sets: []api.SetID{into.Set}, Why: why}, p.cooldownReason(q, 0, orderedAbortCooldown)).Urgent = true
	p.relocating[q.ID] = true // even if the merge waits: no other step may be planned for this queue
}

// merge reduces a quiet queue to one active shard, on the queue's set that has the least other load.
func (p *planner) merge(q *subject) {
	since, isQuiet := p.Loads.quietSince[q.ID]
	total, known := p.Loads.ofShards(p.Now, q.Shards)
	if !isQuiet || !known || len(q.ActiveShards()) == 1 || q.Placement.Pinned || q.Linked() || p.relocating[q.ID] || p.Table.GetsOrderedDeadLetters(q.ID) {
		return
	}
	then := func(s api.Shard) float64 { return p.sets[s.Set].peakLoad() - p.load(s).Busy + total }
	unfit := func(s api.Shard) string {
		switch o := p.sets[s.Set]; {
		case then(s) > maxTargetLoad:
			return fmt.Sprintf("set %d would be %s busy then", s.Set, percent(then(s)))
		case o.expectsShard || !o.measuredSinceChange():
			return notMeasuredReason(o)
		}
		return p.unhealthyReason(p.sets[s.Set])
	}
	into := slices.MinFunc(q.ActiveShards(), func(a, b api.Shard) int {
		return cmp.Or(falseFirst(unfit(a) != "", unfit(b) != ""), cmp.Compare(then(a), then(b)))
	})
	why := fmt.Sprintf("its %d shards together use only %s of the load that one replica set can handle", len(q.ActiveShards()), percent(total))
	p.add(q, meta.Relocate{Way: api.Sealing, Sets: []api.SetID{into.Set}, Why: why},
		notYet("quiet", p.since(max(since, q.Placement.Since)), p.MergeAfter), p.cooldownReason(q, 0, abortCooldown), unfit(into))
}

// retire plans to drop a sealed shard that has drained. Since the shard's leader reported that, the queue must have had no
// relocation other than retirements of its other shards. So retirements can follow each other immediately, but an aborted retirement
// is not retried on the basis of the same report.
func (p *planner) retire(q *subject) {
	if slices.ContainsFunc(q.Shards, p.Table.OnLostSet) { // its spare shards are in use, or cannot be reached
		return
	}
	for _, shard := range q.Shards {
		load := p.load(shard)
		unneeded := shard.Sealed && load.Drained && !q.KeepsShard(shard.ID)
		if unneeded && !p.relocating[q.ID] && load.Epoch+p.retiredSince(q, load.Epoch) == q.Placement.Epoch() {
			why := drainedReason(shard.ID.Ordinal())
			p.add(q, meta.Relocate{Way: api.Retiring, Ordinal: shard.ID.Ordinal(), Why: why}).Urgent = true
			return
		}
	}
}

// retiredSince counts the queue's shards that were reported in the given epoch or later and no longer exist.
func (p *planner) retiredSince(q *subject, epoch uint64) (n uint64) {
	for _, o := range p.sets {
		for _, load := range o.Shards {
			if load.Shard.Queue() != q.ID || load.Epoch < epoch {
				continue
			}
			if _, there := q.FindShard(load.Shard.Ordinal()); !there {
				n++
			}
		}
	}
	return n
}

// cooldownReason returns a message if the queue's last relocation is too recent, and otherwise "". done is the cooldown after a
// completed relocation, and aborted is the cooldown after an aborted one.
func (p *planner) cooldownReason(q *subject, done, aborted time.Duration) string {
	what, cooldown := "its last relocation ended", done
	if q.Linked() && done == moveCooldown {
		aborted = linkedAbortCooldown
	}
	if slices.ContainsFunc(p.Table.EndedRelocations(), func(r *api.Relocation) bool {
		return r.QueueID == q.ID && r.Ended == q.Placement.Since && r.Stage == api.Aborted
	}) {
		what, cooldown = "its last relocation was aborted", max(done, aborted)
	}
	if ago := p.since(q.Placement.Since); ago < cooldown {
		return fmt.Sprintf("%s %s ago, and the cooldown is %s", what, seconds(ago), seconds(cooldown))
	}
	return ""
}

// unhealthyReason returns the reason why a set must not be given more load, or "" if its nodes are healthy.
func (p *planner) unhealthyReason(o *projectedSet) string {
	for _, id := range p.Table.Set(o.id).Replicas {
		switch node := p.node(id); {
		case !node.Up:
			return fmt.Sprintf("node %d of set %d does not answer", id, o.id)
		case node.Full:
			return fmt.Sprintf("the disk of node %d of set %d is full", id, o.id)
		}
	}
	if slices.Contains(p.nearlyFullSets, o.id) {
		return nearlyFullReason(o.id)
	}
	return ""
}

func (p *planner) load(shard api.Shard) api.ShardLoad {
	load, _ := p.Loads.Shard(p.Now, shard)
	return load
}

func (p *planner) since(then int64) time.Duration {
	return time.Duration(max(0, p.Now-then)) * time.Millisecond
}

// notYet returns a message if a condition has not held for long enough, and otherwise "". Reports arrive slightly early or late, so
// it rounds to whole seconds.
func notYet(what string, has, needs time.Duration) string {
	if has.Round(time.Second) >= needs {
		return ""
	}
	return fmt.Sprintf("%s for %s of the required %s", what, seconds(has), seconds(needs))
}

func notMeasuredReason(o *projectedSet) string {
	return fmt.Sprintf("the load of set %d has not been measured since its last relocation", o.id)
}

func setsOf(shards []api.Shard) (sets []api.SetID) {
	for _, shard := range shards {
		sets = append(sets, shard.Set)
	}
	return sets
}

func falseFirst(a, b bool) int { return oneIf(a) - oneIf(b) }

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*max(0, share)) }

func seconds(d time.Duration) string { return fmt.Sprintf("%d s", d.Round(time.Second)/time.Second) }
