package sim

import (
	"bytes"
	crand "crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
	_ "github.com/opencmq/cmq/test/support/ballast"
	"github.com/opencmq/cmq/test/support/tier"
)

// simulate runs one seed, and fails the test on any violation.
func simulate(t *testing.T, c Config) *Result {
	t.Helper()
	r := Run(c)
	for _, v := range r.Violations {
		t.Errorf("%s\n  %s", c.Replay(), v)
	}
	return r
}

// In this seed, the controller opens a spare shard on a new set. The shard's first messages must have traces.
func TestNewSetHasItsLevelBeforeItsFirstShard(t *testing.T) {
	simulate(t, Config{Seed: 0xdc1e6, Mode: Safety, Steps: 15000, Nodes: 5})
}

// This test covers all single-site behavior briefly, in both modes and with several cluster sizes. Its seeds differ from the default
// seeds of "cmq sim".
func TestClusterKeepsItsGuarantees(t *testing.T) {
	sum := NewSummary()
	// A code change moves rare events to other seeds, so the large size continues until it has seen all of them. The small size stops
	// earlier.
	minSeeds, maxSeeds := tier.Size[uint64](10, 50), tier.Size[uint64](10, 1000)
	for seed := uint64(0); seed < minSeeds || seed < maxSeeds && len(neverHappened(sum)) > 0; seed++ {
		c := Config{Seed: 510_000 + seed, Steps: 4000}
		if seed%5 == 0 { // the fault "stale" restores its copy only after a while
			c.Steps = 2 * DefaultSteps
		}
		switch {
		case seed%10 == 8:
			c.Nodes = 1
		case seed%10 == 9:
			c.Nodes = 5
		case seed%4 == 3:
			c.Mode = Liveness
		}
		sum.add(c, simulate(t, c))
	}
	if never := neverHappened(sum); len(never) > 0 && tier.Large() {
		t.Errorf("never came about: %s", strings.Join(never, "; "))
	}
	if sum.OK*100 < 60*(sum.OK+sum.Fail+sum.Info) {
		t.Errorf("only %d operations of %d were confirmed", sum.OK, sum.OK+sum.Fail+sum.Info)
	}
}

// neverHappened lists the faults that were never injected, and the expected events that never happened.
func neverHappened(sum *Summary) (names []string) {
	for _, k := range faultKinds() {
		if k.allowed(&Config{Nodes: 3}) && sum.Faults[k.name] == 0 {
			names = append(names, "fault "+k.name)
		}
	}
	levels := []string{
		sprint("load starts at level ", api.FloorLevel), sprint("load starts at level ", api.NewestLevel),
		sprint("raised from level ", api.FloorLevel, " to ", api.NewestLevel),
	}
	for _, name := range append(levels,
		"sends in a timed session", "publishes in a timed session", "requests repeated in a timed session",
		"decisions remembered",
		"leaders", "starts from an image", "starts with a shortened log", "dead-letter transfers", "reasons of dead letters compared", "headers compared", "sources of imported dead letters compared", "rewinds", "locks changed", "queries", "undecided to the end", "sends repeated", "publishes",
		"publishes that nobody wants", "publishes without a subscription", "subscriptions ended", "forwarded by copy", "forwarded by reference", "messages spread as one", "overdue in an outbox", "too long in an outbox", "lost messages",
		"converted for a subscriber", "converted for several subscribers", "SNS links moved", "pushed", "push retries", "circuits opened", "locks kept", "subscriptions changed",
		"moments put into one", "duplicated messages", "reordered messages", "lost replies", "receives undone",
		"new sets", "replicas moved", "replicas given up", "backups", "messages restored",
		"backlogs sorted",
		"relocations: move by copying", "relocations: move by sealing", "relocations: split by sealing", "relocations: merge by sealing", "relocations: topic moved",
		"relocations: retire by retiring", "ordinals used again", "shards back in a set", "changes beside a relocation", "polls overtaken by a relocation",
		"watches answered", "late steps", "steps of deposed carriers",
		"messages changed by id", "queues paused",
		"receives with a share for messages without a group", "retries postponed",
		"delays changed", "shards with shared lanes", "queues sharded by key", "waiting polls examined", "receives repeated with the same handles",
		"deduplication ids repeated after an unknown outcome", "deduplication ids repeated at a topic", "sends refused by a full table of deduplication ids",
		"deduplication ids at a standard topic",
	) {
		if sum.Hits[name] == 0 {
			names = append(names, name)
		}
	}
	return names
}

// This test covers the two-site behavior briefly. With one node per site a run gets further in the same number of events.
func TestSitesKeepTheirGuarantees(t *testing.T) {
	wanted := []string{
		"families handed over", "families taken, standby", "families ceded", "replies undone", "twins compared", "requests to the other site", "late shipments",
		"planned switches ended", "forced switches ended", "lines, only-there", "lines, deleted-there", "shipments to a site of a lower level", "histories compared",
	}
	sum := NewSummary()
	unseen := func(name string) bool { return sum.Hits[name] == 0 }
	for seed := uint64(520_000); sum.Seeds < 6 || sum.Seeds < 200 && slices.ContainsFunc(wanted, unseen); seed++ {
		c := Config{Seed: seed, Sites: true, Nodes: 1, Steps: 5000}
		if sum.Seeds%6 == 5 {
			c.Nodes, c.Mode = 3, Liveness
		}
		if !newKnobs(c.withDefaults()).operations {
			sum.add(c, simulate(t, c))
		}
	}
	for _, name := range wanted {
		if unseen(name) {
			t.Errorf("never came about: %s", name)
		}
	}
}

// Each operator action on two sites must really take effect, and not only be attempted. The small size does not wait for the rare
// actions.
func TestSitesStaySafeUnderOperations(t *testing.T) {
	wanted := []string{
		"sites restored", "restored sites that stopped themselves", "sites unlinked beside a running site", "unlinks refused", "sites rebuilt and linked",
		"set numbers of a former site used again", "messages kept over a rebuild", "queues deleted", "queues created at a linked site",
		"keys revoked at the leading site", "keys revoked at the following site", "site policies changed", "dead-letter policies removed",
		"console sessions ended", "alarm rules of accounts set", "shares offered", "offers accepted", "accounts deleted",
		"dead-letter policies set", "bodies exported from a report", "lines dismissed",
	}
	if tier.Large() {
		wanted = append(wanted, "shared topics subscribed to", "dead-letter queues created again")
		wanted = append(wanted, "restored sites kept", "deletions of queues refused", "queues offered to the leading site", "lines brought", "lines dropped")
	}
	sum := NewSummary()
	unseen := func(name string) bool { return sum.Hits[name] == 0 }
	const maxSeeds = 3000 // only about one seed in 500 drops a line of a reconciliation report
	for seed := uint64(530_000); sum.Seeds < 4 || sum.Seeds < maxSeeds && slices.ContainsFunc(wanted, unseen); seed++ {
		c := Config{Seed: seed, Sites: true, Nodes: 1, Steps: 8000}
		if sum.Seeds%4 == 3 {
			c.Nodes = 3
		}
		if newKnobs(c.withDefaults()).operations {
			sum.add(c, simulate(t, c))
		}
	}
	for _, name := range wanted {
		if unseen(name) {
			t.Errorf("never came about: %s", name)
		}
	}
}

// Without faults, no run is vacuous and no fault is counted.
func TestNoFaultsNoFailures(t *testing.T) {
	for seed := range uint64(5) {
		c := Config{Seed: seed, Steps: 4000, Faults: []string{}}
		r := simulate(t, c)
		if len(r.Vacuous) > 0 || len(r.Faults) > 0 {
			t.Errorf("seed %d: %v, faults %v", seed, r.Vacuous, r.Faults)
		}
	}
}

func TestSameSeedGivesTheSameRun(t *testing.T) {
	for seed := range uint64(5) {
		c := Config{Seed: 700 + seed, Steps: 5000}
		if seed == 0 {
			c.Sites, c.Nodes, c.Steps = true, 1, 2500
		}
		var first, second bytes.Buffer
		c.Trace = &first
		a := Run(c)
		c.Trace = &second
		b := Run(c)
		if a.Hash != b.Hash || a.Events != b.Events {
			t.Errorf("seed %d: hash %x after %d events, then %x after %d", c.Seed, a.Hash, a.Events, b.Hash, b.Events)
		}
		if first.String() != second.String() {
			t.Errorf("seed %d: two traces", c.Seed)
		}
	}
}

func TestDifferentSeedsGiveDifferentRuns(t *testing.T) {
	a, b := Run(Config{Seed: 1, Steps: 500}), Run(Config{Seed: 2, Steps: 500})
	if a.Hash == b.Hash {
		t.Error("seeds 1 and 2 are the same run")
	}
}

// Disabling one kind of fault must not change the first injection of the others. Faults in groups are left out, because they wait
// for a suitable moment.
func TestFaultsAreIndependent(t *testing.T) {
	strikes := func(faults []string) map[string]string {
		var trace bytes.Buffer
		Run(Config{Seed: 12, Steps: 9000, Faults: faults, Trace: &trace})
		first := map[string]string{}
		for line := range strings.Lines(trace.String()) {
			if at, rest, ok := strings.Cut(line, "FAULT "); ok {
				name, what, _ := strings.Cut(rest, ":")
				if first[name] == "" {
					first[name] = at + what
				}
			}
		}
		return first
	}
	var ordinary []string
	for _, k := range faultKinds() {
		if k.group == "" {
			ordinary = append(ordinary, k.name)
		}
	}
	all := strikes(ordinary)
	if len(all) < 4 {
		t.Fatalf("only %d kinds of faults struck; choose another seed", len(all))
	}
	tried := 0
	for left := range all {
		tried++
		if tried > 3 {
			break
		}
		var others []string
		for _, name := range ordinary {
			if name != left {
				others = append(others, name)
			}
		}
		for name, what := range strikes(others) {
			if name == left || all[name] != "" && what != all[name] {
				t.Errorf("without %s, %s struck with %q instead of %q", left, name, what, all[name])
			}
		}
	}
}

func TestCryptoRandIsRestored(t *testing.T) {
	before := crand.Reader
	Run(Config{Seed: 1, Steps: 200})
	if crand.Reader != before {
		t.Error("crypto/rand.Reader is still the simulation's")
	}
}

func TestEventQueueIsOrdered(t *testing.T) {
	var a eventQueue
	s := newStream(1, "agenda")
	var got []time.Duration
	for range 500 {
		at := time.Duration(s.IntN(50))
		a.push(at, func() { got = append(got, at) })
	}
	var last event
	for {
		it, ok := a.pop()
		if !ok {
			break
		}
		if it.at < last.at || it.at == last.at && it.seq < last.seq {
			t.Fatalf("%v/%d came after %v/%d", it.at, it.seq, last.at, last.seq)
		}
		last = it
		it.run()
	}
	if len(got) != 500 {
		t.Errorf("%d of 500 events", len(got))
	}
}

func TestReplayLineNamesEverything(t *testing.T) {
	c := Config{Seed: 0x1f, Steps: 77, Nodes: 5, Mode: Liveness, Faults: []string{"cut", "crash"}}
	const want = "cmq sim --seed 0x1f --mode liveness --steps 77 --nodes 5 --faults cut,crash"
	if got := c.Replay(); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	if got := (Config{Faults: []string{}}).Replay(); !strings.HasSuffix(got, "--faults none") {
		t.Error(got)
	}
}

// A panic in the code under test becomes a violation with a stack trace, and does not crash the simulator.
func TestPanicIsAViolation(t *testing.T) {
	w := newWorld(Config{Seed: 1})
	w.eventQueue.push(0, func() { panic("as a test") })
	w.run()
	if len(w.violations) != 1 || !strings.HasPrefix(w.violations[0], "panic: as a test") {
		t.Errorf("%v", w.violations)
	}
}
