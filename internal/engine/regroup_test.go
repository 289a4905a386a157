package engine

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

func newestRig(t *testing.T, change func(*api.ShardAttributes)) *rig {
	r, _ := twoSets(t, 0, change)
	return r
}

func (r *rig) sendKeyedLater(delay time.Duration, keys api.MessageKeys, bodies ...string) []api.MsgID {
	send := &api.Send{Delay: delay, GroupedDelay: true}
	for _, b := range bodies {
		send.Bodies, send.Attributes = append(send.Bodies, []byte(b)), append(send.Attributes, api.PackedAttributes{}.WithKeys(keys))
	}
	return r.do(api.Request{Call: send}).IDs
}

// changeDelay does what a router does, but fails the test if the shard has to search beyond one page.
func (r *rig) changeDelay(change api.ChangeDelay) *api.Error {
	reply := r.do(api.Request{Call: change.Lookup()})
	page, err := api.ReadPayload[api.PeekResult](reply.Payload)
	require.NoError(r.t, err)
	require.Nil(r.t, page.Next)
	if len(page.Messages) == 0 {
		return api.ErrNotDelayed
	}
	return r.do(api.Request{Call: change.At(page.Messages, reply.Messages)}).Err
}

func TestDueMessageJoinsItsGroupAndPriority(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) { a.Groups.MaxInFlight = 2 })
	r.sendKeyedLater(time.Second, api.MessageKeys{GroupID: "busy"}, numbered(2*recallMessages+1)...)
	r.sendKeyedLater(time.Second, api.MessageKeys{GroupID: "quiet"}, "quiet")
	id := r.sendKeyedLater(time.Second, api.MessageKeys{Priority: api.PriorityUrgent}, "urgent")[0]
	r.restart()
	r.pass(time.Second)
	got := r.receive(10)
	require.Equal(t, []string{"urgent", numbered(1)[0], "quiet", numbered(2)[1]}, bodies(got))
	require.Equal(t, id, got[0].ID)
	require.Equal(t, at(start), got[0].Enqueued)
	require.Nil(t, got[0].Source)
	require.EqualValues(t, 2*recallMessages-1, r.status().Active)
}

func TestUnreadableDueMessageDoesNotHoldUpOthers(t *testing.T) {
	r := newestRig(t, nil)
	id := r.sendKeyedLater(time.Second, api.MessageKeys{GroupID: "g"}, "damaged", "beside")[0]
	r.sendKeyedLater(2*time.Second, api.MessageKeys{}, "later")
	ref := store.Ref{Index: id.Index(), Slot: id.Slot()}
	r.lost[ref] = errors.New("damaged")
	r.pass(3 * time.Second)
	require.Equal(t, []string{"beside"}, bodies(r.receive(10)), "another replica may still have it")
	r.peers[ref] = nobody
	r.pass(time.Second)
	require.Equal(t, []string{"later"}, bodies(r.receive(10)))
}

func TestDelayIsChangedByIDAfterRestartAndMove(t *testing.T) {
	for _, fifo := range []bool{false, true} {
		a, b := twoSets(t, 100*time.Hour, func(a *api.ShardAttributes) { a.Groups.FIFO = fifo })
		ids := a.sendKeyedLater(time.Hour, api.MessageKeys{GroupID: "g"}, "cancelled", "earlier", "unchanged", "later", "cancelled too")
		a.restart()
		require.Nil(t, a.changeDelay(api.ChangeDelay{ID: ids[0], Cancel: true}))
		require.Nil(t, a.changeDelay(api.ChangeDelay{ID: ids[1], Delay: 30 * time.Minute}))
		beginCopy(a, b, 2).finish()
		b.restart()
		require.Nil(t, b.changeDelay(api.ChangeDelay{ID: ids[1], Delay: time.Second}))
		require.Nil(t, b.changeDelay(api.ChangeDelay{ID: ids[3], Delay: 2 * time.Hour}))
		require.Nil(t, b.changeDelay(api.ChangeDelay{ID: ids[4], Cancel: true}))
		b.reads = nil
		for _, gone := range []api.MsgID{ids[0], ids[4], ids[4] + 1} {
			require.Equal(t, api.ErrNotDelayed, b.changeDelay(api.ChangeDelay{ID: gone, Cancel: true}))
		}
		require.Empty(t, b.reads, "no search")
		for i, wait := range []time.Duration{2 * time.Second, time.Hour, time.Hour} {
			b.pass(wait)
			got := b.receive(10)
			require.Len(t, got, 1)
			require.Equal(t, ids[1+i], got[0].ID)
			require.Equal(t, api.ErrNotDelayed, b.changeDelay(api.ChangeDelay{ID: got[0].ID, Cancel: true}))
			b.delete(got[0].Handle)
		}
		require.Zero(t, b.m.b.Ready(testShard, b.now+100*time.Hour.Milliseconds()))
	}
}

// The message index has no id entries for messages that were sent below level 4. The first cancellation arrives before
// the raise, and the second after a restart.
func TestDelayedMessagesOfAnOldLevelAreCancelled(t *testing.T) {
	r := newOldRig(t, api.Level3, nil)
	r.applyOld(&api.Send{Delay: time.Hour, Bodies: [][]byte{[]byte("a"), []byte("b")}})
	sent := r.index
	r.restart()
	for slot := range uint16(2) {
		require.Nil(t, r.changeDelay(api.ChangeDelay{ID: api.NewMsgID(r.set, sent, slot), Cancel: true}))
		r.restart()
	}
	require.Zero(t, r.status().Delayed)
}

func TestJobIsToldWhichMessagesHaveJoinedTheirGroups(t *testing.T) {
	r := newestRig(t, nil)
	r.sendKeyedLater(time.Second, api.MessageKeys{GroupID: "g"}, "delayed")
	r.sendKeyedLater(0, api.MessageKeys{GroupID: "g"}, "ready")
	r.pass(2 * time.Second)
	page, err := api.ReadPayload[api.PeekResult](r.do(api.Request{Call: &api.Peek{Max: 10, State: api.StateAll, Remaining: true}}).Payload)
	require.NoError(t, err)
	require.Len(t, page.Messages, 2)
	require.Equal(t, []api.Cause{"", api.CauseRequeued}, []api.Cause{page.Messages[0].Cause, page.Messages[1].Cause})
}

// Only a FIFO queue refuses a delay that is longer than its age limit.
func TestAgeOfADelayedMessageCountsFromItsDueTime(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Minute}
	})
	r.sendKeyedLater(20*time.Minute, api.MessageKeys{}, "plain")
	r.sendKeyedLater(20*time.Minute, api.MessageKeys{GroupID: "g"}, "grouped")
	r.pass(20 * time.Minute)
	r.pass(4 * time.Minute)
	require.ElementsMatch(t, []string{"plain", "grouped"}, bodies(r.receive(10)))
}

func TestDueMessagesAreReleasedInPlaceOnAFullDisk(t *testing.T) {
	for _, space := range []set.Space{set.SpaceSoft, set.SpaceHard, set.SpaceReserve} {
		r := newestRig(t, func(a *api.ShardAttributes) { a.Groups.MaxInFlight = 1 })
		want := numbered(10)
		for i, body := range want {
			r.sendKeyedLater(time.Duration(1+i/2)*time.Second, api.MessageKeys{GroupID: "g"}, body)
		}
		r.sendKeyedLater(time.Hour, api.MessageKeys{GroupID: "g"}, "later", "behind it")
		r.m.SetSpace(space)
		r.reads = nil
		r.pass(time.Minute)
		r.m.SetSpace(min(space, set.SpaceHard))
		r.pass(time.Second)
		require.Empty(t, r.reads, "no message is read for a copy")
		got := r.receive(16)
		require.Equal(t, want, bodies(got))
		r.delete(api.HandlesOf(got)...)

		r.m.SetSpace(set.SpaceOK)
		r.pass(time.Hour)
		require.Equal(t, []string{"later"}, bodies(r.receive(16)), "with room, the group's limit applies again")
	}
}

func TestCopiesThatWaitForAnEntryStopAtTheSoftThreshold(t *testing.T) {
	r := newestRig(t, nil)
	id := r.sendKeyedLater(time.Hour, api.MessageKeys{GroupID: "g"}, "a")[0]
	for _, change := range []api.ChangeDelay{{ID: id, Due: true}, {ID: id, Delay: time.Minute}} {
		r.m.SetSpace(set.SpaceOK)
		found := r.do(api.Request{Call: change.Lookup()})
		page, err := api.ReadPayload[api.PeekResult](found.Payload)
		require.NoError(t, err)
		waiting, _ := r.submit(api.Request{Call: change.At(page.Messages, found.Messages)})
		r.m.SetSpace(set.SpaceSoft)
		r.settle()
		require.Equal(t, api.ErrDiskFull, waiting.got.Reply.Err)
	}
}
