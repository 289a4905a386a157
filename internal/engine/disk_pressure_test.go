package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

func TestRequestsRefusedOnFullDisk(t *testing.T) {
	other := api.QueueID(9).Shard(0)
	requests := map[string]api.Request{
		"send":     {Call: &api.Send{Bodies: [][]byte{[]byte("x")}}},
		"receive":  {Call: &api.Receive{Max: 1}},
		"transfer": {Call: &api.Transfer{From: other, Bodies: [][]byte{[]byte("x")}, IDs: []api.MsgID{1}}},
		"rewind":   {Call: &api.Rewind{Time: time.UnixMilli(start)}},
		"delete":   {Call: &api.Delete{Handles: []api.Handle{5}}},
		"release":  {Call: &api.Release{Handles: []api.Handle{5}}},
		"clear":    {Call: &api.Clear{}},
		"status":   {Call: &api.Status{}},
		"forget":   {Call: &api.Forget{}},
	}
	for level, refused := range map[set.Space][]string{
		set.SpaceOK: nil, set.SpaceSoft: {"send"}, set.SpaceHard: {"send", "transfer", "rewind"},
		set.SpaceReserve: {"send", "receive", "transfer", "rewind"},
	} {
		for name, req := range requests {
			r := newRig(t)
			r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
			r.m.SetSpace(level)
			if err := r.do(req).Err; slices.Contains(refused, name) {
				require.Equal(t, api.ErrDiskFull, err, "%s at level %d", name, level)
			} else {
				require.Nil(t, err, "%s at level %d", name, level)
			}
		}
	}
}

func TestPollsFailOnlyWhileTheDiskIsFull(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.send("locked")
	require.Len(t, r.receive(1), 1)
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 30 * time.Second}})
	r.m.SetSpace(set.SpaceReserve)
	require.Equal(t, api.ErrDiskFull, poll.got.Reply.Err)
	r.m.SetSpace(set.SpaceSoft)
	poll, _ = r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 30 * time.Second}})
	r.pass(30 * time.Second)
	require.Equal(t, []string{"locked"}, bodies(poll.got.Reply.Messages))
	r.m.SetSpace(set.SpaceOK)
	r.send("again")
}

func TestWaitingMessagesAreRefusedWhenTheDisksFill(t *testing.T) {
	from, ids := api.QueueID(9).Shard(0), []api.MsgID{1, 2}
	large := [][]byte{make([]byte, fewBytes), []byte("x")}
	share := api.Share{Shard: testShard, From: from, Indexes: []uint16{0, 1}}
	for name, c := range map[string]struct {
		call    api.Call
		space   set.Space // 0: SpaceSoft
		refusal *api.Error
		stored  int
	}{
		"send":           {call: &api.Send{Bodies: large[1:]}, refusal: api.ErrDiskFull},
		"large transfer": {call: &api.Transfer{From: from, Bodies: large, IDs: ids}, space: set.SpaceHard, refusal: api.ErrDiskFull},
		"large spread":   {call: &api.Spread{Bodies: large, IDs: ids, Shares: []api.Share{share}}, refusal: api.ErrDiskFull},
		"small transfer": {call: &api.Transfer{From: from, Bodies: large[1:], IDs: ids[1:]}, stored: 1},
	} {
		r := newRig(t)
		r.open(nil)
		waiting, _ := r.submit(api.Request{Call: c.call})
		r.m.SetSpace(max(c.space, set.SpaceSoft))
		r.settle()
		require.Equal(t, c.refusal, waiting.got.Reply.Err, name)
		require.Zero(t, r.m.views.shard(testShard).sends, name)
		require.Len(t, r.receive(2), c.stored, name)
	}
}

func TestChangesOfARelocationThatWaitForAnEntryStopAtTheSoftThreshold(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	a.send(numbered(3)...)
	waiting, _ := b.submit(api.Request{Call: beginCopy(a, b, 2).export()})
	b.m.SetSpace(set.SpaceSoft)
	b.settle()
	require.Equal(t, api.ErrDiskFull, waiting.got.Reply.Err)
}
