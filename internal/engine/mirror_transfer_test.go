package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func deadLetter(number uint64) api.Request {
	return api.Request{Call: &api.Transfer{From: api.QueueID(8).Shard(0), Number: number, Bodies: [][]byte{[]byte("dead")}}}
}

func TestShortOutageDoesNotReleaseASourceThatIsInSync(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.wire.source = api.SiteDegrade
	p.partition(true)
	arrived, _ := p.a.submit(deadLetter(0))
	p.pass(4500 * time.Millisecond)
	require.Zero(t, arrived.n, "the source would forget the message at both sites")
	p.partition(false)
	p.pass(time.Second)
	require.EqualValues(t, 1, arrived.got.Reply.NextTransfer)
	require.Equal(t, p.a.mirrorStatus().Position, p.b.mirrorStatus().Position)
	require.False(t, p.a.wire.sourceDegraded)
}

func TestLongOutageDegradesTheSourceBeforeItIsReleased(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.wire.source = api.SiteDegrade
	p.partition(true)
	arrived, _ := p.a.submit(deadLetter(0))
	p.pass(5500 * time.Millisecond)
	require.True(t, p.a.wire.sourceDegraded)
	require.Contains(t, p.a.logged.String(), "is now degraded")
	require.EqualValues(t, 1, arrived.got.Reply.NextTransfer)
}

func TestDegradedSourceIsReleasedAtOnce(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.wire.source, p.a.wire.sourceDegraded = api.SiteDegrade, true
	p.partition(true)
	require.EqualValues(t, 1, p.a.do(deadLetter(0)).NextTransfer)
}

// A queue that is sharded by key gets a new share wherever the shard changes from one message to the next.
func TestSourceOfManySharesIsAskedOnce(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	p.a.wire.source = api.SiteDegrade
	p.a.wire.sourceDegraded = true
	p.partition(true)
	call := new(api.Spread)
	for i := range uint64(100) {
		call.IDs = append(call.IDs, api.NewMsgID(5, 10+i, 0))
		call.Bodies = append(call.Bodies, []byte("published"))
		share := api.Share{Shard: testShard, From: api.QueueID(20).Shard(0), Base: 2 * i, Number: 2 * i}
		share.Indexes = []uint16{uint16(i)}
		call.Shares = append(call.Shares, share)
	}
	require.Equal(t, make([]*api.Error, 100), p.a.do(api.Request{Call: call}).Errors)
	require.EqualValues(t, 100, p.a.status().Active)
	require.Equal(t, 1, p.a.wire.sourceCalls)
}

// The mirror of such a unit believes that it has every acknowledged write, and could be promoted without a witness.
func TestUnitThatHasJustLeftWaitModeCannotBeToldToDegrade(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	p.partition(true)
	attributes := api.DefaultQueueAttributes().ShardAttributes
	attributes.Site = api.SitePolicy{Mode: api.SiteDegrade, Home: 1}
	p.a.do(api.Request{Call: &api.SetShard{Version: 2, Attributes: attributes}})
	require.Equal(t, api.ErrSiteDown, p.a.do(api.Request{Call: &api.MirrorControl{Step: api.MirrorDegrade}}).Err)
	require.False(t, p.a.mirrorStatus().Degraded)
}

func TestStatusSaysForHowLongAUnitHasBeenInSync(t *testing.T) {
	p := twoSites(t, api.SiteDegrade, nil)
	p.pass(time.Minute)
	require.EqualValues(t, 60_000, p.a.mirrorStatus().InSyncMillis)
	p.partition(true)
	require.Zero(t, p.a.mirror(api.MirrorControl{Step: api.MirrorDegrade}).InSyncMillis)
	p.partition(false)
	p.pass(3 * time.Second)
	require.InDelta(t, 2500, p.a.mirrorStatus().InSyncMillis, 500)
}

func TestWaitingShareDoesNotHoldTheOthers(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	async := api.QueueID(9).Shard(0)
	attributes := api.DefaultQueueAttributes().ShardAttributes
	attributes.Site.Home = 1
	p.a.do(api.Request{Shard: async, Call: &api.OpenShard{Version: 1, Attributes: attributes}})
	p.flow()
	spread := func(number uint64, to ...api.ShardID) *answer {
		call := &api.Spread{IDs: []api.MsgID{api.NewMsgID(5, 10+number, 0)}, Bodies: [][]byte{[]byte("published")}}
		for _, shard := range to {
			call.Shares = append(call.Shares, api.Share{Shard: shard, From: shard + api.QueueID(20).Shard(0), Number: number, Indexes: []uint16{0}})
		}
		a, _ := p.a.submit(api.Request{Call: call})
		p.a.settle()
		return a
	}

	both := spread(0, testShard, async)
	p.flow()
	require.Equal(t, []*api.Error{nil, nil}, both.got.Reply.Errors, "a mirror that answers in time needs no retry")

	p.partition(true)
	both = spread(1, testShard, async)
	p.pass(600 * time.Millisecond)
	require.Equal(t, 1, both.n)
	require.Equal(t, []*api.Error{api.ErrSiteDown, nil}, both.got.Reply.Errors)
	require.Equal(t, []uint64{0, 2}, both.got.Reply.NextTransfers)
	require.Equal(t, []*api.Error{api.ErrSiteDown}, spread(1, testShard).got.Reply.Errors, "a stalled queue refuses at once")

	fenced := spread(2, testShard, async)
	p.a.wire.fenced = true
	p.pass(600 * time.Millisecond)
	require.Equal(t, []*api.Error{api.ErrSiteDown, api.ErrSiteDown}, fenced.got.Reply.Errors, "the fence is checked when the reply leaves")

	p.a.wire.fenced = false
	p.partition(false)
	p.pass(time.Second)
	retry := spread(1, testShard)
	p.flow()
	require.Equal(t, []uint64{3}, retry.got.Reply.NextTransfers)
	require.EqualValues(t, 3, p.a.status().Active, "the retry stores nothing twice")
	require.Equal(t, 1, both.n)
}

func TestCongestedMirrorRefusesSpread(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	bodies := [][]byte{make([]byte, 100)}
	for sends := 0; !p.a.m.mirrors.Congested(testShard); sends++ {
		require.Less(t, sends, 1000)
		p.a.submit(api.Request{Call: &api.Send{Bodies: bodies}})
		p.a.settle()
	}
	shares := []api.Share{{Shard: testShard, From: api.QueueID(20).Shard(0), Indexes: []uint16{0}}}
	a, _ := p.a.submit(api.Request{Call: &api.Spread{IDs: []api.MsgID{1}, Bodies: bodies, Shares: shares}})
	require.ErrorIs(t, a.err, errMirrorCongested)
}
