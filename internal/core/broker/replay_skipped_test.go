package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/golden"
)

// skipGroup lets the replay skip the unread messages of a group whose numbers are below end.
func (r *replayRig) skipGroup(group string, end uint64) {
	running := r.running()
	until := replayMessage{number: end}.published().UnixMilli()
	err := r.do(replayer, &api.Replay{Skip: api.SkippedGroup{ID: group, Until: until}}).Err
	if !running {
		require.Equal(r.t, api.ErrNoReplay, err)
		return
	}
	require.Nil(r.t, err)
	r.owed = slices.DeleteFunc(r.owed, func(m replayMessage) bool {
		return r.isUnread(m) && m.group() == group && m.number < end
	})
}

func TestPageFromBeforeASkipDoesNotApply(t *testing.T) {
	r := newRigWithHistory(t, "FIFO", 9, api.MaxBlockedCopies())
	for _, end := range []uint64{1, 9} { // a new group, and a later time for it
		stale := r.nextPage(4)
		r.skipGroup("0", end)
		stale()
		require.Zero(t, r.b.ReplayStatus(replayer).Accepted)
	}
	current := r.nextPage(4)
	r.skipGroup("0", 1) // changes nothing
	current()
	require.EqualValues(t, 2, r.b.ReplayStatus(replayer).Accepted)
}

func TestReplaySkipsALimitedNumberOfGroups(t *testing.T) {
	r := newRigWithHistory(t, "FIFO", 3, api.MaxBlockedCopies())
	skip := func(group int, until int64) *api.Error {
		call := &api.Replay{Skip: api.SkippedGroup{ID: fmt.Sprint(group), Until: until}}
		return r.one(start, command.Op{Shard: replayer, Call: call}).Err
	}
	for group := range api.MaxSkippedGroups {
		require.Nil(t, skip(group, 1))
	}
	require.Equal(t, api.ErrSkippedGroups, skip(api.MaxSkippedGroups, 1))
	require.Nil(t, skip(7, 2))
	restored, err := Decode(7, r.b.Encode())
	require.NoError(t, err)
	require.EqualValues(t, api.MaxSkippedGroups, restored.ReplayStatus(replayer).SkippedGroups)
	require.Len(t, restored.ReplayStatus(replayer).SkippedGroupIDs, api.MaxNamedSkippedGroups)
}

func TestBytesOfSkippedGroups(t *testing.T) {
	const level = api.SetLevel(api.FeatureSkippedGroups)
	r := newRigWithHistory(t, "FIFO", 6, api.MaxBlockedCopies())
	r.do(0, &api.RaiseLevel{Level: level})
	r.skipGroup("1", 2)
	r.skipGroup("", 3)
	r.skipGroup("1", 5)
	r.nextPage(3)()
	golden.Bytes(t, "image of a replay that skips groups", level, r.b.Encode())
}
