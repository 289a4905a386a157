package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/store"
)

// twoSets returns two sets at the newest feature level. The first has the shard, and the second's clock is ahead by the given
// duration.
func twoSets(t *testing.T, ahead time.Duration, change func(*api.ShardAttributes)) (a, b *rig) {
	a, b = newRig(t), newRigOf(t, 4, start+ahead.Milliseconds())
	for _, r := range []*rig{a, b} {
		r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	}
	a.open(change)
	return a, b
}

func (r *rig) step(id api.ShardID, h api.Handover) *api.Reply {
	reply := r.do(api.Request{Shard: id, Call: &h})
	require.Nil(r.t, reply.Err, "%v", h.Step)
	return reply
}

func (r *rig) progress(step api.HandoverStep, epoch uint64) api.Progress {
	return r.step(testShard, api.Handover{Step: step, Epoch: epoch}).Progress
}

// copying is a relocation of the test shard to another set.
type copying struct {
	from, to       *rig
	next           *api.Export
	nearlyCaughtUp bool
}

func beginCopy(from, to *rig, epoch uint64) *copying {
	host := to.step(testShard, api.Handover{Step: api.StepPrepareCopy, Epoch: epoch})
	from.progress(api.StepAllowExport, epoch)
	return &copying{from: from, to: to, next: &api.Export{Epoch: epoch, Copy: host.Copy, LaneEnds: host.LaneEnds}}
}

func (c *copying) export() *api.Follow {
	reply := c.from.do(api.Request{Call: c.next})
	require.Nil(c.from.t, reply.Err)
	c.next, c.nearlyCaughtUp = &api.Export{Epoch: c.next.Epoch, Feed: reply.Feed}, reply.CaughtUp
	return &api.Follow{Changes: reply.Payload}
}

func (c *copying) carry() api.Progress {
	reply := c.to.do(api.Request{Call: c.export()})
	require.Nil(c.to.t, reply.Err)
	return reply.Progress
}

func (c *copying) catchUp() {
	for c.nearlyCaughtUp = false; !c.nearlyCaughtUp; {
		c.carry()
	}
}

func (c *copying) finish() {
	c.catchUp()
	require.Equal(c.from.t, api.ProgressCommitted, c.from.progress(api.StepHandOver, c.next.Epoch))
	for c.carry() != api.ProgressCommitted {
	}
	c.from.progress(api.StepCleanUp, c.next.Epoch)
}

func numbered(n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprintf("%03d%s", i, strings.Repeat("x", 60)))
	}
	return list
}

func TestCopyKeepsEverything(t *testing.T) {
	for _, ahead := range []time.Duration{0, 100 * time.Hour, -100 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			a, b := twoSets(t, ahead, func(a *api.ShardAttributes) { a.Rewind, a.Transaction.On = time.Hour, true })
			pass := func(d time.Duration) { a.pass(d); b.pass(d) }
			session := api.Session{ID: 9, Epoch: a.do(api.Request{Call: &api.OpenSession{ID: 9}}).SessionEpoch, Number: 1}
			once := api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("once")}, Attributes: []api.PackedAttributes{api.PackedFrom([]byte(`{"k":"v"}`))}, Session: session}}
			prepare := func(body string) api.MsgID {
				return a.do(api.Request{Call: &api.Prepare{Bodies: [][]byte{[]byte(body)}}}).IDs[0]
			}

			a.send("deleted", "held", "comes back")
			first := a.receive(3)
			a.delete(first[0].Handle)
			early := prepare("prepared early")
			a.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("delayed")}, Delay: 40 * time.Second}})
			pass(10 * time.Second)
			c := beginCopy(a, b, 2)
			c.catchUp()
			ids, late := a.do(once).IDs, prepare("prepared late")
			c.finish()
			require.Equal(t, api.ErrMoved, a.do(once).Err)
			require.Equal(t, api.ErrMoved, a.do(api.Request{Call: &api.OpenShard{Version: 1}}).Err, "a stale router makes no second owner")
			b.restart()

			require.Equal(t, ids, b.do(once).IDs)
			require.Equal(t, []*api.Error{nil, api.ErrHandleInvalid}, b.delete(first[1].Handle, first[0].Handle))
			listed := b.do(api.Request{Call: &api.ListPrepared{Max: 5}}).Prepared
			require.Equal(t, []int64{start, start + 10_000}, []int64{listed[0].Sent.UnixMilli(), listed[1].Sent.UnixMilli() - ahead.Milliseconds()})
			b.do(api.Request{Call: &api.Decide{Decisions: []api.Decision{{ID: early, Commit: true}, {ID: late, Commit: true}}}})
			got := b.receive(16)
			require.Equal(t, []string{"once", "prepared early", "prepared late"}, bodies(got))
			require.Equal(t, []api.MsgID{ids[0], early, late}, []api.MsgID{got[0].ID, got[1].ID, got[2].ID})
			require.JSONEq(t, `{"k":"v"}`, string(got[0].Attributes.Bytes()))
			require.Equal(t, b.now+30_000, got[0].NextVisible.UnixMilli(), "by the clocks of the new set")
			b.delete(api.HandlesOf(got)...)

			for _, want := range []struct {
				after time.Duration
				body  string
			}{{20 * time.Second, "comes back"}, {10 * time.Second, "delayed"}} {
				poll, _ := b.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
				b.pass(want.after - time.Millisecond)
				require.Zero(t, poll.n, want.body)
				b.pass(time.Millisecond)
				require.Equal(t, []string{want.body}, bodies(poll.got.Reply.Messages))
				require.Equal(t, start, poll.got.Reply.Messages[0].Enqueued.UnixMilli())
				b.delete(poll.got.Reply.Messages[0].Handle)
			}
			require.EqualValues(t, 7, b.status().Rewindable)
			b.pass(time.Hour + time.Second)
			require.Zero(t, b.status().Rewindable)
		})
	}
}

func TestCopyThereAndBackUnderLoad(t *testing.T) {
	a, b := twoSets(t, time.Minute, nil)
	all := numbered(120)
	a.send(all[:20]...)
	held := a.receive(1)
	a.delete(api.HandlesOf(a.receive(9))...) // a gap
	rest := all[20:]
	for epoch := uint64(2); epoch < 6; epoch++ {
		c := beginCopy(a, b, epoch)
		for range 25 {
			a.send(rest[0])
			rest = rest[1:]
			c.carry()
			if len(rest)%10 == 0 { // the feed ends with its leader, and the next feed continues from the copy's state
				a.restart()
				b.restart()
				c = beginCopy(a, b, epoch)
			}
		}
		c.finish()
		require.False(t, a.m.Broker().Has(testShard))
		a, b = b, a
	}
	a.restart()
	require.Equal(t, all[10:], bodies(a.receive(200)))
	a.setVisibility(0, held[0].Handle)
	require.Equal(t, all[:1], bodies(a.receive(200)))
}

func TestCopyThatFallsBehindIsSeededAgain(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	c := beginCopy(a, b, 2)
	c.catchUp()
	all := numbered(300)
	for _, body := range all {
		a.send(body)
	}
	require.Zero(t, a.m.feeds.byUnit[testShard].bytes, "they take no memory")
	c.finish()
	require.Equal(t, all, bodies(b.receive(400)))
}

func TestCopyThatNeverCatchesUpIsRefused(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	c := beginCopy(a, b, 2)
	for range maxOverruns {
		c.catchUp()
		a.send(numbered(300)...)
	}
	require.ErrorContains(t, a.do(api.Request{Call: c.next}).Err, "faster than they are copied")
}

func TestCopyLimitsSendsOnlyWhileItAdvancesWithoutGaining(t *testing.T) {
	const part = 1000
	var pace feedPace
	now := int64(start)
	copyFor := func(seconds, addedPerPart int) {
		for range seconds {
			now += 1000
			pace.partCopied(part, now)
			pace.charge(addedPerPart)
		}
	}
	copyFor(20, part*3/4)
	require.False(t, pace.refuses(now), "the copy gains")
	copyFor(11, part)
	require.True(t, pace.refuses(now))
	require.False(t, pace.refuses(now+paceLapse+1), "the target set is down")
	copyFor(11, 0)
	require.False(t, pace.refuses(now), "copied parts make room")
}

// A copy that has diverged starts again. It uses neither its earlier data nor a feed that was started for that data.
func TestDivergedCopyRestarts(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	all := numbered(5)
	a.send(all...)
	c := beginCopy(a, b, 2)
	c.catchUp()
	late := beginCopy(a, b, 2)

	a.send("the copy never gets this")
	a.m.feeds.byUnit[testShard].backlog = nil
	a.progress(api.StepHandOver, 2)
	for _, stale := range []*copying{c, late} {
		if len(stale.next.LaneEnds) > 0 {
			stale.export() // returns no changes
		}
		require.Equal(t, api.ErrParameters, b.do(api.Request{Call: stale.export()}).Err)
		require.False(t, b.m.Broker().Has(testShard))
	}
	beginCopy(a, b, 2).finish()
	require.Equal(t, append(all, "the copy never gets this"), bodies(b.receive(16)))
}

// One batch ends a bounded number of expired locks, so the number of ended locks shows how often a shard was settled.
func TestChangesOfOtherUnitsDoNotSettleAShard(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	other := testShard + 128
	b.do(api.Request{Shard: other, Call: &api.OpenShard{Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes}})
	for range 2 {
		b.do(api.Request{Shard: other, Call: &api.Send{Bodies: make([][]byte, api.MaxSlots)}})
		b.do(api.Request{Shard: other, Call: &api.Receive{Max: api.MaxSlots}})
	}
	changes := beginCopy(a, b, 2).export()
	b.now += time.Minute.Milliseconds()
	for _, req := range []api.Request{{Shard: other, Call: &api.Delete{}}, {Call: changes}, {Shard: other, Call: &api.Delete{}}} {
		b.submit(req)
	}
	b.propose()
	b.applyHeld()
	require.True(t, b.m.Broker().HasUnlockBacklog(other))
}

func TestCopyOfMessagesThatCannotBeRead(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	all := numbered(12)
	ids := a.send(all...)
	ref := func(i int) store.Ref { return store.Ref{Index: ids[i].Index(), Slot: ids[i].Slot()} }
	c := beginCopy(a, b, 2)
	c.carry()
	a.delete(api.HandlesOf(a.receive(8))...)
	a.lost[ref(6)] = store.ErrMessageNotFound // deleted since, and compacted away
	c.carry()
	require.Zero(t, a.fetched)

	a.lost[ref(10)], a.peers[ref(10)] = store.ErrMessageNotFound, here
	var failed *answer
	for failed == nil || failed.err == nil {
		failed, _ = a.submit(api.Request{Call: c.next})
		a.settle()
	}
	require.ErrorContains(t, failed.err, "position 10 of lane 0 cannot be copied")
	require.Equal(t, 1, a.fetched, "the other replicas are asked for what is still needed")
	a.peers[ref(10)] = nobody
	for c = beginCopy(a, b, 2); ; {
		reply := a.do(api.Request{Call: c.next})
		if reply.Err != nil {
			require.ErrorContains(t, reply.Err, "damaged on every replica")
			break
		}
		c.next = &api.Export{Epoch: 2, Feed: reply.Feed}
	}
	delete(a.lost, ref(10))
	beginCopy(a, b, 2).finish()
	require.Equal(t, all[8:], bodies(b.receive(16)))
}

func TestChangesAreAppliedOnceAndInOrder(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	c := beginCopy(a, b, 2)
	c.catchUp()
	a.send("1")
	first := c.export()
	a.send("2")
	second := c.export()
	require.Equal(t, api.ErrParameters, b.do(api.Request{Call: second}).Err)
	for _, changes := range []*api.Follow{first, first, second, first} {
		require.Nil(t, b.do(api.Request{Call: changes}).Err)
	}
	require.Equal(t, api.ErrMoved, b.do(api.Request{Call: &api.Receive{Max: 1}}).Err)
	c.finish()
	require.Equal(t, []string{"1", "2"}, bodies(b.receive(16)))
}

func TestHandOverAndAbortExcludeEachOther(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	a.send("x")
	beginCopy(a, b, 2).catchUp()
	require.Equal(t, api.ProgressObsolete, a.progress(api.StepAbort, 2))
	require.Equal(t, api.ProgressObsolete, a.progress(api.StepHandOver, 2))
	b.progress(api.StepCleanUp, 2)
	require.Equal(t, api.ProgressObsolete, b.progress(api.StepPrepareCopy, 2))
	require.Equal(t, broker.Gone, b.m.Broker().Role(testShard))

	c := beginCopy(a, b, 3)
	a.receive(1)
	poll, _ := a.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
	require.Equal(t, api.ProgressCommitted, a.progress(api.StepHandOver, 3))
	require.Equal(t, api.ErrMoved, poll.got.Reply.Err)
	require.Equal(t, api.ProgressCommitted, a.progress(api.StepAbort, 3))
	c.finish()
	for _, epoch := range []uint64{2, 3} {
		b.progress(api.StepCleanUp, epoch)
	}
	require.EqualValues(t, 1, b.status().Inactive, "no late step drops an owner")
}

// splitOrMerge seals the old shards and passes their deduplication state to the child shards.
func splitOrMerge(epoch, floor uint64, from, to map[api.ShardID]*rig) {
	for id, r := range to {
		r.step(id, api.Handover{Step: api.StepOpen, Epoch: epoch, Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes, CounterFloor: floor})
	}
	for id, r := range from {
		r.step(id, api.Handover{Step: api.StepSeal, Epoch: epoch})
	}
	for nth, child := range sortedShards(to) {
		for i, old := range sortedShards(from) { // each old shard is asked again, even if it has itself become a child shard
			dedupState := from[old].step(old, api.Handover{Step: api.StepSeal, Epoch: epoch}).Payload
			to[child].step(child, api.Handover{
				Step: api.StepInherit, Epoch: epoch, DedupState: dedupState,
				ChildRange: api.HashRange{Index: uint8(nth), Count: uint8(len(to))}, ParentRange: api.HashRange{Index: uint8(i), Count: uint8(len(from))},
			})
		}
	}
}

func TestSplitAndMergeStoreRepetitionsOnce(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	other := testShard + 1
	one, both := map[api.ShardID]*rig{testShard: a}, map[api.ShardID]*rig{testShard: a, other: b}
	var calls []api.Call // one with an even deduplication key, and one with an odd key
	for key := uint64(10); key < 12; key++ {
		session := api.Session{ID: key, Epoch: a.do(api.Request{Call: &api.OpenSession{ID: key}}).SessionEpoch, Number: 1}
		calls = append(calls, &api.Send{Bodies: [][]byte{{1}}, Session: session}, &api.Transfer{From: api.QueueID(key).Shard(0), IDs: []api.MsgID{5}, Bodies: [][]byte{{2}}})
	}
	var answers []*api.Reply
	for _, call := range calls {
		answers = append(answers, a.do(api.Request{Call: call}))
	}

	splitOrMerge(2, 0, one, both)
	a.restart()
	b.restart()
	for i, call := range calls {
		home, foreign := []api.ShardID{testShard, other}[i/2], []api.ShardID{other, testShard}[i/2]
		require.Equal(t, answers[i], both[home].do(api.Request{Shard: home, Call: call}))
		require.Equal(t, api.ErrSealed, both[foreign].do(api.Request{Shard: foreign, Call: call}).Err)
	}
	splitOrMerge(3, 0, both, one)
	for i, call := range calls {
		require.Equal(t, answers[i], a.do(api.Request{Call: call}))
	}
	require.Len(t, a.receive(16), 4)
	require.True(t, b.m.Broker().Drained(other))
}

func TestMergeKeepsTheSessionsThatAreInUse(t *testing.T) {
	a, b := twoSets(t, 0, nil)
	one, both := map[api.ShardID]*rig{testShard: a}, map[api.ShardID]*rig{testShard: a, testShard + 1: b}
	splitOrMerge(2, 0, one, both)
	var last [2]api.Session
	for id := uint64(2); id < 2+2*1024; id++ {
		shard := testShard + api.ShardID(id%2)
		last[id%2] = api.Session{ID: id, Epoch: both[shard].do(api.Request{Shard: shard, Call: &api.OpenSession{ID: id}}).SessionEpoch, Number: 1}
	}
	splitOrMerge(3, 0, both, one)
	for _, session := range last {
		require.Nil(t, a.do(api.Request{Call: &api.Send{Bodies: [][]byte{{1}}, Session: session}}).Err)
	}
}

func TestRetiredOrdinalRepeatsNoNumber(t *testing.T) {
	a, b := twoSets(t, 0, func(a *api.ShardAttributes) { a.DeadLetter = api.DeadLetterPolicy{Queue: 8, MaxReceiveCount: 5} })
	nextDead := func() uint64 { return a.do(api.Request{Call: &api.TransferList{Max: 1}}).FirstTransfer }
	a.send("dies")
	a.do(api.Request{Call: &api.DeadLetterNow{Handles: api.HandlesOf(a.receive(1))}})
	a.do(api.Request{Call: &api.Forget{Number: 1}})
	require.EqualValues(t, 1, nextDead())
	here, there := map[api.ShardID]*rig{testShard: a}, map[api.ShardID]*rig{testShard + 1: b}
	a.send("old")
	splitOrMerge(2, 0, here, there)
	require.Equal(t, api.ErrSealed, a.do(api.Request{Call: &api.Send{Bodies: [][]byte{{1}}}}).Err)
	old := a.receive(1)[0].Handle
	require.Equal(t, api.ProgressObsolete, a.progress(api.StepRetire, 3))
	a.delete(old)
	require.Equal(t, api.ProgressObsolete, a.progress(api.StepRetire, 3), "the metadata has heard that it stays")
	floor := a.step(testShard, api.Handover{Step: api.StepRetire, Epoch: 4}).Floor

	splitOrMerge(5, floor, there, here)
	a.send("new")
	a.send("newer") // the old handle is that of a second delivery
	a.restart()
	require.Equal(t, []string{"new", "newer"}, bodies(a.receive(2)))
	require.Equal(t, []*api.Error{api.ErrHandleInvalid}, a.delete(old))
	require.Positive(t, nextDead(), "the dead-letter queue would take number 0 for one that it has")
}

func TestWaitersWithOutdatedLayoutAreRefused(t *testing.T) {
	a, _ := twoSets(t, 0, nil)
	var stale, current []*answer
	calls := []api.Call{&api.Receive{Max: 1, Wait: time.Minute}, &api.Watch{Wait: time.Minute}, &api.Queries{Max: 1, Wait: time.Minute}}
	wait := func(list *[]*answer, epoch uint64) {
		for _, call := range calls {
			got, _ := a.submit(api.Request{Call: call, Epoch: epoch})
			*list = append(*list, got)
		}
	}
	wait(&stale, 1)
	a.progress(api.StepSeal, 2)
	wait(&stale, 1)
	wait(&current, 2)
	for _, got := range stale {
		require.Equal(t, api.ErrSealed, got.got.Reply.Err)
	}
	for _, got := range current {
		require.Zero(t, got.n)
	}
}

func TestWatch(t *testing.T) {
	r, _ := twoSets(t, 0, nil)
	watch := func() *answer {
		a, _ := r.submit(api.Request{Call: &api.Watch{Wait: time.Minute}})
		return a
	}
	w := watch()
	r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
	r.send("for the parked receive")
	require.Zero(t, w.n)
	r.send("a", "b")
	require.EqualValues(t, 2, w.got.Reply.Ready)
	require.EqualValues(t, 2, watch().got.Reply.Ready, "it has locked nothing")

	r.receive(2)
	w = watch()
	r.pass(30 * time.Second)
	require.EqualValues(t, 3, w.got.Reply.Ready, "locks have ended")
	r.delete(api.HandlesOf(r.receive(3))...)
	w = watch()
	r.pass(time.Minute)
	require.Zero(t, w.got.Reply.Ready)
}

// The next step of a split waits behind the queued sends, so the queue would accept nothing while they are replicated.
func TestMessagesQueuedBehindASealAreNotProposed(t *testing.T) {
	r, _ := twoSets(t, 0, func(a *api.ShardAttributes) { a.Transaction.On = true })
	r.step(testShard, api.Handover{Step: api.StepOpen, Epoch: 2})
	poll, _ := r.submit(api.Request{Epoch: 1, Call: &api.Receive{Max: 1, Wait: time.Minute}})
	r.submit(api.Request{Call: &api.Handover{Step: api.StepSeal, Epoch: 2}})
	r.propose()
	late := [][]byte{[]byte("too late")}
	send, _ := r.submit(api.Request{Call: &api.Send{Bodies: late}})
	prepare, _ := r.submit(api.Request{Call: &api.Prepare{Bodies: late}})
	r.applyHeld()

	require.NotContains(t, string(r.propose()), "too late")
	require.Equal(t, api.ErrSealed, send.got.Reply.Err)
	require.Equal(t, api.ErrSealed, prepare.got.Reply.Err)
	require.Zero(t, r.m.views.byID[testShard].sends)
	r.applyHeld()
	require.Equal(t, api.ErrSealed, poll.got.Reply.Err, "the poll that expected the send must look at the new shards")
	require.Zero(t, r.m.views.byID[testShard].reserved)
}
