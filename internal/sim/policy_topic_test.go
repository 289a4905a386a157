package sim

import (
	"slices"
	"testing"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/tier"
)

// hasStandardPolicyTopic reports whether the run has a topic with filter policies that is not FIFO.
func hasStandardPolicyTopic(c Config) bool {
	w := newWorld(c)
	w.makeQueues()
	return slices.ContainsFunc(w.topics, func(t *topic) bool { return t.hasPolicies && !t.fifo })
}

// Few seeds have a standard topic with deduplication ids, so this test looks for them.
func TestStandardTopicsDeduplicateThroughMovesAndSwitchovers(t *testing.T) {
	wanted := []string{
		"deduplication ids at a standard topic", "deduplication ids repeated at a topic", "relocations: topic moved",
		"planned switches ended",
	}
	const maxSeeds = 60
	sum := NewSummary()
	unseen := func(name string) bool { return sum.Hits[name] == 0 }
	isDone := func() bool { return sum.Seeds >= tier.Size(2, 20) && !slices.ContainsFunc(wanted, unseen) }
	for seed := uint64(570_000); sum.Seeds < maxSeeds && !isDone(); seed++ {
		c := Config{Seed: seed, Steps: 8000}
		if sum.Seeds%2 == 1 {
			c.Sites, c.Nodes = true, 1
		}
		k := newKnobs(c.withDefaults())
		if k.level == api.NewestLevel && k.groups && (k.relocates || c.Sites) && hasStandardPolicyTopic(c) {
			sum.add(c, simulate(t, c))
		}
	}
	for _, name := range wanted {
		t.Logf("%d seeds: %s: %d", sum.Seeds, name, sum.Hits[name])
		if unseen(name) {
			t.Errorf("never came about: %s", name)
		}
	}
}
