package engine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/delay"
)

func rewindRig(t *testing.T, window time.Duration) *rig {
	return newestRig(t, func(a *api.ShardAttributes) { a.Rewind = window })
}

// rewindTo rewinds to a time of the rig's clock, and consumes the restored messages.
func (r *rig) rewindTo(from int64) []string {
	require.Nil(r.t, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(from)}}).Err)
	return r.consume()
}

// rewindToMessage is rewindTo for the message with this id.
func (r *rig) rewindToMessage(id api.MsgID) []string {
	require.Nil(r.t, r.do(api.Request{Call: &api.Rewind{At: r.positionOf(id)}}).Err)
	return r.consume()
}

func (r *rig) positionOf(id api.MsgID) *api.Position {
	for from := (*api.Position)(nil); ; {
		reply := r.do(api.Request{Call: &api.Peek{Max: 1, ID: id, From: from}})
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(r.t, err)
		if len(page.Messages) > 0 {
			return &page.Messages[0].At
		}
		require.NotNil(r.t, page.Next)
		from = page.Next
	}
}

func TestRewindWindowOfADelayedMessageBeginsWhenItIsDue(t *testing.T) {
	r := rewindRig(t, time.Hour)
	r.sendKeyedLater(3*time.Hour, api.MessageKeys{}, "plain")
	r.sendKeyedLater(3*time.Hour, api.MessageKeys{GroupID: "g"}, "group")
	r.sendKeyedLater(3*time.Hour, api.MessageKeys{Priority: api.PriorityHigh}, "priority")
	id := r.sendKeyedLater(time.Minute, api.MessageKeys{}, "rescheduled")[0]
	require.Nil(t, r.changeDelay(api.ChangeDelay{ID: id, Delay: 3 * time.Hour}))
	all, due := []string{"plain", "group", "priority", "rescheduled"}, delay.Due(r.now, 3*time.Hour.Milliseconds())
	r.pass(3*time.Hour + time.Second)
	require.ElementsMatch(t, all, r.consume())

	r.pass(59 * time.Minute)
	r.restart()
	require.EqualValues(t, len(all), r.status().Rewindable)
	require.Len(t, r.do(api.Request{Call: &api.Peek{Max: 16, State: api.StateDeleted}}).Messages, len(all))
	require.Empty(t, r.rewindTo(due+1000))
	require.ElementsMatch(t, all, r.rewindTo(due))
	r.pass(2 * time.Minute)
	require.Zero(t, r.status().Rewindable)
}

func TestMessageThatIsDeletedBeforeItIsDueLeavesTheWindowByItsSendTime(t *testing.T) {
	r := rewindRig(t, time.Minute)
	for range scanLimit + 1 { // only a round reaches the lanes after these, and it skips them when they are due
		require.Nil(t, r.sendDelayed(50*time.Second, "due"))
		r.now++
	}
	sent := r.now
	at := *r.positionOf(r.sendKeyedLater(1000*time.Hour, api.MessageKeys{}, "coupon")[0])
	r.startDeleting()
	require.Nil(t, r.deleteAt(at))
	require.EqualValues(t, 1, r.status().Rewindable)
	require.Nil(t, r.do(api.Request{Call: &api.Rewind{Time: time.UnixMilli(sent + 1), AnyTime: true}}).Err)
	require.EqualValues(t, 1, r.status().Rewindable)
	r.pass(70 * time.Second)
	require.Zero(t, r.status().Rewindable)
}

func TestRewindToADelayedMessageBeginsAtItsDueTime(t *testing.T) {
	r := rewindRig(t, time.Hour)
	r.now -= r.now%1000 - 1001
	r.sendKeyedLater(3*time.Hour+2*time.Minute, api.MessageKeys{}, "due later")
	var ids []api.MsgID
	for _, body := range []string{"first", "second", "third"} { // they share a lane
		ids = append(ids, r.sendKeyedLater(3*time.Hour, api.MessageKeys{}, body)...)
		r.now += 200
	}
	r.sendKeyedLater(170*time.Minute, api.MessageKeys{}, "due earlier")
	r.pass(175 * time.Minute)
	before := r.sendKeyedLater(0, api.MessageKeys{}, "sent before")[0]
	r.pass(10 * time.Minute)
	r.sendKeyedLater(0, api.MessageKeys{}, "sent after")
	require.Len(t, r.consume(), 7)

	require.ElementsMatch(t, []string{"second", "third", "due later", "sent after"}, r.rewindToMessage(ids[1]))
	require.Len(t, r.rewindToMessage(before), 6)
}

// The delays are mixed, so that folds change the order of the messages within a second.
func TestRewindsOfFoldedLanesMatchAModel(t *testing.T) {
	type message struct {
		id  api.MsgID
		due int64
	}
	r, random := rewindRig(t, time.Hour), rand.New(rand.NewPCG(5, 6))
	var all []message
	for i := range 4 * minFoldLanes {
		wait := []int64{0, 1000, 2000, 7000, 61_000}[random.IntN(5)]
		keys := []api.MessageKeys{{}, {}, {}, {GroupID: "g"}}[random.IntN(4)]
		m := message{r.sendKeyedLater(time.Duration(wait)*time.Millisecond, keys, fmt.Sprint(i))[0], r.now}
		if wait > 0 {
			m.due = delay.Due(r.now, wait)
		}
		all = append(all, m)
		r.pass(time.Duration(1+random.IntN(30)) * time.Millisecond)
		if i%16 == 0 {
			r.consume()
		}
	}
	r.pass(2 * time.Minute)
	r.consume()
	require.Less(t, r.m.b.Spent(testShard), minFoldLanes+100, "lanes are folded")

	dueFrom := func(from int64) (bodies []string) {
		for i, m := range all {
			if m.due >= from {
				bodies = append(bodies, fmt.Sprint(i))
			}
		}
		return bodies
	}
	for range 10 {
		target := all[random.IntN(len(all))]
		second := target.due / 1000 * 1000
		require.ElementsMatch(t, dueFrom(second), r.rewindTo(second))
		got := r.rewindToMessage(target.id)
		require.Subset(t, got, dueFrom(target.due+1))
		require.Subset(t, dueFrom(second), got)
	}
}
