package pacing

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// goal has the limits of the cells whose names, ENDPOINT/LOAD/CONSUMER, match a regular expression. They hold at both
// sizes. The first goal that matches applies.
type goal struct {
	cells               string
	share               int // at least
	duplicates, givenUp int // at most
	recovery            int // at most, in seconds
	noRetries           bool
	probes              float64 // requests a second during the outage, at most; 0: any number
}

var goals = []goal{
	{cells: "^(unlimited|closes).*/fifo", share: 85, recovery: 1, noRetries: true}, // 50 groups limit it
	{cells: "^(unlimited|closes)", share: 90, recovery: 1, noRetries: true},

	// Groups start with a concurrency of 16, which is too much for this endpoint.
	{cells: "^one worker/.*/fifo", share: 80, duplicates: 30, recovery: 35},

	// Hanging messages occupy the calls, and nothing shows in advance which messages hang.
	{cells: "^20 hang/.*/post", share: 10, recovery: 240},
	{cells: "^20 hang/backlog", share: 6, recovery: 35},

	// A run of 502 looks like a restart, so each further message of the run costs up to two seconds.
	{cells: "^20 crash.*/backlog/post", share: 15, recovery: 35},
	{cells: "^20 crash", share: 60, recovery: 35},

	// The share counts from a concurrency of 448, which 50 groups cannot use.
	{cells: "^(50. for 1%|500 at random|one group|one tenant).*/backlog/fifo", share: 50, recovery: 5},

	// A limited tenant delays the others by one probe, whatever its Retry-After.
	{cells: "^a tenant's", share: 90, recovery: 2, noRetries: true},
	// Without groups, each limited message that is ahead of them costs a probe.
	{cells: "^a burst without groups.*/steady", share: 90, recovery: 35, noRetries: true},
	{cells: "^a burst without groups", share: 3, recovery: 50, noRetries: true},
	// A retry shares the slow pace with the limited tenant's retries. The share allows no time for that.
	{cells: "^retries beside", recovery: 125},

	{cells: "^quota", share: 90, recovery: 65},
	{cells: "limiter.*/fifo", share: 80, recovery: 130}, // a refused group waits for its own retry
	{cells: "limiter", share: 80, givenUp: 5, recovery: 5},

	// An outage gives up only messages that it tries at the slow pace.
	{cells: "^restart.*/post", share: 90, givenUp: 5, recovery: 15},
	{cells: "^restart", share: 90, recovery: 35},
	{cells: "^down, 429/.*/(sns|post)", share: 90, givenUp: 12, recovery: 35, probes: 1},
	{cells: "^down, (refusing|503)/.*/(sns|post)", share: 90, givenUp: 10, recovery: 35, probes: 1},
	{cells: "^down, (refusing|503|429)", share: 90, recovery: 35, probes: 1},
	// Timeouts open no circuit, so a FIFO group that has made an attempt waits for its own retry.
	{cells: "^(down|frozen).*/fifo", share: 90, duplicates: 130, recovery: 520},
	// A timeout counts as an attempt and causes no pause, and --post keeps its concurrency.
	{cells: "^down, (504|silent)/.*/post", share: 70, givenUp: 90, recovery: 35},
	{cells: "^frozen.*/post", share: 70, duplicates: 220, givenUp: 90, recovery: 360},
	{cells: "^frozen.*/sns", share: 90, duplicates: 110, givenUp: 15, recovery: 160},
	{cells: "^frozen", share: 90, duplicates: 110, recovery: 160},
	{cells: "^down.*/(sns|post)", share: 90, givenUp: 15, recovery: 35},
	{cells: "^down", share: 90, recovery: 35},

	{cells: "", share: 90, recovery: 20},
}

func goalOf(name string) (g goal) {
	for _, g = range goals {
		if regexp.MustCompile(g.cells).MatchString(name) {
			break
		}
	}
	return g
}

func (g goal) check(t *testing.T, got cell) {
	assert.GreaterOrEqual(t, got.share, g.share, "share")
	assert.LessOrEqual(t, got.duplicates, g.duplicates, "duplicates")
	assert.LessOrEqual(t, got.givenUp, g.givenUp, "given up")
	assert.LessOrEqual(t, got.recovery, time.Duration(g.recovery)*time.Second, "recovery")
	if g.probes > 0 {
		assert.LessOrEqual(t, got.probes, g.probes, "probes")
	}
	if g.noRetries {
		assert.Zero(t, got.retried, "retried")
	}
}
