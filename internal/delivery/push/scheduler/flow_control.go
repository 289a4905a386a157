package scheduler

import (
	"cmp"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/pacing"
)

// Parameters of flow control.
const (
	// maxConcurrency limits the concurrency of a subscription that has no limit of its own. It is the share of the
	// default limit for a host that such growth may use.
	maxConcurrency = 448
	// maxBytesInFlight ends the growth beyond pacing.BaseConcurrency, because each attempt keeps its body.
	maxBytesInFlight = 16 << 20
	// recheckEvery is how often an ordered subscription looks whether its waiting message is still there.
	recheckEvery = 30 * time.Second
	// recheckDelay is the pause after a receive that did not return the expected message.
	recheckDelay = 100 * time.Millisecond
)

// flowControl decides how many messages of one subscription may be received now. It applies the rate limit and
// the rules of package pacing for one Scheduler.
type flowControl struct {
	breaker pacing.Breaker
	window  *pacing.Window
	fixed   int // the concurrency that the settings prescribe; 0: the window decides
	// fixedPacing is set if only an open circuit may pause the subscription. Invariant: fixed is then not 0.
	fixedPacing bool

	ordered     bool
	limit       *rate.Limiter // nil: none
	perSec      int           // of limit
	inFlight    int
	elsewhere   int       // attempts in flight on former leaders
	extra       int       // attempts in flight that are Attempt.Extra
	bytes       int       // of the bodies in flight
	lastReceive time.Time // when the last receive was answered
	// retryAt is when the last of the retries that this Scheduler has arranged is due.
	retryAt time.Time
	// throttledUntil is the end of the pause from pacing.Breaker.Throttle. No attempt begins before it.
	throttledUntil time.Time

	groups       api.GroupPolicy
	failedGroups []api.GroupKey // the groups that have failed since the last success; at most pacing.OpenAfter
}

// set applies the subscription's settings. perSecond is its rate limit, or 0.
func (g *flowControl) set(s *api.Subscription, perSecond int) {
	if g.window == nil || g.groups != s.Push.GroupPolicy() || g.fixed > 0 {
		g.window = newWindow(s)
	}
	g.fixed, g.ordered, g.groups = s.Push.Concurrency, s.InOrder(), s.Push.GroupPolicy()
	g.fixedPacing = s.Push.FixedPacing
	if g.fixedPacing {
		g.fixed = cmp.Or(g.fixed, pacing.BaseConcurrency)
		g.throttledUntil = time.Time{}
	}
	if g.ordered {
		g.fixed = 1
	}
	if g.perSec != perSecond {
		g.perSec, g.limit = perSecond, nil
		if g.perSec > 0 {
			g.limit = rate.NewLimiter(rate.Limit(g.perSec), max(1, g.perSec/10))
		}
	}
}

// forgetFailures closes the circuit and ends all pauses. The concurrency stays, and grows with the successes.
func (g *flowControl) forgetFailures() {
	if g.breaker.IsOpen() && g.window != nil {
		g.window.Restart()
	}
	g.breaker = pacing.Breaker{}
	g.failedGroups = nil
	g.throttledUntil = time.Time{}
	g.retryAt = time.Time{}
}

func newWindow(s *api.Subscription) *pacing.Window {
	initial, highest := 1, maxConcurrency
	if s.Push.GroupPolicy() != (api.GroupPolicy{}) { // an attempt that hangs must not hold up all other groups
		initial = pacing.BaseConcurrency
	}
	if s.Protocol != api.ProtocolHTTP && s.Protocol != api.ProtocolFunction { // mail and SMS share one relay
		highest = pacing.BaseConcurrency
	}
	return pacing.NewWindow(initial, highest)
}

// permit allows a receive of up to n messages, with long polling if wait is set. If n is 0, nothing may be received until the given
// time or until the state changes.
type permit struct {
	n     int
	wait  bool
	until time.Time // zero: until something changes
}

// next returns what may be received now.
func (g *flowControl) next(now time.Time) permit {
	p := g.allowed(now)
	if p.n == 0 || g.limit == nil {
		return p
	}
	tokens := g.limit.TokensAt(now)
	if tokens < 1 {
		missing := time.Duration((1 - tokens) / float64(g.perSec) * float64(time.Second))
		return permit{until: now.Add(missing + time.Millisecond)}
	}
	p.n = min(p.n, int(tokens))
	return p
}

func (g *flowControl) concurrency() int { return cmp.Or(g.fixed, g.window.Limit()) }

// pace returns what the subscription's status shows.
func (g *flowControl) pace(now time.Time) api.Pace {
	return api.Pace{
		Concurrency: g.concurrency(), Throttled: max(g.throttledUntil.Sub(now), 0), Slowdown: string(g.slowdown(now)),
	}
}

// slowdown returns why adaptive pacing holds the subscription back now, or "".
func (g *flowControl) slowdown(now time.Time) pacing.Slowdown {
	switch {
	case g.breaker.IsOpen():
		return ""
	case now.Before(g.throttledUntil):
		return pacing.Refusals
	case g.fixed == 0 && g.window.IsLowered() && !g.isAtRateLimit(now):
		return pacing.Errors
	}
	return ""
}

// isAtRateLimit reports whether the attempts use up the rate limit, so that more concurrency would not add any.
func (g *flowControl) isAtRateLimit(now time.Time) bool {
	return g.limit != nil && g.limit.TokensAt(now) < max(1, float64(g.limit.Burst())/2)
}

// allowed is next without the rate limit.
func (g *flowControl) allowed(now time.Time) permit {
	free := g.concurrency() - g.inFlight - g.elsewhere
	switch {
	case now.Before(g.throttledUntil):
		return permit{until: g.throttledUntil}
	case free <= 0:
		return permit{}
	case g.fixed == 0 && g.inFlight >= pacing.BaseConcurrency && g.bytes >= maxBytesInFlight:
		return permit{}
	case g.ordered && g.retryAt.After(now):
		return g.awaitRetry(now)
	case !g.breaker.IsOpen():
		return permit{n: free, wait: true}
	case g.inFlight > 0: // the end of that attempt decides whether a probe is needed
		return permit{}
	case now.Before(g.breaker.ProbeAt()):
		return permit{until: g.breaker.ProbeAt()}
	}
	return permit{n: 1, wait: true}
}

// awaitRetry is allowed for an ordered subscription whose message waits for its retry. An operator may release or remove that message, so
// the scheduler asks the shard now and then.
func (g *flowControl) awaitRetry(now time.Time) permit {
	switch recheck := g.lastReceive.Add(recheckEvery); {
	case !recheck.After(now):
		return permit{n: 1}
	case recheck.Before(g.retryAt):
		return permit{until: recheck}
	}
	return permit{until: g.retryAt}
}

// admit records that a message was received, and reports whether it is delivered. Otherwise the open circuit holds it.
// An ordered subscription has no other message to probe with, so it keeps its retry schedule.
func (g *flowControl) admit(m *api.Message, now time.Time) bool {
	g.inFlight++
	if g.ordered { // the shard gives out no message while another waits
		g.retryAt = time.Time{}
	} else if m.DequeueCount > 1 && g.breaker.MaybeHold(now) {
		return false
	}
	if g.limit != nil {
		g.limit.AllowN(now, 1)
	}
	return true
}

// record passes the result of an attempt to the circuit breaker and the window.
//
// If the shard limits the messages in flight of a group, a few failing groups must not delay all others. So the breaker
// and the window count only the first attempt of each such group, and react when pacing.OpenAfter groups have failed.
// But the window counts every failure if the whole endpoint is slow, or if half of the limit is enough for the others.
func (g *flowControl) record(now time.Time, t *Attempt, o pacing.Outcome) {
	isRepeat, isIsolated := false, false
	if o.IsHealthy() {
		g.failedGroups = g.failedGroups[:0]
	} else if g.limitsGroupOf(t.Message) {
		group := api.NewGroupKey(t.Message.Attributes.Keys().GroupID, api.PriorityNormal)
		isListed := slices.Contains(g.failedGroups, group)
		if !isListed && len(g.failedGroups) < pacing.OpenAfter {
			g.failedGroups = append(g.failedGroups, group)
		}
		isRepeat = isListed || o.Retry
		isIsolated = isRepeat || len(g.failedGroups) < pacing.OpenAfter
		o.ManyGroups = !isIsolated
	}
	if g.breaker.IsOpen() && o.IsHealthy() {
		g.window.Restart()
	}
	if !isRepeat || !o.IsRefusal() || g.breaker.IsOpen() {
		g.breaker.Record(now, o)
	}
	if end := now.Add(g.breaker.Throttle(o)); !g.fixedPacing && !isIsolated && end.After(g.throttledUntil) {
		g.throttledUntil = end
	}
	if took := now.Sub(t.received); !isIsolated || g.window.HalvesForAnyOverload(took) {
		g.window.Record(t.call, o, took)
	}
}

// limitsGroupOf reports whether the shard limits the messages in flight of m's group.
func (g *flowControl) limitsGroupOf(m *api.Message) bool {
	return g.groups.FIFO || g.groups.MaxInFlight > 0 && m.Attributes.Keys().GroupID != ""
}

// scheduleRetry records when a retry is due.
func (g *flowControl) scheduleRetry(at time.Time) {
	if at.After(g.retryAt) {
		g.retryAt = at
	}
}
