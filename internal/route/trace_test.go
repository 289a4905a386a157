package route

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

func TestMessageArrivesAfterItHasLeftWhateverTheClocksSay(t *testing.T) {
	queue, dead := api.TraceLocation{Shard: 128}, api.TraceLocation{Shard: 256} // the clock of the second is 50 ms behind
	s := []api.Step{
		{Time: 100, Kind: api.StepSent, At: queue},
		{Time: 110, Kind: api.StepDied, At: queue, Other: dead},
		{Time: 61, Kind: api.StepArrived, At: dead, Other: queue},
		{Time: 70, Kind: api.StepMoved, At: dead, Other: queue},
		{Time: 121, Kind: api.StepArrived, At: queue, Other: dead},
		{Time: 130, Kind: api.StepDied, At: queue, Other: dead},
		{Time: 81, Kind: api.StepArrived, At: dead, Other: queue},
	}
	require.Equal(t, s, inOrder([]api.Step{s[2], s[3], s[6], s[0], s[1], s[4], s[5]}))

	there := []api.TraceCopy{{At: dead}}
	require.False(t, hasGap(&api.Trace{Steps: s, Copies: there}))
	require.True(t, hasGap(&api.Trace{Steps: []api.Step{s[0], s[1], s[4]}, Copies: there}), "the second set has lost its part")
	require.True(t, hasGap(&api.Trace{Steps: s[:2]}), "it has left, and not arrived")
}

type allDeleted struct{ Table }

func (allDeleted) Deleted(api.ShardID) bool { return true }

func TestQueueThatThisSiteDoesNotKnowYetIsNotTakenForDeleted(t *testing.T) {
	table, queue := meta.New().Table(), api.TraceLocation{Shard: api.QueueID(7).Shard(0)}
	sent := &api.Trace{Steps: []api.Step{{Kind: api.StepSent, At: queue, OtherSite: true}}}
	require.True(t, hasUnknownPlace(table, sent))
	require.False(t, hasUnknownPlace(allDeleted{table}, sent))
}
