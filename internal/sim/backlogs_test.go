package sim

import (
	"testing"

	"github.com/opencmq/cmq/test/support/tier"
)

// A code change moves sorting to other seeds, so the test continues until enough seeds have reached it.
func TestBacklogsAreSortedUnderFaults(t *testing.T) {
	wanted, sorted, ran := tier.Size(1, 30), 0, 0
	for seed := uint64(540_070); sorted < wanted && ran < 10+3*wanted; seed++ {
		c := Config{Seed: seed, Steps: DefaultSteps}
		if ran%4 == 1 {
			c.Nodes = 1
		}
		if !newKnobs(c.withDefaults()).backlogs {
			continue
		}
		ran++
		sum := NewSummary()
		sum.add(c, simulate(t, c))
		if sum.Hits["backlogs sorted"] > 0 {
			sorted++
		}
	}
	t.Logf("%d of %d seeds with backlogs have sorted a segment", sorted, ran)
	if sorted < wanted {
		t.Errorf("%d seeds must reach sorting", wanted)
	}
}
