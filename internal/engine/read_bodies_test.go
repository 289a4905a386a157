package engine

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store"
)

var errDamaged = errors.New("checksum")

// damage makes a message unreadable here.
func (r *rig) damage(id api.MsgID, others verdict) {
	ref := store.Ref{Index: id.Index(), Slot: id.Slot()}
	r.lost[ref], r.peers[ref] = errDamaged, others
}

func TestDamagedMessageComesFromAnotherReplica(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b", "c")
	r.damage(ids[1], here)
	got := r.receive(16)
	require.Equal(t, []string{"a", "b", "c"}, bodies(got))
	require.Equal(t, ids[1], got[1].ID)
	require.Equal(t, 1, r.fetched)
	require.EqualValues(t, 1, r.m.Stats().Repaired.Load())
}

// A message that no replica can read is deleted on all replicas, and the other messages are delivered.
func TestMessageLostEverywhereIsQuarantined(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b", "c")
	r.damage(ids[1], nobody)
	require.Equal(t, []string{"a", "c"}, bodies(r.receive(16)))
	r.settle()
	require.EqualValues(t, 1, r.m.Stats().Quarantined.Load())
	require.EqualValues(t, 2, r.status().Inactive)
	r.pass(time.Minute)
	require.Equal(t, []string{"a", "c"}, bodies(r.receive(16)))
}

func TestReceiveWithoutALockRepairsAndQuarantines(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b", "c")
	r.damage(ids[0], here)
	r.damage(ids[1], nobody)
	for range 2 {
		got := r.do(api.Request{Call: &api.Receive{Max: 16, NoLock: true, ReceiveOptions: api.AllReceiveOptions}})
		require.Equal(t, []string{"a", "c"}, bodies(got.Messages))
	}
	require.EqualValues(t, 1, r.m.Stats().Quarantined.Load())
	require.EqualValues(t, 2, r.status().Active)
}

// A message is not deleted while it is unknown whether another replica has it.
func TestUnreachableMessageIsLeftOutAndStays(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	ids := r.send("a", "b")
	r.damage(ids[0], 0)
	require.Equal(t, []string{"b"}, bodies(r.receive(16)))
	require.EqualValues(t, 2, r.status().Inactive)
	r.pass(time.Minute)
	unreadable, _ := r.submit(api.Request{Call: &api.Receive{Max: 1}})
	r.settle()
	require.ErrorIs(t, unreadable.err, errDamaged, "a reply without messages would be a lie")
	delete(r.lost, store.Ref{Index: ids[0].Index(), Slot: ids[0].Slot()})
	r.pass(time.Minute)
	require.Equal(t, []string{"a", "b"}, bodies(r.receive(16)))
}

// A transient read error does not delete a message, even if the other replicas have lost it. This replica may have the last copy.
func TestMessageThatCannotBeOpenedJustNowStays(t *testing.T) {
	for _, busy := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM} {
		r := newRig(t)
		r.open(nil)
		ids := r.send("a", "b")
		ref := store.Ref{Index: ids[0].Index(), Slot: ids[0].Slot()}
		r.damage(ids[0], nobody)
		r.lost[ref] = fmt.Errorf("open a file: %w", busy)
		require.Equal(t, []string{"b"}, bodies(r.receive(16)))
		r.settle()
		require.Zero(t, r.m.Stats().Quarantined.Load())
		delete(r.lost, ref)
		r.pass(time.Minute)
		require.Equal(t, []string{"a", "b"}, bodies(r.receive(16)))
	}
}

// The queue is cleared and its files are compacted between the delivery of a message and its reading.
func TestMessageDeletedBeforeItIsReadIsLeftOut(t *testing.T) {
	for name, end := range map[string]api.Request{
		"cleared": {Shard: testShard, Call: &api.Clear{}},
		"dropped": {Shard: testShard, Call: &api.DropShard{}},
	} {
		r := newRig(t)
		r.open(nil)
		ids := r.send("a", "b")
		var got *Result
		r.m.Submit(r.now, api.Request{Shard: testShard, Call: &api.Receive{Max: 16}}, func(res *Result, _ error) { got = res })
		r.settle()
		r.do(end)
		r.damage(ids[0], here)
		r.m.ReadBodies(got)
		require.False(t, got.Complete(), name)
		r.m.ReadRepair(got, func(err error) { require.NoError(t, err) })
		require.Zero(t, r.fetched, name)
		require.LessOrEqual(t, len(got.Reply.Messages), 1, name)
	}
}

// poisoned returns a rig with three messages in the transfer list.
func poisoned(t *testing.T) (*rig, []api.MsgID) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyReceives, MaxReceiveCount: 1}
	})
	ids := r.send("a", "b", "c")
	require.Len(t, r.receive(16), 3)
	r.pass(31 * time.Second)
	return r, ids
}

func TestDeadLettersAreMovedUpToTheDamagedOne(t *testing.T) {
	r, ids := poisoned(t)
	r.damage(ids[1], nobody)
	list := func() *api.Reply { return r.do(api.Request{Call: &api.TransferList{Max: 10}}) }
	first := list()
	require.Equal(t, []string{"a"}, bodies(first.Messages))
	require.Zero(t, r.m.Stats().Quarantined.Load())
	require.Nil(t, r.do(api.Request{Call: &api.Forget{Number: first.FirstTransfer + 1}}).Err)
	r.dead = nil
	require.Empty(t, list().Messages)
	r.settle()
	require.EqualValues(t, 1, r.m.Stats().Quarantined.Load())
	require.Contains(t, r.dead, testShard, "the dispatcher is notified that it can continue")
	last := list()
	require.Equal(t, []string{"c"}, bodies(last.Messages))
	require.Equal(t, first.FirstTransfer+2, last.FirstTransfer)
}

func TestDeadLetterThatCannotBeReadNowWaits(t *testing.T) {
	r, ids := poisoned(t)
	r.damage(ids[0], 0)
	list, _ := r.submit(api.Request{Call: &api.TransferList{Max: 10}})
	r.settle()
	require.ErrorIs(t, list.err, errDamaged)
	r.damage(ids[0], here)
	require.Equal(t, []string{"a", "b", "c"}, bodies(r.do(api.Request{Call: &api.TransferList{Max: 10}}).Messages))
}

func TestCloseEndsReadRepair(t *testing.T) {
	r := newRig(t)
	r.open(nil)
	r.damage(r.send("a")[0], here)
	got, _ := r.submit(api.Request{Call: &api.Receive{Max: 1}})
	r.propose()
	r.applyHeld()
	require.Zero(t, got.n)
	r.m.Close()
	require.ErrorIs(t, got.err, api.ErrStopping)
	r.runBackground()
	require.Equal(t, 1, got.n)
}
