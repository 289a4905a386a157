package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// maxReplyHold is how many milliseconds a reply waits for a mirror. It is longer than degradeAfter, so that a unit can degrade in
// time, and shorter than the front ends' timeout.
const maxReplyHold = 6000

// readTime is how many milliseconds are allowed for reading the messages of a reply after its release.
const readTime = 200

// Reply is the answer to a committed operation. The Sender calls exactly one of its methods, once.
type Reply interface {
	// Release sends the answer to the client.
	Release()
	// Fail tells the client that the outcome is unknown.
	Fail()
}

// heldReply is a reply that must not leave before the mirrors have the changes that it reports.
//
// The operation is already committed at this site. Holding its reply ensures that a client of a synchronous unit never acts on a
// change which a forced failover would undo. A held reply is either released or fails with api.ErrUnknownOutcome; it is never turned
// into a refusal. Held replies live only in memory, so after a crash the client gets no answer, which is also an unknown outcome.
type heldReply struct {
	reply    Reply
	required []RequiredChange // not yet satisfied; the reply waits at the stream of the first
	until    int64            // cluster time at which the reply fails
}

// RequiredChange is a change that the mirror of a unit must have before a reply is released.
type RequiredChange struct {
	unit   api.ShardID
	number uint64
	source api.ShardID // the shard that transferred the messages and will forget them after the reply; 0: none
	// consumer says that the change does not wait for a full mirror; see full_mirror.go.
	consumer bool

	asking       bool              // a call to the source is in flight; see askSource
	sourceStatus *api.MirrorStatus // the source's latest answer; nil: none
}

// Fenced reports whether this site must not answer for a unit, although its own state may show the unit as active. Either the link
// says that the other site may have promoted its mirror, or the mirror has reported a later failover epoch.
//
// The fence is checked when a request arrives (mirrorGuard.reject in package engine), when a receive is added to an entry
// (Machine.add), and when a reply leaves (confirmOrHold). The last check covers requests that were in flight when the fence began.
func (sd *Sender) Fenced(t *broker.Mirror) bool {
	s := sd.streamOf(t.Unit)
	return sd.cfg.Link.Fenced(t.Unit) || s != nil && s.superseded > t.Position.FailoverEpoch
}

// ShardFenced reports whether a shard belongs to a fenced unit.
func (sd *Sender) ShardFenced(id api.ShardID) bool {
	if !sd.cfg.Broker().HasOwnerships() {
		return false
	}
	t, mirrored := sd.cfg.Broker().Mirror(id)
	return mirrored && sd.Fenced(&t)
}

// Stalled reports whether a unit can acknowledge nothing now: see stalled.
func (sd *Sender) Stalled(unit api.ShardID) bool { return sd.stalled(sd.streamOf(unit)) }

// stalled reports whether a unit can acknowledge nothing now, because it must wait for a mirror that is unreachable, full or
// far behind. For the exception, see MirrorFull.
func (sd *Sender) stalled(s *stream) bool {
	if s == nil || s.Degraded || !s.mustWait() || sd.cfg.Link.Standalone() {
		return false
	}
	return !sd.cfg.Link.Up() || s.refusedAsFull || s.lagMillis(sd.cfg.Now()) >= degradeAfter
}

// maxAckBacklog is how many milliseconds of changes may wait for a full link. It is well below maxReplyHold.
const maxAckBacklog = 1500

// Congested reports whether a unit that must wait for its mirror has too many unacknowledged changes. A new message would
// be stored and sent, but its reply would fail, and the client would send it again. Or it would overflow the buffer, and
// all replies would wait for a seed.
func (sd *Sender) Congested(unit api.ShardID) bool {
	s := sd.streamOf(unit)
	if s == nil || s.Degraded || !s.mustWait() || len(s.unacked) == 0 {
		return false
	}
	nearlyFull := sd.leadership.queues[s.linkMode].bufferedBytes > MaxBufferedRequests*sd.cfg.RequestBytes*3/4
	slow := s.acks.Exceeds(sd.cfg.Now(), s.unacked[0].at, s.bytes, maxAckBacklog) && sd.atCapacity(s.linkMode)
	narrow := sd.leadership.queues[s.linkMode].window.overloadedBy(s.bytes, s.lagMillis(sd.cfg.Now()))
	return slow || narrow || (nearlyFull && s.bytes > sd.cfg.RequestBytes)
}

// atCapacity reports whether changes wait for the link, or for the limits on requests in flight. Otherwise the rate of
// the acks is only the rate that clients have offered, however late the acks are.
func (sd *Sender) atCapacity(mode api.LinkMode) bool {
	return len(sd.leadership.queues[mode].due) > 0 || sd.cfg.Link.Backlogged(mode)
}

// ReportRefusal reports that a send was refused because of Congested.
func (sd *Sender) ReportRefusal() { sd.cfg.Link.ReportRefusal() }

// Required returns the latest change of a shard's unit, or nothing if the unit is not mirrored. That covers the caller's own
// change and every earlier change that the caller could observe. For source, see RequiredChange.
func (sd *Sender) Required(shard, source api.ShardID) []RequiredChange {
	if t, mirrored := sd.cfg.Broker().Mirror(shard); mirrored {
		return []RequiredChange{{unit: t.Unit, number: t.Position.Number, source: source}}
	}
	return nil
}

// Confirm releases a reply as soon as the mirrors have the required changes, possibly before it returns. It fails the reply after
// maxReplyHold at the latest. The rules are at confirmOrHold.
func (sd *Sender) Confirm(reply Reply, required []RequiredChange) {
	sd.confirmOrHold(&heldReply{reply: reply, required: required, until: sd.cfg.Now() + maxReplyHold})
}

// confirmOrHold releases a reply, holds it or fails it. It handles each required change in turn:
//
//  1. If the unit is demoted or fenced, the reply fails, even if the mirror has the change. The other site may already be active.
//  2. The requirement is met if the mirror has acknowledged the change. It is also met if the unit is degraded or asynchronous,
//     unless the messages came from a source that is in sync (sourceWaits). A full mirror need not have a consumer's change
//     (passesFullMirror).
//  3. Otherwise the reply waits at the unit's stream. If its time is up or there is no stream, as after a loss of leadership, it
//     fails.
func (sd *Sender) confirmOrHold(h *heldReply) {
	for ; len(h.required) > 0; h.required = h.required[1:] {
		n := &h.required[0]
		s := sd.streamOf(n.unit)
		switch met, fenced := sd.judge(n); {
		case met:
			continue
		case !fenced && s != nil && sd.cfg.Now() < h.until:
			sd.askSource(s, n)
			sd.maybeProbeFullMirror(s, n)
			s.heldReplies = append(s.heldReplies, h)
			sd.leadership.unsettled[s.Unit] = s
			sd.scheduleCheck()
			return
		}
		h.reply.Fail()
		return
	}
	h.reply.Release()
}

// judge applies the rules 1 and 2 of confirmOrHold to a required change.
func (sd *Sender) judge(n *RequiredChange) (met, fenced bool) {
	t, _ := sd.cfg.Broker().Mirror(n.unit)
	if t.Role == broker.Demoted || sd.Fenced(&t) {
		return false, true
	}
	s := sd.streamOf(n.unit)
	acked := s != nil && s.acked >= n.number
	// An asynchronous unit always counts as degraded.
	return acked || (t.Degraded && !sd.sourceWaits(n)) || sd.passesFullMirror(s, n), false
}

// releaseReplies passes a stream's held replies to confirmOrHold again if the mirror has acknowledged their change or
// need not, the unit has degraded or their time is up.
func (sd *Sender) releaseReplies(s *stream) {
	waiting := s.heldReplies
	s.heldReplies = nil
	for _, h := range waiting {
		n := &h.required[0]
		if n.number > s.acked && !s.Degraded && !sd.passesFullMirror(s, n) && sd.cfg.Now() < h.until {
			s.heldReplies = append(s.heldReplies, h)
		} else {
			s.readUntil = sd.cfg.Now() + readTime
			sd.confirmOrHold(h)
		}
	}
}

// StillReplies reports whether a unit that has moved to another set must stay here for replies that wait for its
// mirror, or have just been released. Such a unit gets no new replies, so this ends after maxReplyHold and readTime.
func (sd *Sender) StillReplies(unit api.ShardID) bool {
	s := sd.streamOf(unit)
	return s != nil && s.Role == broker.HandedOver && (len(s.heldReplies) > 0 || sd.cfg.Now() < s.readUntil)
}

// HoldsReplies reports whether any reply waits for a mirror.
func (sd *Sender) HoldsReplies() bool {
	if sd.leadership == nil {
		return false
	}
	for _, s := range sd.leadership.unsettled {
		if len(s.heldReplies) > 0 {
			return true
		}
	}
	return false
}

// failHeldReplies fails all replies that wait at a stream.
func (sd *Sender) failHeldReplies(s *stream) {
	waiting := s.heldReplies
	s.heldReplies = nil
	for _, h := range waiting {
		h.reply.Fail()
	}
}
