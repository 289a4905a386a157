package monitor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/history"
	"github.com/opencmq/cmq/test/support/manualclock"
)

func TestAlarmsOfAnOldBacklog(t *testing.T) {
	const hour, retention = 3_600_000, 96 * 3_600_000
	for name, row := range map[string]struct {
		level     api.ClusterLevel
		paused    bool
		expiresIn int64
		want      []string
	}{
		"paused":                     {api.NewestLevel, true, 0, []string{"paused-messages"}},
		"paused, but ageing":         {api.NewestLevel, true, hour, []string{"paused-messages", "messages-expiring"}},
		"resumed":                    {api.NewestLevel, false, 90 * hour, []string{"old-messages"}},
		"never paused":               {api.NewestLevel, false, hour, []string{"old-messages", "messages-expiring"}},
		"led by the earlier release": {api.FloorLevel, true, 0, []string{"old-messages", "messages-expiring"}},
	} {
		t.Run(name, func(t *testing.T) {
			z, now, meter := newSetZero(t), manualclock.New(noon), new(Meter)
			z.must(&meta.RaiseLevel{Level: row.level})
			m := newMonitor(Config{Meta: z, Interval: history.Step, Clock: now, Logger: quiet})
			load := api.Load{Active: 1, Oldest: 95 * hour, ExpiresIn: row.expiresIn}
			if row.expiresIn > 0 {
				load.Retention = retention
			}
			loads := map[api.ShardID]api.Load{z.queue("q", api.QueueSettings{Paused: &row.paused}): load}
			for now.Mono() < 2*time.Minute {
				m.Receive(1, report(t, meter, 1, now.Mono(), loads))
				m.Receive(2, &Report{Interval: history.Step})
				require.NoError(t, m.Evaluate(t.Context(), m.Sample(now.Now()), true))
				now.Advance(history.Step)
				meter.Request(1)
				loads = nil // the shard is at rest
			}
			var fired []string
			for _, a := range z.Table().Alarms() {
				fired = append(fired, a.Rule)
			}
			require.ElementsMatch(t, row.want, fired)
			require.Contains(t, shown(m.Sample(now.Now()))["queue q"], "oldest=4d")
		})
	}
}

// A node of the earlier release raises an alarm for any countdown that a report has.
func TestReportHasNoCountdownBeforeHalfOfTheRetention(t *testing.T) {
	meter := new(Meter)
	countdown := func(now time.Duration, loads map[api.ShardID]api.Load) float64 {
		defer meter.Request(1)
		return report(t, meter, 1, now, loads).Sets[0].Rows[0].Values[api.MetricExpiresIn]
	}
	shard := api.QueueID(1).Shard(0)
	require.Zero(t, countdown(0, map[api.ShardID]api.Load{shard: {Active: 1, ExpiresIn: 60_000, Retention: 100_000}}))
	require.Zero(t, countdown(10*time.Second, nil))
	require.EqualValues(t, 40, countdown(20*time.Second, nil))
}
