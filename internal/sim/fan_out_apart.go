package sim

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// sharing records which queues of the fan-out topic had a reason to get their own copies at the standby. It looks at
// causes, and never at whether a request shares its messages. It is nil in a run without that topic.
type sharing struct {
	w     *world
	began bool              // the topic has had a publish; until then, no event separates messages
	apart map[*queue]string // the first reason
}

func newSharing(w *world) *sharing { return &sharing{w: w, apart: map[*queue]string{}} }

// mayPublish reports whether a topic's publishers may begin. See knobs.fanOutAwaitsLink.
func (s *sharing) mayPublish(t *topic) bool {
	if s == nil || t != s.w.fanOut {
		return true
	}
	waits := s.w.knobs.fanOutAwaitsLink && s.w.now < maxLinkWait && slices.ContainsFunc(t.subscriptions, s.isLinking)
	s.began = s.began || !waits
	return s.began
}

// maxLinkWait leaves most of the load to the publishers, if a fault delays the link.
const maxLinkWait = loadTime / 4

// isLinking reports whether the subscription's queue has no mirror yet, or has yet to become synchronous.
func (s *sharing) isLinking(sub *subscription) bool {
	mirror := s.w.pair.historyOf(sub.to).sides[s.w.home().other]
	return mirror.Role != api.MirrorStandby || (mirror.Degraded && mirror.Mode != api.SiteAsync)
}

// queueOf returns the queue of the fan-out topic that is this unit. It returns nil for others, and before any publish.
func (s *sharing) queueOf(unit api.ShardID) *queue {
	if s == nil || !s.began {
		return nil
	}
	for _, sub := range s.w.fanOut.subscriptions {
		if sub.to.shard == unit {
			return sub.to
		}
	}
	return nil
}

func (s *sharing) setApart(q *queue, reason string) {
	if s.apart[q] == "" {
		s.w.trace.logf(s.w.now, "%s is replicated apart: %s", q.name, reason)
		s.apart[q] = reason
	}
}

// observeUnit is called when the status of a unit changes at one site.
func (s *sharing) observeUnit(was, now *unitAtSite) {
	q := s.queueOf(now.PlacementUnit)
	wasMirrored := was.Role != api.MirrorNone && was.Role != api.MirrorUninitialized
	switch {
	case q == nil:
	case now.Position.FailoverEpoch != was.Position.FailoverEpoch, wasMirrored && now.Role != was.Role:
		s.setApart(q, "switched")
	case was.Role != api.MirrorNone && now.set != was.set:
		s.setApart(q, "moved")
	case was.Role == api.MirrorActive && now.Degraded != was.Degraded:
		s.setApart(q, "changed its mode")
	}
}

// observeRequest is called for each replication request. Below the level, each queue is replicated by itself.
func (s *sharing) observeRequest(from *replica, request []byte) {
	if s == nil || !s.began {
		return
	}
	hasLevel := from.m.Broker().Level() >= api.FeatureSharedBodiesInSet &&
		from.node.knownTable().SharedLevel() >= api.FeatureSharedBodies
	if hasLevel {
		return
	}
	batches, _ := command.ReadReplicationRequest(request)
	for _, batch := range batches {
		if q := s.queueOf(batch.Unit); q != nil && len(batch.Changes) > 0 {
			s.setApart(q, "below the level")
		}
	}
}

// observeAcks is called for each answer to a replication request.
func (s *sharing) observeAcks(from *replica, request, answer []byte) {
	if s == nil || !s.began {
		return
	}
	batches, _ := command.ReadReplicationRequest(request)
	acks, _ := command.ReadAcks(answer) // the engine judges a malformed answer
	var seeded []*queue
	for i := range acks {
		q, batch, ack := s.queueOf(batches[i].Unit), &batches[i], &acks[i]
		lists := batch.Purpose.BeginsSeed() || batch.Purpose == command.PurposeListRanges
		switch {
		case q == nil:
		case lists && ack.Seed != 0 && ack.Unlisted == 0:
			seeded = append(seeded, q)
		case refuses(ack, batch):
			s.setApart(q, "refused")
		}
	}
	if len(seeded) > 0 && s.lacksNeighbor(from, seeded) {
		for _, q := range seeded {
			s.setApart(q, "seeded alone")
		}
	}
}

// refuses reports whether the mirror has not accepted all changes of the batch.
func refuses(ack *command.Ack, batch *command.ChangeBatch) bool {
	n := len(batch.Changes)
	switch {
	case n == 0:
		return false
	case batch.Purpose == command.PurposeSeed:
		return ack.Position.Before(batch.Position) && (ack.Seed != batch.Seed || ack.Next < batch.First+uint64(n))
	case ack.State == command.AckNeedsSeed: // the seed carries these changes, and may be joint
		return false
	}
	return ack.Position.Before(batch.Changes[n-1].Position)
}

// lacksNeighbor reports whether seeds begin without another queue that shared its messages with them so far.
func (s *sharing) lacksNeighbor(from *replica, seeded []*queue) bool {
	statusOf := func(q *queue) *unitAtSite { return s.w.pair.historyOf(q).sides[from.node.site] }
	return slices.ContainsFunc(s.w.fanOut.subscriptions, func(sub *subscription) bool {
		other := statusOf(sub.to)
		samePath := other.set == from.set && other.Degraded == statusOf(seeded[0]).Degraded
		onPath := samePath || other.Role == api.MirrorNone // a queue that is not linked yet may follow on any path
		return onPath && s.apart[sub.to] == "" && !slices.Contains(seeded, sub.to)
	})
}
