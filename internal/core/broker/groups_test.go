package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// groupRig is a broker with one shard. It names each message by the text that the test has given it.
type groupRig struct {
	*rig
	now     int64
	names   map[command.LaneSeq]string
	handles map[string]api.Handle
}

func newGroupRig(t testing.TB, change func(*api.ShardAttributes)) *groupRig {
	return newGroupRigAt(t, api.NewestLevel, change)
}

func newGroupRigAt(t testing.TB, level api.SetLevel, change func(*api.ShardAttributes)) *groupRig {
	r := &groupRig{rig: newRig(t), now: 1_000_000, names: map[command.LaneSeq]string{}, handles: map[string]api.Handle{}}
	a := api.ShardAttributes{VisibilityTimeout: 30 * time.Second, MsgRetention: time.Hour}
	change(&a)
	r.do(&api.RaiseLevel{Level: level})
	r.do(&api.OpenShard{Version: 1, Attributes: a})
	return r
}

func fifo(a *api.ShardAttributes) { a.Groups.FIFO = true }
func fair(*api.ShardAttributes)   {}

func (r *groupRig) do(call api.Call) Result {
	return r.one(r.now, command.Op{Shard: groupShard, Call: call})
}

func (r *groupRig) sendKeyed(keys api.MessageKeys, names ...string) Result {
	send := &api.Send{Bodies: bodies(len(names))}
	for range names {
		send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(keys))
	}
	result := r.do(send)
	for _, p := range r.out.Placed {
		for i := range p.N {
			r.names[command.LaneSeq{Lane: p.Lane, Seq: p.Seq + uint64(i)}] = names[int(p.Slot)+i]
		}
	}
	return result
}

func (r *groupRig) send(group string, names ...string) {
	r.sendKeyed(api.MessageKeys{GroupID: group}, names...)
}

func (r *groupRig) receive(call *api.Receive) (names []string) {
	for _, d := range r.do(call).Deliveries {
		name := r.names[command.LaneSeq{Lane: d.Lane, Seq: d.Seq}]
		names, r.handles[name] = append(names, name), d.Handle
	}
	return names
}

func (r *groupRig) delete(names ...string) {
	for _, name := range names {
		require.Nil(r.t, r.do(&api.Delete{Handles: []api.Handle{r.handles[name]}}).Errors[0])
	}
}

func (r *groupRig) relock(name string, lock time.Duration) {
	require.Nil(r.t, r.do(&api.ChangeVisibility{Handles: []api.Handle{r.handles[name]}, Lock: lock}).Errors[0])
}

func (r *groupRig) restore() {
	b, err := Decode(7, r.b.Encode())
	require.NoError(r.t, err)
	r.b = b
}

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

func TestGroupsAreServedInTurn(t *testing.T) {
	r := newGroupRig(t, fifo)
	r.send("b", "b1", "b2")
	r.send("a", "a1", "a2")
	r.send("c", "c1")
	require.Equal(t, []string{"b1", "a1"}, r.receive(&api.Receive{Max: 2}))
	r.delete("a1", "b1")
	r.restore()
	require.Equal(t, []string{"c1", "a2", "b2"}, r.receive(&api.Receive{Max: 10}))
}

func TestQuietGroupGetsTheNextConsumer(t *testing.T) {
	for _, flooding := range []string{"flood", ""} {
		r := newGroupRig(t, fair)
		r.send(flooding, numbered("f", 100)...)
		r.receive(&api.Receive{Max: 20})
		r.send("quiet", "q1", "q2", "q3")
		require.Equal(t, []string{"q1", "q2", "q3", "f20"}, r.receive(&api.Receive{Max: 4}))
	}
}

func TestLongLockDoesNotStarveItsGroup(t *testing.T) {
	r := newGroupRig(t, fair)
	r.send("stuck", "s1", "s2")
	r.receive(&api.Receive{Max: 1})
	r.send("busy", numbered("b", 100)...)
	var got []string
	for range 20 {
		got = append(got, r.receive(&api.Receive{Max: 1})...)
		r.delete(got[len(got)-1])
	}
	require.Contains(t, got, "s2")
}

func TestPrioritiesGetTheirShares(t *testing.T) {
	shares := func(priorities ...api.Priority) map[string]int {
		r, got := newGroupRig(t, fair), map[string]int{}
		for _, p := range priorities {
			names := make([]string, 200)
			for i := range names {
				names[i] = p.String()
			}
			r.sendKeyed(api.MessageKeys{Priority: p}, names...)
		}
		for range 15 {
			for _, name := range r.receive(&api.Receive{Max: 6}) {
				got[name]++
			}
			r.restore()
		}
		return got
	}
	require.Equal(t, map[string]int{"urgent": 48, "high": 24, "normal": 12, "low": 6}, shares(api.PriorityLow, api.PriorityNormal, api.PriorityHigh, api.PriorityUrgent))
	require.Equal(t, map[string]int{"normal": 60, "low": 30}, shares(api.PriorityLow, api.PriorityNormal))
}

func TestOneMessageInFlightKeepsTheOrderOfTheQueue(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) { a.MaxInFlight = 1 })
	r.send("a", "a1", "a2")
	r.send("b", "b1")
	for _, want := range []string{"a1", "a2", "b1"} {
		require.Equal(t, []string{want}, r.receive(&api.Receive{Max: 5}))
		r.delete(want)
	}
}

func TestFullTableOfIDsRefusesNewIDs(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) { a.Dedup = api.DedupPolicy{Window: time.Minute, MaxIDs: 2} })
	first := r.sendKeyed(api.MessageKeys{DedupID: "1"}, "a").Stored[0]
	r.now += 1000
	r.sendKeyed(api.MessageKeys{DedupID: "2"}, "b")
	require.Equal(t, api.ErrDedupFull, r.sendKeyed(api.MessageKeys{DedupID: "3"}, "c").Err)
	require.Equal(t, []Stored{first}, r.sendKeyed(api.MessageKeys{DedupID: "1"}, "a again").Stored)
	require.Nil(t, r.sendKeyed(api.MessageKeys{}, "without an id").Err)
	r.now += 59_000
	require.Nil(t, r.sendKeyed(api.MessageKeys{DedupID: "3"}, "c").Err)
	require.Equal(t, []string{"a", "b", "without an id", "c"}, r.receive(&api.Receive{Max: 10}))
}

func TestManyIDsSurviveASnapshot(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) { a.Dedup.Window = 2500 * time.Millisecond })
	duplicates := func(id int) int { return r.sendKeyed(api.MessageKeys{DedupID: fmt.Sprint(id)}, "m").Duplicates }
	for id := range 5000 {
		r.now++
		require.Zero(t, duplicates(id))
	}
	for range 2 {
		for id := 2500; id < 5000; id++ {
			require.Equal(t, 1, duplicates(id))
		}
		r.restore()
	}
	require.Zero(t, duplicates(2499))
}

func TestRepeatedSessionRequestReturnsTheIDOfTheOriginal(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) { a.Dedup.Window = time.Minute })
	original := r.sendKeyed(api.MessageKeys{DedupID: "x"}, "a").Stored[0].ID
	send := &api.Send{
		Bodies: bodies(2), Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{DedupID: "x"}), {}},
		Session: api.Session{ID: 5, Epoch: r.do(&api.OpenSession{ID: 5}).Number, Number: 1},
	}
	second := r.do(send).Stored[1].ID
	again := r.do(send).Stored
	require.Equal(t, []api.MsgID{original, second}, []api.MsgID{again[0].ID, again[1].ID})
}

func TestReceiveAttemptIsRepeated(t *testing.T) {
	r := newGroupRig(t, fifo)
	attempt := &api.Receive{Max: 2, ReceiveOptions: api.AllReceiveOptions, Attempt: api.NewDedupHash("try")}
	r.send("g", "a", "b", "c")
	require.Equal(t, []string{"a", "b"}, r.receive(attempt))
	handle := r.handles["a"]
	for range 3 { // each repeat restarts the locks
		r.now += 20_000
		r.restore()
		require.Equal(t, []string{"a", "b"}, r.receive(attempt))
		require.Equal(t, handle, r.handles["a"])
		require.Equal(t, 1, r.out.Results[0].Deliveries[0].Count)
	}
	r.relock("b", time.Minute)
	require.Empty(t, r.receive(attempt))
}

// A node releases the messages of a reply that has not reached its client. By then the client may have repeated the receive.
func TestReleaseOfALostReplyKeepsTheLocksOfItsRepeat(t *testing.T) {
	r := newGroupRig(t, fifo)
	attempt := &api.Receive{Max: 1, ReceiveOptions: api.AllReceiveOptions, Attempt: api.NewDedupHash("try")}
	r.send("g", "a")
	r.receive(attempt)
	r.do(&api.Release{Handles: []api.Handle{r.handles["a"]}})
	require.Equal(t, []string{"a"}, r.receive(&api.Receive{Max: 1}), "a receive that was not repeated is undone")
	r.do(&api.Release{Handles: []api.Handle{r.handles["a"]}})

	r.receive(attempt)
	require.Equal(t, []string{"a"}, r.receive(attempt))
	r.restore()
	r.do(&api.Release{Handles: []api.Handle{r.handles["a"]}})
	require.Empty(t, r.receive(&api.Receive{Max: 1}))
}

func TestGroupsSayWhyTheyAreBlocked(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) {
		a.Groups.FIFO, a.Backoff = true, api.Backoff{Delay: time.Minute, MaxDelay: time.Minute}
	})
	r.send("locked", "l1", "l2", "l3", "l4")
	r.send("failing", "f1", "f2", "f3")
	r.receive(&api.Receive{Max: 2})
	r.relock("f1", 0)
	delayed := api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "delayed"})
	r.do(&api.Send{Bodies: bodies(2), Attributes: []api.PackedAttributes{delayed, delayed}, Delay: time.Second})
	r.send("ready", numbered("r", 9)...)
	describe := func(ask api.ListGroups) (lines []string) {
		scan := &GroupScan{Ask: ask}
		for !r.b.ScanGroups(groupShard, r.now, scan, 1) { // the smallest parts
		}
		total, blocked, list := scan.Total, scan.Blocked, scan.Groups()
		for _, g := range list {
			lines = append(lines, fmt.Sprintf("%d %s %d %s", g.Messages, g.Blocked, max(g.BlockedEnd-r.now, 0), r.names[g.FirstAt]))
		}
		return append(lines, fmt.Sprint(total, blocked))
	}
	require.Equal(t, []string{"9  0 r0", "4 locked 30000 l1", "4 3"}, describe(api.ListGroups{Max: 2}))
	require.Equal(t, []string{"4 locked 30000 l1", "3 backoff 60000 f1", "2 delayed 1000 ", "4 3"}, describe(api.ListGroups{Max: 9, Blocked: true}))
	require.Equal(t, []string{"3 backoff 60000 f1", "1 1"}, describe(api.ListGroups{Max: 9, GroupID: new("failing")}))
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	r := newGroupRig(t, withBackoff)
	r.send("group", "a")
	require.Equal(t, []string{"a"}, r.receive(&api.Receive{Max: 1}))
	for _, pause := range []int64{1000, 2000, 4000, 5000, 5000} {
		lockEnd := r.now + 30_000
		r.now = lockEnd + pause - 1
		require.Empty(t, r.receive(&api.Receive{Max: 1}), "%d ms", pause)
		r.now = lockEnd + min(pause+pause/5, 5000) // the jitter adds up to a fifth
		require.Equal(t, []string{"a"}, r.receive(&api.Receive{Max: 1}), "%d ms", pause)
	}
}

func TestHandleIsInvalidDuringBackoff(t *testing.T) {
	r := newGroupRig(t, withBackoff)
	r.send("group", "a", "b")
	r.receive(&api.Receive{Max: 2})
	r.now += 30_000 - 1
	r.delete("a")
	r.now++
	require.NotNil(t, r.do(&api.Delete{Handles: []api.Handle{r.handles["b"]}}).Errors[0])
	r.now += 1200
	require.Equal(t, []string{"b"}, r.receive(&api.Receive{Max: 2}))
}

func withBackoff(a *api.ShardAttributes) {
	a.Backoff = api.Backoff{Delay: time.Second, MaxDelay: 5 * time.Second}
}

func TestJobDoesNotMoveMessagesPastALockedOne(t *testing.T) {
	r := newGroupRig(t, fifo)
	r.send("a", "a1", "a2", "a3")
	r.send("b", "b1", "b2")
	r.receive(&api.Receive{Max: 1})
	r.do(&command.StartJob{ID: 1})
	pick := &command.Pick{ID: 1}
	r.b.LanesFrom(groupShard, api.FirstGroupLane, func(l LaneInfo) bool {
		pick.Picked = append(pick.Picked, command.Picked{To: 9, Lane: l.Lane, Seq: l.Cursor, N: l.Tail - l.Cursor})
		return true
	})
	require.Nil(t, r.do(pick).Err)
	_, leaving := r.b.TransferHead(groupShard, 10)
	require.Len(t, leaving, 2)
	require.Equal(t, "b1", r.names[leaving[0].LaneSeq])
}

func TestThousandsOfGroups(t *testing.T) {
	r := newGroupRig(t, fifo)
	names := numbered("g", 3000)
	for _, name := range names {
		r.send(name, name)
	}
	frozen := r.b.shards[groupShard].Freeze()
	before := frozen.AppendSnapshot(nil)
	for _, back := range []bool{false, true} {
		seen := 0
		for from, more := (*command.LaneSeq)(nil), true; more; more = from != nil {
			var runs []ViewRun
			runs, from = r.b.View(groupShard, r.now, api.StateReady, from, back).Messages(2000)
			seen += len(runs)
		}
		require.Equal(t, len(names), seen)
	}
	first := r.receive(&api.Receive{Max: 200})
	requireWalkedAsEncoded(t, r.b)
	r.restore()
	require.Equal(t, names, append(first, r.receive(&api.Receive{Max: 4000})...))
	r.delete(names...)
	require.Equal(t, before, frozen.AppendSnapshot(nil), "a frozen copy")
	_, known := r.b.Lane(groupShard, api.FirstGroupLane)
	require.False(t, known)
}

func TestRetryDoesNotWaitForAllGroups(t *testing.T) {
	for _, policy := range []func(*api.ShardAttributes){fair, fifo} {
		r := newGroupRig(t, policy)
		for _, name := range numbered("m", 200) {
			r.send(name, name)
		}
		receive := &api.Receive{Max: 1, Schedule: api.Schedule{RetriesFirst: true}}
		require.Equal(t, []string{"m0"}, r.receive(receive))
		r.relock("m0", 0)
		r.restore()
		var got []string
		for range 40 { // m0 fails every time
			name := r.receive(receive)[0]
			got = append(got, name)
			if name == "m0" {
				r.relock(name, 0)
			}
		}
		require.Contains(t, got[:3], "m0")
		require.Contains(t, got, "m18", "retries take only half of the deliveries")
	}
}

func TestPreferredPriorityIsServedFirst(t *testing.T) {
	r := newGroupRig(t, fair)
	r.sendKeyed(api.MessageKeys{Priority: api.PriorityUrgent}, numbered("u", 5)...)
	r.sendKeyed(api.MessageKeys{Priority: api.PriorityLow}, "l0", "l1")
	low, urgent := api.PrioritySet(0).With(api.PriorityLow), api.PrioritySet(0).With(api.PriorityUrgent)
	require.Equal(t, low|urgent, r.b.ReadyPriorities(groupShard))
	require.Equal(t, []string{"l0", "l1", "u0"}, r.receive(&api.Receive{Max: 3, Schedule: api.Schedule{Prefer: low}}))
	require.Equal(t, urgent, r.b.ReadyPriorities(groupShard))
}

func TestDelayFromBeforeTheUpgradeCanOnlyBeCancelledInAFIFOQueue(t *testing.T) {
	r := newGroupRig(t, fifo)
	r.do(&api.Send{Bodies: bodies(1), Delay: time.Minute})
	at := []api.ShardPosition{{Lane: r.out.Placed[0].Lane, Seq: r.out.Placed[0].Seq}}
	require.ErrorContains(t, r.do(&api.ChangeDelay{Positions: at}).Err, "cancel it and send it again")
	require.Nil(t, r.do(&api.ChangeDelay{Positions: at, Cancel: true}).Err)
	r.send("", "next")
	require.Equal(t, []string{"next"}, r.receive(&api.Receive{Max: 2}))
}
