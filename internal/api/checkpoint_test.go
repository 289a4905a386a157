package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckpointKeepsTheMarkOfEachShard(t *testing.T) {
	marks := []HeldMark{{Ordinal: 12, Last: 9, Lane: 8, Seq: 7, Waiting: 4, Placed: 6}, {Ordinal: 1, Last: 5}}
	joined := JoinCheckpoints([]Checkpoint{marks[0].Checkpoint(), marks[1].Checkpoint()})
	require.True(t, joined.Valid())
	for _, want := range marks {
		got, found := joined.MarkOf(want.Ordinal)
		require.True(t, found)
		require.Equal(t, want, got)
	}
	_, found := joined.MarkOf(2)
	require.False(t, found)
	require.Empty(t, JoinCheckpoints([]Checkpoint{joined, ""}), "one leader has not checked its page")
	for _, wrong := range []Checkpoint{"x", "0-1-2-3", "0-1--2-3-4-5", "200-0-0-0-0-0", joined + ","} {
		require.False(t, wrong.Valid(), wrong)
	}
}
