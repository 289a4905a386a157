package broker

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/test/golden"
)

var (
	theHistory = theTopic.HistoryShard()
	replayer   = api.SubscriptionID(51).Shard()
)

// replayMessage is a message in the subscription. Its number is its position in the history.
type replayMessage struct {
	number   uint64
	replayed bool
}

func (m replayMessage) group() string { return fmt.Sprint(m.number % 3) }

// published is later than the creation of every lane, so that the leader has to look at all of them.
func (m replayMessage) published() time.Time { return time.UnixMilli(start + 1 + int64(m.number)) }

// replayRig has a topic with a history and one subscription, on two replicas. It acts as their leader.
type replayRig struct {
	topicRig
	t        require.TestingT
	restored *rig // is replaced by its snapshot after each operation
	kind     string

	maxBlocked api.CopyCount // zero: its replays have the rules of level 8
	wasAtLimit bool          // the blocked copies had reached maxBlocked before the last receive

	published uint64
	removed   map[uint64]bool // from the history
	at        map[command.LaneSeq]replayMessage
	owed      []replayMessage // not delivered yet: the replayed ones in order, and the others in order
	inFlight  []Delivery
	tried     map[replayMessage]bool
}

var replayKinds = map[string]func(*api.Subscriber, *api.ShardAttributes){
	"unordered": nil,
	"ordered":   func(_ *api.Subscriber, a *api.ShardAttributes) { a.MaxInFlight = 1 },
	"FIFO":      func(_ *api.Subscriber, a *api.ShardAttributes) { a.Groups.FIFO = true },
	"outbox":    forward,

	"limited": func(_ *api.Subscriber, a *api.ShardAttributes) { a.Groups.MaxInFlight = replayGroupLimit },
	"FIFO with shared lanes": func(_ *api.Subscriber, a *api.ShardAttributes) {
		a.Groups = api.GroupPolicy{FIFO: true, MaxGroups: 1}
	},
}

func newReplayRig(t *testing.T, failures require.TestingT, kind string) *replayRig {
	r := &replayRig{
		topicRig: newTopicRig(t), t: failures, kind: kind,
		removed: map[uint64]bool{}, at: map[command.LaneSeq]replayMessage{}, tried: map[replayMessage]bool{},
	}
	r.one(start, command.Op{Call: &api.RaiseLevel{Level: featureReplay}})
	r.one(start, command.Op{Shard: theHistory, Call: (&api.Topic{ID: theTopic, Version: 1, Rewind: time.Hour}).HistorySpec()})
	r.subscribe(51, replayKinds[kind])
	r.restored = &rig{t: t, b: r.b, builder: command.NewBuilder()}
	r.restore()
	return r
}

func (r *replayRig) restore() {
	var err error
	r.restored.b, err = Decode(7, r.restored.b.Encode())
	require.NoError(r.t, err)
}

// do applies a call to both replicas. messages are those of its slots.
func (r *replayRig) do(id api.ShardID, call api.Call, messages ...replayMessage) Result {
	result := r.one(start, command.Op{Shard: id, Call: call})
	r.restored.one(start, command.Op{Shard: id, Call: call})
	require.Equal(r.t, r.b.Digest(), r.restored.b.Digest())
	require.Equal(r.t, r.b.Ready(replayer, start), r.restored.b.Ready(replayer, start))
	r.restore()
	for _, p := range r.out.Placed {
		for i := 0; i < p.N && p.Shard == replayer; i++ {
			m := messages[int(p.Slot)+i]
			r.at[command.LaneSeq{Lane: p.Lane, Seq: p.Seq + uint64(i)}] = m
			delete(r.tried, m)
		}
	}
	for _, removed := range r.out.Removed {
		require.False(r.t, removed.How.IsLoss(), removed)
	}
	return result
}

func keysOf(m replayMessage) api.PackedAttributes {
	return api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: m.group()})
}

func (r *replayRig) publishSome(n int) {
	call := &api.Publish{Bodies: bodies(n)}
	var messages []replayMessage
	for range n {
		m := replayMessage{number: r.published}
		r.published++
		messages = append(messages, m)
		call.Attributes = append(call.Attributes, keysOf(m))
	}
	require.Nil(r.t, r.do(theTopic.Shard(), call, messages...).Err)
	r.owed = append(r.owed, messages...)
}

func (r *replayRig) running() bool {
	status := r.b.ReplayStatus(replayer)
	return status != nil && status.State == api.ReplayRunning
}

func (r *replayRig) startAt(position uint64) {
	running := r.running()
	err := r.do(replayer, &api.Replay{Start: api.ReplayStart{From: 1000, At: position, MaxBlocked: r.maxBlocked}}).Err
	if running {
		require.Equal(r.t, api.ErrReplayRunning, err)
		return
	}
	require.Nil(r.t, err)
	total := 0
	for number := position; number < r.published; number++ {
		if !r.removed[number] {
			r.owed = append(r.owed, replayMessage{number, true})
			delete(r.tried, replayMessage{number, true})
			total++
		}
	}
	require.EqualValues(r.t, total, r.b.ReplayStatus(replayer).Total)
}

// nextPage returns the step that applies the next page, as it was read now.
func (r *replayRig) nextPage(limit int) (apply func()) {
	plan, ok := r.b.PlanReplay(replayer, limit, 4)
	if !ok {
		return func() {}
	}
	page := plan.Page
	page.Next = plan.End
	var messages []replayMessage
	for _, at := range plan.Positions {
		m := replayMessage{at.Seq, true}
		page.Next = at.Seq + 1
		published := time.UnixMilli(start) // as in the bytes of level 8
		if r.maxBlocked != (api.CopyCount{}) {
			published = m.published()
		}
		stored := &api.Message{ID: api.MsgID(1 + at.Seq), Attributes: keysOf(m), Enqueued: published}
		if !plan.Skipped.Has(stored) {
			messages = append(messages, m)
			page.Add(at.Seq, stored)
		}
	}
	r.describeCopies(&page)
	return func() { r.do(replayer, &page, messages...) }
}

// removeFromHistory deletes a message, or expires all messages up to it.
func (r *replayRig) removeFromHistory(number uint64, expire bool) {
	call, first := api.Call(&api.ChangeFailed{Action: api.DeleteWaiting, Spans: []api.Span{{Seq: number, N: 1}}}), number
	if expire {
		call, first = &command.Expire{Watermarks: []command.LaneWatermarks{{Low: number + 1}}}, 0
	}
	before := r.b.ReplayStatus(replayer)
	require.Nil(r.t, r.do(theHistory, call).Err)
	if before != nil && r.b.RecordsAges(replayer) {
		require.Equal(r.t, before.Total, r.b.ReplayStatus(replayer).Total, "what has left counts as missed")
	}
	for n := first; n <= number; n++ {
		r.removed[n] = true
	}
	if r.b.ReadsHistory(replayer) {
		unread := r.b.shards[replayer].Replay().Next
		r.owed = slices.DeleteFunc(r.owed, func(m replayMessage) bool { return m.replayed && m.number >= unread && r.removed[m.number] })
	}
}

func (r *replayRig) recordAges() {
	require.Nil(r.t, r.do(replayer, &command.Expire{RecordAges: true}).Err)
}

func (r *replayRig) cancel() {
	running := r.running()
	before := r.b.ReplayStatus(replayer)
	require.Equal(r.t, running, r.do(replayer, &api.Replay{Cancel: true}).Err == nil)
	if running {
		skipped := before.Remaining
		for _, d := range r.inFlight {
			if r.messageOf(d).replayed && r.b.shards[replayer].RecordsAges() {
				skipped--
			}
		}
		require.Equal(r.t, skipped, r.b.ReplayStatus(replayer).Remaining, "a push that is under way is not skipped")
	}
	r.owed = slices.DeleteFunc(r.owed, func(m replayMessage) bool { return m.replayed })
	r.inFlight = slices.DeleteFunc(r.inFlight, func(d Delivery) bool { return r.messageOf(d).replayed })
}

func (r *replayRig) messageOf(d Delivery) replayMessage {
	return r.at[command.LaneSeq{Lane: d.Lane, Seq: d.Seq}]
}

// requireDue fails unless the subscription may attempt to deliver the message now.
func (r *replayRig) requireDue(m replayMessage) {
	require.Contains(r.t, r.owed, m)
	for _, other := range r.owed {
		earlier := other.replayed == m.replayed && other.number < m.number
		behindReplay := other.replayed && !m.replayed
		if r.b.shards[replayer].Replay().ByGroup() {
			require.False(r.t, r.goesBefore(other, m), "%v overtakes %v", m, other)
			continue
		}
		switch r.kind {
		case "unordered", "limited":
			require.False(r.t, behindReplay && !r.tried[other], "%v overtakes %v", m, other)
		case "FIFO", "FIFO with shared lanes":
			require.False(r.t, behindReplay || (earlier && other.group() == m.group()), "%v overtakes %v", m, other)
		case "ordered":
			require.False(r.t, behindReplay || earlier, "%v overtakes %v", m, other)
		case "outbox": // the messages from before the replay go first
			isNew := m.number >= r.b.shards[replayer].Replay().End
			require.False(r.t, (behindReplay && isNew) || earlier, "%v overtakes %v", m, other)
		}
	}
	r.tried[m] = true
}

func (r *replayRig) delivered(m replayMessage) {
	r.owed = slices.DeleteFunc(r.owed, func(other replayMessage) bool { return other == m })
}

// attempt receives messages, or forwards them.
func (r *replayRig) attempt(limit int) {
	if r.kind == "outbox" {
		number, list := r.b.TransferHead(replayer, limit)
		for _, d := range list {
			if r.b.ReplayStatus(replayer) != nil {
				r.requireDue(r.at[d.LaneSeq])
			}
			r.delivered(r.at[d.LaneSeq])
		}
		r.do(replayer, &api.Forget{Number: number + uint64(len(list))})
		return
	}
	ready := r.b.Ready(replayer, start)
	r.wasAtLimit = r.atLimit()
	result := r.do(replayer, &api.Receive{Max: limit})
	require.Equal(r.t, ready > 0, len(result.Deliveries) > 0 || result.Err != nil, "a poll must wake if, and only if, it gets a message")
	for _, d := range result.Deliveries {
		m := r.messageOf(d)
		r.requireDue(m)
		sameGroup := func(other Delivery) bool { return r.messageOf(other).group() == m.group() }
		require.False(r.t, r.fifo() && slices.ContainsFunc(r.inFlight, sameGroup))
		r.inFlight = append(r.inFlight, d)
	}
}

func (r *replayRig) endAttempt(i int, accepted bool) {
	d := r.inFlight[i]
	r.inFlight = slices.Delete(r.inFlight, i, i+1)
	call := api.Call(&api.ChangeVisibility{Handles: []api.Handle{d.Handle}})
	if accepted {
		call = &api.Delete{Handles: []api.Handle{d.Handle}}
		r.delivered(r.messageOf(d))
	}
	require.Nil(r.t, r.do(replayer, call).Errors[0])
}

func TestReplayAgainstModel(t *testing.T) {
	checkHistories(t, 2000, func(rt *rapid.T) {
		r := newReplayRig(t, rt, rapid.SampledFrom(slices.Sorted(maps.Keys(replayKinds))).Draw(rt, "kind"))
		limits := []api.CopyCount{{}, {Messages: 2, Bytes: 1000}, {Messages: 1000, Bytes: 30}, api.MaxBlockedCopies()}
		r.maxBlocked = rapid.SampledFrom(limits).Draw(rt, "maxBlocked")
		if rapid.Bool().Draw(rt, "level 10") {
			r.recordAges()
		}
		r.publishSome(4)
		if early := rapid.Uint64Range(0, 5).Draw(rt, "early start"); early < r.published { // else only a step starts one
			r.attempt(1)
			r.startAt(early)
		}
		pending := func() {} // a page that was read earlier, and may be applied late or twice
		for range 60 {
			few := rapid.IntRange(1, 3).Draw(rt, "few")
			position := rapid.Uint64Range(0, r.published-1).Draw(rt, "position")
			switch step := rapid.IntRange(0, 20).Draw(rt, "step"); {
			case step < 3:
				r.publishSome(few)
			case step < 7:
				r.attempt(few)
			case step < 11 && len(r.inFlight) > 0:
				r.endAttempt(int(position)%len(r.inFlight), few > 1)
			case step < 14:
				pending = r.nextPage(few)
			case step < 17:
				pending()
			case step == 17:
				r.startAt(position)
			case step == 18:
				r.removeFromHistory(position, few == 1)
			case step == 19 && r.maxBlocked != api.CopyCount{}:
				r.skipGroup(fmt.Sprint(few-1), position+1)
			case few == 1:
				r.cancel()
			}
		}
		if r.running() && r.b.shards[replayer].Replay().ByGroup() && (r.kind == "FIFO" || r.kind == "limited") {
			r.drainBesideFailingGroup()
		}
		for range 3*len(r.owed) + 1 {
			r.nextPage(3)()
			r.attempt(3)
			for len(r.inFlight) > 0 {
				r.endAttempt(0, true)
			}
		}
		require.Empty(rt, r.owed)
		require.False(rt, r.running())
		require.Zero(rt, r.b.Holding(replayer, start).Messages)
	})
}

func TestReplayOfAnUnconfirmedSubscriptionEndsAtItsConfirmation(t *testing.T) {
	r := newReplayRig(t, t, "ordered")
	setInactive := func(version uint64, inactive bool) {
		attributes, _, _ := r.b.Attributes(replayer)
		r.do(replayer, &api.SetShard{Version: version, Attributes: attributes, Subscriber: &api.Subscriber{Inactive: inactive}})
	}
	setInactive(2, true)
	r.publishSome(2)
	r.startAt(0)
	r.publishSome(3)
	_, reads := r.b.PlanReplay(replayer, 10, 10)
	require.False(t, reads)
	require.Equal(t, api.ReplayAwaitsConfirmation, r.b.ReplayStatus(replayer).WaitsFor)
	setInactive(3, false)
	r.publishSome(1)
	plan, _ := r.b.PlanReplay(replayer, 10, 10)
	require.Len(t, plan.Positions, 5)
	require.EqualValues(t, 5, r.b.ReplayStatus(replayer).Total)
}

func TestUnreadableMessagesCountAsMissed(t *testing.T) {
	r := newReplayRig(t, t, "outbox")
	r.publishSome(3)
	r.startAt(0)
	require.Nil(t, r.do(replayer, &api.ReplayPage{Number: 1, Next: 1, Lost: true}).Err)
	r.removeFromHistory(1, true)
	status := r.b.ReplayStatus(replayer)
	require.Equal(t, []int64{3, 2, 1}, []int64{status.Total, status.Missed, status.Remaining})
}

func TestMessagesDeletedAheadOfAReplayCountAsMissedFromLevel10(t *testing.T) {
	for recordsAges, missed := range map[bool]int64{false: 0, true: 2} {
		r := newReplayRig(t, t, "outbox")
		if recordsAges {
			r.recordAges()
		}
		r.publishSome(4)
		r.startAt(0)
		r.removeFromHistory(2, false)
		r.removeFromHistory(3, false)
		require.Equal(t, missed, r.b.ReplayStatus(replayer).Missed)
		r.nextPage(3)()
		status := r.b.ReplayStatus(replayer)
		require.Equal(t, []int64{2 + missed, missed}, []int64{status.Total, status.Missed})
	}
}

func TestDeadLettersBehindCopiesDoNotExpire(t *testing.T) {
	r := newReplayRig(t, t, "outbox")
	attributes, _, _ := r.b.Attributes(replayer)
	attributes.DeadLetter = api.DeadLetterPolicy{Queue: 99, Policy: api.PolicyAge, MaxTimeToLive: time.Hour}
	r.do(replayer, &api.SetShard{Version: 2, Attributes: attributes, Subscriber: r.b.Subscriber(replayer)})
	r.publishSome(4)
	r.attempt(4)
	r.startAt(0)
	r.nextPage(2)()
	r.publishSome(3)
	r.do(replayer, &command.Expire{Watermarks: []command.LaneWatermarks{{Age: 7}}})
	r.do(replayer, &command.Expire{Watermarks: []command.LaneWatermarks{{Low: 7}}})
	require.EqualValues(t, 2+3, r.b.TransferCount(replayer))
}

// TestBytesOfReplays pins a history, and a replay with a message in flight and a later message behind it.
func TestBytesOfReplays(t *testing.T) {
	for _, kind := range []string{"FIFO", "outbox"} {
		r := newReplayRig(t, t, kind)
		r.publishSome(6)
		r.startAt(1)
		r.nextPage(3)()
		r.publishSome(1)
		r.attempt(1)
		golden.Bytes(t, "image of a replay to a subscription of the kind "+kind, featureReplay, r.b.Encode())
	}
}

func TestBytesOfAReplayFromBeforeTheHistory(t *testing.T) {
	r := newReplayRig(t, t, "outbox")
	require.Nil(t, r.do(replayer, &api.Replay{Start: api.ReplayStart{From: 1000, HistoryBegins: 2001}}).Err)
	require.EqualValues(t, 3000, r.b.ReplayStatus(replayer).HistoryBegins.UnixMilli())
	golden.Bytes(t, "image of a replay from before the history", featureHistoryBegins, r.b.Encode())
}
