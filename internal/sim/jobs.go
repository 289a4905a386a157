package sim

import (
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/jobplan"
	"github.com/opencmq/cmq/internal/delivery/transfer"
	"github.com/opencmq/cmq/internal/sim/check"
)

// In some seeds a client repeatedly starts jobs that move messages from one queue to another, while both queues are in use. The
// checker treats a moved message like a dead letter: it must be in exactly one of the two queues, once. Package jobplan decides the
// steps of a job, as in a server.

// makeMoves adds, in half of the seeds, a queue whose messages jobs move and the queue that receives them.
func (w *world) makeMoves(add func(name string) *queue) {
	s := newStream(w.cfg.Seed, "moves")
	if !s.chance(50) {
		return
	}
	from := add("attic")
	from.deadLetterQueue = add("cellar")
	from.deadLetterQueue.hasProducers, from.movedByJobs = false, true
	from.delays, from.noConsumers = s.chance(30), s.chance(70) && !w.knobs.groups
	if s.chance(30) {
		from.attrs.Rewind = time.Hour
	}
	from.envelopes = s.chance(40)
}

// beginMoving starts the clients that start and control jobs.
func (w *world) beginMoving() {
	for i, q := range w.queues {
		if q.movedByJobs {
			a := w.newActor(q, 7000+i)
			a.afterThinkTime(a.controlJob)
		}
	}
}

// controlJob starts a job, or pauses, resumes or cancels the newest job.
func (a *actor) controlJob() {
	a.counter++
	ask := &api.Job{ID: uint64(a.counter), Spec: &api.JobSpec{To: a.q.deadLetterQueue.id, Rate: pick(a.rng, []int{0, 0, 10, 50})}}
	ask.Spec.TakesRetries = true
	if a.q.hasEnvelopes() {
		ask.Spec.Filter = envelopeFilter()
	}
	if a.q.job != 0 && a.rng.chance(50) {
		ask = &api.Job{ID: a.q.job, State: pick(a.rng, []api.JobState{api.JobPaused, api.JobRunning, api.JobRunning, api.JobCancelled})}
	}
	a.ask(ask, time.Second, func(ans answer) {
		if ans.outcome == check.OK {
			a.q.job = ask.ID
			if ask.Spec != nil && ask.Spec.Filter.Unwrap {
				a.w.stats.hit("jobs that look inside envelopes")
			}
			a.w.stats.hit("jobs begun or steered")
		}
		a.afterThinkTime(a.controlJob)
	})
}

// endMoving cancels the jobs, and waits until the messages that they had selected have arrived.
func (w *world) endMoving(then func()) {
	n := 1
	done := func() {
		n--
		if n == 0 {
			then()
		}
	}
	for i, q := range w.queues {
		if !q.movedByJobs {
			continue
		}
		for _, shard := range w.survivingSite().metadata.table().QueueByID(q.id).Shards {
			n++
			w.newActor(q, 7500+i).cancelJobs(shard, done)
		}
	}
	done()
}

// cancelJobs cancels the newest job of a shard, and waits until none of its messages is in transit.
func (a *actor) cancelJobs(shard api.Shard, then func()) {
	a.call(shard.Set, api.Request{Shard: shard.ID, Call: &api.Job{}}, time.Second, func(ans answer) {
		again := func(answer) { a.w.after(100*time.Millisecond, func() { a.cancelJobs(shard, then) }) }
		switch {
		case ans.reply != nil && ans.reply.Err != nil && ans.reply.Err.Is(api.ErrUpgradePending): // the set has never had a job
			then()
			return
		case ans.outcome != check.OK:
			again(ans)
			return
		}
		switch job, _ := api.ReadPayload[api.JobStatus](ans.reply.Payload); {
		case job.ID != 0 && !job.State.Over():
			a.call(shard.Set, api.Request{Shard: shard.ID, Call: &api.Job{ID: job.ID, State: api.JobCancelled}}, time.Second, again)
		case job.Leaving > 0:
			again(ans)
		default:
			then()
		}
	})
}

// checkMoved reports whether q is the target of jobs. If so, it checks that the message has kept its id and send time, and is not
// marked as a dead letter, unless it was imported as one.
func (q *queue) checkMoved(m *api.Message) bool {
	for _, from := range q.w.queues {
		if !from.movedByJobs || from.deadLetterQueue != q {
			continue
		}
		if from.hasEnvelopes() {
			from.checkSelected(m)
		}
		imported := q.checkImported(m)
		if sent, seen := from.sendTimes[m.ID]; m.Source != nil && !imported || seen && sent != m.Enqueued.UnixMilli() &&
			!q.w.pair.excusedByFailover(from, "a send time") {
			q.w.violation("moved message", "%s: message %d came with %+v, sent at %d, and was sent at %d", q.name, m.ID, m.Source, m.Enqueued.UnixMilli(), sent)
		}
		return true
	}
	return false
}

// jobRunners runs jobs, as package dispatch does on every node.
type jobRunners struct {
	w      *world
	active map[moverKey]bool // the running shards; true if a shard was notified again while it ran
}

// notify is called by the leader's state machine when a shard has a job to run.
func (v *jobRunners) notify(p *replica, shard api.ShardID) {
	key := moverKey{p.node.id, p.node.incarnation, shardOnSet{shard, p.set}}
	if _, running := v.active[key]; running {
		v.active[key] = true
		return
	}
	v.active[key] = false
	n := p.node
	shards := func() []api.Shard {
		if q := n.knownTable().QueueByID(shard.Queue()); q != nil {
			return q.Shards
		}
		return nil
	}
	c := &jobRunner{v: v, key: key, run: jobplan.Run{Set: p.set, Shard: shard, Shards: shards}, client: n.newClient(fmt.Sprint("clerk ", key))}
	n.after(0, func() { c.runStep(c.run.Begin()) })
}

// jobRunner runs the jobs of one shard.
type jobRunner struct {
	v      *jobRunners
	key    moverKey
	run    jobplan.Run
	client *client
}

// runStep carries out the step that jobplan has chosen.
func (c *jobRunner) runStep(step jobplan.Step) {
	switch {
	case step.Done && c.v.active[c.key]:
		c.v.active[c.key] = false
		c.runStep(c.run.Begin())
	case step.Done:
		delete(c.v.active, c.key)
	case step.Find != 0:
		c.runStep(c.run.Found(transfer.Destination{FIFO: c.v.w.queueByID(step.Find).attrs.Groups.FIFO}, true))
	case step.Wait > 0:
		c.v.w.node(c.key.node).after(step.Wait, func() { c.runStep(c.run.Begin()) })
	default:
		c.client.call(step.Set, step.Request, moveTimeout, func(a answer) {
			reply, err := a.result()
			if job, ok := step.Request.Call.(*api.Job); ok && err == nil && job.Batch != nil && len(job.Batch.Ranges) > 0 {
				c.v.w.stats.hit("messages picked")
			}
			c.runStep(c.run.Answered(reply, err))
		})
	}
}
