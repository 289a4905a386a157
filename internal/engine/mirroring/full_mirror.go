package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// A mirror whose disks are full refuses a change with messages, and so gets no later change either. Only a seed can bring
// it the deletes that free its space, once the refused messages are gone here. So consumers must not wait for it.
//
// A consumer's reply then needs no ack of its change, but only an answer which shows that the mirror was still not promoted
// after that change. The unit therefore still acknowledges nothing without the other site, on which a failover without a
// witness relies. The price is that a failover undoes these changes.

// probeGeneration is the generation of no stream, so the ack of such a probe does not decide what is sent next.
const probeGeneration = -1

// MirrorFull reports whether a unit's mirror refuses its messages because the other site's disks are full. The unit's
// consumers may then continue, although the mirror lacks their changes.
func (sd *Sender) MirrorFull(unit api.ShardID) bool { return sd.mirrorFull(sd.streamOf(unit)) }

func (sd *Sender) mirrorFull(s *stream) bool { return s != nil && s.refusedAsFull && sd.cfg.Link.Up() }

// RequiredOfConsumer is Required for an operation that only hands out, returns or deletes messages.
func (sd *Sender) RequiredOfConsumer(shard api.ShardID) []RequiredChange {
	list := sd.Required(shard, 0)
	for i := range list {
		list[i].consumer = true
	}
	return list
}

// passesFullMirror reports whether a required change is met without an ack.
func (sd *Sender) passesFullMirror(s *stream, n *RequiredChange) bool {
	return n.consumer && sd.mirrorFull(s) && s.standbyAt >= n.number
}

// AwaitsEndOfWait reports whether an operator has ended the wait policy of a unit whose mirror is on this set, and
// the mirror does not have that change yet. The active unit waits until it has (see mustWait), so such a mirror takes
// messages beyond the hard threshold. It is in sync, and therefore lacks only the messages that were in flight when it
// became full.
func (sd *Sender) AwaitsEndOfWait(unit api.ShardID) bool {
	t, _ := sd.cfg.Broker().Mirror(unit)
	inSync := t.Role == broker.Standby && t.Mode == api.SiteWait && !t.Degraded
	return inSync && sd.cfg.Link.ModeOf(unit) != api.SiteWait
}

// recordFullness notes what an ack in the unit's failover epoch, or an earlier one, says about the mirror's disks and role.
// A full mirror answers a batch without messages normally, so that alone says nothing about its disks.
func (s *stream) recordFullness(p *sentBatch, r *command.Ack) {
	switch r.State {
	case command.AckFull:
		if s.acked < p.newest { // otherwise a later answer has overtaken this one
			s.refusedAsFull = true
			s.refusedAt = p.newest
		}
	case command.AckReplicating, command.AckNeedsSeed:
		caughtUp := r.Position.FailoverEpoch == s.Position.FailoverEpoch && r.Position.Number >= s.refusedAt
		if p.hasMessages || caughtUp {
			s.refusedAsFull = false
		}
	default:
		s.refusedAsFull = false
		return
	}
	s.standbyAt = max(s.standbyAt, p.newest)
}

// maybeProbeFullMirror asks a full mirror for its role if a consumer's reply needs that. The stream itself is mostly
// backing off then. Its next attempt also brings an answer, so a probe is not repeated, and can be left out.
func (sd *Sender) maybeProbeFullMirror(s *stream, n *RequiredChange) {
	busy := sd.leadership.queues[api.SyncMode].smallInFlight >= maxSmallInFlight[api.SyncMode]/2
	if !n.consumer || !sd.mirrorFull(s) || s.probedAt >= n.number || busy {
		return
	}
	s.probedAt = s.Position.Number
	probe := command.ChangeBatch{Unit: s.Unit, SenderClock: sd.cfg.Broker().SenderClock(s.Unit, sd.cfg.Now())}
	sd.dispatch(api.SyncMode, &replicationRequest{
		changeBatches: command.ReplicationRequest{probe},
		sentBatches:   []sentBatch{{stream: s, generation: probeGeneration, newest: s.Position.Number}},
		limit:         sd.cfg.RequestBytes,
	})
}
