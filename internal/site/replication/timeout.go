package replication

import (
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// maxReplicateWait is how long the acks wait for a set that is still storing earlier requests. It bounds the time for
// which a burst of one queue delays the changes of other queues.
const maxReplicateWait = 3 * replicateTimeout

// startReplicate is an inbound.Start that cancels the call once its set has answered no call for replicateTimeout.
// Cancelling a call that only waits behind others would make the other site send its changes over a full link again.
func (r *Replicator) startReplicate(id api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	c := &replicateCall{clock: r.node.Clock, answers: &r.answers, set: id, startedAt: r.node.Clock.Mono()}
	c.pending = r.sets.StartHere(id, req, func(reply *api.Reply, err error) {
		c.end()
		if err == nil {
			r.answers.note(id, c.clock.Mono())
		}
		done(reply, err)
	})
	c.checkAfter(replicateTimeout)
	return c.pending
}

// answerTimes records when each set last answered a replication request of this node.
type answerTimes struct{ bySet sync.Map }

func (a *answerTimes) note(id api.SetID, now time.Duration) { a.bySet.Store(id, now) }

func (a *answerTimes) latest(id api.SetID) time.Duration {
	value, _ := a.bySet.Load(id)
	at, _ := value.(time.Duration)
	return at
}

// replicateCall is the timeout of one call.
type replicateCall struct {
	clock     clock.Clock
	answers   *answerTimes
	set       api.SetID
	startedAt time.Duration
	pending   api.Pending

	mu    sync.Mutex
	timer clock.Timer
	ended bool
}

func (c *replicateCall) checkAfter(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended {
		c.timer = c.clock.AfterFunc(d, c.check)
	}
}

func (c *replicateCall) check() {
	deadline := min(c.answers.latest(c.set)+replicateTimeout, c.startedAt+maxReplicateWait)
	if left := deadline - c.clock.Mono(); left > 0 {
		c.checkAfter(left)
		return
	}
	c.pending.Cancel()
}

func (c *replicateCall) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	if c.timer != nil {
		c.timer.Stop()
	}
}
