package cmqtcp

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"

	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

func bodiesOf(a *pb.CMQProto) (list []string) {
	if m := a.GetPullRsp(); m != nil {
		list = append(list, string(m.MsgBody))
	}
	for _, m := range a.GetBatchPullRsp().GetMsgList() {
		list = append(list, string(m.MsgBody))
	}
	return list
}

// A poll ends neither early nor more than half a second late.
func TestPollsEndOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		for _, seconds := range []int32{1, 5, 30} {
			for _, m := range []*pb.CMQProto{receiveFrom(1, "jq", seconds), batchReceiveFrom(2, "jq", 16, seconds)} {
				began := time.Now()
				require.Equal(t, result(api.ErrNoMessage), text(c.call(m)))
				took, want := time.Since(began), time.Duration(seconds)*time.Second
				require.GreaterOrEqual(t, took, want)
				require.Less(t, took, want+100*time.Millisecond)
			}
		}
		began := time.Now()
		c.call(receiveFrom(1, "jq", 30_000))
		require.InDelta(t, 30, time.Since(began).Seconds(), 0.1, "as long as possible is the limit")
		wait := int64(2)
		_, err := r.fake.SetQueueAttributes(t.Context(), "me", "jq", api.QueueSettings{PollingWaitSeconds: &wait})
		require.NoError(t, err)
		began = time.Now()
		m := receiveFrom(1, "jq", 0)
		m.TcpPullMsg.PollWaitSeconds = nil
		require.Equal(t, result(api.ErrNoMessage), text(c.call(m)))
		require.InDelta(t, 2, time.Since(began).Seconds(), 0.1, "the queue's own")
		c.conn.Close()
	})
}

// The subscribe loop of the published client keeps sending polls, however many are open, while other calls continue. Responses
// arrive in the order of the messages.
func TestConcurrentPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		for i := range 11 {
			c.send(batchReceiveFrom(int64(100+i), "jq", 16, 10))
			<-time.After(900 * time.Millisecond)
			require.Equal(t, ok, text(c.call(ask(1, cmdHeartbeat))))
		}
		require.Equal(t, 11, r.server.config.Polls.Open())
		require.Len(t, c.call(sendTo(2, "jq", "x")).Msgids, 1)
		a := c.next()
		require.Contains(t, bodiesOf(a), "x")
		require.Equal(t, 10, r.server.config.Polls.Open())
		require.Equal(t, ok, text(c.call(deleteFrom(3, "jq", a.BatchPullRsp.MsgList[0].GetReceiptHandle()))))
		seen := map[int64]bool{}
		for range 10 {
			a := c.next()
			require.Equal(t, result(api.ErrNoMessage), text(a))
			require.False(t, seen[a.GetSeqno()])
			seen[a.GetSeqno()] = true
		}
		require.Zero(t, r.server.config.Polls.Open())
		c.conn.Close()
	})
}

// A waiting batch receive returns with the first messages and does not wait for more.
func TestWaitingBatchReturnsWithFirstMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		time.AfterFunc(3*time.Second, func() { r.send("a", "b") })
		began := time.Now()
		require.Equal(t, []string{"a", "b"}, bodiesOf(c.call(batchReceiveFrom(1, "jq", 10, 10))))
		require.Equal(t, 3*time.Second, time.Since(began))
		c.conn.Close()
	})
}

func (r *rig) send(bodies ...string) {
	var list [][]byte
	for _, b := range bodies {
		list = append(list, []byte(b))
	}
	_, err := r.fake.Send(context.Background(), "me", "jq", list, 0)
	require.NoError(r.t, err)
}

// Whenever a client disconnects during a poll, the next client gets the message, and the first receive does not count.
func TestDisconnectedClientsTakeNothing(t *testing.T) {
	for name, goes := range map[string]func(r *rig, c *client){
		"it waits": func(r *rig, c *client) {
			c.send(receiveFrom(1, "jq", 30))
			synctest.Wait()
			c.conn.Close()
			synctest.Wait()
			r.send("x")
		},
		"the answer is being written": func(r *rig, c *client) {
			r.send("x")
			c.send(receiveFrom(1, "jq", 30))
			synctest.Wait()
			c.conn.Close()
		},
		"the answer is half written": func(r *rig, c *client) {
			r.send("x")
			c.send(batchReceiveFrom(1, "jq", 16, 30))
			require.Len(r.t, readSome(c, 20), 20)
			c.conn.Close()
		},
		"the answer waits behind another": func(r *rig, c *client) {
			c.send(ask(1, cmdHeartbeat))
			synctest.Wait()
			r.send("x")
			c.send(receiveFrom(2, "jq", 30))
			synctest.Wait()
			c.conn.Close()
		},
		"it received in the same moment": func(r *rig, c *client) {
			r.fake.Received = func() { c.conn.Close(); <-time.After(time.Second) }
			c.send(receiveFrom(1, "jq", 30))
			synctest.Wait()
			r.send("x")
			<-time.After(2 * time.Second)
			r.fake.Received = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, nil)
				c := r.login()
				goes(r, c)
				synctest.Wait()
				next := r.login()
				a := next.call(receiveFrom(1, "jq", 0))
				require.Equal(t, []string{"x"}, bodiesOf(a))
				require.EqualValues(t, 1, a.PullRsp.GetDequeueCount())
				require.Zero(t, r.server.config.Polls.Open())
				next.conn.Close()
			})
		})
	}
}

func readSome(c *client, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		_, err := c.conn.Read(b[i : i+1])
		require.NoError(c.t, err)
	}
	return b
}

// Receives time out even if the Backend never answers, and messages that arrive later are released. Other requests end when the
// Backend has answered their cancellation.
func TestBackendThatDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := &stalledBackend{}
		r := newRig(t, func(c *Config) { c.Backend = frontend.NewBackend(hung) })
		c := r.login()
		for _, row := range []struct {
			ask  *pb.CMQProto
			want *api.Error
			took time.Duration
		}{
			{sendTo(1, "jq", "a"), api.ErrSendFailed, 8 * time.Second},
			{deleteFrom(1, "jq", 1), api.ErrDelete, 8 * time.Second},
			{receiveFrom(1, "jq", 0), api.ErrReceive, 8 * time.Second},
			{receiveFrom(1, "jq", 1), api.ErrNoMessage, time.Second + pollGrace},
			{batchReceiveFrom(1, "jq", 4, 30), api.ErrNoMessage, 30*time.Second + pollGrace},
		} {
			began := time.Now()
			require.Equal(t, result(row.want), text(c.call(row.ask)))
			require.InDelta(t, row.took.Seconds(), time.Since(began).Seconds(), 0.1)
		}
		require.Equal(t, 5, hung.cancelled)
		require.Zero(t, r.server.config.Memory.Reserved()+r.server.replies.Unread())
		hung.receives[0](&api.Reply{Messages: []api.Message{{Handle: 77}}}, nil)
		require.Equal(t, []api.Handle{77}, hung.released)
		c.conn.Close()
	})
}

// The client must not get an outcome while the request can still be started. The wait for that has a limit too.
func TestTimeoutWaitsForTheCancellation(t *testing.T) {
	for holds, took := range map[time.Duration]time.Duration{time.Second: 9 * time.Second, time.Minute: 16 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newRig(t, func(c *Config) { c.Backend = frontend.NewBackend(&stalledBackend{holds: holds}) }).login()
			began := time.Now()
			require.Equal(t, result(api.ErrSendFailed), text(c.call(sendTo(1, "jq", "a"))))
			require.Equal(t, took, time.Since(began))
			c.conn.Close()
		})
	}
}

// stalledCall is a call other than a receive at a stalledBackend.
type stalledCall struct {
	s    *stalledBackend
	done func(*api.Reply, error)
	once sync.Once
}

func (c *stalledCall) Cancel() {
	c.once.Do(func() {
		c.s.Cancel()
		time.AfterFunc(c.s.holds, func() { c.done(nil, context.Canceled) })
	})
}

// stalledBackend never answers by itself.
type stalledBackend struct {
	frontend.Unguarded
	holds     time.Duration // how long it takes to answer the cancellation of a call other than a receive
	mu        sync.Mutex
	cancelled int
	receives  []func(*api.Reply, error)
	released  []api.Handle
}

func (*stalledBackend) KnownQueue(string, string) *api.Queue { return nil }

func (*stalledBackend) KnownTopic(string, string) *api.Topic { return nil }

// Cancel breaks the rule that a cancelled request is answered, to simulate a Backend that is late.
func (s *stalledBackend) Cancel() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancelled++
}

func (s *stalledBackend) Start(_ api.Caller, _, _ string, req api.Call, done func(*api.Reply, error)) api.Pending {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch call := req.(type) {
	case *api.Receive:
		s.receives = append(s.receives, done)
	case *api.Release:
		s.released = append(s.released, call.Handles...)
	default:
		return &stalledCall{s: s, done: done}
	}
	return s
}

func (*stalledBackend) Shared(string, bool, string) *api.Sharing { return nil }
