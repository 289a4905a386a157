package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
)

// The source of a transfer forgets its messages when the target has answered. If the source is in sync, its mirror forgets them too.
// So the target must not answer before its own mirror has the messages, or a failover would find them at neither unit.
//
// A source with the policy "go-on" must keep delivering during an outage. The target may then answer early, but only after the source
// has logged that it is degraded. The state of the link alone is no reason: it may return before the source has noticed the outage.
// A target whose mirror is full, or waits for the reconciliation report, has an outage too.

// sourceWaits reports whether transferred messages must be at both sites before their source may forget them. The source's mode may
// change while a reply is held, so it is read each time.
func (sd *Sender) sourceWaits(n *RequiredChange) bool {
	if n.source == 0 || sd.cfg.Link.Standalone() {
		return false
	}
	if mode := sd.cfg.Link.ModeOf(n.source); mode != api.SiteDegrade {
		return mode == api.SiteWait
	}
	return !sd.inOutage(sd.streamOf(n.unit)) || !unprotected(n.sourceStatus)
}

// inOutage reports whether a stream's messages cannot get to its mirror now.
func (sd *Sender) inOutage(s *stream) bool { return !sd.cfg.Link.Up() || sd.mirrorRefuses(s) }

// mirrorRefuses reports whether a mirror answers, but takes no messages.
func (sd *Sender) mirrorRefuses(s *stream) bool { return sd.mirrorFull(s) || sd.awaitsReport(s) }

// unprotected reports whether a unit is known to promise nothing about its mirror.
func unprotected(unit *api.MirrorStatus) bool {
	return unit != nil && (unit.Role == api.MirrorActive && unit.Degraded || unit.Role == api.MirrorNone && !unit.Moving)
}

// askSource is called whenever a reply is held. If the reply waits only because its source may be in sync, and there is an outage,
// it asks the source for its status. After degradeAfter without an ack it tells the source to degrade. The source may have nothing to
// replicate, and would then never do so by itself.
func (sd *Sender) askSource(s *stream, n *RequiredChange) {
	if n.source == 0 || n.asking || !s.Degraded || !sd.inOutage(s) || sd.cfg.Link.ModeOf(n.source) != api.SiteDegrade {
		return
	}
	step := api.MirrorGetStatus
	silence := sd.cfg.Now() - max(s.lagSince, sd.leadership.lastResponse)
	refused := sd.mirrorRefuses(s)
	if refused {
		silence = s.lagMillis(sd.cfg.Now())
	}
	if known := n.sourceStatus; known != nil && !known.WaitsForMirror && silence >= degradeAfter {
		step = api.MirrorDegrade
	}
	n.asking = true
	sd.cfg.Link.ControlSource(n.source, step, func(status *api.MirrorStatus) {
		n.asking, n.sourceStatus = false, status
		// Beside a mirror that refuses, a source whose own mirror keeps up degrades again for each transfer.
		if step == api.MirrorDegrade && status != nil && status.Degraded && !refused {
			sd.warnDegraded(status.PlacementUnit)
		}
		if unprotected(status) && sd.streamOf(s.Unit) == s { // otherwise the periodic check asks again
			sd.releaseReplies(s)
		}
	})
}

// RefusesDegrade reports whether a unit must keep waiting for its mirror, although the target of a transfer asks it to degrade.
func (sd *Sender) RefusesDegrade(unit api.ShardID) bool {
	s := sd.streamOf(unit)
	return s != nil && s.mustWait()
}
