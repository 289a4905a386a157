package broker

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func hurryAll() *api.ChangeFailed {
	return &api.ChangeFailed{Action: api.HurryRetries, RetriesUpTo: api.AllRetries}
}

func retryIn(wait time.Duration, d Delivery) *api.ChangeVisibility {
	return &api.ChangeVisibility{Handles: []api.Handle{d.Handle}, Lock: wait, UntilRetry: true}
}

// The time stands still, so only a hurry ends a wait. Each step also compares a replica that restores its snapshot.
func TestHurriesAndResendsAgainstModel(t *testing.T) {
	isOutbox := func(kind string) bool { return kind == "outbox" }
	kinds := slices.DeleteFunc(slices.Sorted(maps.Keys(replayKinds)), isOutbox)
	checkHistories(t, 300, func(rt *rapid.T) {
		r := newReplayRig(t, rt, rapid.SampledFrom(kinds).Draw(rt, "kind"))
		r.do(0, &api.RaiseLevel{Level: api.SetLevel(api.FeatureDeliveryTools)})
		r.publishSome(4)
		counted := make(map[command.LaneSeq]int) // the failed attempts that count
		var running, waiting []Delivery
		owed := 4
		at := func(d Delivery) command.LaneSeq { return command.LaneSeq{Lane: d.Lane, Seq: d.Seq} }
		receive := func() {
			for _, d := range r.do(replayer, &api.Receive{Max: 2}).Deliveries {
				require.Equal(rt, counted[at(d)]+1, d.Count)
				same := func(other Delivery) bool { return at(other) == at(d) }
				require.False(rt, slices.ContainsFunc(slices.Concat(running, waiting), same))
				running = append(running, d)
			}
		}
		hurry := func() {
			require.Equal(rt, len(waiting), r.do(replayer, hurryAll()).N)
			for _, d := range waiting {
				counted[at(d)]--
			}
			waiting = nil
		}
		accept := func() {
			require.Nil(rt, r.do(replayer, &api.Delete{Handles: []api.Handle{running[0].Handle}}).Errors[0])
			running = running[1:]
			owed--
		}
		for range 40 {
			switch step := rapid.IntRange(0, 9).Draw(rt, "step"); {
			case step < 3:
				receive()
			case step < 6 && len(running) > 0:
				d := running[0]
				running = running[1:]
				counted[at(d)]++
				wait := time.Duration(step-3) * time.Hour
				require.Nil(rt, r.do(replayer, retryIn(wait, d)).Errors[0])
				if wait > 0 {
					waiting = append(waiting, d)
				}
			case step == 6 && len(running) > 0:
				accept()
			case step == 7 && r.kind != "ordered":
				require.Nil(rt, r.resend(rapid.Uint64Range(0, 3).Draw(rt, "resent")))
				owed++
			default:
				hurry()
			}
		}
		hurry()
		for receive(); len(running) > 0; receive() {
			accept()
		}
		require.Zero(rt, owed)
	})
}

func (r *replayRig) resend(position uint64) *api.Error {
	m := replayMessage{position, true}
	page := &api.ReplayPage{Resend: true}
	page.Add(position, &api.Message{ID: api.MsgID(1 + position), Attributes: keysOf(m), Enqueued: m.published()})
	return r.do(replayer, page, m).Err
}

func TestFailingResendDoesNotHoldBackItsGroup(t *testing.T) {
	r := newReplayRig(t, t, "FIFO")
	r.do(0, &api.RaiseLevel{Level: api.SetLevel(api.FeatureDeliveryTools)})
	r.publishSome(3)
	r.attempt(3)
	for range 3 {
		r.endAttempt(0, true)
	}
	require.Nil(t, r.resend(0))
	r.do(replayer, retryIn(time.Hour, r.do(replayer, &api.Receive{Max: 1}).Deliveries[0]))
	r.publishSome(1) // of the same group
	require.Len(t, r.do(replayer, &api.Receive{Max: 9}).Deliveries, 1)

	r.removeFromHistory(1, false)
	require.Equal(t, api.ErrNotInHistory, r.resend(1))
}

func TestHurryWorksInPartsAndTakesEachRetryOnce(t *testing.T) {
	r := newReplayRig(t, t, "unordered")
	apply := func(call api.Call) Result { return r.one(start, command.Op{Shard: replayer, Call: call}) }
	r.one(start, command.Op{Call: &api.RaiseLevel{Level: api.SetLevel(api.FeatureDeliveryTools)}})
	const part = api.MaxFailedPerChange / 8
	failSome := func() {
		retry := &api.ChangeVisibility{Lock: time.Hour, UntilRetry: true}
		for _, d := range apply(&api.Receive{Max: part}).Deliveries {
			retry.Handles = append(retry.Handles, d.Handle)
		}
		apply(retry)
	}
	for range 9 {
		r.one(start, command.Op{Shard: theTopic.Shard(), Call: &api.Publish{Bodies: bodies(part)}})
		failSome()
	}
	first := apply(hurryAll())
	require.Equal(t, api.MaxFailedPerChange, first.N)
	failSome()
	second := apply(&api.ChangeFailed{Action: api.HurryRetries, RetriesUpTo: first.Next.Seq})
	require.Equal(t, part, second.N)
	require.Nil(t, second.Next)
}
