package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// rejoin ends a partition, and lets the old site, which is demoted to the given failover epoch, replicate again.
func (p *sites) rejoin(old *rig, failoverEpoch api.SwitchID) {
	p.partition(false)
	p.pass(2 * time.Second)
	require.Equal(p.t, api.MirrorDemoted, old.mirrorStatus().Role)
	old.mirror(api.MirrorControl{Step: api.MirrorReported, SwitchID: failoverEpoch})
	p.pass(2 * time.Second)
	require.Equal(p.t, api.MirrorStandby, old.mirrorStatus().Role)
}

func TestAdvancedMirrorReplicatesUnitThatHasNotAdvanced(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send("both")
	p.flow()
	p.partition(true)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.b.send("only there")
	p.a.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 33})
	p.rejoin(p.b, 33)
	p.a.send("later")
	p.flow()
	p.a.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 49})
	p.flow()
	p.b.restart()
	require.Equal(t, []string{"both", "later"}, p.b.consumeAll())
}

func TestTransferNumbersOfALaterFailoverEpochAreHigher(t *testing.T) {
	p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) {
		a.VisibilityTimeout, a.DeadLetter = time.Second, api.DeadLetterPolicy{Queue: 8, MaxReceiveCount: 1}
	})
	p.partition(true)
	dies := func(r *rig, failoverEpoch api.SwitchID) uint64 {
		r.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: failoverEpoch})
		r.send("dies")
		r.receive(1)
		r.pass(2 * time.Second)
		list := r.do(api.Request{Call: &api.TransferList{Max: 16}})
		require.Len(t, list.Messages, 1)
		return list.FirstTransfer
	}
	require.Less(t, dies(p.b, 18), dies(p.a, 33), "a target that has heard of the first would take the second for a repetition")
}

func TestHandlesHoldAfterThousandsOfSwitches(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send("one", "two")
	p.flow()
	p.partition(true)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: api.SwitchID(5000 << 4).Next(2)})
	got := p.b.receive(1)
	p.b.restart()
	require.Equal(t, []*api.Error{nil}, p.b.delete(got[0].Handle))
}

func TestRetentionBehindStagedMessages(t *testing.T) {
	for _, rewind := range []time.Duration{0, 30 * time.Minute} {
		p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.MsgRetention, a.Rewind = time.Hour, rewind })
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
		p.a.wire.down = true
		p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
		p.b.pass(61 * time.Minute)
		require.Zero(t, p.b.status().Active)
		p.b.send("new")
		p.b.pass(50 * time.Minute)
		p.b.send("newer")
		require.EqualValues(t, 2, p.b.status().Active)
		p.b.restart()
		p.b.pass(20 * time.Minute)
		require.Equal(t, []string{"newer"}, p.b.consumeAll())
	}
}

func TestRetentionAfterFailback(t *testing.T) {
	for _, rewind := range []time.Duration{0, 30 * time.Minute} {
		p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.MsgRetention, a.Rewind = time.Hour, rewind })
		p.a.send("old")
		p.flow()
		p.partition(true)
		p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
		p.pass(time.Second)
		p.a.send("only there")
		p.rejoin(p.a, 18)
		p.b.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 34})
		p.flow()
		p.a.wire.down = true
		p.a.pass(61 * time.Minute)
		require.Zero(t, p.a.status().Active)
		p.a.send("new")
		p.a.pass(50 * time.Minute)
		p.a.restart()
		require.Equal(t, []string{"new"}, p.a.consumeAll())
	}
}

func TestAdvancedUnitMovesAndRewinds(t *testing.T) {
	p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.Rewind = time.Hour })
	delayed := func(r *rig, body string) {
		r.do(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte(body)}, Delay: time.Minute}})
	}
	p.a.send("old")
	delayed(p.a, "old, delayed")
	p.flow()
	p.partition(true)
	p.a.send("only there")
	delayed(p.a, "only there, delayed")
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.b.send("new")
	delayed(p.b, "new, delayed")
	p.rejoin(p.a, 18)

	target := newRigOf(t, 1025, p.b.now)
	target.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	c := beginCopy(p.b, target, 2)
	c.carry()
	target.restart()
	c.finish()
	p.b, p.a.wire.to, target.wire.to = target, target, p.a
	p.pass(time.Minute)
	all := []string{"old", "old, delayed", "new", "new, delayed"}
	require.ElementsMatch(t, all, target.consumeAll())
	p.flow()
	target.mirror(api.MirrorControl{Step: api.MirrorHandOver, SwitchID: 34})
	p.flow()
	p.a.restart()
	require.Nil(t, p.a.do(api.Request{Call: &api.Rewind{Time: at(p.a.now).Add(-10 * time.Minute)}}).Err)
	require.ElementsMatch(t, all, p.a.consumeAll())
}

func TestStreamBacksOffWhileItsMirrorRefuses(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send(numbered(20)...)
	p.flow()
	p.b.m.SetSpace(set.SpaceHard)
	p.a.send("refused")
	p.a.consumeAll()
	for n := 0; len(p.a.wire.waiting) > 0; n++ {
		require.Less(t, n, 100, "replication requests were sent without a backoff")
		p.a.wire.next(false)
		p.a.settle()
	}
	p.b.m.SetSpace(0)
	p.pass(time.Second)
	require.Equal(t, p.a.mirrorStatus().Position, p.b.mirrorStatus().Position)

	p.b.do(api.Request{Call: &api.DropShard{}})
	p.a.send("nobody takes it")
	before := p.b.index
	p.pass(time.Minute)
	require.Less(t, p.b.index-before, uint64(400))
}

func TestFullMirrorReceivesDeletesAfterARefusedSend(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.send(numbered(20)...)
	p.flow()
	p.b.m.SetSpace(set.SpaceHard)
	p.a.send("refused")
	p.a.consumeAll()
	p.pass(35 * time.Second)
	require.Equal(t, p.a.mirrorStatus().Position, p.b.mirrorStatus().Position)
	require.Zero(t, p.b.m.MessageCount(testShard))
}
