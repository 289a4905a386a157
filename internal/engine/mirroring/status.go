package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// Status combines the replicated status of a unit with the leader's knowledge of its mirror.
func (sd *Sender) Status(unit api.ShardID) api.MirrorStatus {
	status := sd.cfg.Broker().MirrorStatus(unit)
	if s := sd.streamOf(unit); s != nil {
		status.Replicating, status.MirrorResponded, status.Seeding, status.Lag = true, s.acked != 0, s.reportsSeeding(), s.lag(sd.cfg.Now())
		status.MirrorFull = sd.mirrorFull(s)
		status.MayDegrade = s.stepInFlight || sd.cfg.Link.Standalone()
		if !s.Degraded {
			status.InSyncMillis = max(sd.cfg.Now()-s.inSyncAt, 1)
		}
	}
	return status
}

// reportsSeeding reports whether the status shows the unit as seeding: the mirror is being seeded, will need a seed, or has not yet
// caught up with a unit that has become synchronous.
func (s *stream) reportsSeeding() bool {
	return s.seeding != nil || s.seedRequest != 0 || s.needsSeed && s.lagSince != 0 || s.incomplete()
}

// awaitsReport reports whether the old site is back, and keeps a promoted unit's old state until its reconciliation
// report is complete. The unit has no mirror meanwhile. That can last for long, because the report waits for room.
func (sd *Sender) awaitsReport(s *stream) bool {
	return s != nil && s.mirrorUnreported && s.acked == 0 && sd.cfg.Link.Up()
}

// lag returns how far the mirror is behind, as far as the leader knows.
func (s *stream) lag(now int64) api.Lag {
	// No change is missing. The byte counts may still differ, because a relocated copy counts a few more bytes per message.
	if s.mirrorPosition.FailoverEpoch == s.Position.FailoverEpoch && s.mirrorPosition.Number == s.Position.Number {
		return api.Lag{Millis: s.lagMillis(now)}
	}
	less := func(a, b uint64) uint64 { return a - min(a, b) }
	return api.Lag{
		Changes:  less(s.Position.Number, s.mirrorPosition.Number),
		Messages: less(s.Position.Messages, s.mirrorPosition.Messages),
		Bytes:    less(s.Position.Bytes, s.mirrorPosition.Bytes),
		Millis:   s.lagMillis(now),
	}
}

// Stats sums up the streams of a set's leader.
type Stats struct {
	Behind        [api.NumLinkModes]api.Lag // by link mode; a degraded synchronous unit counts as synchronous
	BufferedBytes int                       // changes held in memory
	Active        int                       // units that are active here
	Degraded      int                       // synchronous units that acknowledge writes without their mirrors
	Stalled       int                       // synchronous units that refuse sends because their mirrors do not answer, or are full
	MirrorFull    int                       // units whose mirrors refuse messages, because their disks are full
	Seeding       int
	HandingOver   int // units that were handed over and whose mirrors are not known to have taken over
	Unreported    int // demoted units that wait for their reconciliation report

	AwaitingReport int // promoted units whose mirrors are such demoted units
}

// Progress is the part of Stats that the leases and the reconciliation ask for every few seconds.
type Progress struct {
	Behind     api.Lag // of both link modes
	Unreported int
}

// Progress costs nothing for the units whose mirrors are up to date. The result is zero unless the replica leads.
func (sd *Sender) Progress() (p Progress) {
	if sd.leadership == nil {
		return p
	}
	for _, s := range sd.leadership.unsettled {
		p.Behind = p.Behind.Plus(s.lag(sd.cfg.Now()))
	}
	p.Unreported = sd.cfg.Broker().Unreported()
	return p
}

// uneventful reports whether the stream counts in Stats only as active, and perhaps as stalled while the link is down. That lasts at
// least until the next updateStream or checkStream.
func (s *stream) uneventful() bool {
	return s.serves() && s.settled() && !s.hasDataToSend() && !s.reportsSeeding() && s.lag(0) == api.Lag{}
}

// Stats sums up the streams of this replica. The result is zero unless the replica leads. It costs nothing for idle units.
func (sd *Sender) Stats() (sum Stats) {
	if sd.leadership == nil {
		return sum
	}
	count := func(n *int, holds bool) {
		if holds {
			*n++
		}
	}
	l := sd.leadership
	visited := l.watched
	l.watched = make(map[api.ShardID]*stream) // a map that is emptied stays slow to visit
	sum.Active = len(l.streams)
	sum.BufferedBytes = l.queues[api.AsyncMode].bufferedBytes + l.queues[api.SyncMode].bufferedBytes
	for unit := range visited {
		s := l.streams[unit]
		if s == nil {
			continue
		}
		delete(l.needLink, unit)
		if s.uneventful() && !sd.awaitsReport(s) {
			if !s.Degraded && s.mustWait() {
				l.needLink[unit] = true
			}
			continue
		}
		l.watched[unit] = s
		if !s.serves() {
			sum.Active--
		}
		mode := api.AsyncMode
		if s.Mode != api.SiteAsync {
			mode = api.SyncMode
		}
		sum.Behind[mode] = sum.Behind[mode].Plus(s.lag(sd.cfg.Now()))
		count(&sum.HandingOver, s.Role == broker.Standby)
		count(&sum.Degraded, s.Degraded && mode == api.SyncMode)
		count(&sum.Stalled, sd.stalled(s))
		count(&sum.MirrorFull, sd.mirrorFull(s))
		count(&sum.Seeding, s.reportsSeeding())
		count(&sum.AwaitingReport, sd.awaitsReport(s))
	}
	if !sd.cfg.Link.Up() && !sd.cfg.Link.Standalone() {
		sum.Stalled += len(l.needLink)
	}
	sum.Unreported = sd.cfg.Broker().Unreported()
	return sum
}
