package failover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

func TestFailoverPromotesAQueueWhoseDeletionWasUndone(t *testing.T) {
	w := newWorld(t)
	w.north.stopped = true
	w.south.dropped, w.south.mirrors[logs.Shard(0)].Role = logs.Shard(0), api.MirrorNone
	w.south.mustBegin(w.south.force(true))
	w.settle()
	require.False(t, w.south.record.Switch.InProgress())
	require.Equal(t, "sss", w.owners())
}

func TestSiteWithoutGlobalMetadataCannotFailOver(t *testing.T) {
	w := newWorld(t)
	w.north.stopped, w.south.metadata = true, meta.MetadataVersion{}
	obstacle := w.south.begin(w.south.force(true)).FirstBlocker()
	require.NotNil(t, obstacle)
	require.Contains(t, obstacle.Problem, "never received the accounts, keys and queues of north")
	require.Nil(t, w.south.record.Failover)
}

func TestSwitchoverEndsWhenMetadataOwnershipHasComeBack(t *testing.T) {
	w := newWorld(t)
	w.north.mustBegin(SwitchRequest{To: w.south.number})
	w.north.setMetadataOwner(w.north.number, w.north.record.Switch.SwitchID.Next(w.south.number))
	w.at = w.calls + 1000
	for _, q := range []api.QueueID{logs, mail, pay} {
		w.north.mirrors[q.Shard(0)].LastSwitch = w.north.record.OwnerSince
	}
	w.fault = func() (error, error) {
		t.Fatal("the switch goes in circles")
		return nil, nil
	}
	w.north.drive()
	require.False(t, w.north.record.Switch.InProgress())
}

func TestUnlinkPromotesAQueueThatWasDemotedMeanwhile(t *testing.T) {
	w := newWorld(t)
	w.partitioned = true
	theirs := api.SwitchID(0).Next(w.south.number)
	_, err := Unlink(t.Context(), w.north, UnlinkRequest{Name: "north", OperatorConfirmed: true, Check: func(*api.Sites) error {
		status := w.north.mirrors[logs.Shard(0)]
		status.Role, status.DemotedTo = api.MirrorDemoted, theirs
		return nil
	}})
	require.NoError(t, err)
	require.Equal(t, "nnn", w.owners())
	require.Greater(t, w.north.record.OwnerSince, theirs)
}

func TestRepeatedUnlinkPromotesAQueueThatAnInterruptedUnlinkLeftDemoted(t *testing.T) {
	w := newWorld(t)
	w.partitioned = true
	resume := func(dryRun bool) bool {
		needed, err := ResumeUnlink(t.Context(), w.north, dryRun)
		require.NoError(t, err)
		return needed
	}
	require.False(t, resume(false), "the sites are linked")
	_, err := Unlink(t.Context(), w.north, UnlinkRequest{Name: "north", OperatorConfirmed: true})
	require.NoError(t, err)
	require.False(t, resume(false), "the unlink was complete")

	status := w.north.mirrors[logs.Shard(0)]
	status.Role, status.DemotedTo = api.MirrorDemoted, api.SwitchID(0).Next(w.south.number)
	require.True(t, resume(true))
	require.Equal(t, api.MirrorDemoted, w.north.mirrors[logs.Shard(0)].Role)
	require.True(t, resume(false))
	require.Equal(t, "nnn", w.owners())
}
