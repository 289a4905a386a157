package set

import "time"

// Clients that wait for a reply before their next request tend to split into groups that take turns. While the entry of one group is
// being replicated, the other groups miss it and wait for the next entry. A request then takes two or three rounds, and each round
// pays the full cost of syncs and messages for only a part of the requests.
//
//	no linger:  |  A  |  B  |  A  |  B  |      A and B are answered every second round
//	linger:     | A B |.| A B |.| A B |.|      . is the time until their next requests
//
// So before the leader proposes an entry, it lingers (as with Kafka's linger.ms) until about as many requests have arrived as the
// previous entry answered. Lingering does not help if those requests do not arrive soon. Nor does it help if many other requests
// arrive while the entry is being replicated, as they do from clients that do not wait for replies. In both cases the leader backs
// off and lingers less and less often.
//
// The leader does not linger while messages go to idle consumers. The set then has capacity to spare, and a wait would only delay
// those messages.
const (
	// The leader lingers only if the previous entry answered between minLingerRequests and maxLingerRequests requests. With more
	// requests, the fixed cost of a round is small in comparison. Two requests can be the delete and the next receive of a worker.
	minLingerRequests, maxLingerRequests = 2, 256
	// The leader lingers for at most lingerRounds times the duration of the previous round, and for at most maxLinger.
	lingerRounds = 3
	maxLinger    = 4 * time.Millisecond
	// maxLingerMisses is the number of consecutive entries that many requests may miss despite lingering. Three groups merge into
	// one in two steps.
	maxLingerMisses = 2
	// maxLingerSkip is the maximum number of entries between attempts. At that rate about one request in a hundred waits without
	// benefit.
	maxLingerSkip = 512
)

// linger decides whether the next entry waits for more requests.
type linger struct {
	proposedAt time.Duration // when the latest entry was proposed
	submitted  uint64        // requests submitted until then
	filled     bool          // the latest entry got all the requests that it waited for
	answered   uint64        // requests answered by earlier entries

	target uint64        // the next entry waits until this many requests were submitted; 0 if it does not wait
	until  time.Duration // deadline of that wait

	misses  int
	backoff int // number of entries to skip after the next failure
	skip    int // remaining entries that do not linger
}

// onProposed records that an entry was proposed.
func (g *linger) onProposed(now time.Duration, given uint64) {
	g.proposedAt, g.submitted, g.target = now, given, 0
}

// onApplied records that all proposed entries are applied, and decides whether the next entry lingers.
func (g *linger) onApplied(now time.Duration, given, answered uint64) {
	n := answered - g.answered
	g.answered = answered
	if g.filled {
		g.recordOutcome(given-g.submitted > toleratedMisses(n))
	}
	switch {
	case g.skip > 0:
		g.skip--
	case minLingerRequests <= n && n <= maxLingerRequests:
		g.target, g.until = given+n-n/8, now+min(lingerRounds*(now-g.proposedAt), maxLinger) // a few clients may have left
	}
}

// toleratedMisses returns how many requests may miss an entry of n requests while lingering still counts as useful. For a small entry
// the answer is none: otherwise a steady stream of requests that do not wait for replies would look like a group of clients.
func toleratedMisses(n uint64) uint64 {
	if n < 8 {
		return 0
	}
	return n / 4
}

// recordOutcome records whether many requests missed an entry that had lingered.
func (g *linger) recordOutcome(missed bool) {
	g.filled = false
	if !missed {
		g.misses, g.backoff = 0, g.backoff/2
	} else {
		g.misses++
		if g.misses == maxLingerMisses {
			g.giveUp()
		}
	}
}

func (g *linger) giveUp() {
	g.misses, g.skip, g.backoff = 0, g.backoff, min(4*g.backoff+1, maxLingerSkip)
}

// awaited returns the number of requests that the next entry still waits for.
func (g *linger) awaited(given uint64) int { return int(g.target - min(given, g.target)) }

// waiting reports whether the next entry must still wait.
func (g *linger) waiting(now time.Duration, given uint64) bool {
	switch {
	case g.target == 0:
	case g.awaited(given) == 0:
		g.target, g.filled = 0, true
	case now >= g.until:
		g.target = 0
		g.giveUp()
	}
	return g.target != 0
}

// wake returns the deadline of the current wait, or 0 if there is none.
func (g *linger) wake() time.Duration {
	if g.target == 0 {
		return 0
	}
	return g.until
}

// submitted returns the number of requests submitted to the machine, or 0 if it does not count them.
func (r *Replica) submitted() (given uint64) {
	if m, ok := r.machine.(RequestCounter); ok {
		given, _ = m.Requests()
	}
	return given
}

// proposalApplied records that an entry proposed by this leader was applied.
func (r *Replica) proposalApplied(now Now) {
	r.pendingProposals--
	m, ok := r.machine.(RequestCounter)
	r.served = ok
	if ok && r.pendingProposals == 0 {
		given, answered := m.Requests()
		r.linger.onApplied(now.Mono, given, answered)
		if m.ServesIdleConsumers() {
			r.linger.target = 0
		}
		r.thrifty.onApplied(r, now)
	}
}
