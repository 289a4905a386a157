package trace

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/event"
)

const pushShard = 384

// pushRounds records rounds of five entries, in each of which three messages fail together and are then accepted. It
// returns the attempts, the newest first.
func (r *replica) pushRounds(rounds uint64) (all []api.PushAttempt) {
	add := func(events ...event.Event) int64 {
		r.applied++
		for i := range events {
			events[i].Shard, events[i].N = pushShard, 3
		}
		time := 10 * int64(r.applied)
		r.Add(Entry{After: r.applied - 1, Index: r.applied, Time: time, Until: 1 << 40}, events)
		return time
	}
	failure := api.Caller("").WithPushResult(api.PushResult{Answer: "status 500"})
	success := api.Caller("").WithPushResult(api.PushResult{Accepted: true, Answer: "status 200"})
	for round := range rounds {
		seq, id := 3*round, api.NewMsgID(1, r.applied+1, 0)
		add(event.Event{Kind: event.Published, Seq: seq, ID: id}, event.Event{Kind: event.Received, Seq: seq, Count: 1})
		add(event.Event{Kind: event.HandlerFailed, Seq: seq, Text: "no database"})
		failed := add(event.Event{Kind: event.LockChanged, Seq: seq, By: failure})
		add(event.Event{Kind: event.LockEnded, Seq: seq}, event.Event{Kind: event.Received, Seq: seq, Count: 2})
		r.Seal()
		if round%7 == 0 {
			r.Save(0)
		}
		accepted := add(event.Event{Kind: event.Deleted, Seq: seq, By: success})
		for i := range api.MsgID(3) {
			all = append(all, api.PushAttempt{
				Time: failed, ID: id + i, Number: 1, Took: 20, Answer: "status 500", Response: "no database",
			})
		}
		for i := range api.MsgID(3) {
			all = append(all, api.PushAttempt{
				Time: accepted, ID: id + i, Number: 2, Took: 10, Accepted: true, Answer: "status 200",
			})
		}
	}
	r.Seal()
	slices.Reverse(all)
	return all
}

func (r *replica) attempts(outcome api.AttemptOutcome, from api.AttemptPosition, limit int) api.AttemptPage {
	q := &api.AttemptQuery{Shard: pushShard, Outcome: outcome, Until: from.Until, Max: limit + from.Skip}
	return PageOfAttempts([]api.AttemptList{r.Attempts(Query{Applied: r.applied, Attempts: q}), {}}, from, limit)
}

func TestPagesOfAnySizeHaveEachAttemptOnce(t *testing.T) {
	r := newReplica()
	all := r.pushRounds(20)
	for _, outcome := range []api.AttemptOutcome{"", api.AttemptDelivered, api.AttemptFailed} {
		isOther := func(a api.PushAttempt) bool { return !outcome.Selects(a.Accepted) }
		want := slices.DeleteFunc(slices.Clone(all), isOther)
		for _, limit := range []int{1, 2, 3, 7, 1000} {
			page := r.attempts(outcome, api.AttemptPosition{}, limit)
			got := page.Attempts
			for page.Next.Until != 0 {
				require.Len(t, page.Attempts, limit)
				page = r.attempts(outcome, page.Next, limit)
				got = append(got, page.Attempts...)
			}
			require.Equal(t, want, got, "outcome %q, limit %d", outcome, limit)
			require.False(t, page.Incomplete)
		}
	}
}

func TestSearchForAttemptsStopsAndContinues(t *testing.T) {
	r := newReplica()
	want := r.pushRounds(1)
	for range maxResultBlocks + 100 {
		r.applied++
		entry := Entry{After: r.applied - 1, Index: r.applied, Time: 10 * int64(r.applied), Until: 1 << 40}
		r.Add(entry, []event.Event{{Kind: event.Sent, Shard: 128, Seq: r.applied, N: 1}})
		r.Seal()
	}
	page := r.attempts("", api.AttemptPosition{}, 10)
	require.Empty(t, page.Attempts)
	require.NotZero(t, page.Next.Until)
	require.Equal(t, want, r.attempts("", page.Next, 10).Attempts)
}

func TestGapMakesTheAttemptsIncomplete(t *testing.T) {
	r := newReplica()
	r.pushRounds(1)
	r.applied += 100
	r.pushRounds(1)
	require.False(t, r.attempts("", api.AttemptPosition{}, 2).Incomplete, "the gap is older than the page")
	require.True(t, r.attempts("", api.AttemptPosition{}, 100).Incomplete)
}

func TestResponsesAreErasedLikeReasons(t *testing.T) {
	r := newReplica()
	r.pushRounds(1)
	r.Save(0)
	r.erase(t)
	page := r.attempts(api.AttemptFailed, api.AttemptPosition{}, 1)
	require.Equal(t, []string{"status 500", ""}, []string{page.Attempts[0].Answer, page.Attempts[0].Response})
}

func TestAttemptsAreIncompleteAfterARestore(t *testing.T) {
	r := newReplica()
	require.False(t, r.attempts("", api.AttemptPosition{}, 100).Incomplete)
	r.applied = 100 // the restored state has no traces
	require.True(t, r.attempts("", api.AttemptPosition{}, 100).Incomplete)
	r.pushRounds(2)
	require.False(t, r.attempts("", api.AttemptPosition{}, 2).Incomplete, "the restore is older than the page")
	require.True(t, r.attempts("", api.AttemptPosition{}, 100).Incomplete)
	newer := &api.AttemptQuery{Shard: pushShard, Max: 100, Since: 10 * 106}
	require.False(t, r.Attempts(Query{Applied: r.applied, Attempts: newer}).Incomplete, "it is a later subscription")
}
