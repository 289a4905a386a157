package route

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cmq"
)

func TestMessageArrivesAfterItHasLeftWhateverTheClocksSay(t *testing.T) {
	queue, dead := cmq.Place{Shard: 128}, cmq.Place{Shard: 256} // the clock of the second is 50 ms behind
	s := []cmq.Step{
		{Time: 100, Kind: cmq.StepSent, At: queue},
		{Time: 110, Kind: cmq.StepDied, At: queue, Other: dead},
		{Time: 61, Kind: cmq.StepArrived, At: dead, Other: queue},
		{Time: 70, Kind: cmq.StepMoved, At: dead, Other: queue},
		{Time: 121, Kind: cmq.StepArrived, At: queue, Other: dead},
		{Time: 130, Kind: cmq.StepDied, At: queue, Other: dead},
		{Time: 81, Kind: cmq.StepArrived, At: dead, Other: queue},
	}
	require.Equal(t, s, inOrder([]cmq.Step{s[2], s[3], s[6], s[0], s[1], s[4], s[5]}))

	there := []cmq.Copy{{At: dead}}
	require.False(t, broken(&cmq.Trace{Steps: s, Copies: there}))
	require.True(t, broken(&cmq.Trace{Steps: []cmq.Step{s[0], s[1], s[4]}, Copies: there}), "the second set has lost its part")
	require.True(t, broken(&cmq.Trace{Steps: s[:2]}), "it has left, and not arrived")
}
