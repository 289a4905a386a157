//go:build soak

package overload

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOverload(t *testing.T) {
	for _, path := range []struct {
		name  string
		start func(*row)
	}{
		{"forward", (*row).throughFollower}, {"replicate", (*row).toFollowers},
		{"site-forward", (*row).throughStandbySite}, {"site-mirror", (*row).toStandbySite},
	} {
		forEachLink(t, path.name, func(r *row) {
			path.start(r)
			r.measureOverload()
		})
	}
}

// request is a send with its retries.
type request struct {
	began, ended time.Time
	err          error
}

// load starts requests at a fixed rate, whether or not earlier ones have ended.
type load struct {
	*row
	size     int // of a message
	requests []*request
	running  sync.WaitGroup
}

// capacity returns the messages per second that would fill the link.
func (l *load) capacity() float64 { return float64(l.rate) / float64(l.size*l.copies) }

// offer sends a multiple of the capacity, and returns the time at which it stopped. Like an SDK, a client tries three times.
func (l *load) offer(multiple float64, d time.Duration) time.Time {
	interval := time.Duration(float64(time.Second) / (multiple * l.capacity()))
	for range d / interval {
		q := &request{began: time.Now()}
		l.requests = append(l.requests, q)
		l.running.Go(func() {
			for _, pause := range []time.Duration{0, time.Second / 2, time.Second} {
				<-time.After(pause)
				q.err = l.send(l.size)
				if q.err == nil {
					break
				}
			}
			q.ended = time.Now()
		})
		<-time.After(interval)
	}
	return time.Now()
}

// throughput returns the share of the capacity that was acknowledged in the period before end.
func (l *load) throughput(end time.Time, period time.Duration) float64 {
	acknowledged := 0
	for _, q := range l.requests {
		if q.err == nil && q.ended.After(end.Add(-period)) && !q.ended.After(end) {
			acknowledged++
		}
	}
	return float64(acknowledged) / period.Seconds() / l.capacity()
}

// recovery returns how long after a time the last request began that failed or was slow.
func (l *load) recovery(since time.Time) time.Duration {
	for _, q := range slices.Backward(l.requests) {
		if q.err != nil || q.ended.Sub(q.began) > time.Second+2*l.roundTrip {
			return max(q.began.Sub(since), 0)
		}
	}
	return 0
}

func (r *row) measureOverload() {
	l := &load{row: r, size: min(r.rate/20, 250_000)}
	fullUntil := l.offer(1, 4*time.Second)
	overloadUntil := l.offer(3, 15*time.Second)
	synctest.Wait()
	useful := l.throughput(overloadUntil, 10*time.Second)
	peak := max(l.throughput(fullUntil, 3*time.Second), useful)
	l.offer(peak/2, 15*time.Second)
	l.running.Wait()

	necessary, failures := 0, map[string]int{}
	for _, q := range l.requests {
		if q.err == nil {
			necessary += l.size * l.copies
		} else {
			failures[q.err.Error()]++
		}
	}
	recovery, bytes := l.recovery(overloadUntil), float64(r.carried.Load())/float64(necessary)
	r.t.Logf("%-40s | peak %3.0f %% of the link | overloaded %3.0f %% of the peak | normal after %4.1f s | bytes x %.2f",
		r.t.Name(), 100*peak, 100*useful/peak, recovery.Seconds(), bytes)
	// A full queue holds 5 s of work, which the free half of the link drains in about 10 s.
	if useful <= 0.8*peak || recovery > 12*time.Second || bytes > 1.2 {
		r.t.Errorf("the goals are 80 %% of the peak, 12 s and x 1.2; failures of %d sends: %v", len(l.requests), failures)
	}
}
