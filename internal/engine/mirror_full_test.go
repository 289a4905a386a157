package engine

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
)

// withFullMirror returns a unit with the wait policy and 20 messages. Its mirror has refused one more.
func withFullMirror(t *testing.T, change func(*api.ShardAttributes)) *sites {
	p := twoSites(t, api.SiteWait, change)
	for _, body := range numbered(20) {
		p.through(p.a, message(body))
	}
	p.b.wire.source = api.SiteWait
	p.b.m.SetSpace(set.SpaceHard)
	refused, _ := p.a.submit(api.Request{Call: message("refused")})
	p.pass(7 * time.Second)
	require.ErrorIs(t, refused.err, api.ErrUnknownOutcome)
	return p
}

// served submits a call that must succeed without time passing.
func (p *sites) served(call api.Call) *api.Reply {
	p.t.Helper()
	reply := p.through(p.a, call)
	require.Nil(p.t, reply.Err)
	return reply
}

// requireUnanswered submits a call whose reply must wait for the mirror in vain.
func (p *sites) requireUnanswered(call api.Call) {
	p.t.Helper()
	a, _ := p.a.submit(api.Request{Call: call})
	p.pass(7 * time.Second)
	require.ErrorIs(p.t, a.err, api.ErrUnknownOutcome, "%T", call)
}

func TestConsumersDoNotWaitForAFullMirror(t *testing.T) {
	p := withFullMirror(t, nil)
	for _, newLeader := range []bool{false, true} {
		if newLeader {
			p.a.restart()
			p.pass(time.Second)
		}
		require.NotZero(t, p.served(&api.Watch{}).Ready)
		handles := api.HandlesOf(p.served(&api.Receive{Max: 3}).Messages)
		p.served(&api.ChangeVisibility{Handles: handles[:1], Lock: time.Hour})
		p.served(&api.Release{Handles: handles[1:2]})
		p.served(&api.Delete{Handles: handles[2:]})
	}
	p.served(&api.ChangeFailed{Action: api.RedriveFailed})
	p.served(&api.Clear{})
	p.pass(35 * time.Second)
	require.Zero(t, p.b.m.MessageCount(testShard), "the purge reaches the mirror while it is full")
}

func TestDueMessagesDoNotWaitForAFullMirror(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	const n = 2*recallMessages + 1
	keys := api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: "g"})
	for part := range slices.Chunk(numbered(n), 256) {
		send := &api.Send{Delay: 20 * time.Second, GroupedDelay: true}
		for _, body := range part {
			send.Bodies = append(send.Bodies, []byte(body))
			send.Attributes = append(send.Attributes, keys)
		}
		p.served(send)
		p.pass(10 * time.Millisecond)
	}
	p.b.wire.source = api.SiteWait
	p.b.m.SetSpace(set.SpaceHard)
	p.requireUnanswered(message("refused"))
	p.pass(15 * time.Second)
	require.EqualValues(t, n+1, p.a.m.b.Ready(testShard, p.a.now))
}

func TestOtherCallsWaitForAFullMirror(t *testing.T) {
	p := withFullMirror(t, func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 99, MaxReceiveCount: 100}
	})
	require.Equal(t, errMirrorFull, p.a.do(api.Request{Call: message("no")}).Err)
	require.Equal(t, errMirrorFull, p.a.do(api.Request{Call: &api.TransferList{Max: 1}}).Err)
	handles := api.HandlesOf(p.served(&api.Receive{Max: 2}).Messages)
	p.requireUnanswered(&api.DeadLetterNow{Handles: handles[:1]})
	p.requireUnanswered(&api.ChangeVisibility{Handles: handles[1:], DeadLetter: true})
}

func TestFullMirrorExemptsNobodyWithoutItsAnswer(t *testing.T) {
	receive := &api.Receive{Max: 1}
	t.Run("fenced", func(t *testing.T) {
		p := withFullMirror(t, nil)
		p.a.wire.fenced = true
		require.Equal(t, api.ErrOtherSite, p.a.do(api.Request{Call: receive}).Err)
	})
	t.Run("link is down", func(t *testing.T) {
		p := withFullMirror(t, nil)
		p.partition(true)
		require.Equal(t, api.ErrSiteDown, p.a.do(api.Request{Call: receive}).Err)
	})
	t.Run("requests fail while the link is up", func(t *testing.T) {
		p := withFullMirror(t, nil)
		held, _ := p.a.submit(api.Request{Call: receive})
		for range 70 {
			for p.a.settle(); len(p.a.wire.waiting) > 0; p.a.settle() {
				p.a.wire.next(true)
			}
			p.a.pass(100 * time.Millisecond)
		}
		require.ErrorIs(t, held.err, api.ErrUnknownOutcome)
		require.Equal(t, api.ErrSiteDown, p.a.do(api.Request{Call: receive}).Err)
	})
	t.Run("promoted without a fence", func(t *testing.T) {
		p := withFullMirror(t, nil)
		p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18, OnlyIfSafe: true})
		p.requireUnanswered(receive)
		require.Equal(t, api.MirrorDemoted, p.a.mirrorStatus().Role)
	})
}

func TestOnlyAnAnswerAfterItsChangeReleasesAConsumersReply(t *testing.T) {
	p := withFullMirror(t, nil)
	first, _ := p.a.submit(api.Request{Call: &api.Receive{Max: 1}})
	p.a.settle()
	second, _ := p.a.submit(api.Request{Call: &api.Receive{Max: 1}})
	p.a.settle()
	p.a.wire.next(false)
	p.a.settle()
	require.Equal(t, []int{1, 0}, []int{first.n, second.n})
}

func TestFullMirrorReportsItsPromotion(t *testing.T) {
	p := withFullMirror(t, nil)
	p.b.mirror(api.MirrorControl{Step: api.MirrorPromote, SwitchID: 18})
	p.pass(time.Second)
	require.Equal(t, api.MirrorDemoted, p.a.mirrorStatus().Role)
}

func TestFullMirrorLetsAUnitLeaveTheWaitPolicy(t *testing.T) {
	for name, fullFor := range map[string]time.Duration{"from the buffer": 0, "by a seed": time.Minute} {
		t.Run(name, func(t *testing.T) {
			p := withFullMirror(t, nil)
			p.pass(fullFor)
			attributes, _, _ := p.a.m.b.Attributes(testShard)
			attributes.Site.Mode = api.SiteDegrade
			p.a.do(api.Request{Call: &api.SetShard{Version: 2, Attributes: attributes}})
			p.b.wire.source = api.SiteDegrade

			p.b.m.SetSpace(set.SpaceReserve)
			p.pass(time.Second)
			require.Equal(t, errMirrorFull, p.a.do(api.Request{Call: message("no")}).Err, "the reserve is for deletes")

			p.b.m.SetSpace(set.SpaceHard)
			p.pass(time.Second)
			require.Equal(t, api.SiteDegrade, p.b.mirrorStatus().Mode)
			sent, _ := p.a.submit(api.Request{Call: message("degraded")})
			p.pass(7 * time.Second)
			require.Equal(t, 1, sent.n)
			require.NoError(t, sent.err)
			require.True(t, p.a.mirrorStatus().Degraded)
			require.EqualValues(t, 21, p.b.m.MessageCount(testShard), "the mirror takes no later message")
		})
	}
}

func TestStreamBacksOffIfALaterAckOvertakesARefusal(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	p.b.wire.source = api.SiteWait
	p.through(p.a, message("first"))
	p.b.m.SetSpace(set.SpaceHard)
	for _, call := range []api.Call{message(strings.Repeat("x", 300)), &api.Receive{Max: 1}} { // one request each
		p.a.submit(api.Request{Call: call})
		p.a.settle()
	}
	require.Len(t, p.a.wire.waiting, 2)
	for round := 0; len(p.a.wire.waiting) > 0; round++ {
		require.Less(t, round, 5, "the refused messages are sent again without a pause")
		requests := p.a.wire.waiting
		p.a.wire.waiting = nil
		for _, deliver := range slices.Backward(requests) {
			deliver(false)
		}
	}
}

func TestReplicationThatWaitsForAnEntryStopsAtTheHardThreshold(t *testing.T) {
	p := twoSites(t, api.SiteAsync, nil)
	send := command.NewBuilder()
	send.Reset(command.Header{Level: api.SetLevel(api.Level2)})
	send.Add(command.Op{Shard: testShard, Call: message("late")})
	changes := []command.Change{{Batch: send.Finish(1)}}
	batch := command.ChangeBatch{Unit: testShard, Purpose: command.PurposeReplicate, Changes: changes}
	waiting, _ := p.b.submit(api.Request{Call: &api.Replicate{Batches: command.ReplicationRequest{batch}.Encode()}})
	p.b.m.SetSpace(set.SpaceHard)
	p.b.settle()
	require.ErrorIs(t, waiting.err, context.Canceled)
}

func TestStreamBacksOffIfItHasMoreChangesThanItsWindowHolds(t *testing.T) {
	p := twoSites(t, api.SiteWait, nil)
	p.b.wire.source = api.SiteWait
	p.b.m.SetSpace(set.SpaceHard)
	const sends = 10
	for range sends {
		p.a.submit(api.Request{Call: message(strings.Repeat("x", 300))})
		p.a.settle()
	}
	require.Less(t, len(p.a.wire.waiting), sends)
	for n := 0; len(p.a.wire.waiting) > 0; n++ {
		require.Less(t, n, 2*sends, "the refused messages are sent again without a pause")
		p.a.wire.next(false)
	}
	p.b.m.SetSpace(set.SpaceOK)
	p.pass(time.Second)
	require.EqualValues(t, sends, p.b.m.MessageCount(testShard))
}
