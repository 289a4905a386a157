package push

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// After a change of leader, the former leader finishes its attempts while the new one begins to deliver. If the
// subscription's settings fix its concurrency, the new worker counts those attempts against it.

// elsewhereInterval is how often a worker asks whether the attempts on other nodes have ended.
const elsewhereInterval = 100 * time.Millisecond

// Unfinished returns the attempts in flight that the closed workers of a subscription have left.
func (d *Dispatcher) Unfinished(shard api.ShardID) (attempts int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.finishing[shard] {
		attempts += c.runners.inFlight()
	}
	return attempts
}

// closeLocked closes a worker, and keeps it for Unfinished until its last attempt has ended.
func (d *Dispatcher) closeLocked(shard api.ShardID, c *worker) {
	c.close()
	delete(d.byShard, shard)
	d.finishing[shard] = append(d.finishing[shard], c)
	d.attempts.Go(func() {
		c.running.Wait()
		d.mu.Lock()
		defer d.mu.Unlock()
		d.finishing[shard] = slices.DeleteFunc(d.finishing[shard], func(o *worker) bool { return o == c })
		if len(d.finishing[shard]) == 0 {
			delete(d.finishing, shard)
		}
	})
}

// countElsewhere tells the scheduler how many attempts other nodes have in flight. It returns when to ask again, or the
// zero time if there is no need.
func (c *worker) countElsewhere(shard api.ShardID) (again time.Time) {
	c.mu.Lock()
	fixed := c.scheduler.FixedConcurrency()
	c.mu.Unlock()
	attempts := 0
	if fixed && c.d.cfg.AttemptsElsewhere != nil {
		attempts = c.d.cfg.AttemptsElsewhere(c.ctx, c.set, shard)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scheduler.SetAttemptsElsewhere(attempts)
	if attempts == 0 {
		return time.Time{}
	}
	return clock.Instant(c.d.cfg.Clock).Add(elsewhereInterval)
}
