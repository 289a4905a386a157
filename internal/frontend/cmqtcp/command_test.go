package cmqtcp

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

const ok = `result:0 error:""`

// A one-way request gets no response, whether it succeeds or not.
func TestOneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests frontend.RequestCounts
		r := newRig(t, func(c *Config) { c.Requests = &requests })
		c := r.login()
		for _, m := range []*pb.CMQProto{sendTo(1, "jq", "a"), sendTo(2, "none", "a"), sendTo(3, "jq", ""), deleteFrom(4, "jq", 1), batchDeleteFrom(5, "jq", 1)} {
			m.IsOneway = proto.Int32(1)
			c.send(m)
		}
		synctest.Wait()
		c.silent()
		counted := uint64(0)
		for _, n := range requests.All() {
			counted += n
		}
		require.EqualValues(t, 5, counted, "each request counts once, although it gets no response")
		require.EqualValues(t, 1, requests.All()[frontend.RequestKind{Protocol: "cmq-tcp", Action: "SendMessage"}])
		m := receiveFrom(6, "jq", 0)
		m.IsOneway = proto.Int32(1)
		require.Equal(t, "a", string(c.call(m).PullRsp.MsgBody), "whoever receives wants to know what")
		c.conn.Close()
	})
}

var diskFullWithAdvice = api.ErrDiskFull.Because(
	"deleting messages frees space; an operator can add space, or see what uses it with: cmq cluster status")

// A failure of the Backend is reported with the API's module number and reveals no details.
func TestFailuresOfTheBackend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		changeOneLock := ask(1, cmdChangeVisibility)
		changeOneLock.ChangeVisibility = &pb.ChangeVisibility{QueueName: new("jq"), VisibleTimeout: proto.Uint32(5), ReceiptHandleList: []uint64{1}}
		for err, want := range map[error]map[*pb.CMQProto]*api.Error{
			errors.New("disk on fire"): {sendTo(1, "jq", "a"): api.ErrSendFailed, batchSendTo(1, "jq", 0, "a"): api.ErrSendFailed,
				receiveFrom(1, "jq", 3): api.ErrReceive, batchReceiveFrom(1, "jq", 3, 3): api.ErrReceive, batchReceiveFrom(2, "jq", 3, 0): api.ErrReceive,
				deleteFrom(1, "jq", 1): api.ErrDelete, batchDeleteFrom(1, "jq", 1): api.ErrDelete, changeOneLock: api.ErrVisibility},
			api.ErrBusy:     {sendTo(1, "jq", "a"): api.ErrThrottled, receiveFrom(1, "jq", 3): api.ErrThrottled},
			api.ErrHeapFull: {sendTo(1, "jq", "a"): api.ErrHeapFull},
			api.ErrTooMany:  {receiveFrom(1, "jq", 3): api.ErrTooMany},
			api.ErrDiskFull: {sendTo(1, "jq", "a"): diskFullWithAdvice},
		} {
			r.fake.Fail(err)
			for m, refused := range want {
				require.Equal(t, result(refused), text(c.call(m)), "%v: %v", err, m)
			}
		}
		r.fake.Fail(nil)
		require.Zero(t, r.server.config.Memory.Reserved()+r.server.replies.Unread())
		require.Zero(t, r.server.config.Polls.Open())
		c.conn.Close()
	})
}

// TestGoldenAuth replays frames of the published client. Their sequence numbers descend, because the client numbers its command
// before the login.
func TestGoldenAuth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		for _, frame := range []string{goldenAuth1, goldenAuth256} {
			c := r.dial()
			c.hex(frame)
			require.Equal(t, goldenAuthOK, fmt.Sprintf("%x", c.raw()))
			c.hex(goldenSend)
			a := c.next()
			require.EqualValues(t, 1, a.GetSeqno())
			require.Len(t, a.Msgids, 1)
			c.conn.Close()
		}
	})
}

func TestTooManyAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.dial()
		for range maxFailedLogins {
			require.Equal(t, result(api.ErrSignature), text(c.call(authFrame(1, goldenID, "wrong"))))
		}
		c.closed()
	})
}

func TestSilentConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		began := time.Now()
		r.dial().closed()
		require.Equal(t, 10*time.Second, time.Since(began), "a silent connection without login")

		began = time.Now()
		anonymous := r.dial()
		for range 9 {
			<-time.After(time.Second)
			require.EqualValues(t, resultNotAuthorized, anonymous.call(ask(1, cmdHeartbeat)).GetResult())
		}
		anonymous.closed()
		require.Equal(t, 10*time.Second, time.Since(began), "an active connection without login")

		c := r.login()
		for range 10 {
			<-time.After(50 * time.Second)
			require.Equal(t, ok, text(c.call(ask(1, cmdHeartbeat))))
		}
		began = time.Now()
		c.closed()
		require.InDelta(t, 60, time.Since(began).Seconds(), 15, "a silent client")

		c = r.login()
		began = time.Now()
		frame := frameOf(t, sendTo(1, "jq", strings.Repeat("x", 1000)))
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for i := range frame {
				if _, err := c.conn.Write(frame[i : i+1]); err != nil {
					return
				}
				<-time.After(time.Second)
			}
		}()
		c.closed()
		require.InDelta(t, 60, time.Since(began).Seconds(), 15, "a byte a second")
		<-stopped
	})
}
