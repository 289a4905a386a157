package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRevocationsEndTemporaryKeys(t *testing.T) {
	sum := NewSummary()
	missing := func(of string) bool { return sum.Hits["temporary keys of "+of+" checked"] == 0 }
	for seed := uint64(1); missing("disabled rules") || missing("blocked subjects"); seed++ {
		require.Less(t, sum.Seeds, 100, "no run has disabled a trust rule, or none has blocked a subject")
		c := Config{Seed: seed, Sites: true, Nodes: 1, Steps: 5000, Faults: []string{"revoke"}}
		if k := newKnobs(c.withDefaults()); k.operations && k.trustRules {
			sum.add(c, simulate(t, c))
		}
	}
}
