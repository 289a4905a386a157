package engine

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// sendToGroups submits one message to each of the groups from lo to hi - 1.
func (r *rig) sendToGroups(lo, hi int) {
	for i := lo; i < hi; i++ {
		r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}, Attributes: []api.PackedAttributes{api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: strconv.Itoa(i)})}}})
	}
	r.settle()
}

func TestSendsAreSlowedWhileTheIndexBufferIsTooLarge(t *testing.T) {
	r := newRig(t)
	r.open(func(*api.ShardAttributes) {})
	for lane := int64(1); r.m.refs.Load().Pending() < 2*maxPendingRefs; lane++ {
		r.m.refs.Load().Add(msgindex.Key{Shard: 99, Lane: lane}, 0, 1, 0, 1, start, 1)
	}
	require.True(t, r.m.BuffersFull())
	for range 4 {
		r.submit(api.Request{Call: &api.Send{Bodies: slices.Repeat([][]byte{[]byte("x")}, slowedRate/5)}})
	}
	r.settle()
	require.EqualValues(t, slowedRate/5, r.status().Active)
	r.pass(time.Second)
	require.EqualValues(t, 4*slowedRate/5, r.status().Active)
}

// The leader scans the groups in steps. A sweep that finds expired messages must log the watermarks of those groups, and not of the
// groups that come next.
func TestIdleQueueExpiresMessagesInOnePartOfItsGroups(t *testing.T) {
	const groups, old = 3 * scanLimit, 2 * scanLimit
	r := newRig(t)
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = 25 * time.Second })
	r.sendToGroups(0, groups)
	r.pass(20 * time.Second)
	r.sendToGroups(0, groups)
	r.pass(4 * time.Second)
	var handles []api.Handle
	for _, m := range append(r.receive(scanLimit), r.receive(old-scanLimit)...) {
		handles = append(handles, m.Handle)
	}
	r.delete(handles...) // only the last groups still have a message of the first round
	r.pass(5 * time.Second)
	status, _ := r.m.b.Status(testShard, r.m.now)
	require.EqualValues(t, groups, status.Active)
	require.Equal(t, 9*time.Second, r.status().Now.Sub(r.status().MinMsgTime))
}

// Every entry wakes the polls of its shard. So the lock ends before the next keepalive entry, and only the poll's alarm is left.
func TestPollOfAFIFOQueueIsWokenByLockEnd(t *testing.T) {
	const lock = broker.KeepAliveInterval * time.Millisecond / 2
	r := newRig(t)
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.open(func(a *api.ShardAttributes) { a.Groups.FIFO, a.VisibilityTimeout = true, lock })
	r.sendToGroups(0, 1)
	require.Len(t, r.receive(1), 1)
	poll, _ := r.submit(api.Request{Call: &api.Receive{Max: 1, Wait: 60 * time.Second}})
	r.pass(lock - time.Millisecond)
	require.Zero(t, poll.n)
	r.pass(time.Millisecond)
	require.EqualValues(t, 1, poll.n)
	require.Equal(t, []string{"x"}, bodies(poll.got.Reply.Messages))
}
