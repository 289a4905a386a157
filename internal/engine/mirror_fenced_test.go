package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// partitionedSite returns the active site of a queue with a retention of ten minutes. Only that site has the one message in the
// queue.
func partitionedSite(t *testing.T, policy api.DeadLetterPolicy) *rig {
	p := twoSites(t, api.SiteAsync, func(a *api.ShardAttributes) { a.MsgRetention, a.DeadLetter = 10*time.Minute, policy })
	p.partition(true)
	p.a.send("only here")
	return p.a
}

func TestFencedTimeDoesNotCountForRetention(t *testing.T) {
	r := partitionedSite(t, api.DeadLetterPolicy{})
	ledger := &api.OpenShard{Version: 1, Attributes: api.ShardAttributes{MsgRetention: api.LedgerRetention}}
	require.Nil(t, r.do(api.Request{Shard: api.AuditLedger.Shard(0), Call: ledger}).Err)
	r.pass(5 * time.Minute)
	r.wire.fenced = true
	r.pass(11 * time.Minute)
	r.restart()
	r.pass(11 * time.Minute)
	r.wire.fenced = false
	r.pass(4 * time.Minute)
	require.EqualValues(t, 1, r.status().Active)
	r.pass(3 * time.Minute)
	require.Empty(t, r.live(), "retention goes on without a request")
}

// The entries of another queue keep the log from falling silent, so the retention of the fenced queue runs out.
func TestFencedQueueExpiresNothingUntilTheFenceEnds(t *testing.T) {
	byAge := api.DeadLetterPolicy{Queue: 8, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Minute}
	for policy, deadLetters := range map[api.DeadLetterPolicy]int{{}: 0, byAge: 1} {
		r := partitionedSite(t, policy)
		other := &api.OpenShard{Version: 1, Attributes: api.DefaultQueueAttributes().ShardAttributes}
		require.Nil(t, r.do(api.Request{Shard: api.QueueID(99).Shard(0), Call: other}).Err)
		r.wire.fenced = true
		r.pass(11*time.Minute + 500*time.Millisecond)
		require.Len(t, r.live(), 1)
		require.Zero(t, r.m.b.TransferCount(testShard))
		r.wire.fenced = false
		require.Empty(t, r.receive(1), "it is too old to be delivered")
		require.Len(t, r.live(), deadLetters)
		require.EqualValues(t, deadLetters, r.m.b.TransferCount(testShard))
	}
}

func TestPollFromBeforeTheFenceLocksNothing(t *testing.T) {
	r := partitionedSite(t, api.DeadLetterPolicy{Queue: 8, MaxReceiveCount: 1})
	r.consumeAll()
	require.Nil(t, r.sendDelayed(5*time.Second, "due later"))
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 30 * time.Second}})
	r.wire.fenced = true
	r.pass(time.Minute)
	require.NoError(t, poll.err)
	require.Equal(t, api.ErrOtherSite, poll.got.Reply.Err)
	r.wire.fenced = false
	require.Equal(t, []string{"due later"}, r.consumeAll())
}

func TestFenceEndsAllPollsThatWaitForOneMessage(t *testing.T) {
	r := partitionedSite(t, api.DeadLetterPolicy{})
	r.consumeAll()
	require.Nil(t, r.sendDelayed(5*time.Second, "due later"))
	r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 30 * time.Second}})
	second, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 30 * time.Second}})
	r.wire.fenced = true
	r.pass(6 * time.Second)
	require.Equal(t, 1, second.n, "it waits beside a ready message, and the end of the fence would not wake it")
	require.Equal(t, api.ErrOtherSite, second.got.Reply.Err)
}
