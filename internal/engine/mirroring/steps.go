package mirroring

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// nextStep returns the step that the leader must log for a unit on its own initiative, if there is one. The cases are in order of
// priority.
func (sd *Sender) nextStep(s *stream) (step api.MirrorControl, wanted bool) {
	age := s.lagMillis(sd.cfg.Now())
	switch {
	case s.superseded > s.Position.FailoverEpoch:
		// The other site has promoted its mirror.
		return api.MirrorControl{Step: api.MirrorDemote, SwitchID: s.superseded}, true
	case s.handoverComplete():
		// Record that the mirror has taken over, which ends the stream.
		return api.MirrorControl{Step: api.MirrorDropForkPoint, Position: s.Position}, true
	case !s.serves():
		return step, false
	case s.acked != 0 && (s.HasForkPoint || s.WaitEndedAt != 0 && s.acked >= s.WaitEndedAt):
		// The mirror is in the current failover epoch, so the fork point can go; or it knows that the unit has left the wait policy.
		return api.MirrorControl{Step: api.MirrorDropForkPoint, Position: api.ReplicationPosition{FailoverEpoch: s.Position.FailoverEpoch, Number: s.acked}}, true
	case !s.Degraded && len(s.heldReplies) > 0 && sd.cfg.Link.Standalone():
		// The operator has declared this site standalone, which overrides the wait policy.
		step.Step = api.MirrorForceDegrade
	case !s.Degraded && !s.mustWait() && (s.Mode == api.SiteAsync || age >= degradeAfter):
		// The unit has become asynchronous, or its policy lets it degrade after this lag.
		step.Step = api.MirrorDegrade
	case s.Degraded && s.Mode != api.SiteAsync && sd.nearlyCaughtUp(s) && !sd.cfg.Link.Standalone():
		// The mirror is close enough for replies to wait for it again. It may still miss some changes: see incomplete.
		step.Step = api.MirrorInSync
	case s.LagSince == 0 && age >= noteLagAfter:
		// Record the lag for later leaders. The next case clears the record.
		step = api.MirrorControl{Step: api.MirrorRecordLag, Position: s.mirrorPosition, OldestMissing: s.lagSince}
	case s.LagSince != 0 && sd.nearlyCaughtUp(s):
		step.Step = api.MirrorRecordLag
	}
	return step, step.Step != 0
}

// logStep proposes a step. If the proposal fails, the periodic check finds that the step is still needed and proposes it again.
func (sd *Sender) logStep(s *stream, step api.MirrorControl) {
	s.stepInFlight = true
	sd.cfg.Propose(s.Unit, &step, func(refusal *api.Error, err error) {
		s.stepInFlight = false
		if err == nil && refusal == nil && step.Step == api.MirrorDegrade && s.Degraded && s.Mode != api.SiteAsync {
			sd.warnDegraded(s.Unit)
		}
	})
}

func (sd *Sender) warnDegraded(unit api.ShardID) {
	sd.cfg.Logger.Warn("the other site does not answer: a synchronous queue or topic is now degraded, "+
		"and acknowledges writes without its mirror, as its policy allows", "set", sd.cfg.Set, "name", sd.cfg.QueueName(unit.Queue()))
}

// nearlyCaughtUp reports whether the mirror is reachable, needs no seed and lags by at most maxNearLag.
func (sd *Sender) nearlyCaughtUp(s *stream) bool {
	return s.acked != 0 && s.seeding == nil && s.seedRequest == command.PurposeProbe && s.lagMillis(sd.cfg.Now()) <= maxNearLag && sd.cfg.Link.Up()
}

// RefusesHandover reports whether a unit must not be handed over to its mirror now, because the mirror has not nearly caught up or
// the unit is fenced. Neither site serves the unit from the handover until the mirror has applied it, so this check keeps the gap
// short. A repeated or late handover is not refused, because the broker ignores it.
func (sd *Sender) RefusesHandover(unit api.ShardID, id api.SwitchID) bool {
	s := sd.streamOf(unit)
	if s == nil || s.Role != broker.Active || id <= sd.cfg.Broker().MirrorStatus(s.Unit).LastSwitch {
		return false
	}
	return !sd.nearlyCaughtUp(s) || sd.Fenced(&s.Mirror)
}
