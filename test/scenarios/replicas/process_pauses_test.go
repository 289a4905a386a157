package replicas

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/nodetest"
)

// Virtual time cannot pause a single node, so the test reports the pauses in place of the node's watcher.
func TestRepeatedPausesDoNotHideADeadPeer(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3, nodetest.Quiet)
		network := c.Node(1).Network
		c.Machine(3).Silence()
		for round := 1; round <= 10; round++ {
			<-time.After(600 * time.Millisecond)
			network.NoteResumed(500 * time.Millisecond)
			require.True(t, network.IsResponsive(2))
			if round == 1 {
				require.Less(t, network.Silence(3), 400*time.Millisecond, "the pause could explain the silence")
			}
			if round >= 5 {
				require.False(t, network.IsResponsive(3), "after %d pauses", round)
			}
		}
	})
}
