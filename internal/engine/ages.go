package engine

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// This file has the leader's part of the times that do not count towards a message's age:
//
//	                                      retention   time to live   retries   rewind window
//	downtime                              stops       runs           run       runs
//	a pause, or a wait behind a replay    stops       stops          stop      runs
//	a failure or a redrive                restarts    runs           restart   runs
//
// Downtime counts for the time to live, because that moves a message instead of deleting it. Everything counts for the
// rewind window, because a rewind names a point in time.

// maybeRecordAges makes a shard record ages before a call, if it is a subscription, is paused, or is about to be.
func (e *expiry) maybeRecordAges(s *shard, call api.Call) {
	change, isChange := call.(*api.SetShard)
	if (s.agesChecked && !isChange) || e.sharedLevel() < api.FeatureRecordedAges || !e.b.Serves(s.id) {
		return
	}
	s.agesChecked = true
	needed := e.b.Subscriber(s.id) != nil || e.b.Paused(s.id) || (isChange && change.Attributes.Paused)
	if needed && !e.b.RecordsAges(s.id) {
		e.builder.Add(command.Op{Shard: s.id, Call: &command.Expire{RecordAges: true}})
	}
}

// lifetime has the times since the send, in milliseconds, at which messages now reach the limits of their shard.
type lifetime struct {
	retention  int64
	timeToLive int64 // math.MaxInt64: there is no such limit
	changes    int64 // the shard's time at which one of the two may become shorter
}

// lifetimesOf returns the lifetime of the copies of a shard's replays, and that of its other messages.
func (e *expiry) lifetimesOf(id api.ShardID, a *api.ShardAttributes) (ofCopies, ofOthers lifetime) {
	var downtimes broker.Downtimes
	if !e.cfg.NoDowntime {
		downtimes = e.b.DowntimesOf(id, e.now)
	}
	now := e.timeOf(id)
	with := func(stops queue.Stops) lifetime {
		since, changes := downtimes.And(stops).Since(now, a.MaxLifetime().Milliseconds())
		l := lifetime{retention: now - since, timeToLive: math.MaxInt64, changes: changes}
		if a.DeadLetter.LimitsAge() {
			since, changes = broker.Downtimes(stops).Since(now, a.DeadLetter.MaxTimeToLive.Milliseconds())
			l.timeToLive = now - since
			l.changes = min(l.changes, changes)
		}
		return l
	}
	stopsOfCopies, stopsOfOthers := e.b.Stops(id, e.now)
	return with(stopsOfCopies), with(stopsOfOthers)
}

// restartsRetention reports whether the watermarks of a shard get command.Expire.FailedBefore. A node's metadata can be
// older than the shard's state, and that must not expire the failed messages.
func (e *expiry) restartsRetention(id api.ShardID) bool {
	return e.b.Subscriber(id) != nil && (e.b.RecordsAges(id) || e.sharedLevel() >= api.FeatureRecordedAges)
}

// checkRestarts is for a new low watermark of a subscription's lane. If all messages below it stay, it resets
// mark.Low to the current watermark, so that it is not logged again and again. It returns up to where waiting messages
// expire.
func (e *expiry) checkRestarts(p *ageScan, l *broker.LaneInfo, mark *command.LaneWatermarks) (reach uint64) {
	restarts := e.b.RestartsBelow(p.shard, l.Lane, mark.Low, p.failedBefore)
	p.hasRestarts = p.hasRestarts || restarts.Any
	mayFail := !restarts.Unchanged && l.Needed < mark.Low
	if mayFail || restarts.Reach < mark.Low { // the operation may add restarts, and a redriven message may leave
		p.next = min(p.next, p.now+recheckDelay)
	}
	if restarts.Earliest != math.MaxInt64 {
		p.next = min(p.next, p.now+restarts.Earliest-p.failedBefore)
	}
	if restarts.Unchanged {
		mark.Low = l.Low
	}
	return min(mark.Low, restarts.Reach)
}

// ageOrigin has what the age of a subscription's delivery depends on, besides its send time.
type ageOrigin struct {
	restarted int64 // 0: the age counts from the send time
	stops     queue.Stops
	blocked   bool // it is a copy that has waited behind its group, which must not use up its retries
}

// ageOrigins returns Result.ages for the deliveries of a subscription.
func (m *Machine) ageOrigins(id api.ShardID, deliveries []broker.Delivery) (origins []ageOrigin) {
	if !m.b.Has(id) { // a later operation of the same entry has removed the shard
		return nil
	}
	ofCopies, ofOthers := m.b.Stops(id, m.now)
	replayed := m.b.HasReplayed(id)
	for i := range deliveries {
		d := &deliveries[i]
		origin := ageOrigin{stops: ofOthers}
		origin.restarted = min(m.b.RestartedAt(id, command.LaneSeq{Lane: d.Lane, Seq: d.Seq}), d.First)
		if replayed {
			l, _ := m.b.Lane(id, d.Lane)
			if l.Copies {
				origin.stops = ofCopies
			}
			origin.blocked = l.BlockedCopies
		}
		if origin.restarted == 0 && len(origin.stops) == 0 && !origin.blocked {
			continue
		}
		if origins == nil {
			origins = make([]ageOrigin, len(deliveries))
		}
		origins[i] = origin
	}
	return origins
}

// setAge completes the times of a subscription's delivery, which was stored at the shard's time sent. The pusher and
// the agents take their distances from Enqueued as ages, which decide how long they retry. So these distances leave out
// a correction of the wall clock, and a copy's time in the history.
func (r *Result) setAge(i int, sent int64, replayed bool) {
	var origin ageOrigin
	if r.ages != nil {
		origin = r.ages[i]
	}
	out := &r.Reply.Messages[i]
	if origin.blocked {
		sent = out.Receipt.First
	}
	lockEnd := out.NextVisible.UnixMilli()
	counted := origin.stops.Age(max(sent, origin.restarted), lockEnd)
	out.Uncounted = time.Duration(lockEnd-sent-counted) * time.Millisecond
	out.NextVisible = out.Enqueued.Add(out.NextVisible.Sub(at(sent)))
	if replayed {
		out.FirstDequeue = out.Enqueued.Add(out.FirstDequeue.Sub(at(r.displayClock.At(sent))))
	}
}
