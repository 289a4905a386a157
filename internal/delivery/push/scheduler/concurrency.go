package scheduler

import (
	"math"
	"time"

	"github.com/opencmq/cmq/internal/delivery/triage"
)

const (
	// MaxConcurrency limits the concurrency of a subscription that has no limit of its own. It is the share of the
	// default limit for a host that such growth may use.
	MaxConcurrency = 448
	// firstRound is the number of attempts in the first slow start, in which the window triples.
	firstRound = 1 + 3 + 9
	// maxBytesInFlight ends the growth beyond DefaultConcurrency for large messages, because each attempt keeps its body.
	maxBytesInFlight = 16 << 20

	// A round is slow if its mean latency exceeds the baseline by this factor, plus latencySlack for a busy node.
	latencyTolerance = 1.25
	latencySlack     = 5 * time.Millisecond

	// Below minLatency, more attempts gain nothing. Above maxLatency, they risk the endpoint's timeout. Up to quickLatency,
	// even four times too many attempts wait only briefly.
	minLatency   = time.Millisecond
	quickLatency = 500 * time.Millisecond
	maxLatency   = 5 * time.Second

	carefulRounds = 32               // of slow growth after a decrease
	forgetAfter   = 30 * time.Second // measurements are outdated after this time without attempts, or at the lowest limit
)

// adaptiveLimit finds the concurrency that an endpoint can take. It decides after each round, which has as many attempts as
// the limit. Only an endpoint that says that it is unavailable gets less than DefaultConcurrency: latency and other errors
// can depend on the messages.
type adaptiveLimit struct {
	limit     int
	baseline  float64   // the lowest mean latency of a round, in seconds; 0: unknown
	trusted   time.Time // when the baseline last allowed more than DefaultConcurrency
	lastEnd   time.Time // of an attempt
	recovered time.Time // when a message last succeeded that had failed before
	careful   int       // rounds of slow growth that are left
	step      int       // the growth in such a round
	wasBusy   bool      // the previous round has used half of the limit
	saturated bool      // a little more than DefaultConcurrency has only raised the latency; holds until the next baseline
	round     round
}

type round struct {
	attempts, unavailable, unclear int
	peak                           int     // of the attempts in flight
	successes, sum, squares        float64 // their number and their latencies
}

// latency returns the mean and its standard error, which keeps an endpoint with varying latency from looking slow by chance.
func (r *round) latency() (mean, uncertainty float64) {
	mean = r.sum / r.successes
	return mean, math.Sqrt(max(r.squares/r.successes-mean*mean, 0) / r.successes)
}

// expire starts again from DefaultConcurrency after an idle time, in which the endpoint may have been scaled down.
func (a *adaptiveLimit) expire(now time.Time) {
	if now.Sub(a.lastEnd) > forgetAfter {
		*a = adaptiveLimit{limit: DefaultConcurrency}
	}
}

// blamesLoad reports whether errors seem to come from the load and not from bad messages, which never recover.
func (a *adaptiveLimit) blamesLoad() bool { return a.lastEnd.Sub(a.recovered) < forgetAfter }

// record adds an attempt. cause applies if it was not accepted.
func (a *adaptiveLimit) record(now time.Time, took time.Duration, inFlight int, accepted bool, cause triage.Cause) {
	r := &a.round
	r.attempts++
	r.peak, a.lastEnd = max(r.peak, inFlight), now
	switch {
	case accepted:
		r.successes++
		r.sum += took.Seconds()
		r.squares += took.Seconds() * took.Seconds()
	case cause == triage.Unavailable:
		r.unavailable++
	case cause == triage.Unclear:
		r.unclear++
	}
	endsSlowStart := a.baseline == 0 && r.attempts == firstRound
	if r.attempts >= a.limit || endsSlowStart {
		busy := 2*r.peak >= a.limit
		a.endRound(now)
		a.round, a.wasBusy = round{}, busy
	}
}

func (a *adaptiveLimit) endRound(now time.Time) {
	switch r := &a.round; {
	case 4*r.unavailable > r.attempts:
		a.limit, a.careful, a.step = max(a.limit/2, 1), carefulRounds, 1
	case r.unavailable > 0, 4*r.unclear > r.attempts && a.blamesLoad():
		a.decrease(1)
	case 4*r.unclear > r.attempts:
		a.decrease(a.limit / 8)
	case a.limit < DefaultConcurrency:
		a.limit++
	case r.successes >= DefaultConcurrency/2:
		a.followLatency(now)
	}
}

func (a *adaptiveLimit) decrease(step int) {
	a.limit = max(a.limit*3/4, min(a.limit, DefaultConcurrency))
	a.careful, a.step = carefulRounds, max(step, 1)
}

func (a *adaptiveLimit) followLatency(now time.Time) {
	mean, uncertainty := a.round.latency()
	if a.limit > DefaultConcurrency {
		a.trusted = now
	}
	if a.baseline == 0 || now.Sub(a.trusted) > forgetAfter { // the endpoint may have become slower for good
		a.baseline, a.trusted, a.saturated = mean+uncertainty, now, false
		return
	}
	a.baseline = min(a.baseline, mean+2*uncertainty)
	switch slow := mean-uncertainty > latencyTolerance*a.baseline+latencySlack.Seconds(); {
	case slow && a.limit > DefaultConcurrency && a.limit < 2*DefaultConcurrency:
		a.decrease(a.limit / 8)
		a.limit, a.saturated = DefaultConcurrency, true
	case slow:
		a.decrease(a.limit / 8)
	case a.saturated:
	case !a.wasBusy: // the first attempts of a burst are quick even at a small endpoint
	case 4*a.round.peak < 3*a.limit, mean < minLatency.Seconds(), mean > maxLatency.Seconds():
	case a.careful > 0:
		a.careful--
		a.limit += min(a.step, a.limit/8)
	case mean < quickLatency.Seconds():
		a.limit *= 4
	default:
		a.limit *= 2
	}
	a.limit = min(a.limit, MaxConcurrency)
}
