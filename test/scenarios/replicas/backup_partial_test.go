package replicas

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// withoutSet is a cluster in which one set does not answer a backup.
type withoutSet struct {
	backup.Source
	id api.SetID
}

func (c withoutSet) Ask(ctx context.Context, id api.SetID, q *api.AskReplica) ([]byte, error) {
	if id == c.id {
		return nil, backup.ErrBusy
	}
	return c.Source.Ask(ctx, id, q)
}

// restoreWithout replaces the cluster by its own backup, which lacks a set.
func (l *timeline) restoreWithout(missing api.SetID, source backup.Source) backup.Destination {
	place := backup.Dir(l.T.TempDir())
	created, err := backup.Create(l.T.Context(), source, place, backup.Options{Partial: true})
	require.NoError(l.T, err)
	require.Contains(l.T, created.MissingSets, missing)
	l.stopAll()
	l.EmptyDisks(1)
	to := backup.Target{FS: l.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1, Generation: created.Generation}
	restored, err := backup.Restore(l.T.Context(), place, to)
	require.NoError(l.T, err)
	require.ErrorContains(l.T, restored.Incomplete(), "/round1")
	l.start(1)
	return place
}

func TestBackupSavesTheHealthySets(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		l := newTimeline(t, 5)
		l.send("round1", "lost")
		l.send("round1-sink", "saved")
		l.StopTogether(4, 5)
		place := l.restoreWithout(sendingSet, fixture.BackupSource(l.Node(1), func() {}))
		l.requireArrival("round1", "saved")
		<-time.After(5 * time.Minute) // until the spare shards are retired
		l.traffic()

		ignore := func(*api.Message, api.State, api.IDSalt) error { return nil }
		require.NoError(t, backup.Messages(t.Context(), place, backup.Queue{Name: "round1-sink", Generation: 1}, ignore))
		err := backup.Messages(t.Context(), place, backup.Queue{Name: "round1", Generation: 1}, ignore)
		require.ErrorContains(t, err, "lacks the messages of the queue round1 on replica set 3")
	})
}

func TestRestoreNamesANewerPartialGeneration(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		l, place := newTimeline(t, 3), backup.Dir(t.TempDir())
		whole := fixture.BackupSource(l.Node(1), func() {})
		for _, source := range []backup.Source{whole, withoutSet{whole, receivingSet}} {
			_, err := backup.Create(t.Context(), source, place, backup.Options{Partial: true})
			require.NoError(t, err)
		}
		l.stopAll()
		l.EmptyDisks(1)
		said := ""
		_, err := backup.Restore(t.Context(), place, backup.Target{
			FS: l.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1, Progress: func(text string) { said += text },
		})
		require.NoError(t, err)
		require.Contains(t, said, "restoring generation 1, although a newer one exists: generation 2 is partial")
	})
}

// Only the sender has been recovered, so its transfer numbers are higher than any log in the backup suggests.
func TestEmptiedSenderLosesNoNewMessage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		l := newTimeline(t, 5).loseMajorityOfLaggingNode()
		recoverTogether(t, l.Cluster, 1, 2, 3)
		l.start(1, 2, 3).traffic()
		var source backup.Source = fixture.BackupSource(l.Node(1), func() {})
		l.restoreWithout(sendingSet, withoutSet{withoutSet{source, sendingSet}, 4})
		l.traffic()
	})
}

func TestEmptiedReceiverServesQueuesThatHadMovedThere(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		l := newTimeline(t, 3)
		moveSink := func(to api.SetID) {
			change := &adminapi.PlacementChange{Name: "round1-sink", Do: "move", To: []api.SetID{to}}
			_, err := adminapi.ChangePlacement.Call(l.Context(), l.Node(1).AdminClient(), change)
			require.NoError(t, err)
			l.traffic()
			require.Equal(t, to, l.table().Queue("1", "round1-sink").Shards[0].Set)
		}
		moveSink(2)
		moveSink(receivingSet)
		l.restoreWithout(receivingSet, withoutSet{fixture.BackupSource(l.Node(1), func() {}), receivingSet})
		l.traffic()
		moveSink(2)
	})
}
