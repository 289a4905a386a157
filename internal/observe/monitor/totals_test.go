package monitor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/history"
	"github.com/opencmq/cmq/test/golden"
	"github.com/opencmq/cmq/test/support/manualclock"
)

func TestTotalsCountEachArrivalOnce(t *testing.T) {
	for _, c := range []struct {
		name      string
		maxQueues int
	}{
		{"every shard has a row", 100},
		{"shards are summarized", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			z := newSetZero(t)
			z.must(&meta.CreateTopic{Owner: "1", Name: "t"})
			subscribe := func(protocol api.Protocol, endpoint string) api.ShardID {
				settings := api.SubscriptionSettings{Protocol: &protocol, Endpoint: &endpoint}
				return z.must(&meta.Subscribe{Owner: "1", Topic: "t", Name: string(protocol), Settings: settings}).Subscription.ID.Shard()
			}
			var loads []uint64
			for id, flow := range map[api.ShardID]api.Flow{
				z.queue("billing", api.QueueSettings{}):          {Arrived: 50, Deleted: 30},
				z.queue("parked", api.QueueSettings{}):           {Arrived: 20, Moved: 20, Deleted: 20},
				subscribe(api.ProtocolQueue, "billing"):          {Arrived: 50},
				subscribe(api.ProtocolHTTP, "http://127.0.0.1/"): {Arrived: 50, Deleted: 50},
			} {
				loads = api.AppendLoad(loads, id, &api.Load{All: flow})
			}
			set := new(Meter).Measure(1, 1, loads, 0, history.Step, Summaries{Table: z.Table(), MaxQueues: c.maxQueues})
			report, err := ReadReport((&Report{Interval: history.Step, Sets: []SetReport{set}}).Append(nil))
			require.NoError(t, err)
			m := newMonitor(Config{Meta: z, Interval: history.Step, Clock: manualclock.New(noon), Logger: quiet})
			m.Receive(1, report)
			m.Receive(2, &Report{Interval: history.Step})
			all := shown(m.Sample(noon))
			const want = "in=10/s out=10/s"
			require.Subset(t, all, map[string]string{"account 1": want, "node 1": want, "cluster": want})
			if c.maxQueues > 1 {
				require.Subset(t, all, map[string]string{"queue parked": "in=2/s out=2/s", "subscription t/queue": "in=5/s"})
			}
		})
	}
}

func TestReportEndsWithTheMovesOfEachRow(t *testing.T) {
	report := &Report{Interval: 1, Sets: []SetReport{
		{2, 3, []ShardRow{{Shard: 4, Moved: 0.5}, {Shard: 5}}},
		{6, 7, []ShardRow{{Shard: 8, Moved: 9}}},
	}}
	data := report.Append(nil)
	golden.Bytes(t, "report of a node's metrics", api.Level5, data)
	read, err := ReadReport(data)
	require.NoError(t, err)
	require.Equal(t, report, read)
}
