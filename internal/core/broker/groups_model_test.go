package broker

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/queue"
)

// The model of this file has a record for each message of one shard, and no lanes of its own, ready lists or counters. It does not
// predict which group a receive serves: fairness_model_test.go does. It checks that each delivery is allowed, that a
// receive leaves no deliverable message behind, and that all queries agree with the records. A second broker applies the same
// batches and is restored from its snapshot again and again.

func TestGroupsAgainstModel(t *testing.T) {
	checkHistories(t, 150, func(t *rapid.T) {
		m := newGroupModel(t)
		for range rapid.IntRange(20, 150).Draw(t, "steps") {
			m.now += rapid.SampledFrom([]int64{0, 0, 0, 1, 400, 1000, 2500}).Draw(t, "later")
			m.passTime()
			m.checkQueries()
			rapid.SampledFrom(groupSteps).Draw(t, "step").run(m)
			m.forgetEmptyHeld()
			m.checkQueries()
			m.checkStored()
		}
	})
}

type groupStep struct {
	name string
	run  func(*groupModel)
}

func (s groupStep) GoString() string { return s.name }

var groupSteps = []groupStep{
	{"send", (*groupModel).send}, {"receive", (*groupModel).receive}, {"finish", (*groupModel).finish},
	{"send", (*groupModel).send}, {"receive", (*groupModel).receive}, {"finish", (*groupModel).finish},
	{"receive", (*groupModel).receive}, {"finish", (*groupModel).finish}, {"transfer", (*groupModel).transfer},
	{"forget", (*groupModel).forget}, {"expire", (*groupModel).expire}, {"rewind", (*groupModel).rewind},
	{"discard", (*groupModel).discard}, {"set", (*groupModel).set}, {"receive at", (*groupModel).receiveAt},
	{"purge", (*groupModel).purge},
	{"regroup", (*groupModel).regroup}, {"change delay", (*groupModel).changeDelay},
	{"fail", (*groupModel).fail}, {"fail", (*groupModel).fail}, {"change failed", (*groupModel).changeFailed},
	{"change message", (*groupModel).changeMessage}, {"change message", (*groupModel).changeMessage}, {"pause", (*groupModel).pause},
}

const groupShard = api.ShardID(1 << 8)

type groupModel struct {
	*rapid.T
	a, restored *Broker
	out         Output
	now         int64
	attrs       api.ShardAttributes
	version     uint64
	arrived     uint64          // transferred messages
	messages    []*groupMessage // in the order of their arrival
	ids         map[api.MessageKeys]rememberedID

	groupedDelay bool           // of all sends
	held         map[int64]bool // the lanes whose messages must join their groups
}

type groupMessage struct {
	at    command.LaneSeq
	key   api.GroupKey
	state api.State // StateReady also if it is delayed; empty: gone
	due   int64
	keys  api.MessageKeys
	count int

	handle           api.Handle
	replayed         api.Handle // the delivery whose delete restores the message
	lockEnd, pauseAt int64      // of a locked message: when its lock and its pause end
}

type rememberedID struct {
	Stored
	at int64
}

// withGroupPolicies adds settings for groups, deduplication and backoff to the attributes.
func withGroupPolicies(base *rapid.Generator[api.ShardAttributes]) *rapid.Generator[api.ShardAttributes] {
	return rapid.Custom(func(t *rapid.T) api.ShardAttributes {
		a := base.Draw(t, "attributes")
		a.Groups = api.GroupPolicy{FIFO: rapid.Bool().Draw(t, "fifo"), MaxInFlight: rapid.IntRange(0, 2).Draw(t, "cap"), MaxGroups: rapid.SampledFrom([]int{0, 2}).Draw(t, "groups")}
		a.Dedup = api.DedupPolicy{Window: rapid.SampledFrom([]time.Duration{0, 3 * time.Second}).Draw(t, "window"), PerGroup: rapid.Bool().Draw(t, "per group")}
		a.Backoff = api.Backoff{Delay: rapid.SampledFrom([]time.Duration{0, time.Second}).Draw(t, "backoff"), MaxDelay: 3 * time.Second}
		return a
	})
}

func drawKeys(t *rapid.T) api.MessageKeys {
	return api.MessageKeys{
		GroupID:  rapid.SampledFrom([]string{"a", "a", "b", "b", "c", "d", "e", ""}).Draw(t, "group"),
		DedupID:  rapid.SampledFrom([]string{"", "", "x", "y", "z"}).Draw(t, "dedup id"),
		Priority: rapid.SampledFrom([]api.Priority{0, 0, 0, 0, api.PriorityHigh}).Draw(t, "priority"),
	}
}

func drawFairness(t *rapid.T) api.Fairness {
	all := []api.Fairness{api.QueueFairness, api.QueueFairness, api.SubscriptionFairness, 0}
	return rapid.SampledFrom(all).Draw(t, "fairness")
}

// addKeys gives keys to the messages of a call. A receive gets rules of fair share and, by the rules of SQS, an
// attempt id. A change of a lock may become a retry.
func addKeys(t *rapid.T, call api.Call) {
	var headers *[]api.PackedAttributes
	switch c := call.(type) {
	case *api.Send:
		headers = &c.Attributes
	case *api.Publish:
		headers = &c.Attributes
	case *api.Transfer:
		headers = &c.Attributes
	case *api.Spread:
		headers = &c.Attributes
	case *api.ChangeVisibility:
		c.Retry = rapid.Bool().Draw(t, "retry")
		return
	case *api.Receive:
		c.Schedule.Fairness = drawFairness(t)
		if c.AllowNoLock {
			c.Attempt = api.NewDedupHash(rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "attempt"))
		}
		return
	default:
		return
	}
	old := append(slices.Clone(*headers), make([]api.PackedAttributes, len(api.BodiesIn(call)))...)
	*headers = nil
	for i := range api.BodiesIn(call) {
		*headers = append(*headers, old[i].WithKeys(drawKeys(t)))
	}
}

func newGroupModel(t *rapid.T) *groupModel {
	m := &groupModel{T: t, a: New(3), restored: New(3), now: 1_000_000, version: 1, ids: map[api.MessageKeys]rememberedID{}}
	m.attrs = withGroupPolicies(rapid.Just(api.ShardAttributes{VisibilityTimeout: time.Second, MsgRetention: time.Hour})).Draw(t, "attributes")
	m.groupedDelay, m.held = rapid.IntRange(0, 3).Draw(t, "grouped delay") > 0, map[int64]bool{}
	m.attrs.Rewind = rapid.SampledFrom([]time.Duration{0, time.Hour}).Draw(t, "rewind")
	if rapid.Bool().Draw(t, "dead letters") {
		m.attrs.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 2}
	}
	m.apply(&api.RaiseLevel{Level: api.NewestLevel})
	m.apply(&api.OpenShard{Version: m.version, Attributes: m.attrs})
	return m
}

func (m *groupModel) apply(call api.Call) *Result {
	r := m.try(call)
	require.Nil(m, r.Err)
	return r
}

func (m *groupModel) try(call api.Call) *Result {
	var builder command.Builder
	builder.Reset(command.Header{Level: api.NewestLevel})
	builder.Add(command.Op{Shard: groupShard, Call: call})
	batch, err := command.Parse(builder.Finish(m.now))
	require.NoError(m, err)
	require.NoError(m, m.restored.Apply(m.a.Index()+1, batch, new(Output)))
	require.NoError(m, m.a.Apply(m.a.Index()+1, batch, &m.out))
	require.Equal(m, m.a.Encode(), m.restored.Encode(), "the state of a replica that was restored")
	requireMemoryAddsUp(m, m.a)
	if m.a.Index()%3 == 0 {
		m.restored, err = Decode(3, m.restored.Encode())
		require.NoError(m, err)
	}
	return &m.out.Results[0]
}

func (m *groupModel) in(states ...api.State) []*groupMessage {
	return slices.DeleteFunc(slices.Clone(m.messages), func(x *groupMessage) bool { return !slices.Contains(states, x.state) })
}

func (m *groupModel) passTime() {
	for _, x := range m.in(api.StateLocked) {
		if x.pauseAt <= m.now {
			x.state = api.StateReady
			if m.attrs.DeadLetter.Queue != 0 && x.count >= 2 {
				x.state = api.StateDead
			}
		}
	}
}

func (m *groupModel) send() {
	send := &api.Send{Bodies: bodies(rapid.IntRange(1, 4).Draw(m.T, "n")), GroupedDelay: m.groupedDelay}
	addKeys(m.T, send)
	send.Delay = rapid.SampledFrom([]time.Duration{0, 0, 0, 0, time.Second, 3 * time.Second}).Draw(m.T, "delay")
	r := m.apply(send)
	placed := m.out.Placed
	for i, headers := range send.Attributes {
		keys := headers.Keys()
		id := api.MessageKeys{DedupID: keys.DedupID}
		if m.attrs.Dedup.PerGroup {
			id.GroupID = keys.GroupID
		}
		if first, found := m.ids[id]; found && keys.DedupID != "" && m.now < first.at+m.attrs.Dedup.Window.Milliseconds() {
			require.Equal(m, first.Stored, r.Stored[i], "a duplicate")
			continue
		}
		require.NotEmpty(m, placed, "message %d is no duplicate, and was not stored", i)
		stored := Stored{ID: api.NewMsgID(3, m.a.Index(), uint16(i)), Seq: placed[0].Seq, Time: m.now}
		if len(r.Stored) > 0 {
			require.Equal(m, stored, r.Stored[i])
		}
		m.ids[id] = rememberedID{stored, m.now}
		placed = m.add(placed, keys, send.Delay.Milliseconds())
	}
	require.Empty(m, placed)
}

// spreadDelayed delivers messages from a topic to a queue that delays them.
func (m *groupModel) spreadDelayed() {
	call := &api.Spread{Bodies: bodies(2), IDs: make([]api.MsgID, 2), Delay: time.Second}
	call.Shares = []api.Share{{Shard: groupShard, From: 77 << 8, Number: m.arrived, Indexes: []uint16{0, 1}}}
	addKeys(m.T, call)
	m.arrived = m.apply(call).Numbers[0]
	placed := m.out.Placed
	for _, attributes := range call.Attributes {
		placed = m.add(placed, attributes.Keys(), call.Delay.Milliseconds())
	}
	require.Empty(m, placed)
}

func (m *groupModel) transfer() {
	if m.groupedDelay && rapid.IntRange(0, 3).Draw(m.T, "delayed") == 3 {
		m.spreadDelayed()
		return
	}
	call := &api.Transfer{From: 77 << 8, Number: m.arrived, Bodies: bodies(rapid.IntRange(1, 3).Draw(m.T, "n"))}
	addKeys(m.T, call)
	remembered := make([]api.MsgID, len(call.Bodies))
	for i := range remembered {
		if rapid.Bool().Draw(m.T, "remember") {
			remembered[i] = api.MsgID(m.arrived) + api.MsgID(i) + 1
			call.Remember = append(call.Remember, api.RememberedMessage{Index: uint16(i), ID: remembered[i]})
		}
	}
	m.arrived = m.apply(call).Number
	placed := m.out.Placed
	for i, headers := range call.Attributes {
		keys := headers.Keys()
		id := api.MessageKeys{DedupID: keys.DedupID}
		if m.attrs.Dedup.PerGroup {
			id.GroupID = keys.GroupID
		}
		if first, found := m.ids[id]; remembered[i] != 0 && (!found || m.now >= first.at+m.attrs.Dedup.Window.Milliseconds()) {
			m.ids[id] = rememberedID{Stored{ID: remembered[i], Seq: placed[0].Seq, Time: m.now}, m.now}
		}
		placed = m.add(placed, keys, 0)
	}
	require.Empty(m, placed)
}

// add records the first message of placed, checks its lane, and returns the rest of placed.
func (m *groupModel) add(placed []Placed, keys api.MessageKeys, delay int64) []Placed {
	fifo := m.attrs.Groups.FIFO
	x := &groupMessage{at: command.LaneSeq{Lane: placed[0].Lane, Seq: placed[0].Seq}, key: api.NewGroupKey(keys.GroupID, keys.Priority), keys: keys, state: api.StateReady}
	if fifo {
		x.key = x.key.WithoutPriority()
	}
	if delay > 0 {
		x.due = m.now + delay
		m.held[x.due] = m.held[x.due] || m.groupedDelay && !fifo && x.key != 0
	}
	require.Equal(m, fifo || x.key != 0 && delay == 0, api.IsGroupLane(x.at.Lane))
	for _, old := range m.messages {
		require.NotEqual(m, old.at, x.at, "a position is used again")
		if !api.IsGroupLane(old.at.Lane) || !api.IsGroupLane(x.at.Lane) {
			continue
		}
		if old.key == x.key {
			// A key that changes from its own lane to a shared lane continues at the positions of that lane.
			require.True(m, old.at.Seq < x.at.Seq || m.attrs.Groups.MaxGroups != 0 && old.at.Lane != x.at.Lane, "positions rise within a group")
			require.True(m, old.state == "" || old.at.Lane == x.at.Lane, "a key has two lanes")
		} else if m.attrs.Groups.MaxGroups == 0 {
			require.NotEqual(m, old.at.Lane, x.at.Lane, "two keys share a lane")
		}
	}
	m.messages = append(m.messages, x)
	placed[0].Seq, placed[0].N = placed[0].Seq+1, placed[0].N-1
	if placed[0].N > 0 {
		return placed
	}
	return placed[1:]
}

// dueAt returns when a message may be delivered. In a FIFO group it also waits for the delays of the messages before it.
func (m *groupModel) dueAt(x *groupMessage) int64 {
	due := x.due
	for _, earlier := range m.messages {
		if m.attrs.Groups.FIFO && earlier.at.Lane == x.at.Lane && earlier.at.Seq < x.at.Seq {
			due = max(due, earlier.due)
		}
	}
	return due
}

// deliverable reports whether a receive may deliver x next. own lists the messages that the receive may ignore, because it has
// delivered them itself.
func (m *groupModel) deliverable(x *groupMessage, own []*groupMessage) bool {
	if m.attrs.Paused || x.state != api.StateReady || m.dueAt(x) > m.now || m.waitsForRegroup(x) {
		return false
	}
	locked := 0
	for _, other := range m.in(api.StateReady, api.StateLocked) {
		if other.at.Lane != x.at.Lane || slices.Contains(own, other) {
			continue
		}
		if m.attrs.Groups.FIFO && (other.at.Seq < x.at.Seq || other.state == api.StateLocked && x.handle == 0) {
			return false
		}
		if other.state == api.StateLocked {
			locked++
		}
	}
	limit := m.attrs.Groups.MaxInFlight
	capped := !m.attrs.Groups.FIFO && limit > 0 && api.IsGroupLane(x.at.Lane) && (x.key.Hash() != 0 || m.isShared(x))
	return !capped || locked < limit
}

// isShared reports whether a message without a group id is in a shared lane.
func (m *groupModel) isShared(x *groupMessage) bool {
	scan := &GroupScan{Ask: api.ListGroups{Max: 4, GroupID: new("")}}
	m.a.ScanGroups(groupShard, m.now, scan, 1)
	return slices.ContainsFunc(scan.Groups(), func(g queue.GroupInfo) bool { return g.FirstAt.Lane == x.at.Lane && g.Shared })
}

func (m *groupModel) anyDeliverable() bool {
	return slices.ContainsFunc(m.messages, func(x *groupMessage) bool { return m.deliverable(x, nil) })
}

func (m *groupModel) receive() {
	call := &api.Receive{Max: rapid.IntRange(1, 5).Draw(m.T, "max"), ReceiveOptions: drawReceiveOptions(m.T)}
	call.Schedule = api.Schedule{RetriesFirst: rapid.Bool().Draw(m.T, "retries"), Prefer: api.PrioritySet(rapid.IntRange(0, 4).Draw(m.T, "prefer"))}
	call.Schedule.Fairness = drawFairness(m.T)
	call.ReturnedFirst = rapid.IntRange(0, 3).Draw(m.T, "returned first") == 3
	deliveries := slices.Clone(m.apply(call).Deliveries)
	var own []*groupMessage
	for _, d := range deliveries {
		i := slices.IndexFunc(m.messages, func(x *groupMessage) bool { return x.at == command.LaneSeq{Lane: d.Lane, Seq: d.Seq} })
		x := m.messages[i]
		require.True(m, m.deliverable(x, own), "%+v must not be delivered", x)
		x.state, x.count, x.handle = api.StateLocked, x.count+1, d.Handle
		require.Equal(m, x.count, d.Count)
		require.Equal(m, m.now+1000, d.Deadline)
		m.locked(x, d.Deadline)
		if call.BatchGroups && m.attrs.Groups.FIFO {
			own = append(own, x)
		}
	}
	if len(deliveries) < call.Max {
		for _, x := range m.messages {
			require.False(m, m.deliverable(x, nil), "%+v was left behind", x)
		}
	}
}

// locked records the end of a lock, and checks the pause that the broker has chosen.
func (m *groupModel) locked(x *groupMessage, lockEnd int64) {
	runs, _ := m.a.View(groupShard, m.now, api.StateLocked, &x.at, false).Messages(1)
	require.Equal(m, x.at, runs[0].LaneSeq)
	x.lockEnd, x.pauseAt = lockEnd, runs[0].Until
	pause := min(m.attrs.Backoff.Delay.Milliseconds()<<min(x.count-1, 9), 3000)
	if m.attrs.DeadLetter.Queue != 0 && x.count >= 2 {
		pause = 0
	}
	require.GreaterOrEqual(m, x.pauseAt-lockEnd, pause)
	require.LessOrEqual(m, x.pauseAt-lockEnd, min(pause*6/5, 3000))
}

// finish deletes, releases or unlocks a message, or extends its lock.
func (m *groupModel) finish() {
	locked := m.in(api.StateLocked)
	if len(locked) == 0 {
		return
	}
	x := locked[rapid.IntRange(0, len(locked)-1).Draw(m.T, "message")]
	handles := []api.Handle{x.handle}
	calls := []api.Call{
		&api.Delete{Handles: handles}, &api.Delete{Handles: handles}, &api.Release{Handles: handles},
		&api.ChangeVisibility{Handles: handles}, &api.ChangeVisibility{Handles: handles, Lock: 2 * time.Second},
		&api.ChangeVisibility{Handles: handles, Lock: 2 * time.Second, Retry: true},
	}
	call := calls[rapid.IntRange(0, len(calls)-1).Draw(m.T, "how")]
	if err := m.apply(call).Errors[0]; x.lockEnd <= m.now {
		require.Equal(m, api.ErrHandleInvalid, err, "the handle of a message that waits for its retry")
		return
	}
	require.Nil(m, m.out.Results[0].Errors[0])
	switch c := call.(type) {
	case *api.Delete:
		m.deleted(x)
		if x.state == api.StateDeleted && x.replayed == x.handle {
			x.state, x.count, x.handle = api.StateReady, 0, 0
		}
	case *api.Release:
		x.state, x.count = api.StateReady, x.count-1
	case *api.ChangeVisibility:
		shift := m.now + c.Lock.Milliseconds() - x.lockEnd
		x.lockEnd, x.pauseAt = x.lockEnd+shift, x.pauseAt+shift
		m.passTime()
	}
}

func (m *groupModel) deleted(x *groupMessage) {
	x.state = ""
	if m.attrs.Rewind > 0 {
		x.state = api.StateDeleted
	}
}

// receiveAt locks a message by its position, and releases it. Only a ready message is delivered.
func (m *groupModel) receiveAt() {
	x := m.pickDue(api.StateReady, api.StateLocked, api.StateDead, api.StateDeleted, api.StateFailed)
	if x == nil {
		return
	}
	deliveries := m.apply(&api.Receive{Max: 1, At: api.Span{Lane: x.at.Lane, Seq: x.at.Seq, N: 1}}).Deliveries
	if x.state != api.StateReady || api.DueTimeOf(x.at.Lane) != 0 {
		require.Empty(m, deliveries)
		return
	}
	require.Len(m, deliveries, 1)
	d := deliveries[0]
	require.Equal(m, []any{x.at, x.count + 1}, []any{command.LaneSeq{Lane: d.Lane, Seq: d.Seq}, d.Count})
	if rapid.Bool().Draw(m.T, "deletes") {
		m.apply(&api.Delete{Handles: []api.Handle{d.Handle}})
		m.deleted(x)
		return
	}
	m.apply(&api.Release{Handles: []api.Handle{d.Handle}})
	x.handle = d.Handle // it is returned now, and no longer pending
}

func (m *groupModel) forget() {
	m.apply(&api.Forget{Number: math.MaxUint32})
	for _, x := range m.in(api.StateDead) {
		x.state = ""
	}
}

// pickDue draws a message that is due and has one of the states, or returns nil. Removing a delayed message would leave its delay
// to the messages behind it, which the model does not track.
func (m *groupModel) pickDue(states ...api.State) *groupMessage {
	list := slices.DeleteFunc(m.in(states...), func(x *groupMessage) bool { return m.dueAt(x) > m.now })
	if len(list) == 0 {
		return nil
	}
	return list[rapid.IntRange(0, len(list)-1).Draw(m.T, "message")]
}

func (m *groupModel) expire() {
	last := m.pickDue(api.StateReady, api.StateLocked, api.StateDead, api.StateDeleted, api.StateFailed)
	if last == nil {
		return
	}
	m.apply(&command.Expire{Watermarks: []command.LaneWatermarks{{Lane: last.at.Lane, Low: last.at.Seq + 1}}})
	for _, x := range m.messages {
		if x.at.Lane == last.at.Lane && x.at.Seq <= last.at.Seq {
			x.state = ""
		}
	}
}

func (m *groupModel) rewind() {
	first := m.pickDue(api.StateDeleted, api.StateLocked)
	if first == nil || m.attrs.Rewind == 0 {
		return
	}
	inFlight := rapid.IntRange(0, 3).Draw(m.T, "in flight") < 3
	m.apply(&command.Rewind{To: []command.LaneSeq{first.at}, InFlight: inFlight})
	for _, x := range m.in(api.StateLocked) {
		if inFlight && m.attrs.Groups.FIFO && x.at.Lane == first.at.Lane && x.at.Seq >= first.at.Seq {
			x.replayed = x.handle
		}
	}
	for _, x := range m.in(api.StateDeleted) {
		if x.at.Lane == first.at.Lane && x.at.Seq >= first.at.Seq {
			x.state, x.count, x.handle = api.StateReady, 0, 0
		}
	}
}

func (m *groupModel) discard() {
	if x := m.pickDue(api.StateReady); x != nil {
		m.apply(&api.Discard{Spans: []api.Span{{Lane: x.at.Lane, Seq: x.at.Seq, N: 1}}})
		m.deleted(x)
	}
}

// set changes the cap, and may switch rewinding off.
func (m *groupModel) set() {
	m.attrs.Groups.MaxInFlight = rapid.IntRange(0, 3).Draw(m.T, "cap")
	if rapid.IntRange(0, 5).Draw(m.T, "rewind off") == 0 {
		m.attrs.Rewind = 0
		for _, x := range m.in(api.StateDeleted) {
			x.state = ""
		}
	}
	m.version++
	m.apply(&api.SetShard{Version: m.version, Attributes: m.attrs})
}

func (m *groupModel) stateOf(x *groupMessage) api.State {
	if x.state == api.StateReady && m.dueAt(x) > m.now {
		return api.StateDelayed
	}
	return x.state
}

// checkQueries compares the counters, the estimate of ready messages and a peek in both directions with the records.
func (m *groupModel) checkQueries() {
	n, want := map[api.State]int64{}, map[command.LaneSeq]api.State{}
	for _, x := range m.messages {
		if x.state != "" {
			n[m.stateOf(x)]++
			want[x.at] = m.stateOf(x)
		}
	}
	status, _ := m.a.Status(groupShard, m.now)
	require.Equal(m, [4]int64{n[api.StateReady], n[api.StateLocked] + n[api.StateDead], n[api.StateDelayed], n[api.StateDeleted]}, counts(status))
	if ready := m.a.Ready(groupShard, m.now) > 0; m.anyDeliverable() || m.a.Time() == m.now {
		require.Equal(m, m.anyDeliverable(), ready)
	}
	for _, back := range []bool{false, true} {
		got := map[command.LaneSeq]api.State{}
		runs, next := m.a.View(groupShard, m.now, api.StateAll, nil, back).Messages(1000)
		for _, r := range runs {
			for i := range r.N {
				got[command.LaneSeq{Lane: r.Lane, Seq: r.Seq + i}] = r.State
			}
		}
		require.Nil(m, next)
		require.Equal(m, want, got)
	}
	m.checkShortViews()
}

// checkShortViews checks that short views list what a whole view lists, and that only the last one is not full.
func (m *groupModel) checkShortViews() {
	const page = 2
	for _, state := range []api.State{api.StateReady, api.StateDelayed, api.StateLocked, api.StateAll} {
		want, _ := m.a.View(groupShard, m.now, state, nil, false).Messages(1000)
		var got []ViewRun
		for from := new(command.LaneSeq); from != nil; {
			var runs []ViewRun
			runs, from = m.a.ShortView(groupShard, m.now, state, from, page).Messages(1000)
			listed := uint64(0)
			for _, r := range runs {
				listed += r.N
			}
			require.True(m, from == nil || listed >= page, state)
			got = append(got, runs...)
		}
		require.True(m, slices.Equal(want, got), "%s: %v instead of %v", state, got, want)
	}
}

// checkStored checks that the shard keeps exactly the messages on disk that are not gone, and that a frozen copy has its state.
func (m *groupModel) checkStored() {
	var want, got []command.LaneSeq
	for _, x := range m.in(api.StateReady, api.StateLocked, api.StateDead, api.StateDeleted, api.StateFailed) {
		want = append(want, x.at)
	}
	slices.SortFunc(want, func(a, b command.LaneSeq) int { return cmp.Or(cmp.Compare(a.Lane, b.Lane), cmp.Compare(a.Seq, b.Seq)) })
	s := m.a.shards[groupShard]
	frozen := s.Freeze()
	frozen.Live(func(lane int64, lo, hi uint64) bool {
		for seq := lo; seq < hi; seq++ {
			got = append(got, command.LaneSeq{Lane: lane, Seq: seq})
		}
		return true
	})
	require.Equal(m, fmt.Sprint(want), fmt.Sprint(got))
	require.NotContains(m, s.Stores(want), false)
	require.Equal(m, s.AppendSnapshot(nil), frozen.AppendSnapshot(nil))
	requireWalkedAsEncoded(m, m.a)
}

// requireWalkedAsEncoded checks that WalkSnapshot, which leaves the groups encoded, gives the state of the shard.
func requireWalkedAsEncoded(t require.TestingT, b *Broker) {
	require.NoError(t, WalkSnapshot(b.set, [][]byte{b.Encode()}, func(id api.ShardID, s *queue.Shard) error {
		require.Equal(t, b.shards[id].AppendSnapshot(nil), s.AppendSnapshot(nil))
		return nil
	}))
}
