package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/engine/mirroring"
)

// fakeLink is one direction of the link between two rigs. Replication requests wait in it until the test delivers them.
type fakeLink struct {
	to                 *rig
	down               bool
	standalone, fenced bool
	source             api.SiteMode
	sourceDegraded     bool
	sourceCalls        int
	from               *rig
	waiting            []func(lost bool)
	bytes              int
	batches            int
	pages              int // delivered requests for a further page of ranges
	rolledBack         bool
	seedSent           bool // the last part of a seed was passed to Send
	lastSent           []byte
}

func (w *fakeLink) Up() bool                        { return !w.down }
func (w *fakeLink) Backlogged(api.LinkMode) bool    { return false }
func (w *fakeLink) ReportRefusal()                  {}
func (w *fakeLink) Standalone() bool                { return w.standalone }
func (w *fakeLink) Fenced(api.ShardID) bool         { return w.fenced }
func (w *fakeLink) ModeOf(api.ShardID) api.SiteMode { return w.source }
func (w *fakeLink) ReportRollback(api.ShardID)      { w.rolledBack = true }

func (w *fakeLink) ControlSource(_ api.ShardID, step api.MirrorStep, done func(*api.MirrorStatus)) {
	w.sourceCalls++
	w.from.background = append(w.from.background, func() {
		w.sourceDegraded = w.sourceDegraded || step == api.MirrorDegrade
		done(&api.MirrorStatus{Role: api.MirrorActive, Mode: w.source, Degraded: w.sourceDegraded})
	})
}

func (w *fakeLink) Send(_ api.LinkMode, changeBatches []byte, done func([]byte, error)) {
	w.lastSent = changeBatches
	w.seedSent = w.seedSent || endsSeed(changeBatches)
	w.waiting = append(w.waiting, func(lost bool) {
		if lost || w.down {
			done(nil, api.ErrSiteDown)
			return
		}
		w.bytes += len(changeBatches)
		reply := w.to.do(api.Request{Call: &api.Replicate{Batches: changeBatches}})
		list, _ := command.ReadReplicationRequest(changeBatches)
		w.batches += len(list)
		for _, batch := range list {
			if batch.Purpose == command.PurposeListRanges {
				w.pages++
			}
			for _, change := range batch.Changes {
				batch, err := new(command.Reader).ParseChange(change.Batch, api.MaxSlots)
				require.NoError(w.to.t, err)
				require.Equal(w.to.t, api.SetLevel(api.Level2), batch.Level, "see SetLevel.ForReplication")
			}
		}
		if reply.Err != nil { // answer as the receiving site does for a refusal
			reply.Payload = make(command.Acks, len(list)).Encode()
		}
		done(reply.Payload, nil)
	})
}

// endsSeed reports whether a replication request contains the last part of a seed.
func endsSeed(request []byte) bool {
	list, _ := command.ReadReplicationRequest(request)
	for _, p := range list {
		if p.Purpose != command.PurposeSeed {
			continue
		}
		batch, _ := command.Parse(p.Changes[len(p.Changes)-1].Batch)
		for op, ops := (command.Op{}), batch.Ops(); ops.Next(&op); {
			if install, ok := op.Call.(*command.Install); ok && install.Last {
				return true
			}
		}
	}
	return false
}

// next delivers or loses the oldest replication request.
func (w *fakeLink) next(lost bool) {
	travel := w.waiting[0]
	w.waiting = w.waiting[1:]
	travel(lost)
}

// sites is two rigs that both have the test shard. It is active at a and mirrored at b.
type sites struct {
	t    *testing.T
	a, b *rig
}

func twoSites(t *testing.T, mode api.SiteMode, change func(*api.ShardAttributes)) *sites {
	p := &sites{t, newRig(t), newRigOf(t, 1024, start+(100*time.Hour).Milliseconds())}
	p.a.wire.to, p.b.wire.to = p.b, p.a
	p.a.wire.from, p.b.wire.from = p.a, p.b
	for _, r := range []*rig{p.a, p.b} {
		r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	}
	p.a.open(func(a *api.ShardAttributes) {
		a.Site = (api.SitePolicy{Mode: mode, Home: 1})
		if change != nil {
			change(a)
		}
	})
	p.flow()
	return p
}

// flow delivers all requests that can be delivered without time passing.
func (p *sites) flow() {
	for moved := true; moved; {
		moved = false
		for _, r := range []*rig{p.a, p.b} {
			for r.settle(); len(r.wire.waiting) > 0; r.settle() {
				r.wire.next(false)
				moved = true
			}
		}
	}
}

func (p *sites) pass(d time.Duration) {
	for ; d > 0; d -= 100 * time.Millisecond {
		p.a.pass(min(d, 100*time.Millisecond))
		p.b.pass(min(d, 100*time.Millisecond))
		p.flow()
	}
}

func (p *sites) partition(down bool) {
	p.a.wire.down, p.b.wire.down = down, down
	p.flow()
}

// through submits a request whose answer may need the link, and delivers the link's traffic.
func (p *sites) through(r *rig, call api.Call) *api.Reply {
	a, _ := r.submit(api.Request{Call: call})
	p.flow()
	require.Equal(p.t, 1, a.n)
	require.NoError(p.t, a.err)
	return &a.got.Reply
}

func (r *rig) mirror(call api.MirrorControl) api.MirrorStatus {
	reply := r.do(api.Request{Call: &call})
	require.Nil(r.t, reply.Err)
	status, err := api.ReadPayload[api.MirrorStatus](reply.Payload)
	require.NoError(r.t, err)
	return status
}

func (r *rig) mirrorStatus() api.MirrorStatus {
	return r.mirror(api.MirrorControl{Step: api.MirrorGetStatus})
}

func (r *rig) consumeAll() (all []string) {
	for got := r.receive(16); len(got) > 0; got = r.receive(16) {
		all = append(all, bodies(got)...)
		r.delete(api.HandlesOf(got)...)
	}
	return all
}

func message(body string) *api.Send { return &api.Send{Bodies: [][]byte{[]byte(body)}} }

func TestSwitchoverKeepsLocksAndCopiesNothingBack(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	a, b := p.a, p.b
	ids := a.send("held", "comes back", strings.Repeat("x", 5000))
	got := a.receive(2)
	p.pass(10 * time.Second)
	require.Equal(t, api.ErrOtherSite, b.do(api.Request{Call: message("no")}).Err)

	a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 17})
	require.Equal(t, api.ErrOtherSite, a.do(api.Request{Call: message("no")}).Err)
	require.Equal(t, api.ErrOtherSite, b.do(api.Request{Call: message("no")}).Err, "neither site is active in between")
	a.restart()
	p.flow()
	b.restart()
	require.Equal(t, []*api.Error{nil}, b.delete(got[0].Handle))
	b.send("later")
	p.pass(20*time.Second - time.Millisecond)
	require.EqualValues(t, 1, b.status().Inactive)
	p.pass(time.Millisecond)
	require.Zero(t, b.status().Inactive)

	b.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 34})
	p.flow()
	require.Less(t, b.wire.bytes, 2000)
	a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 17})
	back := a.receive(16)
	require.Len(t, back, 3, "a handover that comes late does nothing")
	require.Subset(t, []api.MsgID{back[0].ID, back[1].ID, back[2].ID}, ids[1:])
}

func TestSynchronousUnitWaitsForItsMirror(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	poll, _ := p.a.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Minute}})
	sent, _ := p.a.submit(api.Request{Call: message("one")})
	p.a.settle()
	require.Zero(t, sent.n+poll.n)
	require.Len(t, p.a.wire.waiting, 1, "one round trip for both")
	p.flow()
	require.Equal(t, sent.got.Reply.IDs[0], poll.got.Reply.Messages[0].ID)

	caught, _ := p.a.submit(api.Request{Call: message("two")})
	p.a.settle()
	p.partition(true)
	require.Equal(t, api.ErrSiteDown, p.a.do(api.Request{Call: message("three")}).Err)
	p.pass(7 * time.Second)
	require.ErrorIs(t, caught.err, api.ErrUnknownOutcome)

	attributes := api.DefaultQueueAttributes().ShardAttributes
	attributes.Site.Home = 1
	p.a.do(api.Request{Call: &api.SetShard{Version: 2, Attributes: attributes}})
	p.pass(7 * time.Second)
	require.Equal(t, api.ErrSiteDown, p.a.do(api.Request{Call: message("four")}).Err, "the mirror still believes that it has every acknowledged write")
	p.partition(false)
	p.pass(time.Second)
	p.partition(true)
	p.a.send("five")
}

func TestSynchronousUnitDegradesAndReturnsInSync(t *testing.T) {
	p := twoSites(t, api.SiteDegrade, nil)
	p.partition(true)
	sent, _ := p.a.submit(api.Request{Call: message("one")})
	p.pass(4900 * time.Millisecond)
	require.Zero(t, sent.n)
	p.pass(400 * time.Millisecond)
	require.Len(t, sent.got.Reply.IDs, 1)
	p.a.restart()
	status := p.a.mirrorStatus()
	require.True(t, status.Degraded)
	require.EqualValues(t, 1, status.Lag.Messages, "a new leader knows it from the log")
	require.GreaterOrEqual(t, status.Lag.Millis, int64(5000))

	p.partition(false)
	p.pass(time.Second)
	require.False(t, p.b.mirrorStatus().Degraded)
	require.Zero(t, p.a.mirrorStatus().Lag)
}

func TestStatusReportsThatALeaderIsAboutToDegrade(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	require.False(t, p.a.mirrorStatus().MayDegrade)
	p.a.wire.standalone = true
	require.True(t, p.a.mirrorStatus().MayDegrade)
}

func TestOutageCostsNoMemoryAndOnlyLiveMessagesTravel(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send("old")
	p.flow()
	p.partition(true)
	for range 100 {
		p.a.send(numbered(16)...)
		p.a.consumeAll()
		require.LessOrEqual(t, p.a.m.ReplicationStats().BufferedBytes, mirroring.MaxBufferedRequests*256)
	}
	p.a.send(numbered(40)...)
	require.EqualValues(t, 1640, p.a.m.ReplicationStats().Behind[api.AsyncMode].Messages)
	before := p.a.wire.bytes
	p.partition(false)
	p.pass(time.Second)
	require.Less(t, p.a.wire.bytes-before, 8000)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	require.Equal(t, numbered(40), p.b.consumeAll())
}

func TestMirrorCanBePromotedWhileItIsSeeded(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send("old")
	p.flow()
	p.partition(true)
	p.a.send(numbered(200)...)
	p.a.wire.down = false
	p.a.pass(time.Second)
	for range 10 {
		p.a.wire.next(false)
		p.a.settle()
	}
	require.True(t, p.a.mirrorStatus().Seeding)
	p.b.restart()
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.b.send("new")
	p.b.restart()
	require.Equal(t, []string{"old", "new"}, p.b.consumeAll())
}

func TestChangeThatOvertakesTheSeedIsResent(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.partition(true)
	p.a.send("seeded")
	p.a.restart()
	p.a.wire.down = false
	p.a.pass(time.Second)
	p.a.wire.seedSent = false
	for !p.a.wire.seedSent {
		p.a.wire.next(false)
		p.a.settle()
	}
	p.a.send("behind it")
	slices.Reverse(p.a.wire.waiting)
	p.pass(time.Second)
	require.Equal(t, p.a.mirrorStatus().Position, p.b.mirrorStatus().Position)
}

func TestMirrorDowntimeDoesNotCountForRetention(t *testing.T) {
	p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.MsgRetention = time.Hour })
	p.a.send("kept")
	p.flow()
	p.b.shutDownFor(3 * time.Hour) // by its clock
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18, Downtime: time.Second})
	p.b.pass(time.Minute)
	require.Equal(t, []string{"kept"}, p.b.consumeAll())
}

func TestDowntimesBetweenTwoChangesDoNotCountAtTheMirror(t *testing.T) {
	p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.MsgRetention = time.Hour })
	p.a.send("kept")
	p.flow()
	for range 3 {
		p.a.now += (3 * time.Hour).Milliseconds()
		p.a.do(api.Request{Shard: api.QueueID(20).Shard(0), Call: &api.OpenShard{}}) // an entry that does not change the mirrored unit
	}
	p.a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 17})
	p.pass(time.Minute)
	require.Equal(t, []string{"kept"}, p.b.consumeAll())
}

func TestEpochOfASessionIsOfOneHistory(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.partition(true)
	open := api.Request{Call: &api.OpenSession{ID: 7}}
	there := p.a.do(open).SessionEpoch
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	require.Greater(t, p.b.do(open).SessionEpoch, there)
}

func TestUnitThatOverrulesNumbersItsDeadLettersHigher(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.partition(true)
	next := func(r *rig, order api.SwitchID) uint64 {
		number, _ := r.m.b.TransferHead(r.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: order}).PlacementUnit, 0)
		return number
	}
	there := next(p.b, 18)
	require.Greater(t, next(p.a, 33), there)
	p.a.restart()
}

func TestForcedFailoverAndFailback(t *testing.T) {
	for _, deletedThere := range []bool{false, true} {
		p := twoSites(t, api.SiteAsync, nil)
		a, b := p.a, p.b
		a.send(numbered(50)...)
		p.flow()
		p.partition(true)
		a.send("only there")
		got := a.receive(1)
		if deletedThere {
			a.delete(got[0].Handle)
		}
		require.NotNil(t, b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18, Downtime: time.Minute}).ForkPoint)
		b.send("new")
		here := b.receive(1)
		require.Equal(t, []*api.Error{api.ErrHandleInvalid}, b.delete(got[0].Handle), "a handle of the other history")
		b.do(api.Request{Call: &api.Release{Handles: api.HandlesOf(here)}})

		a.wire.down = false
		require.Nil(t, p.through(a, &api.MirrorControl{Step: api.MirrorAckFailover}).Err)
		require.Equal(t, api.MirrorDemoted, a.mirrorStatus().Role)
		p.partition(false)
		p.pass(time.Second)
		a.restart()
		state, err := broker.ReadUnit(a.do(api.Request{Call: &api.MirrorControl{Step: api.MirrorReadDemotedState}}).Payload)
		require.NoError(t, err)
		require.EqualValues(t, 51, state.Position().Messages, "the demoted unit is unchanged until it is in the reconciliation report")

		a.mirror(api.MirrorControl{Step: api.MirrorReported, SwitchID: 18})
		before := b.wire.bytes
		p.pass(time.Second)
		require.Equal(t, deletedThere, b.wire.bytes-before > 3000)
		require.Nil(t, b.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 34}).ForkPoint)
		p.flow()
		a.restart()
		require.ElementsMatch(t, append(numbered(50), "new"), a.consumeAll())
	}
}

func TestFenceAppliesToRequestsInFlight(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	sent, _ := p.a.submit(api.Request{Call: message("one")})
	p.a.wire.fenced = true
	p.a.settle()
	require.ErrorIs(t, sent.err, api.ErrUnknownOutcome)
	require.Equal(t, api.ErrOtherSite, p.a.do(api.Request{Call: message("two")}).Err)
}

func TestTargetOfSynchronousSourceWaitsForItsMirror(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.wire.source = api.SiteWait
	arrived, _ := p.a.submit(api.Request{Call: &api.Transfer{From: api.QueueID(8).Shard(0), Bodies: [][]byte{[]byte("dead")}}})
	p.a.settle()
	require.Zero(t, arrived.n)
	p.flow()
	require.EqualValues(t, 1, arrived.got.Reply.NextTransfer)
}

func TestTargetKeepsWaitingWhenSourceSwitchesToWaitMode(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.wire.source = api.SiteDegrade
	arrived, _ := p.a.submit(api.Request{Call: &api.Transfer{From: api.QueueID(8).Shard(0), Bodies: [][]byte{[]byte("dead")}}})
	p.a.settle()
	p.a.wire.source = api.SiteWait
	p.partition(true)
	p.pass(time.Second)
	require.Zero(t, arrived.n)
	p.partition(false)
	p.pass(time.Second)
	require.EqualValues(t, 1, arrived.got.Reply.NextTransfer)
}

func TestTopicKeepsItsMirrorWhileASubscriptionHasYetToHearOfTheLink(t *testing.T) {
	r := twoSites(t, api.SiteAsync, nil).a
	topic, notified, unnotified := api.QueueID(20).Shard(0), api.QueueID(21).Shard(0), api.QueueID(22).Shard(0)
	open := &api.OpenShard{Version: 1, Subscriber: &api.Subscriber{Topic: topic}}
	linked := &api.SetShard{Version: 2, Subscriber: open.Subscriber, Attributes: api.ShardAttributes{Site: api.SitePolicy{Home: 1}}}
	for _, req := range []api.Request{
		{Shard: notified, Call: open}, {Shard: unnotified, Call: open}, {Shard: notified, Call: linked}, {Shard: notified, Call: &api.DropShard{}}, {Shard: unnotified, Call: open},
	} {
		require.Nil(t, r.do(req).Err)
	}
	require.Equal(t, api.MirrorActive, r.m.Broker().MirrorStatus(topic).Role)
}

func TestMirrorsAgreeWhateverTheLinkDoes(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 1))
		p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.VisibilityTimeout = time.Second })
		active, other, order := p.a, p.b, api.SwitchID(0)
		var sent, deleted []string
		for i := range 300 {
			switch w := &active.wire; random.IntN(12) {
			case 0, 1, 2:
				send := message(fmt.Sprint(i, strings.Repeat(".", random.IntN(900))))
				send.Delay, sent = time.Duration(random.IntN(2))*time.Second, append(sent, string(send.Bodies[0]))
				active.do(api.Request{Call: send})
			case 3, 4:
				if got := active.receive(2); len(got) > 0 {
					active.delete(got[0].Handle)
					deleted = append(deleted, string(got[0].Body))
				}
			case 5, 6, 7:
				random.Shuffle(len(w.waiting), func(i, k int) { w.waiting[i], w.waiting[k] = w.waiting[k], w.waiting[i] })
				if len(w.waiting) > 0 {
					w.next(random.IntN(4) == 0)
					active.settle()
				}
			case 8, 9:
				active.pass(150 * time.Millisecond)
				other.pass(150 * time.Millisecond)
			case 10:
				[]*rig{active, other}[random.IntN(2)].restart()
			case 11:
				if random.IntN(4) == 0 {
					p.pass(time.Second)
					order = order.Next(1)
					active.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: order})
					p.flow()
					active, other = other, active
				}
			}
		}
		p.pass(2 * time.Second)
		require.Equal(t, active.m.b.SumOf(testShard), other.m.b.SumOf(testShard), "seed %d", seed)
		other.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: order.Next(2)})
		other.pass(3 * time.Second)
		require.ElementsMatch(t, sent, append(deleted, other.consumeAll()...), "seed %d", seed)
	}
}

func TestSafePromotionSkipsUnitsTheOtherSiteMayAcknowledge(t *testing.T) {
	promoteIfSafe := func(r *rig, order api.SwitchID) bool {
		return r.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: order, OnlyIfSafe: true}).Position.FailoverEpoch == order
	}
	for mode, taken := range map[api.SiteMode]bool{api.SiteAsync: false, api.SiteDegrade: false, api.SiteWait: true} {
		p := twoSites(t, mode, nil)
		p.pass(time.Second)
		p.partition(true)
		require.Equal(t, taken, promoteIfSafe(p.b, 18), mode)
		require.Equal(t, !taken, promoteIfSafe(p.a, 33), mode)
	}
	p := twoSites(t, api.SiteWait, nil)
	p.pass(time.Second)
	p.a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 17})
	require.False(t, promoteIfSafe(p.a, 33), "the other site is standby too, and may promote it")

	p = twoSites(t, api.SiteWait, nil)
	p.pass(time.Second)
	p.partition(true)
	p.a.do(api.Request{Call: &api.SetShard{Version: 9, Attributes: api.ShardAttributes{Site: api.SitePolicy{Home: 1}}}})
	require.True(t, p.a.mirrorStatus().WaitsForMirror)
	require.False(t, promoteIfSafe(p.a, 33), "the other site does not know that the unit has left the wait policy")
}

func TestSafePromotionOfUnitIdleSinceHandover(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	p.a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 17})
	p.flow()
	p.partition(true)
	p.a.restart()
	require.Equal(t, api.MirrorActive, p.a.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 33, OnlyIfSafe: true}).Role)
}

func TestMessagesStoredAfterPromotionAreSentOnce(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.partition(true)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.b.send(strings.Repeat("x", 5000))
	p.partition(false)
	p.pass(2 * time.Second)
	p.a.mirror(api.MirrorControl{Step: api.MirrorDemote, SwitchID: 18})
	p.a.mirror(api.MirrorControl{Step: api.MirrorReported, SwitchID: 18})
	p.pass(2 * time.Second)
	require.Zero(t, p.b.mirrorStatus().Lag)
	require.InDelta(t, 7000, p.b.wire.bytes, 2000)
}
