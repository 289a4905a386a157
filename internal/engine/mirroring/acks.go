package mirroring

import (
	"errors"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// maxStreamBackoff is the longest backoff, in milliseconds, of a stream whose mirror accepts nothing.
const maxStreamBackoff = 400

// maxRefusalTime is the lag, in milliseconds, at which a stream stops resending changes that the mirror refuses, and falls back to
// seeding. The mirror's disks may be full. The deletes that would free space then wait behind a refused send, whereas a seed brings
// their effect without that send.
const maxRefusalTime = 30_000

var errAckCount = errors.New("the other site did not acknowledge all change batches of the request")

// readAcks decodes the response to a replication request of n change batches. There must be one ack per batch.
func readAcks(answer []byte, err error, n int) (command.Acks, error) {
	if err != nil {
		return nil, err
	}
	list, err := command.ReadAcks(answer)
	if err == nil && len(list) != n {
		err = errAckCount
	}
	return list, err
}

// onResponse handles the response to a replication request, or its failure. After a failure the leader cannot know what arrived, so
// the streams resend, and the mirrors skip duplicates.
func (sd *Sender) onResponse(l *modeQueue, sentBatches []sentBatch, answer []byte, err error) {
	list, err := readAcks(answer, err, len(sentBatches))
	if err == nil {
		sd.leadership.lastResponse = sd.cfg.Now()
	}
	switch {
	case l.backoff.until > sd.cfg.Now(): // the request was sent before the failure that started this backoff, so it says nothing about the link now
	case err == nil:
		l.backoff = retryPause{}
	default:
		sd.cfg.Logger.Debug("a replication request to the other site has failed", "set", sd.cfg.Set, "err", err)
		l.backoff.begin(sd.cfg.Now(), maxLinkBackoff)
	}
	for i := range sentBatches {
		p, s := &sentBatches[i], sentBatches[i].stream
		switch {
		case sd.streamOf(s.Unit) != s:
			continue
		case err == nil:
			l.window.limitEntries(list[i].EntryLimit)
			sd.handleAck(p, &list[i])
		default:
			s.refusedAsFull = false
			if p.generation == s.generation {
				s.resend()
			}
		}
		sd.checkStream(s)
		if s.handoverComplete() && len(s.heldReplies) == 0 {
			sd.leadership.remove(s)
		}
	}
}

// resend restarts the stream at its oldest buffered change.
func (s *stream) resend() {
	if len(s.unacked) > 0 {
		s.restart(s.unacked[0].Position.Number - 1)
	} else {
		s.restart(s.Position.Number)
	}
}

// handleAck handles the mirror's ack for one change batch.
func (sd *Sender) handleAck(p *sentBatch, r *command.Ack) {
	s := p.stream
	if s.acked != 0 && (r.Position.FailoverEpoch != s.Position.FailoverEpoch || r.Position.Number < s.acked) {
		sd.leadership.probeAll = true
	}
	// The other site has promoted the mirror. Fence the unit at once; nextStep logs the demotion.
	if r.Position.FailoverEpoch > s.Position.FailoverEpoch {
		s.superseded = max(s.superseded, r.Position.FailoverEpoch)
		sd.failHeldReplies(s)
		return
	}
	if s.mirrorIsAhead(r.Position) {
		s.unchecked = true
		sd.reportRollback(s, r.Position)
	}
	// An ack does not count if the mirror is ahead, if it is active in the same failover epoch as this active unit, if its site
	// could not process the batch, or if it is demoted and its reconciliation report is not complete. In these cases the stream
	// backs off and tries again, and does not ask for a seed.
	ahead := s.mirrorIsAhead(r.Position) || s.serves() && r.Position.FailoverEpoch == s.Position.FailoverEpoch && r.State == command.AckActive
	full := r.State == command.AckFull
	useful := !ahead && !full && r.State != command.AckUnknown && r.State != command.AckUnreported
	if !ahead {
		s.recordFullness(p, r)
	}
	s.mirrorUnreported = r.State == command.AckUnreported
	if s.mirrorUnreported {
		sd.leadership.watched[s.Unit] = s
		sd.cfg.OnUnreported()
	}
	if useful {
		s.unchecked = false
		sd.recordAck(s, r)
	}
	switch {
	case p.generation != s.generation:
	case useful && sd.advanceStream(p, r):
		// In the other cases the mirror has not accepted any data yet.
		accepted := p.purpose == command.PurposeSeed || (s.seedRequest == command.PurposeProbe && s.seeding == nil)
		if accepted && !s.refusedAsFull {
			s.backoff = retryPause{}
		}
	default:
		if s.lagMillis(sd.cfg.Now()) >= maxRefusalTime {
			sd.dropChanges(s)
		}
		s.resend()
		s.backoff.begin(sd.cfg.Now(), maxStreamBackoff)
	}
}

// mirrorIsAhead reports whether a mirror at this position has changes that this leader never had. See stream.maxSent.
func (s *stream) mirrorIsAhead(mirror api.ReplicationPosition) bool {
	return s.serves() && mirror.FailoverEpoch == s.Position.FailoverEpoch && mirror.Number > s.maxSent
}

// reportRollback tells the link that this set has lost changes. It first confirms its leadership with a linearizable read, because a
// deposed leader also sees a mirror that is ahead: the newer leader has sent it changes.
func (sd *Sender) reportRollback(s *stream, mirror api.ReplicationPosition) {
	sd.cfg.Read(func(err error) {
		if err == nil && sd.streamOf(s.Unit) == s && s.mirrorIsAhead(mirror) {
			sd.cfg.Link.ReportRollback(s.Unit)
		}
	})
}

// recordAck records the position that the mirror has reported, and discards the buffered changes up to it. A position in another
// failover epoch acknowledges nothing. This function never lowers acked; advanceStream does that if the mirror has really gone back.
func (sd *Sender) recordAck(s *stream, r *command.Ack) {
	if r.Position.FailoverEpoch != s.Position.FailoverEpoch || r.Position.Number == 0 {
		if s.acked == 0 {
			s.mirrorPosition = r.Position
		}
		if s.lagSince == 0 {
			s.lagSince = sd.cfg.Now()
		}
		return
	}
	if r.Position.Number < s.acked {
		return
	}
	s.acked, s.mirrorPosition = min(r.Position.Number, s.Position.Number), r.Position
	s.sent = max(s.sent, s.acked)
	// The seed is complete once the mirror has installed its state.
	if z := s.seeding; z != nil && s.acked >= z.mark.Number && r.State != command.AckNeedsSeed {
		s.seeding, s.failed, s.lagSince = nil, nil, z.at
		if z.overtaken {
			s.sent = s.acked
		}
	}
	sd.trim(s)
	switch {
	case s.acked == s.Position.Number:
		s.lagSince = 0
	case len(s.unacked) > 0 && s.unacked[0].Position.Number == s.acked+1:
		s.lagSince = s.unacked[0].at
	case s.lagSince == 0:
		s.lagSince = sd.cfg.Now()
	}
}

// advanceStream decides what the stream sends next after an ack of the current generation. It returns false if the stream must back
// off and restart.
func (sd *Sender) advanceStream(p *sentBatch, r *command.Ack) bool {
	s := p.stream
	replicating := r.Position.FailoverEpoch == s.Position.FailoverEpoch && (r.State == command.AckReplicating || r.State == command.AckActive)
	switch {
	case p.purpose.BeginsSeed() || p.purpose == command.PurposeListRanges:
		return sd.addPage(p, r)
	case p.purpose == command.PurposeSeed:
		return s.seeding == nil || sd.onSeedAck(s, p.last, r)
	case s.seeding != nil: // the ack is for a probe from before the seed or for changes that overtook it; only the seed's own acks decide
		s.seeding.overtaken = s.seeding.overtaken || p.purpose == command.PurposeReplicate
	case !replicating:
		// The mirror has no state to which the changes could be applied: request a seed.
		s.restart(s.sent)
		s.acked, s.seedRequest = 0, command.PurposeBeginSeed
	case r.Position.Number < p.last && p.purpose == command.PurposeReplicate && s.refusedAsFull:
		// This ack may have overtaken the refusal of an earlier batch. After a restart, that refusal would cause no backoff.
		return false
	case r.Position.Number < p.last: // batches were lost or reordered, or the mirror has lost changes
		s.restart(r.Position.Number)
		s.acked, s.probeDue = r.Position.Number, false
	}
	return true
}
