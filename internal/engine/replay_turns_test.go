package engine

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store"
)

const otherTopic = topic + 1000

// commit applies the queued calls, but runs no goroutine.
func (r *rig) commit() {
	for r.propose() != nil {
		r.applyHeld()
	}
}

// runOne runs the oldest goroutine.
func (r *rig) runOne() {
	f := r.background[0]
	r.background = r.background[1:]
	f()
}

// fillHistory opens a topic's history with n messages of this size.
func (r *rig) fillHistory(id api.TopicID, n, size int) *api.Reply {
	spec := (&api.Topic{ID: id, Version: 1, Rewind: 24 * time.Hour}).HistorySpec()
	require.Nil(r.t, r.do(api.Request{Shard: id.HistoryShard(), Call: spec}).Err)
	publish := &api.Publish{Bodies: slices.Repeat([][]byte{[]byte(strings.Repeat("x", size))}, n)}
	reply := r.do(api.Request{Shard: id.Shard(), Call: publish})
	require.Nil(r.t, reply.Err)
	return reply
}

// startReplays creates n subscriptions that begin with a replay. No page has been read when it returns.
func (r *rig) startReplays(of api.TopicID, n int) (ids []api.ShardID) {
	for i := range n {
		id := api.SubscriptionID(int(of) + 100 + i).Shard()
		ids = append(ids, id)
		r.submit(api.Request{Shard: id, Call: &api.OpenShard{
			Version: 1, Subscriber: &api.Subscriber{Topic: of.Shard(), Filter: api.FilterTags},
			Attributes: api.ShardAttributes{VisibilityTimeout: time.Hour, MsgRetention: 24 * time.Hour},
			Replay:     api.ReplayStart{From: start},
		}})
	}
	r.commit()
	return ids
}

func (r *rig) copiesOf(ids ...api.ShardID) (n int) {
	for _, id := range ids {
		n += int(r.m.replayStatus(id).Accepted)
	}
	return n
}

func (r *rig) requireNoTurnHeld() {
	r.t.Helper()
	turns := &r.m.replayTurns
	require.Equal(r.t, []int{0, 0, 0, 0}, []int{turns.reading, turns.proposed, len(turns.topics), len(turns.next)})
}

func TestSetReadsFewPagesAtATime(t *testing.T) {
	r := newestRig(t, nil)
	r.fillHistory(topic, 3, 10)
	ids := r.startReplays(topic, 40)
	for len(r.background) > 0 {
		require.LessOrEqual(t, len(r.background), minReplayReaders)
		require.True(t, r.m.RunTimedWork(r.now, nil).Busy, "a test server's clock must wait")
		r.runOne()
		r.commit()
	}
	require.Equal(t, 40*3, r.copiesOf(ids...))
	require.False(t, r.m.RunTimedWork(r.now, nil).Busy)
	r.requireNoTurnHeld()
}

func TestTopicsTakeTurnsToReplay(t *testing.T) {
	r := newestRig(t, nil)
	r.fillHistory(topic, 1, 10)
	r.fillHistory(otherTopic, 1, 10)
	many := r.startReplays(topic, 40)
	one := r.startReplays(otherTopic, 1)
	for r.copiesOf(one...) == 0 {
		r.runOne()
		r.commit()
	}
	require.Equal(t, minReplayReaders+1, r.copiesOf(many...))
}

func TestReplaysStopReadingWhileTheirPagesAreNotCommitted(t *testing.T) {
	r := newestRig(t, nil)
	var ids []api.ShardID
	for i := range api.TopicID(12) {
		r.fillHistory(topic+1000*i, 16, 60<<10)
	}
	for i := range api.TopicID(12) {
		ids = append(ids, r.startReplays(topic+1000*i, 1)...)
	}
	r.runBackground()
	require.Less(t, r.m.queue.bytes(), maxProposedPageBytes+minReplayReaders*maxTransferBytes)
	r.settle()
	require.Equal(t, 12*16, r.copiesOf(ids...))
	r.requireNoTurnHeld()
}

func TestReplaysThatWaitForARepairDelayNoOtherTopic(t *testing.T) {
	r := newestRig(t, nil)
	id := r.fillHistory(topic, 1, 10).IDs[0]
	r.fillHistory(otherTopic, 1, 10)
	r.lost[store.Ref{Index: id.Index(), Slot: id.Slot()}] = errors.New("damaged")
	r.m.cfg.Fetch = func([]store.Ref, func([]store.Message, error)) {} // no peer answers
	r.startReplays(topic, 40)
	healthy := r.startReplays(otherTopic, 1)
	r.reads = nil
	r.settle()
	require.Equal(t, 1, r.copiesOf(healthy...))
	require.Len(t, r.reads, pagesPerReader*minReplayReaders+1)
}

func TestInterruptedReplaysReleaseTheirTurns(t *testing.T) {
	const interrupted = 10
	forEach := func(call api.Call) func(*rig, []api.ShardID) {
		return func(r *rig, ids []api.ShardID) {
			for _, id := range ids[:interrupted] {
				r.submit(api.Request{Shard: id, Call: call})
			}
			r.commit()
		}
	}
	interruptions := map[string]func(*rig, []api.ShardID){
		"deletion": forEach(&api.DropShard{}),
		"cancel":   forEach(&api.Replay{Cancel: true}),
		"change of leader": func(r *rig, _ []api.ShardID) {
			r.m.Follow()
			r.term++
			r.m.Lead(r.term)
		},
	}
	for name, interrupt := range interruptions {
		for stage, pagesRead := range map[string]int{"while reading": 0, "while proposing": 3} {
			t.Run(name+" "+stage, func(t *testing.T) {
				r := newestRig(t, nil)
				r.fillHistory(topic, 3, 10)
				ids := r.startReplays(topic, 2*interrupted)
				for range pagesRead {
					r.runOne()
				}
				interrupt(r, ids)
				require.LessOrEqual(t, len(r.background), minReplayReaders)
				r.settle()
				require.Equal(t, interrupted*3, r.copiesOf(ids[interrupted:]...))
				r.requireNoTurnHeld()
			})
		}
	}
}

func TestReplaysOfAMovedTopicReleaseTheirTurns(t *testing.T) {
	r := newestRig(t, nil)
	r.fillHistory(topic, 3, 10)
	r.fillHistory(otherTopic, 3, 10)
	r.startReplays(topic, 10)
	staying := r.startReplays(otherTopic, 10)
	for _, step := range []api.HandoverStep{api.StepAllowExport, api.StepHandOver, api.StepCleanUp} {
		a, _ := r.submit(api.Request{Shard: topic.Shard(), Call: &api.Handover{Step: step, Epoch: 1}})
		r.commit()
		require.Nil(t, a.got.Reply.Err)
	}
	r.settle()
	r.pass(2 * time.Second)
	require.Equal(t, 10*3, r.copiesOf(staying...))
	r.requireNoTurnHeld()
}

func TestRareTurnsAreNotSmall(t *testing.T) {
	r := newestRig(t, nil)
	r.fillHistory(topic, 1000, 1)
	id := r.startReplays(topic, 1)[0]
	var pages []int
	for range 5 {
		r.m.replayTurns.reading += minReplayReaders // other replays get the next turns
		r.reads = nil
		r.settle()
		page := r.copiesOf(id)
		for _, earlier := range pages {
			page -= earlier
		}
		if len(pages) > 0 {
			require.Equal(t, []int{2 * page}, r.reads, "it reads little more than it can use")
		}
		pages = append(pages, page)
		require.Len(t, r.do(api.Request{Shard: id, Call: &api.Receive{Max: page}}).Messages, page)
		r.pass(time.Minute)
		r.m.Due(r.now)
		r.m.replayTurns.reading -= minReplayReaders
		r.m.grantReplayTurns()
	}
	require.Equal(t, []int{16, 16, 32, 64, 128}, pages)
}
