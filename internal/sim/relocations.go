package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// relocator is an operator who relocates all the time. It moves, splits and merges queues, retires their sealed shards, moves topics
// and cancels some relocations, in random order. A relocationRunner carries out each relocation.
type relocator struct {
	w                *world
	site             *site
	rng              stream
	favorite         *queue              // gets about half of all relocations, so that it returns to ordinals and sets that it has left
	awaitsRetirement bool                // the favorite is not relocated again until its sealed shards are retired
	visited          map[shardOnSet]bool // where shards have been before; set 0 stands for any set
}

// shardOnSet identifies a shard on a particular set.
type shardOnSet struct {
	shard api.ShardID
	set   api.SetID
}

// beginRelocating starts the relocators, in the seeds that relocate.
func (w *world) beginRelocating() {
	if !w.knobs.relocates {
		return
	}
	for _, s := range w.sites {
		r := s.relocator
		if r == nil {
			r = s.newRelocator()
		}
		r.favorite, r.awaitsRetirement = pick(r.rng, r.w.subjects()), r.rng.chance(60)
		for _, q := range r.w.subjects() {
			if q.deadLetterQueue != nil && r.rng.chance(40) { // its shards number their transfers, which relocations must preserve
				r.favorite = q
			}
		}
		r.schedule()
	}
}

// newRelocator creates the site's relocator without starting it. From now on each node has its own metadata table, and runs the
// relocations in that table.
func (s *site) newRelocator() *relocator {
	s.relocator = &relocator{w: s.w, site: s, rng: s.stream("relocations"), visited: map[shardOnSet]bool{}}
	for _, n := range s.nodes {
		n.table = s.metadata.table()
	}
	return s.relocator
}

// subjects returns the queues and topics that can be relocated.
func (w *world) subjects() (list []*queue) {
	for _, q := range w.queues {
		if q.push == nil && q.open {
			list = append(list, q)
		}
	}
	for _, t := range w.topics {
		list = append(list, t.asQueue)
	}
	return list
}

func (r *relocator) schedule() {
	r.w.after(r.rng.skewedLow(0, 3*r.w.knobs.relocationInterval), func() {
		if r.w.phase != loading {
			return
		}
		r.startOne()
		r.schedule()
	})
}

// startOne starts a random relocation, unless the metadata rejects it.
func (r *relocator) startOne() {
	q := r.favorite
	if r.rng.chance(50) {
		q = pick(r.rng, r.w.subjects())
	}
	m := r.site.metadata
	layout, _ := m.table().Layout(q.subject)
	if layout == nil || len(r.site.setIDs()) == 1 || !r.w.pair.mayMove(q, r.site) {
		return
	}
	if r.w.pair == nil && r.rng.chance(40) {
		r.loseSet(q, layout)
	}
	command := r.choose(q, layout)
	if q == r.favorite && r.awaitsRetirement && len(layout.ActiveShards()) < len(layout.Shards) && command.Way != api.Retiring {
		return
	}
	command.Subject, command.Epoch = q.subject, layout.Placement.Epoch()
	if m.do(command).Err != nil {
		return
	}
	begun := m.table().Relocation(layout.ID)
	r.logf("%s begins", r.w.describe(begun))
	r.w.oracle.trackRelocation(begun)
	if r.rng.chance(15) {
		r.w.after(r.rng.skewedLow(0, r.w.relocationDuration()), func() { m.must(&meta.CancelRelocation{Subject: q.subject}) })
	}
	if r.rng.chance(30) {
		r.w.after(r.rng.skewedLow(0, r.w.relocationDuration()), func() { r.changeConcurrently(q) })
	}
}

// relocationDuration is the approximate duration of an undisturbed relocation.
func (w *world) relocationDuration() time.Duration { return 40 * (w.knobs.diskLatency + w.net.jitter) }

// choose chooses the next relocation of a queue or topic. It usually retires a sealed shard that is empty, and sometimes tries to
// retire one that is not.
func (r *relocator) choose(q *queue, layout *api.Queue) *meta.Relocate {
	for _, s := range layout.Shards {
		if s.Sealed && (r.w.drained(s) && r.rng.chance(70) || r.rng.chance(5)) {
			return &meta.Relocate{Way: api.Retiring, Ordinal: s.ID.Ordinal()}
		}
	}
	sets := r.site.setIDs()
	r.rng.Shuffle(len(sets), func(i, j int) { sets[i], sets[j] = sets[j], sets[i] })
	if q.subject.Topic || q.ordered || q.attrs.Keyed() || r.w.pair != nil || r.rng.chance(30) {
		s := pick(r.rng, layout.Shards)
		sets = slices.DeleteFunc(sets, func(id api.SetID) bool { return id == s.Set })
		return &meta.Relocate{Way: api.Copying, Ordinal: s.ID.Ordinal(), Sets: sets[:1]}
	}
	if active := layout.ActiveShards(); len(active) == 1 && active[0].Set == sets[0] {
		slices.Reverse(sets)
	}
	if len(layout.ActiveShards()) == len(sets) || r.rng.chance(60) {
		return &meta.Relocate{Way: api.Sealing, Sets: sets[:1+r.rng.IntN(len(sets)-1)]}
	}
	return &meta.Relocate{Way: api.Sealing, Sets: sets[:2+r.rng.IntN(len(sets)-1)]}
}

// drained reports whether some replica of the shard's set has the shard sealed and empty.
func (w *world) drained(s api.Shard) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool {
		p := n.replica(s.Set)
		return p != nil && p.m.Broker().Drained(s.ID)
	})
}

// changeConcurrently changes the attributes of a queue, or the subscriptions of a topic, during a relocation.
func (r *relocator) changeConcurrently(q *queue) {
	if r.w.phase != loading {
		return
	}
	r.w.stats.hit("changes beside a relocation")
	for _, t := range r.w.topics {
		if t.asQueue == q {
			t.changeSubscriptions(r.rng)
			return
		}
	}
	a := r.w.newActor(q, 9000)
	a.rng = r.rng
	a.changeAttribute(func() {})
}

// report commits a relocation runner's progress report to the metadata.
func (r *relocator) report(report *meta.ReportRelocation) *api.Error {
	m := r.site.metadata
	before := m.table().Relocation(report.Of)
	if err := m.do(report).Err; err != nil || before == nil {
		return err
	}
	if m.table().Relocation(report.Of) == nil {
		r.logf("%s is %s %s", r.w.describe(before), report.Stage, report.Why)
		r.count(before, report.Stage)
	}
	m.runTasks()
	return nil
}

// count adds a finished relocation to the statistics, by kind.
func (r *relocator) count(of *api.Relocation, end api.RelocationStage) {
	hit := r.w.stats.hit
	switch {
	case end == api.Aborted:
		hit("relocations given up, " + of.Method.String())
		return
	case of.Topic:
		hit("relocations: topic moved")
	case of.Method == api.Copying && of.From[0].Sealed:
		hit("relocations: sealed shard copied")
	default:
		hit("relocations: " + of.Verb() + " by " + of.Method.String())
	}
	for _, s := range of.From {
		r.visited[shardOnSet{s.ID, s.Set}], r.visited[shardOnSet{shard: s.ID}] = true, true
	}
	for _, s := range of.To {
		if of.Creates(s) && r.visited[shardOnSet{s.ID, s.Set}] {
			hit("shards back in a set")
		}
		if of.Creates(s) && of.Method == api.Sealing && r.visited[shardOnSet{shard: s.ID}] {
			hit("ordinals used again")
		}
	}
}

func (r *relocator) logf(format string, args ...any) {
	r.w.trace.mix(12, uint64(r.w.now), r.site.metadata.number)
	r.w.trace.logf(r.w.now, "relocator: "+format, args...)
}

// describe describes a relocation for the trace.
func (w *world) describe(r *api.Relocation) string {
	name := ""
	for _, q := range w.subjects() {
		if q.unit == r.QueueID {
			name = q.name
		}
	}
	list := func(shards []api.Shard) (words []string) {
		for _, s := range shards {
			words = append(words, fmt.Sprintf("%d@%d", s.ID.Ordinal(), s.Set))
		}
		return words
	}
	return fmt.Sprintf("%s %s (%d), epoch %d, from %v to %v", r.Method, name, r.QueueID, r.Epoch, list(r.From), list(r.To))
}

// skewClocks, in some seeds, starts the nodes with wall clocks that are hours apart. Sets whose first leaders differ then have
// cluster times that are hours apart.
func (w *world) skewClocks() {
	if s := newStream(w.cfg.Seed, "skew"); w.knobs.skewed {
		for _, n := range w.nodes {
			w.wallClocksWrong = true
			n.offset = s.between(-10*time.Hour, 10*time.Hour)
			w.after(s.between(2*time.Second, 4*time.Second), func() { n.offset = 0 })
		}
	}
}
