package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

var (
	fifoSettings      = api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}}
	limitSettings     = api.QueueSettings{MaxInFlightPerGroup: new(int64(2))}
	dedupSettings     = api.QueueSettings{DedupWindowSeconds: new(int64(60))}
	perGroupSettings  = api.QueueSettings{DedupWindowSeconds: new(int64(60)), Groups: api.GroupSettings{DedupPerGroup: new(true)}}
	kindsOfKeyedQueue = map[string]api.QueueSettings{"FIFO": fifoSettings, "limit per group": limitSettings, "deduplication": dedupSettings}
)

func newKeyedFixture(t *testing.T) relocationFixture {
	m := newRelocationFixture(t)
	m.must(&RaiseLevel{api.ClusterLevel(featureGroups)})
	return m
}

func (m relocationFixture) unsupported(c Command, reason string) {
	m.t.Helper()
	err := m.ignores(c)
	require.NotNil(m.t, err)
	require.ErrorIs(m.t, err, api.ErrUnsupported(""))
	require.Contains(m.t, err.Text, reason)
}

func TestKeyedQueueMovesOnlyByCopying(t *testing.T) {
	for name, settings := range kindsOfKeyedQueue {
		t.Run(name, func(t *testing.T) {
			m, keyed := newKeyedFixture(t), Subject{Owner: owner, Name: "keyed"}
			m.must(&CreateQueue{Owner: owner, Name: "keyed", Settings: settings, Shards: 2})
			m.finishTasks()
			for _, sets := range [][]api.SetID{{1}, {1, 2}, {1, 2, 3}} {
				require.ErrorContains(t, m.ignores(m.request(keyed, api.Sealing, 0, sets...)), "only by copying")
			}
			m.begin(keyed, api.Copying, 1, m.layout(keyed).Shards[0].Set)
		})
	}
}

func TestKeyedQueueNeedsTheFeatureLevel(t *testing.T) {
	m := newRelocationFixture(t)
	for _, settings := range kindsOfKeyedQueue {
		require.Equal(t, api.ErrUpgradePending, m.ignores(&CreateQueue{Owner: owner, Name: "keyed", Settings: settings, Shards: 2}))
		require.Equal(t, api.ErrUpgradePending, m.ignores(&SetQueue{Owner: owner, Name: "q", Settings: settings}))
	}
}

func TestQueueBecomesKeyedOnlyWithOneShard(t *testing.T) {
	m := newKeyedFixture(t)
	change := &SetQueue{Owner: owner, Name: "q", Settings: dedupSettings}
	split := m.begin(theQueue, api.Sealing, 0, 1, 2)
	m.unsupported(change, "while it is being split")
	m.must(report(split, api.Finished))
	m.unsupported(change, "single shard")
	m.seal(1)
	m.unsupported(change, "sealed shards")
	m.retire(1, 0)
	m.begin(theQueue, api.Copying, 0, 2)
	require.True(t, m.must(change).Queue.Attributes.Keyed())
}

func TestKeyThatChoosesTheShardCannotChange(t *testing.T) {
	m := newKeyedFixture(t)
	create := func(name string, s api.QueueSettings) Command {
		return &CreateQueue{Owner: owner, Name: name, Settings: s, Shards: 3}
	}
	set := func(name string, s api.QueueSettings) Command {
		return &SetQueue{Owner: owner, Name: name, Settings: s}
	}

	both := fifoSettings
	both.DedupWindowSeconds = dedupSettings.DedupWindowSeconds
	m.unsupported(create("fifo", both), "only per group")
	m.must(&CreateQueue{Owner: owner, Name: "single", Settings: both, Shards: 1})
	m.must(create("fifo", fifoSettings))
	m.unsupported(set("fifo", dedupSettings), "only per group")
	m.unsupported(set("fifo", api.QueueSettings{MaxInFlight: new(int64(1))}), "single shard")
	m.must(set("fifo", perGroupSettings))

	m.must(create("dedup", dedupSettings))
	m.unsupported(set("dedup", limitSettings), "only per group")
	m.unsupported(set("dedup", perGroupSettings), "across groups")
	m.unsupported(set("dedup", api.QueueSettings{DedupWindowSeconds: new(int64(0))}), "must keep")
	m.must(set("dedup", api.QueueSettings{DedupWindowSeconds: new(int64(600))}))
}
