package scheduler

import (
	"container/heap"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/triage"
)

// Parameters of flow control.
const (
	// DefaultConcurrency is where the limit of a subscription's concurrent attempts starts, unless the user has set one.
	DefaultConcurrency = 16
	// OpenAfter is how many consecutive failures open the circuit breaker.
	OpenAfter = triage.Threshold
	// probeEvery is how often a new message is used as a probe while the circuit is open.
	probeEvery = 30 * time.Second
	// maxProbeRetries is the number of messages awaiting a retry at which no more new messages are used as probes. That many retries
	// probe the endpoint every few seconds anyway.
	maxProbeRetries = 64

	// A foreign retry is one that a previous leader or another agent has scheduled, so its due time is unknown here.
	// foreignRetryWindow is how long such retries may still become due, and foreignProbeEvery is how often the scheduler polls for
	// them.
	foreignRetryWindow = 520 * time.Second
	foreignProbeEvery  = time.Second
	// maxForeignRetries replaces maxProbeRetries during foreignRetryWindow.
	maxForeignRetries = 512

	// lostAfter is how long a retry may be overdue before the scheduler assumes that its message is gone.
	lostAfter = 5 * time.Second
	// recheckDelay is the pause after a receive that did not return the expected message.
	recheckDelay = 100 * time.Millisecond
)

// flowControl decides how many messages of one subscription may be received now. It implements slow start, the rate limit and the
// circuit breaker for one Scheduler.
type flowControl struct {
	maxInFlight  int // limit of concurrent attempts; at least 1
	ordered      bool
	limit        *rate.Limiter // nil: none
	perSec       int           // of limit
	window       int           // current limit of concurrent attempts; at most maxInFlight
	inFlight     int
	failures     int       // consecutive failures; see countFailure
	open         bool      // the circuit breaker is open
	ofGroup      bool      // the latest failure may have been caused by its group alone, so an open circuit holds back no message
	lastDrop     time.Time // see allowDrop
	lastNew      time.Time // when the last message was received that was not a known retry
	lastReceive  time.Time // when the last receive was answered
	foreignUntil time.Time // foreign retries may become due until this time
	shared       bool      // other agents deliver too, so foreign retries may become due at any time

	triage    triage.Triage[api.MsgID, api.Handle]
	searching bool           // bad messages may explain the latest failure, so an open circuit holds back no message
	adaptive  *adaptiveLimit // sets maxInFlight; nil: that is fixed
	extra     int            // attempts in flight that are Attempt.Extra
	bytes     int            // of the bodies in flight

	groups       api.GroupPolicy
	failedGroups []api.GroupKey // the groups that have counted towards failures; at most OpenAfter

	due     dueHeap
	waiting map[api.MsgID]time.Time // the messages awaiting a retry, with their due times
}

// due is a scheduled retry. It is stale if its time differs from that in flowControl.waiting.
type due struct {
	at time.Time
	id api.MsgID
}

// dueHeap implements heap.Interface, the earliest first.
type dueHeap []due

func (h dueHeap) Len() int           { return len(h) }
func (h dueHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h dueHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *dueHeap) Push(x any)        { *h = append(*h, x.(due)) }
func (h *dueHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func newFlowControl() *flowControl {
	return &flowControl{window: 1, waiting: make(map[api.MsgID]time.Time)}
}

// share sets whether other agents deliver the subscription too. After they have left, the retries that they scheduled still become
// due.
func (g *flowControl) share(shared bool, now time.Time) {
	if g.shared && !shared {
		g.foreignUntil = now.Add(foreignRetryWindow)
	}
	g.shared, g.triage.Shared = shared, shared
}

// set applies the subscription's settings. perSecond is its rate limit, or 0.
func (g *flowControl) set(s *api.Subscription, perSecond int) {
	g.maxInFlight, g.ordered = s.Push.Concurrency, s.InOrder()
	if g.maxInFlight <= 0 {
		g.maxInFlight = DefaultConcurrency
	}
	if g.ordered {
		g.maxInFlight = 1
	}
	overHTTP := s.Protocol == api.ProtocolHTTP || s.Protocol == api.ProtocolFunction // mail and SMS share one relay
	switch {
	case s.Push.Concurrency > 0 || g.ordered || !overHTTP:
		g.adaptive = nil
	case g.adaptive == nil:
		g.adaptive = &adaptiveLimit{limit: DefaultConcurrency}
	default:
		g.maxInFlight = max(g.adaptive.limit, DefaultConcurrency)
	}
	if g.perSec != perSecond {
		g.perSec, g.limit = perSecond, nil
		if g.perSec > 0 {
			g.limit = rate.NewLimiter(rate.Limit(g.perSec), max(1, g.perSec/10))
		}
	}
	g.groups = s.Push.GroupPolicy()
	g.window = min(max(g.window, g.initialWindow()), g.maxInFlight)
}

// initialWindow returns the window at the start and after the circuit has closed. A subscription that isolates its groups has no
// slow start, because an attempt that hangs would fill a small window and hold up all other groups.
func (g *flowControl) initialWindow() int {
	if g.groups != (api.GroupPolicy{}) {
		return g.maxInFlight
	}
	return 1
}

// adapt applies the adaptive limit. A limit below DefaultConcurrency narrows only the window, so that it delays neither the
// retries of an open circuit nor isolated groups.
func (g *flowControl) adapt(now time.Time) {
	if g.adaptive == nil {
		return
	}
	g.adaptive.expire(now)
	g.maxInFlight = max(g.adaptive.limit, DefaultConcurrency)
	if g.window >= DefaultConcurrency { // slow start is over
		g.window = g.maxInFlight
	}
	g.window = max(min(g.window, g.adaptive.limit), g.initialWindow())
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
	g.adapt(now)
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

// allowed is next without the rate limit.
func (g *flowControl) allowed(now time.Time) permit {
	g.dropStale()
	switch {
	case g.ordered && g.inFlight > 0, g.inFlight >= g.maxInFlight:
		return permit{}
	case g.adaptive != nil && g.inFlight >= DefaultConcurrency && g.bytes >= maxBytesInFlight:
		return permit{}
	case g.ordered && len(g.due) > 0 && g.due[0].at.After(now):
		return g.awaitRetry(now)
	case !g.open && g.inFlight < g.window:
		return permit{n: g.window - g.inFlight, wait: true}
	case !g.open:
		return permit{}
	case g.ofGroup, g.searching: // only an attempt can tell whether other messages succeed
		return permit{n: g.maxInFlight - g.inFlight, wait: true}
	}
	if n := g.ready(now); n > 0 {
		return permit{n: min(n, g.maxInFlight-g.inFlight)}
	}
	probe := g.probe(now)
	if !probe.IsZero() && !probe.After(now) {
		return permit{n: 1, wait: len(g.due) == 0 && !g.expectsForeignRetries(now)}
	}
	if len(g.due) > 0 && (probe.IsZero() || g.due[0].at.Before(probe)) {
		probe = g.due[0].at
	}
	return permit{until: probe}
}

// awaitRetry is allowed for an ordered subscription whose message waits for its retry. An operator may release or remove that message, so
// the scheduler asks the shard now and then.
func (g *flowControl) awaitRetry(now time.Time) permit {
	switch recheck := g.lastReceive.Add(probeEvery); {
	case !recheck.After(now):
		return permit{n: 1}
	case recheck.Before(g.due[0].at):
		return permit{until: recheck}
	}
	return permit{until: g.due[0].at}
}

// probe returns when the next message that is not a known retry may be attempted while the circuit is open. It returns the zero time
// if no probe is needed.
func (g *flowControl) probe(now time.Time) time.Time {
	every, enough := probeEvery, maxProbeRetries
	switch {
	case now.Before(g.foreignUntil):
		every, enough = foreignProbeEvery, maxForeignRetries
	case g.shared:
		every = foreignProbeEvery
	}
	if len(g.waiting) >= enough {
		return time.Time{}
	}
	return g.lastNew.Add(every)
}

// expectsForeignRetries reports whether retries that a previous leader or another agent has scheduled may become due.
func (g *flowControl) expectsForeignRetries(now time.Time) bool {
	return g.shared || now.Before(g.foreignUntil)
}

// dropStale removes stale entries from the top of the heap.
func (g *flowControl) dropStale() {
	for len(g.due) > 0 {
		if at, ok := g.waiting[g.due[0].id]; ok && at.Equal(g.due[0].at) {
			return
		}
		heap.Pop(&g.due)
	}
}

// ready counts the retries that are due. It examines only the first few heap entries, because a higher count would make no
// difference.
func (g *flowControl) ready(now time.Time) (n int) {
	for _, d := range g.due[:min(len(g.due), 2*DefaultConcurrency)] {
		if at, ok := g.waiting[d.id]; ok && at.Equal(d.at) && !d.at.After(now) {
			n++
		}
	}
	return n
}

// began records the start of an attempt, and reports whether the message was a known retry.
func (g *flowControl) began(id api.MsgID, now time.Time) bool {
	_, known := g.waiting[id]
	delete(g.waiting, id)
	if g.ordered { // the shard gives out no message while another waits
		clear(g.waiting)
	}
	if !known {
		g.lastNew = now
	}
	g.inFlight++
	if g.limit != nil {
		g.limit.AllowN(now, 1)
	}
	return known
}

// missing handles due retries that a receive did not return. deleted means that the receive returned a new message instead. The
// shard returns retries first, so the due messages must then have been removed by retention or a clear, and they are forgotten.
// Otherwise they are expected for lostAfter longer. The same applies to a shared subscription, where the unknown message may be
// another agent's retry.
//
// Among groups, a retry waits for its group's turn, so a forgotten message may still exist. The new message has then been the probe
// in its place, and a later receive returns the retry. Expecting it longer would attempt a message of every waiting group.
func (g *flowControl) missing(now time.Time, deleted bool) {
	deleted = deleted && !g.shared
	for len(g.due) > 0 && !g.due[0].at.After(now) && (deleted || now.Sub(g.due[0].at) > lostAfter) {
		delete(g.waiting, g.due[0].id)
		g.dropStale()
	}
	if !deleted {
		g.lastNew = now
	}
}

// succeeded records a success, and reports whether it closed the circuit.
func (g *flowControl) succeeded() (closed bool) {
	g.inFlight--
	g.failures, g.failedGroups = 0, g.failedGroups[:0]
	if g.open {
		g.open, g.window = false, g.initialWindow()
		if g.searching { // the endpoint has been getting this many attempts anyway
			g.window = g.maxInFlight
		}
		if g.searching && g.adaptive != nil && !g.adaptive.blamesLoad() { // bad messages have lowered the limit
			g.adaptive.careful = 0
		}
		return true
	}
	g.window++
	if g.adaptive != nil && g.adaptive.baseline == 0 && len(g.waiting) == 0 { // see firstRound
		g.window++
	}
	g.window = min(g.window, g.maxInFlight)
	return false
}

// blocked records an attempt that never reached the endpoint. It says nothing about the endpoint, so the circuit stays as it is.
func (g *flowControl) blocked() { g.inFlight-- }

// failed records a failed attempt to deliver m, and reports whether it opened the circuit.
func (g *flowControl) failed(m *api.Message, ofGroup bool) (opened bool) {
	g.inFlight--
	g.ofGroup = ofGroup
	if g.open {
		return false
	}
	g.countFailure(m)
	if g.failures < OpenAfter {
		return false
	}
	g.open, g.window = true, 1
	return true
}

// opensAfter reports whether the circuit will be open after a failed attempt to deliver m has ended. It changes nothing.
func (g *flowControl) opensAfter(m *api.Message) bool {
	trial := flowControl{failures: g.failures, groups: g.groups, failedGroups: slices.Clone(g.failedGroups)}
	trial.countFailure(m)
	return g.open || trial.failures >= OpenAfter
}

// countFailure counts a failure towards opening the circuit.
//
// If the shard limits the messages in flight of m's group, that limit already keeps the group's other messages from using up their
// attempts. The circuit must then open only if the whole endpoint fails, or a few failing groups would delay all others. So such a
// group counts once, and only for a first attempt.
func (g *flowControl) countFailure(m *api.Message) {
	if g.limitsGroupOf(m) {
		group := api.NewGroupKey(m.Attributes.Keys().GroupID, api.PriorityNormal)
		if m.DequeueCount > 1 || slices.Contains(g.failedGroups, group) {
			return
		}
		g.failedGroups = append(g.failedGroups, group)
	}
	g.failures++
}

// limitsGroupOf reports whether the shard limits the messages in flight of m's group.
func (g *flowControl) limitsGroupOf(m *api.Message) bool {
	return g.groups.FIFO || g.groups.MaxInFlight > 0 && m.Attributes.Keys().GroupID != ""
}

// allowDrop reports whether a message of a group may be dropped now, after its last attempt. An open circuit does not keep groups from
// using up their attempts, although the whole endpoint may be down. So it allows only as many drops as it would allow probes.
func (g *flowControl) allowDrop(now time.Time) bool {
	if g.open && now.Before(g.lastDrop.Add(probeEvery)) {
		return false
	}
	g.lastDrop = now
	return true
}

// scheduleRetry records when the message's retry is due.
func (g *flowControl) scheduleRetry(id api.MsgID, at time.Time) {
	g.waiting[id] = at
	heap.Push(&g.due, due{at, id})
}
