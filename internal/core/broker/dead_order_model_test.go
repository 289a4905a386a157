package broker

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// TestDeadLettersOfAGroupKeepTheirOrder plays histories in which FIFO messages leave by count, by age, by request and by
// a job. As in TestGroupsAgainstModel, a second broker is restored from snapshots along the way. The model does not
// predict when a message leaves. It checks that each message leaves once and in the order of its group, that no message
// is delivered beyond a limit, and that none is stuck.
func TestDeadLettersOfAGroupKeepTheirOrder(t *testing.T) {
	checkHistories(t, 100, func(t *rapid.T) {
		m := &deadOrderModel{groupModel: &groupModel{T: t, a: New(3), restored: New(3), now: 1_000_000}, ages: map[int64]uint64{}}
		m.attrs = api.ShardAttributes{
			VisibilityTimeout: time.Second, MsgRetention: time.Hour, Groups: api.GroupPolicy{FIFO: true, MaxGroups: rapid.SampledFrom([]int{0, 1}).Draw(t, "groups")},
			DeadLetter: api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyEither, MaxReceiveCount: rapid.IntRange(1, 2).Draw(t, "receives"), MaxTimeToLive: time.Minute},
			Backoff:    api.Backoff{Delay: rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "backoff")},
		}
		m.apply(&api.RaiseLevel{Level: api.NewestLevel})
		m.apply(&api.OpenShard{Version: 1, Attributes: m.attrs})
		m.apply(&command.StartJob{ID: 1})
		steps := []func(){m.sendSome, m.receiveSome, m.receiveSome, m.settle, m.settle, m.age, m.moveFirst, m.giveUp, m.expireSome}
		steps = append(steps, m.purge, m.failFirst)
		for range rapid.IntRange(10, 60).Draw(t, "steps") {
			m.now += rapid.SampledFrom([]int64{0, 0, 400, 1000}).Draw(t, "later")
			steps[rapid.IntRange(0, len(steps)-1).Draw(t, "step")]()
			m.transferDead()
			m.checkFirstMessages()
		}
		for range 3 * len(m.messages) {
			if len(m.in(api.StateReady)) > 0 {
				m.now += 10_000
				m.receiveBy(&api.Receive{Max: 16})
				m.transferDead()
			}
		}
		require.Empty(t, m.remaining())
	})
}

// deadOrderModel gives each message the state StateReady until it is deleted or has left, or StateDead after giveUp.
type deadOrderModel struct {
	*groupModel
	ages map[int64]uint64 // the age watermark of each lane
}

func (m *deadOrderModel) remaining() []*groupMessage {
	return slices.Concat(m.in(api.StateReady), m.in(api.StateDead))
}

// giveUp dead-letters any message, by its handle or by its position.
func (m *deadOrderModel) giveUp() {
	x := m.pickDue(api.StateReady)
	if x == nil {
		return
	}
	var refusal *api.Error
	if rapid.Bool().Draw(m.T, "by handle") {
		refusal = m.apply(&api.DeadLetterNow{Handles: []api.Handle{x.handle}, Reason: "bad", InOrder: true}).Errors[0]
	} else {
		at := api.ShardPosition(x.at)
		refusal = m.try(&api.ChangeMessage{At: at, Change: api.ChangeDeadLetter, Force: true, Reason: "bad", InOrder: true}).Err
	}
	if refusal == nil {
		x.state = api.StateDead
	}
}

func (m *deadOrderModel) find(at command.LaneSeq) *groupMessage {
	for _, x := range m.remaining() {
		if x.at == at {
			return x
		}
	}
	require.FailNow(m, "the message is gone", "%v", at)
	return nil
}

func (m *deadOrderModel) sendSome() {
	keys := api.MessageKeys{GroupID: rapid.SampledFrom([]string{"a", "a", "b", "c"}).Draw(m.T, "group")}
	send := &api.Send{Bodies: bodies(rapid.IntRange(1, 4).Draw(m.T, "n"))}
	for range send.Bodies {
		send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(keys))
	}
	m.apply(send)
	for placed := m.out.Placed; len(placed) > 0; {
		placed = m.add(placed, keys, 0)
	}
}

func (m *deadOrderModel) receiveSome() {
	options := api.ReceiveOptions{BatchGroups: rapid.IntRange(0, 3).Draw(m.T, "batch") > 0, DeadLetterExhausted: rapid.Bool().Draw(m.T, "exhausted")}
	m.receiveBy(&api.Receive{Max: rapid.IntRange(1, 4).Draw(m.T, "max"), ReceiveOptions: options})
}

func (m *deadOrderModel) receiveBy(call *api.Receive) {
	call.OrderedDeadLetters = true
	for _, d := range m.apply(call).Deliveries {
		x := m.find(command.LaneSeq{Lane: d.Lane, Seq: d.Seq})
		x.handle = d.Handle
		require.Equal(m, api.StateReady, x.state)
		require.LessOrEqual(m, d.Count, m.attrs.DeadLetter.MaxReceiveCount)
		require.GreaterOrEqual(m, d.Seq, m.ages[d.Lane], "the message is too old")
	}
}

// settle deletes, releases, unlocks or extends a message, whose lock may have ended.
func (m *deadOrderModel) settle() {
	x := m.pickDue(api.StateReady)
	if x == nil {
		return
	}
	handles := []api.Handle{x.handle}
	calls := []api.Call{
		&api.Delete{Handles: handles}, &api.Release{Handles: handles}, &api.ChangeVisibility{Handles: handles},
		&api.ChangeVisibility{Handles: handles, Lock: 3 * time.Second},
	}
	how := rapid.IntRange(0, len(calls)-1).Draw(m.T, "how")
	if m.apply(calls[how]).Errors[0] == nil && how == 0 {
		x.state = ""
	}
}

func (m *deadOrderModel) age() {
	if x := m.pickDue(api.StateReady); x != nil {
		m.ages[x.at.Lane] = max(m.ages[x.at.Lane], x.at.Seq+1)
		m.apply(&command.Expire{Watermarks: []command.LaneWatermarks{{Lane: x.at.Lane, Age: x.at.Seq + 1}}})
	}
}

// expireSome ends the retention of a group up to one of its messages. Its explicit dead letters must survive, also when
// the leader repeats the watermark before their transfer.
func (m *deadOrderModel) expireSome() {
	last := m.pickDue(api.StateReady)
	if last == nil {
		return
	}
	m.apply(new(command.Expire)) // ends the locks that are due
	m.transferDead()
	for range 2 {
		m.apply(&command.Expire{Watermarks: []command.LaneWatermarks{{Lane: last.at.Lane, Low: last.at.Seq + 1}}})
	}
	for _, x := range m.in(api.StateReady) {
		if x.at.Lane == last.at.Lane && x.at.Seq <= last.at.Seq {
			x.state = ""
		}
	}
}

// failFirst makes the first message of a group a failed message, and then a dead letter.
func (m *deadOrderModel) failFirst() {
	ready := m.in(api.StateReady)
	if len(ready) == 0 {
		return
	}
	x := ready[0]
	if m.apply(&command.Fail{Handles: []api.Handle{x.handle}, Reason: api.DiscardRejected}).Errors[0] != nil {
		return
	}
	x.state = api.StateFailed
	m.transferDead()
	require.Equal(m, 1, m.apply(&api.ChangeFailed{Action: api.DeadLetterFailed}).N)
	x.state = api.StateDead
}

// purge must spare the dead letters, whether they wait or not.
func (m *deadOrderModel) purge() {
	if rapid.IntRange(0, 2).Draw(m.T, "purge") > 0 {
		return
	}
	m.apply(new(command.Expire)) // ends the locks that are due
	m.transferDead()
	m.apply(&api.Clear{KeepLeaving: true})
	for _, x := range m.in(api.StateReady) {
		x.state = ""
	}
	m.sendSome()
}

// moveFirst lets the job select a group up to one of its messages.
func (m *deadOrderModel) moveFirst() {
	if x := m.pickDue(api.StateReady); x != nil {
		m.apply(&command.Pick{ID: 1, Picked: []command.Picked{{To: 9, Lane: x.at.Lane, N: x.at.Seq + 1}}})
	}
}

// checkFirstMessages checks that no group begins with a ready message that has reached a limit.
func (m *deadOrderModel) checkFirstMessages() {
	runs, _ := m.a.View(groupShard, m.a.Time(), api.StateAll, nil, false).Messages(1000)
	for i, r := range runs {
		if r.State == api.StateReady && (i == 0 || runs[i-1].Lane != r.Lane) {
			require.True(m, r.Count < m.attrs.DeadLetter.MaxReceiveCount && r.Seq >= m.ages[r.Lane], "%+v stays", r)
		}
	}
}

// transferDead empties the transfer list, and checks that no earlier message of its group is left when a message leaves.
func (m *deadOrderModel) transferDead() {
	for m.a.TransferCount(groupShard) > 0 {
		number, dead := m.a.TransferHead(groupShard, math.MaxInt32)
		for _, d := range dead {
			left := m.find(d.LaneSeq)
			require.Equal(m, left.state == api.StateDead, d.Why != "")
			left.state = ""
			earlier := m.remaining()
			if _, moved := m.a.shards[groupShard].TransferTarget(); moved { // a job does not select dead letters
				earlier = m.in(api.StateReady)
			}
			for _, x := range earlier {
				require.False(m, x.at.Lane == d.Lane && x.at.Seq < d.Seq, "%v leaves before %v", d.LaneSeq, x.at)
			}
		}
		m.apply(&api.Forget{Number: number + uint64(len(dead))})
	}
}

func TestMessagesWithoutALockCanBeDeletedAfterTheirLastReceive(t *testing.T) {
	checkHistories(t, 100, func(t *rapid.T) {
		m := &deadOrderModel{groupModel: &groupModel{T: t, a: New(3), restored: New(3), now: 1_000_000}}
		m.attrs = api.ShardAttributes{MsgRetention: time.Hour, Groups: api.GroupPolicy{FIFO: true}, DeadLetter: api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 1}}
		m.apply(&api.RaiseLevel{Level: api.NewestLevel})
		m.apply(&api.OpenShard{Version: 1, Attributes: m.attrs})
		m.sendSome()
		for _, d := range slices.Clone(m.apply(&api.Receive{Max: 4, ReceiveOptions: api.AllReceiveOptions, OrderedDeadLetters: true}).Deliveries) {
			m.sendSome()
			receipt := api.Receipt{Lane: d.Lane, Seq: d.Seq, First: d.First, Count: d.Count}
			require.Nil(t, m.apply(&api.Delete{Handles: []api.Handle{d.Handle}, Receipts: []api.Receipt{receipt}}).Errors[0])
		}
	})
}

func TestWaitingDeadLetterFollowsChangesOfItsQueue(t *testing.T) {
	expire := func(n uint64) api.Call {
		return &command.Expire{Watermarks: []command.LaneWatermarks{{Lane: api.FirstGroupLane, Low: n}}}
	}
	noPolicy := &api.SetShard{Version: 2, Attributes: api.ShardAttributes{VisibilityTimeout: time.Minute}}
	for name, row := range map[string]struct {
		call  api.Call
		dead  int64
		ready []string
	}{
		"the earlier message expires": {expire(1), 1, []string{"c"}},
		"its own retention ends":      {expire(2), 1, []string{"c"}},
		"the whole group expires":     {expire(3), 1, nil},
		"the policy is removed":       {noPolicy, 0, []string{"a", "b", "c"}},
		"the queue is purged":         {&api.Clear{KeepLeaving: true}, 1, nil},
		"release 0.5.0 has purged it": {&api.Clear{}, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := newGroupRig(t, func(a *api.ShardAttributes) {
				a.Groups.FIFO, a.DeadLetter = true, api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 5}
			})
			r.send("g", "a", "b", "c")
			require.Nil(t, r.change("b", api.ChangeMessage{Change: api.ChangeDeadLetter, InOrder: true}))
			require.Zero(t, r.b.TransferCount(groupShard))
			require.Nil(t, r.do(row.call).Err)
			r.restore()
			require.Equal(t, row.dead, r.b.TransferCount(groupShard))
			require.Equal(t, row.ready, r.receive(&api.Receive{Max: 3, ReceiveOptions: api.AllReceiveOptions}))
		})
	}
}
