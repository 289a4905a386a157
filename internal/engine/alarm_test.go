package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestAlarmsCanBeMovedAndCancelled(t *testing.T) {
	var all alarms
	var owned [4]alarm
	var fired []int
	move := func(i int, at int64) { all.move(&owned[i], at, func(int64) { fired = append(fired, i) }) }
	for i := range owned {
		move(i, int64(10+i))
	}
	move(0, 12)
	move(3, 5)
	owned[1].cancel()
	all.fireDue(100)
	require.Equal(t, []int{3, 2, 0}, fired)

	move(0, 200)
	all.clear()
	move(1, 300)
	owned[0].cancel()
	require.EqualValues(t, 300, all.next(), "an alarm of an earlier term cancels no other")
}

func TestDeletedMessagesAndQueuesLeaveNoAlarms(t *testing.T) {
	r := newRig(t)
	r.stopKeepalive()
	r.open(func(a *api.ShardAttributes) { a.DeadLetter = api.DeadLetterPolicy{Queue: 9, MaxReceiveCount: 5} })
	for range 20 {
		r.send("x")
		r.delete(r.receive(1)[0].Handle)
		r.pass(time.Minute)
	}
	require.Len(t, r.m.alarms.heap, 1)

	r.do(api.Request{Call: &api.Send{Bodies: [][]byte{{1}}, Delay: time.Hour}})
	r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: time.Second}})
	r.do(api.Request{Call: &api.DropShard{}})
	r.pass(time.Minute) // for the log line about the discarded message
	require.Empty(t, r.m.alarms.heap)
}
