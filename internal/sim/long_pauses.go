package sim

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/sim/check"
)

// In some seeds, the queues and push subscriptions with a short retention or time to live are paused most of the time,
// and from the end of the faults until the drain. Many of their messages are then too young to expire during the whole
// run, so the checker demands them (check/ages.go).

const (
	// shortLifetime is the longest retention or time to live that ends within a run.
	shortLifetime = 5 * time.Second
	// pausePoll is how often an operator repeats an unacknowledged pause, or looks at the feature level.
	pausePoll = 200 * time.Millisecond
)

// longPauser is the operator of such a queue or subscription.
type longPauser struct {
	*actor
	limit time.Duration // the retention or time to live
	event string        // what the statistics call a pause that is longer than limit

	resumes int           // identifies the present pause
	since   time.Duration // when the present pause was acknowledged with check.Op.StopsAges; 0: not yet
}

// pausesLong chooses whether a queue with a short lifetime has such an operator.
func pausesLong(seed uint64, name string) bool {
	return newStream(seed, "long pauses of "+name).chance(50)
}

// beginLongPauses starts these operators.
func (w *world) beginLongPauses() {
	if w.knobs.operations {
		return
	}
	w.longPausers = map[*queue]*longPauser{}
	for i, q := range w.queues {
		limit, name := q.attrs.MsgRetention, "retention"
		if q.attrs.DeadLetter.LimitsAge() {
			limit, name = q.attrs.DeadLetter.MaxTimeToLive, "time to live"
		}
		if limit > shortLifetime || !pausesLong(w.cfg.Seed, q.name) {
			continue
		}
		p := &longPauser{actor: w.newActor(q, 7500+i), limit: limit, event: "queues paused beyond their " + name}
		if q.push != nil {
			p.event = "subscriptions paused beyond their " + name
		}
		w.longPausers[q] = p
		w.after(p.rng.between(0, time.Second), p.pause)
	}
}

// hasLongPauses reports whether only its longPauser may pause and resume the queue.
func (q *queue) hasLongPauses() bool { return q.w.longPausers[q] != nil }

func (p *longPauser) pause() {
	p.change(true)
	p.confirm(p.resumes)
	p.w.after(p.rng.between(p.limit/10, 2*p.limit), func() {
		if p.w.phase == loading {
			p.resume()
			p.w.after(p.rng.between(0, p.limit/4), p.pause)
		}
	})
}

// confirm repeats the request until the pause is acknowledged at a level at which it stops ages.
func (p *longPauser) confirm(resumes int) {
	again := func() { p.w.after(pausePoll, func() { p.confirm(resumes) }) }
	switch {
	case resumes != p.resumes:
	case !p.w.recordsAges():
		again()
	default:
		p.change(true) // a subscription's shard was not told at level 9
		p.announcePause(func(op *check.Op) {
			if op.Outcome != check.OK {
				again()
			} else if resumes == p.resumes {
				p.since = op.Return
			}
		})
	}
}

func (p *longPauser) resume() {
	if p.since != 0 && p.w.now-p.since > p.limit {
		p.w.stats.hit(p.event)
	}
	p.resumes++
	p.since = 0
	p.change(false)
}

// change changes the metadata. The shards learn of that through its tasks.
func (p *longPauser) change(paused bool) {
	if o := p.q.push; o != nil {
		sub := *o.sub
		sub.Push.Paused = paused
		o.sub = &sub
		p.w.updatePushersSoon(p.rng)
		paused = sub.PauseStopsRetention(p.w.sharedLevel())
	}
	switch {
	case !paused:
		p.resumeQueue()
	case !p.q.attrs.Paused:
		p.invoke(&check.Op{Kind: check.PauseQueue}) // it is not acknowledged
		p.setPaused(true)
	}
}

// endLongPauses resumes the queues, and calls then when all shards know of that.
func (w *world) endLongPauses(then func()) {
	for _, q := range w.queues {
		if p := w.longPausers[q]; p != nil {
			p.resume()
		}
	}
	var await func()
	await = func() {
		if len(w.longPausers) > 0 && w.unfinished() != "" {
			w.after(20*time.Millisecond, await)
			return
		}
		then()
	}
	await()
}

// recordsAges reports whether all sets must apply the rules of api.FeatureRecordedAges.
func (w *world) recordsAges() bool {
	for _, id := range w.setIDs() {
		if api.SharedLevel(w.oracle.sets[id].level) < api.FeatureRecordedAges {
			return false
		}
	}
	return w.sharedLevel() >= api.FeatureRecordedAges
}

// pauseShardOf pauses or resumes the shard of a push subscription, if that is not as the subscription says.
func (w *world) pauseShardOf(q *queue) {
	a := w.newActor(q, 7490)
	switch {
	case !q.push.sub.PauseStopsRetention(w.sharedLevel()):
		a.resumeQueue()
	case !q.attrs.Paused:
		a.setPaused(true)
		a.announcePause(func(*check.Op) {})
	}
}

// spec returns the newest settings of the shards of a queue or push subscription.
func (q *queue) spec() *api.SetShard {
	table := q.w.metadata.table()
	if q.push == nil {
		return &api.SetShard{Version: q.version, Attributes: table.QueueByID(q.id).Attributes.ShardAttributes}
	}
	t, s := q.w.subscription(q.shard)
	spec := s.shard(t, table.SubscriptionByShard(q.shard).Version)
	spec.Attributes.Site = table.TopicByID(t.id).Site
	return (*api.SetShard)(spec)
}
