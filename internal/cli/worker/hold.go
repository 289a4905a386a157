package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/delivery/triage"
)

const choreInterval = 250 * time.Millisecond

// hold passes messages to the triage, which releases them later. It returns the others, whose receives count: their locks
// have ended, or the handler has set their timeouts itself.
func (d *dispatcher) hold(messages []message, cause error) (others []message) {
	var err error
	d.settle("held", handlesOf(messages), func(ctx context.Context, handles []string) error {
		err = d.q.BatchHold(ctx, handles, triage.HoldLock)
		return err
	})
	for _, m := range messages {
		if isRefused(err, m.handle) {
			others = append(others, m)
			continue
		}
		d.breaker.mu.Lock()
		d.breaker.triage.Hold(time.Now(), message{id: m.id, handle: m.handle}) // without its body
		d.breaker.mu.Unlock()
		d.logf("message %s, receive %d: %s; this receive does not count, because the handler may be down",
			m.id, m.receives, errorText(cause))
	}
	return others
}

// isRefused reports whether the error of a request for several handles applies to this one.
func isRefused(err error, handle string) bool {
	if batch, ok := errors.AsType[*client.BatchError](err); ok {
		return slices.ContainsFunc(batch.Failed, func(f client.HandleError) bool { return f.Handle == handle })
	}
	return err != nil
}

// keepHeld renews and releases the held messages. When stop is closed, it releases all of them and returns.
func (d *dispatcher) keepHeld(stop <-chan struct{}) {
	for {
		select {
		case <-time.After(choreInterval):
			d.doChores()
		case <-stop:
			d.breaker.mu.Lock()
			d.breaker.triage.EndSearch()
			d.breaker.mu.Unlock()
			d.doChores()
			return
		}
	}
}

// doChores makes the requests that are due, until the cluster fails to answer one.
func (d *dispatcher) doChores() {
	for answered := true; answered; {
		d.breaker.mu.Lock()
		chore := d.breaker.triage.NextChore(time.Now())
		if chore != nil && chore.Release {
			for _, m := range chore.Handles {
				d.breaker.samples.add(m.id)
			}
		}
		d.breaker.mu.Unlock()
		if chore == nil {
			return
		}
		d.settle("held or released", handlesOf(chore.Handles), func(ctx context.Context, handles []string) (err error) {
			if chore.Release {
				err = d.q.BatchRelease(ctx, handles)
			} else {
				err = d.q.BatchRenew(ctx, handles, triage.HoldLock)
			}
			answered = err == nil || isStale(err)
			return err
		})
		d.breaker.mu.Lock()
		d.breaker.triage.EndChore(time.Now(), chore, answered)
		d.breaker.mu.Unlock()
	}
}
