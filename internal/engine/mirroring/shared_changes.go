package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/engine/seed"
)

// changeGroup is the changes that one entry made to units of one link mode which received the same messages. The buffer
// has these messages once. The changes are sent in one request where possible, so that the other site stores them once
// too. A change that is sent without the others takes the messages along, so no unit depends on another's progress.
type changeGroup struct {
	bytes, slots int // of the shared batch
	members      []groupMember
	holders      [api.NumLinkModes]int // buffered changes, by their streams' current link mode
}

// groupMember names a change of a group. The stream may have dropped that change; see Sender.maySend.
type groupMember struct {
	stream *stream
	number uint64
}

// sharesBodies reports whether both sites can handle a command.SharedBatch.
func (sd *Sender) sharesBodies() bool { return sd.cfg.SharedLevel() >= api.FeatureSharedBodies }

// extractGroups returns the changes of the entry just applied that belong to groups, without positions and checksums.
// The link modes are kept apart, because a synchronous change must not wait for an asynchronous one.
func (sd *Sender) extractGroups(batch *command.Batch, out *broker.Output) map[api.ShardID]change {
	if len(out.Mirrors) < 2 || !sd.sharesBodies() {
		return nil
	}
	var changes map[api.ShardID]change
	for mode := range api.NumLinkModes {
		shared := sd.cfg.Broker().ExtractSharedChanges(batch, out, func(unit api.ShardID) bool {
			s := sd.leadership.streams[unit]
			return s != nil && !s.needsSeed && s.linkMode == mode
		})
		if shared == nil {
			continue
		}
		if changes == nil {
			changes = make(map[api.ShardID]change)
		}
		g := &changeGroup{bytes: len(shared.Messages.Data), slots: shared.Slots}
		for unit, p := range shared.Changes {
			changes[unit] = change{Batch: p.Data, Shared: shared.Messages, slots: p.Slots, group: g}
		}
	}
	return changes
}

// hold counts a buffered change in the link mode's bufferedBytes, and release undoes that.
func (l *leadership) hold(mode api.LinkMode, c *change) { l.count(mode, c, 1) }

func (l *leadership) release(mode api.LinkMode, c *change) { l.count(mode, c, -1) }

func (l *leadership) count(mode api.LinkMode, c *change, sign int) {
	bytes := c.size()
	if g := c.group; g != nil {
		before := g.holders[mode]
		g.holders[mode] += sign
		if before > 0 && g.holders[mode] > 0 { // another change counts the messages
			bytes -= g.bytes
		}
	}
	l.queues[mode].bufferedBytes += sign * bytes
}

// packGroup is packChange for a change of a group. It first packs the earlier changes of the other members, so that
// all can go together. These changes are of earlier entries, so the recursion ends.
func (sd *Sender) packGroup(s *stream, g *changeGroup, h *replicationRequest) bool {
	for _, m := range g.members {
		// A mirror that has refused its last batch may do so again, and must not delay one that accepts changes.
		if m.stream.backoff.last != 0 && s.backoff.last == 0 {
			continue
		}
		for sd.maySend(m, g, h) && m.stream.sent+1 < m.number {
			if !sd.packChange(m.stream, h) {
				return false
			}
		}
	}
	var ready []*stream
	bytes := g.bytes
	for _, m := range g.members {
		if m.stream.sent+1 == m.number && (m.stream == s || sd.maySend(m, g, h)) {
			c := m.stream.buffered(m.number)
			ready = append(ready, m.stream)
			bytes += len(c.Batch) + c.slots*seed.PositionCost
		}
	}
	if !h.tryReserve(bytes, g.slots) {
		return false
	}
	for _, member := range ready {
		sd.addNextChange(member, h)
	}
	return true
}

// maySend reports whether a member's change is buffered and unsent, and its stream may add changes to the request.
func (sd *Sender) maySend(m groupMember, g *changeGroup, h *replicationRequest) bool {
	s := m.stream
	seeds := s.seedRequest != command.PurposeProbe || (s.seeding != nil && !s.seeding.fullySent)
	if seeds || !sd.mayJoin(s, h) || !s.hasNextChange() {
		return false
	}
	if s.request == h && h.changeBatches[s.batch].Purpose != command.PurposeReplicate {
		return false
	}
	last := s.unacked[len(s.unacked)-1].Position.Number
	return s.sent < m.number && m.number <= last && s.buffered(m.number).group == g
}

// mayJoin reports whether a stream may send data out of turn, in a request of another stream.
func (sd *Sender) mayJoin(s *stream, h *replicationRequest) bool {
	paused := s.unchecked || s.backoff.until > sd.cfg.Now()
	return !paused && s.linkMode == h.mode && s.hasDataToSend() && sd.streamOf(s.Unit) == s
}
