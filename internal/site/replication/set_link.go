package replication

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/site/failover"
)

// setLink implements engine.Link for one set. The engine calls it on the set's loop, so no method blocks.
type setLink struct {
	*Replicator
	set  api.SetID
	exec func(func(set.Now)) bool
}

// ForSet returns the link of one set. exec runs a function on the set's loop.
func (r *Replicator) ForSet(id api.SetID, exec func(func(set.Now)) bool) engine.Link {
	return &setLink{r, id, exec}
}

// Send implements engine.Link.
func (s *setLink) Send(mode api.LinkMode, batches []byte, done func(acks []byte, err error)) {
	onLoop := func(acks []byte, err error) { s.exec(func(set.Now) { done(acks, err) }) }
	if s.sites().Paused {
		onLoop(nil, api.ErrSiteDown)
		return
	}
	s.meta.RequestHistoryAdvance()
	s.link.Replicate(mode, batches, onLoop)
}

func (s *setLink) sites() *api.Sites { return s.meta.Table().Sites() }

// Up implements engine.Link.
func (s *setLink) Up() bool { return s.link.Up() && !s.sites().Paused }

// Backlogged implements engine.Link.
func (s *setLink) Backlogged(mode api.LinkMode) bool { return s.link.Backlogged(mode) }

// ReportRefusal implements engine.Link.
func (s *setLink) ReportRefusal() { s.link.NoteRefusal() }

// Standalone implements engine.Link.
func (s *setLink) Standalone() bool { return s.sites().Standalone }

// Fenced implements engine.Link. This is the only place where the fence meets the path of a message: the engine calls it when a
// request arrives, when it adds a waiting receive to an entry, and before a reply leaves.
// WentBack covers a restored site whose record does not show the restore yet.
func (s *setLink) Fenced(unit api.ShardID) bool {
	return s.meta.WentBack(s.sites()) || s.lease.Fenced(unit)
}

// ModeOf implements engine.Link.
func (s *setLink) ModeOf(shard api.ShardID) api.SiteMode {
	return s.meta.Table().UnitOf(shard).Policy.Mode
}

// ControlSource implements engine.Link.
func (s *setLink) ControlSource(shard api.ShardID, step api.MirrorStep, done func(*api.MirrorStatus)) {
	unit := s.meta.Table().UnitOf(shard)
	s.node.Go(func() {
		ctx, cancel := clock.WithTimeout(s.node.Ctx, s.node.Clock, replicateTimeout)
		defer cancel()
		status := api.MirrorStatusIn(s.sets.Here(ctx, api.Request{Shard: unit.Shard, Call: &api.MirrorControl{Step: step, Topic: unit.Topic}}))
		s.exec(func(set.Now) { done(status) })
	})
}

// ReportRollback implements engine.Link.
func (s *setLink) ReportRollback(unit api.ShardID) {
	other := s.sites().Other
	if s.meta.WentBack(s.sites()) {
		return
	}
	alreadyMarking := s.markingWentBack.Swap(true)
	if alreadyMarking {
		return
	}
	s.node.Log.Error("this site has lost changes of a queue or topic that the other site still has; see: cmq site status", "set", s.set, "shard", unit)
	s.node.Go(func() {
		defer s.markingWentBack.Store(false)
		_ = failover.MarkWentBack(s.node.Ctx, s.meta.Store(), other) // after a failure the set calls again
	})
}
