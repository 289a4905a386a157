package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/tier"
)

// A replica whose state diverges is detected and gets the state of the other replicas, also under other faults.
func TestDivergedStatesAreReplaced(t *testing.T) {
	sum := NewSummary()
	wanted := []string{
		"replicas gone astray", "replicas fenced", "fenced replicas killed", "nodes healed", "snapshots installed",
	}
	unseen := func(name string) bool { return sum.Hits[name] == 0 } // a code change moves events to other seeds
	for seed := uint64(0); seed < tier.Size[uint64](3, 8) || (seed < 30 && slices.ContainsFunc(wanted, unseen)); seed++ {
		c := Config{Seed: 600_000 + seed, Faults: []string{"astray", "crash", "away", "cut"}}
		sum.add(c, simulate(t, c))
	}
	for _, name := range wanted {
		if unseen(name) {
			t.Errorf("never came about: %s", name)
		}
	}
}

// A fenced replica does not vote, so a majority that includes it cannot serve.
func TestMajorityThatMustServeHasNoFencedReplica(t *testing.T) {
	first := &node{id: 1}
	diverged := &node{id: 2, damage: &nodeDamage{}}
	third := &node{id: 3}
	s := &site{nodes: []*node{first, diverged, third}}
	order := []int{0, 1, 2}
	assert.Equal(t, []*node{first, third}, s.healthyMajority(order))

	first.fencedSets = []api.SetID{1}
	assert.Equal(t, []*node{third, diverged}, s.healthyMajority(order), "the diverged state has reached the third")
}
