package worker

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/interrupt"
)

// A search keeps messages from the queue's other consumers. If one of those processes a message that has failed here, then
// this handler is down, and the search must stop. The message's trace shows that.

const (
	maxSamples     = 10_000 // more than a search holds
	sampleLifetime = time.Minute
	sampleInterval = 250 * time.Millisecond // between two reads of a trace

	// yieldTime exceeds the longest pause of the breaker, so that each probe can provide the next sample in time.
	yieldTime = maxBreakerPause * 3 / 2
)

// samples are messages that have failed since the last success, with the time since which other consumers can receive them.
// A search removes those that it receives again, which leaves the ones that have gone to others.
type samples map[string]time.Time

func (s samples) add(id string) {
	if len(s) < maxSamples {
		s[id] = time.Now()
	}
}

// nextSample returns the id of a random sample. It returns "" unless there is one, and the handler may be down.
func (b *breaker) nextSample() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	oldest := time.Now().Add(-sampleLifetime)
	maps.DeleteFunc(b.samples, func(_ string, added time.Time) bool { return added.Before(oldest) })
	if len(b.samples) == 0 || !b.triage.InDoubt() {
		return ""
	}
	return slices.Collect(maps.Keys(b.samples))[rand.N(len(b.samples))]
}

// recordDeleted records that a sample was deleted, and reports whether that stops a search.
func (b *breaker) recordDeleted(id string) (stopped bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, found := b.samples[id]; !found { // the handler has succeeded meanwhile
		return false
	}
	delete(b.samples, id)
	stopped = b.triage.MaySearch(time.Now())
	b.triage.Rest(time.Now().Add(yieldTime))
	return stopped
}

// watchOthers reads the traces of the samples until ctx ends. If it may not read them, the searches go on.
func (d *dispatcher) watchOthers(ctx context.Context) {
	isDeleted := func(s client.TraceState) bool { return s.Queue == d.q.Name() && s.State == client.StateDeleted }
	for interrupt.Sleep(ctx, sampleInterval) == nil {
		id := d.breaker.nextSample()
		if id == "" {
			continue
		}
		trace, err := d.q.Client().Trace(ctx, id)
		if err != nil && !client.Temporary(err) { // each refusal is an entry in the audit log
			interrupt.SleepUntil(ctx, time.Now().Add(sampleLifetime))
		}
		if err != nil || !slices.ContainsFunc(trace.States, isDeleted) {
			continue
		}
		stopped := d.breaker.recordDeleted(id)
		if stopped {
			d.logf("another consumer has processed message %s, which failed here; leaving the backlog to it", id)
		}
	}
}
