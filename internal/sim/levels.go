package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/check"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/command"
)

// A cluster begins at the first level, as one of older programs. In some seeds the newest one is put in force at once, in most of the
// others in the middle of the load, while leaders change and replicas are down; in the rest never. Until then nodes are upgraded one
// by one.
func (w *world) planRaise() {
	switch s := newStream(w.cfg.Seed, "levels"); {
	case !w.knobs.raises:
		w.upgrade(loadTime)
	case s.chance(33) || w.cfg.Sites:
		w.raise(s)
	default:
		at := s.between(0, loadTime)
		if w.knobs.relocates { // which wait for it
			at /= 4
		}
		w.upgrade(at)
		w.after(at, func() {
			if w.phase <= loading {
				w.raise(s)
			}
		})
	}
}

// loadTime is about how long clients are at work.
const loadTime = 12 * time.Second

// upgrade gives each node the new program at some moment before the end. A program of the release before does the same as a new one at
// the first level, unless the new one is wrong; so only deliberate bugs tell them apart.
func (w *world) upgrade(end time.Duration) {
	s := newStream(w.cfg.Seed, "programs")
	for _, n := range w.nodes {
		n.older = true
		w.after(s.between(0, end), func() { n.older = false })
	}
}

// raiser is the end of the network's links that the controller has here; actors count up from 100.
const raiser = 99

// raise does what the leader of set 0 does: it tells each set until it has the level.
func (w *world) raise(s stream) {
	op := w.history.Invoke(&check.Op{Kind: check.Raise, Call: w.now, Level: int(cmq.NewestLevel)})
	w.raiser = &client{w: w, id: raiser, rng: s, leaders: map[cmq.SetID]cmq.NodeID{}}
	ids := w.setIDs()
	waiting := len(ids)
	for _, id := range ids {
		w.tellLevel(id, func() {
			if waiting--; waiting == 0 {
				w.stats.hit("levels raised")
				w.raised = true
				op.Finish(w.now, check.OK)
			}
		})
	}
}

// tellLevel tells one set until it has the level, if that is in force, and then goes on.
func (w *world) tellLevel(id cmq.SetID, then func()) {
	if w.raiser == nil {
		then()
		return
	}
	w.raiser.call(id, cmq.Request{Call: &cmq.Raise{Level: cmq.NewestLevel}}, time.Second, func(a answer) {
		if a.outcome != check.OK {
			w.after(50*time.Millisecond, func() { w.tellLevel(id, then) })
			return
		}
		then()
	})
}

// level checks that an entry is written at no higher level than the one in force where it stands, and counts what only leaders do. p has just applied it, before
// anybody else.
func (o *oracle) level(t *setTruth, p *replica, index uint64, data []byte) {
	batch, err := command.Parse(data)
	if err == nil && batch.Level > t.level {
		o.w.violation("written ahead", "set %d: the entry at index %d is of level %d, and level %d is in force", p.set, index, batch.Level, t.level)
	}
	if level := p.m.Broker().Level(); level != t.level {
		o.w.trace.say(o.w.now, "set %d has level %d at index %d", p.set, level, index)
		t.level = level
	}
	it := batch.Ops()
	for op := (command.Op{}); err == nil && it.Next(&op); {
		if _, folds := op.Call.(*command.Fold); folds {
			o.w.stats.hit("moments put into one")
		}
	}
}
