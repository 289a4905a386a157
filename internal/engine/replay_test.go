package engine

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

// historyRig has a topic with a rewind window, and no subscription yet.
func historyRig(t *testing.T) *rig {
	r := newestRig(t, nil)
	spec := (&api.Topic{ID: topic, Version: 1, Rewind: 24 * time.Hour}).HistorySpec()
	require.Nil(t, r.do(api.Request{Shard: topic.HistoryShard(), Call: spec}).Err)
	return r
}

func (r *rig) replayFrom(from int64) {
	r.subscribe()
	require.Nil(r.t, r.do(api.Request{Shard: pushed.Shard(), Call: &api.Replay{Start: api.ReplayStart{From: from}}}).Err)
	r.pass(time.Second)
}

func TestReplaySkipsOnlyAMessageThatNoReplicaHas(t *testing.T) {
	r := historyRig(t)
	id := r.publish(api.Publication{}, "before", "damaged", "after").IDs[1]
	ref := store.Ref{Index: id.Index(), Slot: id.Slot()}
	r.lost[ref] = errors.New("damaged")
	r.replayFrom(start)
	require.Equal(t, []string{"before"}, bodies(r.receiveFrom(pushed, 10)), "another replica may still have it")
	r.peers[ref] = nobody
	r.pass(2 * time.Second)
	require.Equal(t, []string{"after"}, bodies(r.receiveFrom(pushed, 10)))
	require.EqualValues(t, 1, r.m.replayStatus(pushed.Shard()).Missed)
}

func TestReplayKeepsTheBeginningOfTheHistory(t *testing.T) {
	r := historyRig(t)
	r.subscribe()
	call := &api.Replay{Start: api.ReplayStart{From: start - 2000, HistoryBegins: start - 1000}}
	require.Nil(t, r.do(api.Request{Shard: pushed.Shard(), Call: call}).Err)
	require.Equal(t, start-1000, r.m.replayStatus(pushed.Shard()).HistoryBegins.UnixMilli())
}

func TestReplayWaitsForDiskSpace(t *testing.T) {
	r := historyRig(t)
	r.publish(api.Publication{}, "old")
	r.m.SetSpace(set.SpaceSoft)
	r.replayFrom(start)
	require.Empty(t, r.receiveFrom(pushed, 10))
	require.Equal(t, api.ReplayAwaitsDiskSpace, r.m.replayStatus(pushed.Shard()).WaitsFor)
	r.m.SetSpace(set.SpaceOK)
	r.pass(2 * time.Second)
	require.Equal(t, []string{"old"}, bodies(r.receiveFrom(pushed, 10)))
}

func TestReplayEndsOnAFullDiskWhenTheHistoryIsGone(t *testing.T) {
	r := historyRig(t)
	r.publish(api.Publication{}, "old")
	r.m.SetSpace(set.SpaceSoft)
	r.replayFrom(start)
	r.m.SetSpace(set.SpaceOK)
	r.publish(api.Publication{}, "new")
	r.m.SetSpace(set.SpaceSoft)
	spec := (&api.Topic{ID: topic, Version: 2}).HistorySpec()
	off := &api.SetShard{Version: spec.Version, Attributes: spec.Attributes, Subscriber: spec.Subscriber}
	require.Nil(t, r.do(api.Request{Shard: topic.HistoryShard(), Call: off}).Err)
	r.pass(3 * time.Second)
	require.Equal(t, []string{"new"}, bodies(r.receiveFrom(pushed, 10)))
	require.EqualValues(t, 1, r.m.replayStatus(pushed.Shard()).Missed)
}

func TestEndOfAReplayPassesAFullMirror(t *testing.T) {
	require.True(t, onlyConsumes(&api.Replay{Cancel: true}))
	require.True(t, onlyConsumes(&api.ReplayPage{}))
	require.True(t, onlyConsumes(&api.Replay{Skip: api.SkippedGroup{Until: 1}}))
	require.False(t, onlyConsumes(&api.Replay{}))
	require.False(t, onlyConsumes(&api.ReplayPage{Bodies: [][]byte{{}}}))
}

func TestReplayPagesCountForTheMoveOfTheirTopic(t *testing.T) {
	r := historyRig(t)
	r.subscribe()
	moving := new(feed)
	ex := exporter{replicaState: &r.m.replicaState, byUnit: map[api.ShardID]*feed{topic.Shard(): moving}}
	require.Equal(t, []*feed{moving}, ex.feedsOf(api.Request{Shard: pushed.Shard(), Call: &api.ReplayPage{}}))
}

// After a restart, the start of a replay is in a part of the message index that is not in memory.
func TestReplayStartsAtItsTimeAndRunsOnlyAFewPagesAhead(t *testing.T) {
	r := historyRig(t)
	const all, first = 6000, 1500
	var from int64
	for i := range all {
		if i == first {
			r.pass(time.Duration(2000-r.now%1000) * time.Millisecond)
			from = r.now
		}
		r.publish(api.Publication{}, fmt.Sprint(i))
	}
	r.restart()
	r.pass(time.Hour)
	r.replayFrom(from)
	status := r.m.replayStatus(pushed.Shard())
	require.Equal(t, []int64{all - first, minReplayAhead}, []int64{status.Total, status.Accepted})

	m := r.receiveFrom(pushed, 1)[0]
	require.Equal(t, fmt.Sprint(first), string(m.Body))
	require.Equal(t, from, m.Enqueued.UnixMilli())
	require.Less(t, m.FirstDequeue.Sub(m.Enqueued), 2*time.Second, "retries go by the age since the copy")
	require.Less(t, m.NextVisible.Sub(m.Enqueued), time.Minute)
}
