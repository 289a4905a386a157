package messages

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestStoppedBackupJobRaisesAnAlarm(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		wall := clock.NewOffset()
		c := nodetest.Start(t, 1, sampleEverySecond, func(o *node.Options) { o.Clock = wall })
		c.AwaitNewestLevel()
		report := func(run uint64) {
			_, err := adminapi.RecordBackup.Call(c.Context(), c.Admin(1), &adminapi.BackupReport{Run: run, Scheduled: true})
			require.NoError(t, err)
		}
		fires := func() bool {
			list, _ := c.Node(1).Monitoring.Monitor.Alarms(c.Context(), "")
			return slices.ContainsFunc(list, func(a api.Alarm) bool { return a.Rule == "backup-overdue" })
		}
		stays := func(firing bool) {
			for range 10 {
				require.NoError(t, clock.Sleep(c.Context(), wall, time.Second))
				require.Equal(t, firing, fires())
			}
		}
		report(1)
		wall.Jump(35 * time.Hour)
		stays(false)

		c.Crash(1, vfs.LoseAll)
		c.Restart(1)
		c.AwaitReady()
		wall.Jump(2 * time.Hour)
		nodetest.Await(t, fires)
		require.InDelta(t, 37*3600, fixture.ReadState(t, c, 1).LastBackup.AgeSeconds, 120)
		require.Regexp(t, `cmq_backup_age_seconds 133\d{3}\b`, string(fixture.MustGet(t, c.Admin(1), adminapi.GetMetrics, "")))

		report(0) // the job starts, but fails
		stays(true)
		report(2)
		nodetest.Await(t, func() bool { return !fires() })
	})
}

func TestRehearsalReadsATopicThatIsBeingMoved(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, place := startSNSTopic(t, api.TopicSettings{}), backup.Dir(t.TempDir())
		c.publishTooLarge("one", "two")
		asked := 0
		_, err := backup.Create(c.Context(), fixture.BackupSource(c.Node(1), func() {
			asked++
			if asked == 4 { // the backup barrier is in place
				threeSetCluster(c).begin(meta.Subject{Owner: "1", Name: "news", Topic: true}, api.Copying, 1)
			}
		}), place, backup.Options{})
		require.NoError(t, err)
		require.GreaterOrEqual(t, asked, 4)
		require.Equal(t, 2, rehearsed(t, place)["news/s"])
	})
}

// rehearsed returns how many messages a rehearsal reads from each queue and subscription.
func rehearsed(t *testing.T, place backup.Destination) map[string]int {
	r, err := backup.Rehearse(t.Context(), place, backup.Rehearsal{Temp: t.TempDir(), Secret: nodetest.NewRing(t)})
	require.NoError(t, err)
	counts := map[string]int{}
	for _, b := range slices.Concat(r.Queues, r.Subscriptions) {
		counts[b.Name] = b.Messages
	}
	return counts
}
