package cmqtcp

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

// recordingBackend records the calls that it forwards.
type recordingBackend struct {
	frontend.Unguarded
	mu    sync.Mutex
	calls []string
}

func (o *recordingBackend) Start(caller api.Caller, owner, name string, call api.Call, done func(*api.Reply, error)) api.Pending {
	o.mu.Lock()
	o.calls = append(o.calls, fmt.Sprint(call.Kind(), " ", name, " ", api.RequestsIn(call)))
	o.mu.Unlock()
	return o.Unguarded.Start(caller, owner, name, call, done)
}

func (o *recordingBackend) take() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	calls := o.calls
	o.calls = nil
	return strings.ToLower(strings.Join(calls, ", "))
}

func newRecordingRig(t *testing.T) (*rig, *recordingBackend) {
	r, o := newRig(t, nil), new(recordingBackend)
	o.Unguarded, r.server.config.Backend = r.fake, frontend.NewBackend(o)
	return r, o
}

// burst writes requests at once.
func (c *client) burst(requests ...*pb.CMQProto) {
	var frames []byte
	for _, m := range requests {
		frames = append(frames, frameOf(c.t, m)...)
	}
	c.write(frames)
}

// answers reads n responses and returns them by sequence number.
func (c *client) answers(n int) map[int64]*pb.CMQProto {
	all := map[int64]*pb.CMQProto{}
	for range n {
		a := c.next()
		require.NotContains(c.t, all, a.GetSeqno())
		all[a.GetSeqno()] = a
	}
	return all
}

func TestRequestsOfOneReadAreJoined(t *testing.T) {
	r, o := newRecordingRig(t)
	r.create("other", 30)
	c := r.login()
	c.burst(sendTo(1, "jq", "a"), sendTo(2, "other", "x"), sendTo(3, "jq", "b"), batchSendTo(4, "jq", 0, "c"), sendTo(5, "jq", "d"), sendTo(6, "jq", ""), sendTo(7, "jq", "e"))
	sent := c.answers(7)
	require.Equal(t, "send jq 2, send other 1, send jq 1, send jq 2", o.take())
	require.Equal(t, result(api.ErrBodyEmpty), text(sent[6]))

	c.burst(receiveFrom(1, "jq", 0), receiveFrom(3, "jq", 1), receiveFrom(4, "jq", 0), receiveFrom(5, "jq", 0), receiveFrom(7, "jq", 0), receiveFrom(8, "jq", 0))
	got := c.answers(6)
	require.Equal(t, "receive jq 6, receive jq 1", o.take())
	for seqno, body := range map[int64]string{1: "a", 3: "b", 4: "c", 5: "d", 7: "e"} {
		require.Equal(t, []string{body}, bodiesOf(got[seqno]))
		require.Equal(t, sent[seqno].GetMsgids(), []uint64{got[seqno].GetPullRsp().GetMsgId()})
	}
	require.Equal(t, result(api.ErrNoMessage), text(got[8]))

	c.burst(deleteFrom(1, "jq", r.handle(1)), deleteFrom(2, "jq", r.handle(9)), deleteFrom(3, "jq", r.handle(2)), deleteFrom(4, "jq", r.handle(1)))
	deleted := c.answers(4)
	require.Equal(t, "delete jq 4", o.take())
	invalid := int32(api.ErrHandleInvalid.Module)
	require.Equal(t, []int32{0, invalid, 0, invalid}, []int32{deleted[1].GetResult(), deleted[2].GetResult(), deleted[3].GetResult(), deleted[4].GetResult()})
}

func TestJoinedSendsAreRefusedOneByOne(t *testing.T) {
	r := newRig(t, nil)
	size, heap := int64(1024), int64(5)
	_, err := r.fake.CreateQueue(t.Context(), "me", "small", api.QueueSettings{MaxMsgSize: &size, MaxMsgHeapNum: &heap})
	require.NoError(t, err)
	c := r.login()
	c.burst(sendTo(1, "small", "a"), sendTo(2, "small", strings.Repeat("x", 1025)), sendTo(3, "small", "b"))
	got := c.answers(3)
	require.Equal(t, result(api.ErrMsgSize), text(got[2]))
	c.burst(sendTo(1, "small", "c"), sendTo(2, "small", "d"), sendTo(3, "small", "e"), sendTo(4, "small", "f"))
	got = c.answers(4)
	require.Equal(t, result(api.ErrHeapFull), text(got[4]))
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, bodiesOf(c.call(batchReceiveFrom(1, "small", 16, 0))))
}

func TestJoinedPollsWaitSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.send("a")
		c := r.login()
		c.burst(receiveFrom(1, "jq", 30), receiveFrom(2, "jq", 30), receiveFrom(3, "jq", 5))
		require.Equal(t, []string{"a"}, bodiesOf(c.next()))
		late := c.next()
		require.EqualValues(t, 3, late.GetSeqno())
		require.Equal(t, result(api.ErrNoMessage), text(late))
		r.send("b")
		require.Equal(t, []string{"b"}, bodiesOf(c.next()))
	})
}

// The frames have all lengths, so that the end of the reader's buffer splits them at every position.
func TestJoinedBodiesOutliveTheRead(t *testing.T) {
	r := newRig(t, nil)
	c := r.login()
	var sends []*pb.CMQProto
	var want, got []string
	for i := range 2*maxJoined + 100 {
		want = append(want, fmt.Sprint(i, strings.Repeat("x", i%7*i/2)))
		sends = append(sends, sendTo(int64(i), "jq", want[i]))
	}
	c.burst(sends...)
	c.answers(len(sends))
	for len(got) < len(want) {
		got = append(got, bodiesOf(c.call(batchReceiveFrom(1, "jq", 256, 1)))...)
	}
	require.Equal(t, want, got)
}

func TestJoinedCallIsCancelledOnceAndItsMessagesAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(stalledBackend)
		c := newRig(t, func(c *Config) { c.Backend = frontend.NewBackend(s) }).login()
		c.burst(receiveFrom(1, "jq", 30), receiveFrom(2, "jq", 30), receiveFrom(3, "jq", 30))
		c.conn.Close()
		synctest.Wait()
		require.Equal(t, 1, s.cancelled)
		s.receives[0](&api.Reply{Messages: []api.Message{{Handle: 7}, {Handle: 8}}}, nil)
		require.Equal(t, []api.Handle{7, 8}, s.released)
		require.Len(t, s.receives, 1, "nobody asks for who has gone")
	})
}

// An unavailable replica set must not delay the deletes for another set, and a burst must not use up the storage allowance of a set.
func TestJoinLimits(t *testing.T) {
	r, o := newRecordingRig(t)
	r.server.config.MaxJoined = 3
	c := r.login()
	c.burst(deleteFrom(1, "jq", r.handle(1)), deleteFrom(2, "jq", uint64(api.NewHandle(1, 1))), deleteFrom(3, "jq", 1<<63), deleteFrom(4, "jq", r.handle(2)))
	c.answers(4)
	require.Equal(t, "delete jq 2, delete jq 1, delete jq 1", o.take())
	c.burst(sendTo(1, "jq", "a"), sendTo(2, "jq", "b"), sendTo(3, "jq", "c"), sendTo(4, "jq", "d"))
	c.answers(4)
	require.Equal(t, "send jq 3, send jq 1", o.take())
}

func TestRequestsOutliveTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(stalledBackend)
		c := newRig(t, func(c *Config) { c.Backend = frontend.NewBackend(s) }).login()
		requests := []*pb.CMQProto{sendTo(1, "jq", "a"), sendTo(2, "jq", "b"), batchSendTo(3, "jq", 0, "c"), deleteFrom(4, "jq", 1)}
		for _, m := range requests {
			m.IsOneway = new(int32(1))
		}
		c.burst(append(requests, sendTo(5, "jq", "wants an answer"), sendTo(6, "other", "so does this"))...)
		c.conn.Close()
		synctest.Wait()
		s.mu.Lock()
		early := s.cancelled
		s.mu.Unlock()
		require.Zero(t, early)
		synctest.Sleep(time.Minute)
		require.Equal(t, 2, s.cancelled)
	})
}
