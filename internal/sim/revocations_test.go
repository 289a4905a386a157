package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRevocationsCompleteWithoutCutOffNodes(t *testing.T) {
	for seed := uint64(1); ; seed++ {
		require.Less(t, seed, uint64(30), "no revocation had to wait for a lease")
		c := Config{Seed: seed, Nodes: 5, Steps: 20000, Faults: []string{"cut", "away", "pause"}}
		if simulate(t, c).Hits["revocations completed without some nodes"] > 0 {
			return
		}
	}
}
