package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
)

// newOldRig returns a follower of a set that has the test shard and is at a level below the floor. It leads after
// restart or leadAgain.
func newOldRig(t *testing.T, level api.SetLevel, change func(*api.ShardAttributes)) *rig {
	r := newFollowerRig(t, 3, start)
	r.applyOld(&api.RaiseLevel{Level: level})
	attributes := api.DefaultQueueAttributes().ShardAttributes
	if change != nil {
		change(&attributes)
	}
	r.applyOld(&api.OpenShard{Version: 1, Attributes: attributes})
	return r
}

// applyOld applies an entry of another leader, which has one call for the test shard.
func (r *rig) applyOld(call api.Call) {
	b := command.NewBuilder()
	b.Reset(command.Header{Level: r.m.b.Level(), Proposer: 2})
	b.Add(command.Op{Shard: testShard, Call: call})
	r.held = append(r.held, b.Finish(r.now))
	r.applyHeld()
}

// leadAgain begins a new term, in which the proposed entries of the previous one are lost.
func (r *rig) leadAgain() {
	r.m.Follow()
	r.held = nil
	r.term++
	r.index++
	r.m.Apply(r.index, r.term, nil)
	r.m.Lead(r.term)
}

// requireProposesRaise checks that the next entry has only the raise to the floor, and that no entry follows it.
func (r *rig) requireProposesRaise() {
	r.t.Helper()
	require.Positive(r.t, r.m.Waiting())
	batch, err := command.Parse(r.propose())
	require.NoError(r.t, err)
	require.Equal(r.t, r.m.b.Level(), batch.Level)
	var op command.Op
	ops := batch.Ops()
	require.True(r.t, ops.Next(&op))
	require.Equal(r.t, &api.RaiseLevel{Level: api.FloorLevel}, op.Call)
	require.False(r.t, ops.Next(&op), "the entry also has a %T", op.Call)
	require.Zero(r.t, r.m.Waiting())
	require.Nil(r.t, r.propose())
}

func sendOfBody(body string) *api.Send { return &api.Send{Bodies: [][]byte{[]byte(body)}} }

func forEachOldLevel(t *testing.T, test func(*testing.T, api.SetLevel)) {
	for level := api.SetLevel(api.FirstLevel); level < api.FloorLevel; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(t, level) })
	}
}

func TestNewSetIsRaisedToTheFloorAtOnce(t *testing.T) {
	r := newFollowerRig(t, 3, start)
	require.Zero(t, r.m.Waiting(), "a follower proposes nothing")
	r.m.Lead(r.term)
	r.requireProposesRaise()
	r.applyHeld()
	require.EqualValues(t, api.FloorLevel, r.m.b.Level())
	require.Equal(t, start, r.m.Time())
	r.leadAgain()
	require.Zero(t, r.m.Waiting(), "a set at the floor needs no raise")
}

// The leader has every reason to write: a message has expired, the log is silent, the metering hour has ended, and the
// wall clocks have jumped.
func TestLeaderWritesNothingElseBeforeTheRaise(t *testing.T) {
	forEachOldLevel(t, func(t *testing.T, level api.SetLevel) {
		r := newOldRig(t, level, func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
		r.applyOld(sendOfBody("expired"))
		for range 3 {
			r.now += broker.KeepAliveInterval
			r.applyOld(&command.Expire{})
		}
		r.now += time.Hour.Milliseconds()
		r.leadAgain()
		r.m.SetAhead(5000)
		r.m.ObserveWallOffset(5000)
		r.m.Due(r.now)
		require.True(t, r.m.RunTimedWork(r.now, nil).Busy)
		r.requireProposesRaise()
		r.now += time.Minute.Milliseconds()
		r.m.Due(r.now)
		require.Nil(t, r.propose())

		r.applyHeld()
		r.pass(2 * time.Second)
		r.settle()
		require.Empty(t, r.live(), "the leader's work starts without a request")
		require.EqualValues(t, 5000, r.m.WallOffset())
		require.EqualValues(t, api.FloorLevel, r.levelOf(r.index))
	})
}

func TestClockCorrectionOfANewLeaderFollowsTheRaise(t *testing.T) {
	r := newOldRig(t, api.FirstLevel, nil)
	r.leadAgain()
	r.m.SetAhead(5000)
	r.settle()
	require.EqualValues(t, 5000, r.m.Ahead())
}

func TestRequestsWaitForTheRaiseAndKeepTheirOrder(t *testing.T) {
	forEachOldLevel(t, func(t *testing.T, level api.SetLevel) {
		r := newOldRig(t, level, nil)
		r.leadAgain()
		var answers []*answer
		submit := func(calls ...api.Call) {
			for _, call := range calls {
				a, _ := r.submit(api.Request{Call: call})
				answers = append(answers, a)
			}
		}
		submit(&api.RaiseLevel{}, sendOfBody("purged"), &api.Clear{}, &api.Job{}, &api.Status{}, &api.Queries{})
		r.requireProposesRaise()
		r.now += 2 * maxQueuedFor
		submit(sendOfBody("kept"), &api.MirrorControl{Step: api.MirrorList}, &api.ListLoads{}, &api.Receive{Max: 9})
		require.Nil(t, r.propose())
		for _, a := range answers {
			require.Zero(t, a.n)
		}

		r.applyHeld()
		r.settle()
		for i, a := range answers {
			require.Equal(t, 1, a.n, "request %d", i)
			require.NoError(t, a.err, "request %d", i)
			require.Nil(t, a.got.Reply.Err, "request %d", i)
		}
		require.EqualValues(t, api.FloorLevel, answers[0].got.Reply.Level)
		require.Equal(t, []string{"kept"}, bodies(answers[len(answers)-1].got.Reply.Messages))
		given, _ := r.m.Requests()
		require.EqualValues(t, len(answers), given)
	})
}

// Offline tools lead a machine that never writes an entry.
func TestMessagesAreListedBelowTheFloor(t *testing.T) {
	forEachOldLevel(t, func(t *testing.T, level api.SetLevel) {
		r := newOldRig(t, level, nil)
		r.applyOld(sendOfBody("a"))
		r.leadAgain()
		listed, _ := r.submit(api.Request{Call: &api.Peek{Max: 9, State: api.StateAll}})
		require.Equal(t, 1, listed.n)
		require.Equal(t, []string{"a"}, bodies(listed.got.Reply.Messages))
	})
}

func TestRequestsThatAreCancelledBeforeTheRaiseHaveNoEffect(t *testing.T) {
	r := newOldRig(t, api.FirstLevel, nil)
	r.applyOld(sendOfBody("a"))
	r.leadAgain()
	var answers []*answer
	for _, call := range []api.Call{sendOfBody("b"), &api.Receive{Max: 1, Wait: time.Minute}, &api.Queries{Wait: time.Minute}} {
		a, c := r.submit(api.Request{Call: call})
		r.m.Cancel(c)
		answers = append(answers, a)
	}
	r.settle()
	for _, a := range answers {
		require.Equal(t, 1, a.n)
	}
	require.Equal(t, []string{"a"}, bodies(r.receive(9)))
}

func TestBytesThatWaitForTheRaiseAreLimited(t *testing.T) {
	r := newOldRig(t, api.FirstLevel, nil)
	r.leadAgain()
	send := &api.Send{Bodies: [][]byte{make([]byte, 1<<20)}}
	for range maxQueued >> 20 {
		a, _ := r.submit(api.Request{Call: send})
		require.Zero(t, a.n)
	}
	refused, _ := r.submit(api.Request{Call: send})
	require.ErrorIs(t, refused.err, api.ErrBusy)
}

func TestNextLeadershipRepeatsALostRaise(t *testing.T) {
	r := newOldRig(t, api.Level8, nil)
	r.leadAgain()
	r.requireProposesRaise()
	sent, _ := r.submit(api.Request{Call: sendOfBody("a")})
	r.leadAgain()
	require.ErrorAs(t, sent.err, new(*api.NotLeaderError), "the send was not proposed, and may be repeated")
	r.requireProposesRaise()
	r.applyHeld()
	require.Empty(t, r.receive(1))
}

func TestRaiseThatCommitsAfterTheLeadershipIsNotRepeated(t *testing.T) {
	r := newOldRig(t, api.Level8, func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
	r.applyOld(sendOfBody("a"))
	r.leadAgain()
	r.requireProposesRaise()
	r.m.Follow()
	r.applyHeld()
	require.Zero(t, r.m.Wake(), "a follower starts no work")

	r.leadAgain()
	require.Zero(t, r.m.Waiting())
	r.pass(time.Minute + 2*time.Second)
	require.Empty(t, r.live())
}

func TestRaiseIsWrittenToFullDisks(t *testing.T) {
	r := newOldRig(t, api.Level6, nil)
	r.applyOld(sendOfBody("a"))
	r.leadAgain()
	r.m.SetSpace(set.SpaceReserve)
	r.m.SetPeerPressure(set.MemoryFull|set.MemoryExhausted, 1)
	sent, _ := r.submit(api.Request{Call: sendOfBody("b")})
	purged, _ := r.submit(api.Request{Call: &api.Clear{}})
	r.requireProposesRaise()
	r.applyHeld()
	r.settle()
	require.Equal(t, api.ErrDiskFull, sent.got.Reply.Err)
	require.Nil(t, purged.got.Reply.Err)
	require.Empty(t, r.live())
}

func TestStopForTheUpgradeDoesNotCountForRetention(t *testing.T) {
	// Each half of the short stop would be too short to count as downtime.
	for _, stop := range []time.Duration{100 * time.Second, 5 * 24 * time.Hour} {
		forEachOldLevel(t, func(t *testing.T, level api.SetLevel) {
			r := newOldRig(t, level, func(a *api.ShardAttributes) { a.MsgRetention = time.Minute })
			r.applyOld(sendOfBody("a"))
			r.shutDownFor(stop / 2)
			r.requireProposesRaise()
			r.applyHeld()
			r.shutDownFor(stop / 2)
			r.pass(58 * time.Second)
			require.Equal(t, []string{"a"}, r.live())
			r.pass(4 * time.Second)
			require.Empty(t, r.live())
		})
	}
}

// After a restart of all replicas, the set's time is that of the wall clocks minus WallOffset, but at least Time.
func TestRaiseEndsNoLockEarly(t *testing.T) {
	for level, offset := range map[api.SetLevel]api.Call{
		api.Level3: &command.SetClock{Ahead: 7000},
		api.Level8: &command.SetWallOffset{Offset: 7000},
	} {
		r := newOldRig(t, level, nil)
		r.applyOld(offset)
		r.applyOld(sendOfBody("a"))
		r.applyOld(&api.Receive{Max: 1})
		r.shutDownFor(10 * time.Second)
		r.m.ObserveWallOffset(1000)
		r.requireProposesRaise()
		r.applyHeld()
		r.restart()
		require.EqualValues(t, 7000, r.m.WallOffset())
		require.Equal(t, start, r.m.Time())
		r.pass(20*time.Second - time.Millisecond)
		require.Empty(t, r.receive(1))
		r.pass(time.Millisecond)
		require.Len(t, r.receive(1), 1)
	}
}

func TestMirroringStartsAfterTheRaise(t *testing.T) {
	a := newOldRig(t, api.Level8, func(a *api.ShardAttributes) { a.Site = api.SitePolicy{Mode: api.SiteAsync, Home: 1} })
	a.applyOld(sendOfBody("old"))
	b := newFollowerRig(t, 1024, start)
	a.wire.from, a.wire.to = a, b
	b.wire.from, b.wire.to = b, a
	a.leadAgain()
	a.requireProposesRaise()
	a.m.Due(a.now)
	a.runBackground()
	require.Empty(t, a.wire.waiting)

	a.applyHeld()
	a.pass(100 * time.Millisecond)
	require.NotEmpty(t, a.wire.waiting)
	b.m.Lead(b.term)
	a.wire.next(false) // it arrives before the raise of the mirror's set
	(&sites{t, a, b}).pass(time.Second)
	b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	require.Equal(t, []string{"old"}, bodies(b.receive(9)))
}
