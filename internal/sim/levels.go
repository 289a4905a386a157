package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/sim/check"
)

// loadTime is the approximate duration of the load phase.
const loadTime = 12 * time.Second

// levelClientID is the network address from which the controller raises the feature level. The addresses of actors start at 100.
const levelClientID = 99

// startAtLevel calls then when the load may start at knobs.level. The leader of a new set raises it to the floor by
// itself, and requests wait for that. A higher level is sent to the sets first.
func (w *world) startAtLevel(then func()) {
	w.levelClient = &client{w: w, id: levelClientID, rng: newStream(w.cfg.Seed, "levels"), leaders: map[api.SetID]api.NodeID{}}
	w.hasLevel = map[api.SetID]bool{}
	w.stats.hit(sprint("load starts at level ", w.knobs.level))
	if w.knobs.level > api.FloorLevel {
		w.raiseSets(w.setIDs(), then)
		return
	}
	for _, site := range w.sites {
		site.planFinalize()
	}
	then()
}

// planFinalize raises a site that is below the newest feature level to that level during the load, in two of three seeds. Each site
// decides independently, so linked sites run at different levels for a while, or until the end.
func (s *site) planFinalize() {
	w, rng := s.w, s.stream("finalize")
	if w.knobs.level == api.NewestLevel || rng.chance(33) {
		return
	}
	w.after(rng.between(0, loadTime/2), func() {
		if w.phase <= loading && !s.lost {
			s.finalize()
		}
	})
}

// finalize raises the site to the newest feature level.
func (s *site) finalize() {
	s.metadata.must(&meta.RaiseLevel{Level: api.NewestLevel})
	s.w.raiseSets(s.setIDs(), func() {
		s.w.stats.hit(sprint("raised from level ", s.w.knobs.level, " to ", api.NewestLevel))
	})
}

// raiseSets does what the leader of set 0 does when the metadata has a new feature level: it sends the level to each set until the
// set has it.
func (w *world) raiseSets(ids []api.SetID, then func()) {
	waiting := len(ids)
	for _, id := range ids {
		w.sendLevel(id, func() {
			waiting--
			if waiting == 0 {
				then()
			}
		})
	}
}

// sendLevel sends the site's feature level to one set until the set acknowledges it, and then calls then. The world of a
// restored backup has no controller that could send it.
func (w *world) sendLevel(id api.SetID, then func()) {
	if w.levelClient == nil {
		then()
		return
	}
	site := w.siteOf(id)
	w.levelClient.call(id, api.Request{Call: &api.RaiseLevel{Level: api.SetLevel(site.level())}}, time.Second, func(a answer) {
		switch {
		case a.outcome == check.OK:
			w.hasLevel[id] = true
			then()
		case !site.lost:
			w.after(50*time.Millisecond, func() { w.sendLevel(id, then) })
		}
	})
}

// level returns the feature level of the site's metadata.
func (s *site) level() api.ClusterLevel { return s.metadata.table().Level() }

// sharedLevel returns the highest level that a site has found both sites to have.
func (w *world) sharedLevel() api.SharedLevel {
	level := api.SharedLevel(api.FloorLevel)
	if w.pair != nil && !w.pair.linked {
		return level
	}
	for _, s := range w.sites {
		level = max(level, s.metadata.table().SharedLevel())
	}
	return level
}

// checkReplicationLevel checks that a replication request has no batch above the receiving site's feature level, because that site's
// release may not know a higher level.
func (o *oracle) checkReplicationLevel(from *replica, data []byte) {
	to := from.node.site.other
	if from.m.Broker().Level() <= api.SetLevel(to.level()) {
		return
	}
	o.w.stats.hit("shipments to a site of a lower level")
	batches, _ := command.ReadReplicationRequest(data)
	for _, changeBatch := range batches {
		for _, change := range changeBatch.Changes {
			batch, err := new(command.Reader).ParseChange(change.Batch, api.MaxSlots)
			if err == nil && levelOf(&batch) > api.SetLevel(to.level()) {
				o.w.violation("written ahead", "set %d ships a batch of level %d, and level %d is in force at site %d", from.set, levelOf(&batch), to.level(), to.id)
			}
		}
	}
}

// levelOf returns the feature level that a program must support to apply the batch.
func levelOf(batch *command.Batch) api.SetLevel {
	level, ops := batch.Level, batch.Ops()
	for op := (command.Op{}); ops.Next(&op); {
		level = max(level, api.SetLevel(op.RequiredLevel()))
	}
	return level
}

// checkLevel checks that an entry is not written at a higher feature level than the one in force at its index, and that only
// the raise is written below the floor. It also counts lane folds, which only leaders propose. p is the first
// replica to apply the entry.
func (o *oracle) checkLevel(t *setHistory, p *replica, index uint64, data []byte) {
	batch, err := command.Parse(data)
	if err == nil && batch.Level > t.level {
		o.w.violation("written ahead", "set %d: the entry at index %d is of level %d, and level %d is in force", p.set, index, batch.Level, t.level)
	}
	o.checkNoAgesAhead(p)
	if err == nil && batch.Level < api.FloorLevel && (batch.Count != 1 || p.m.Broker().Level() != api.FloorLevel) {
		o.w.violation("written below the floor", "set %d: the entry at index %d is of level %d, and is not only the raise", p.set, index, batch.Level)
	}
	if err == nil {
		t.hasWallOffset = batch.Level >= api.FloorLevel
	}
	if level := p.m.Broker().Level(); level != t.level {
		o.w.trace.logf(o.w.now, "set %d has level %d at index %d", p.set, level, index)
		t.level = level
	}
	it := batch.Ops()
	for op := (command.Op{}); err == nil && it.Next(&op); {
		if _, folds := op.Call.(*command.Fold); folds {
			o.w.stats.hit("moments put into one")
		}
		if c, ok := op.Call.(*command.StageShared); ok && sharesABody(c, op.N) {
			o.w.stats.hit("parts of seeds with shared bodies")
		}
		if len(op.Borrowed) > 0 {
			o.w.stats.hit(sprint("messages borrowed to ", op.Name()))
		}
		if len(op.Borrowed) > 0 && t.level < api.FeatureSharedBodiesInSet {
			o.w.violation("written ahead", "set %d: the entry at index %d borrows messages", p.set, index)
		}
	}
}

// sharesABody reports whether an operation has more positions than bodies.
func sharesABody(c *command.StageShared, bodies int) bool {
	positions := 0
	for _, run := range c.Runs {
		positions += int(run.N)
	}
	return positions > bodies
}

// checkNoAgesAhead checks that no shard records ages at a site that may be unable to read them. A seed carries a
// shard's state, whose level checkReplicationLevel does not see.
func (o *oracle) checkNoAgesAhead(p *replica) {
	b, level := p.m.Broker(), p.node.site.level()
	if api.SharedLevel(level) >= api.FeatureRecordedAges || p.node.site.restored != nil {
		return
	}
	b.Shards(func(id api.ShardID) bool {
		if b.RecordsAges(id) {
			o.w.violation("written ahead", "set %d: shard %d records ages, and its site has level %d", p.set, id, level)
		}
		return true
	})
}
