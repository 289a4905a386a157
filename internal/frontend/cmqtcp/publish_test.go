package cmqtcp

import (
	"encoding/hex"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"

	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

// topic creates a topic. If filter is not empty, it adds a subscription with this tag or binding key that delivers to the queue sub,
// and creates that queue if necessary.
func (r *rig) topic(name string, caller api.FilterType, filter string) {
	ctx := r.t.Context()
	_, err := r.fake.CreateTopic(ctx, "me", name, api.TopicSettings{Filter: &caller})
	require.NoError(r.t, err)
	if filter == "" {
		return
	}
	if _, err := r.fake.CreateQueue(ctx, "me", "sub", api.QueueSettings{}); err != api.ErrQueueExists {
		require.NoError(r.t, err)
	}
	protocol, endpoint, list := api.ProtocolQueue, "sub", []string{filter}
	_, err = r.fake.Subscribe(ctx, "me", name, "s", api.SubscriptionSettings{Protocol: &protocol, Endpoint: &endpoint, Tags: &list, Keys: &list})
	require.NoError(r.t, err)
}

// TestGoldenPublished sends a frame of the published client and checks the response byte for byte.
func TestGoldenPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.topic("jt", api.FilterTags, "blue")
		c := r.login()
		c.hex(goldenPublish)
		require.Equal(t, "000019000000080c10830818002200e80180e0818080808008", hex.EncodeToString(c.raw()))
		synctest.Wait() // waits until the message has moved from the topic to the queue
		require.Equal(t, "tagged", string(c.call(receiveFrom(13, "sub", 0)).PullRsp.MsgBody))
		c.conn.Close()
	})
}

// A one-way publish gets no response, whether it succeeds or not.
func TestPublishOneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.topic("jt", api.FilterTags, "red")
		c := r.login()
		for _, m := range []*pb.CMQProto{publishTo(1, "jt", "x"), publishTo(2, "none", "x"), publishTo(3, "jt", ""), publishTo(4, "jt", "x", "y")} {
			m.IsOneway = proto.Int32(1)
			c.send(m)
		}
		synctest.Wait()
		c.silent()
		require.Equal(t, ok+` pull_rsp:{msg_id:#1 receipt_handle:#2 msg_body:"x" enqueue_time:946684800 next_visible_time:946684830 first_dequeue_time:946684800 dequeue_count:1}`,
			new(frontendtest.Numbers).Hide(text(c.call(receiveFrom(5, "sub", 0)))))
		c.conn.Close()
	})
}

// Server failures and timeouts are reported as for a send, and all reserved memory is freed.
func TestPublishFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.topic("jt", api.FilterTags, "red")
		c := r.login()
		for err, want := range map[error]*api.Error{errors.New("disk on fire"): api.ErrSendFailed, api.ErrBusy: api.ErrThrottled, api.ErrDiskFull: diskFullWithAdvice} {
			r.fake.Fail(err)
			require.Equal(t, result(want), text(c.call(publishTo(1, "jt", "x"))))
			require.Equal(t, result(want), text(c.call(publishTo(1, "jt", "x", "y"))))
		}
		r.server.config.Backend = frontend.NewBackend(&stalledBackend{})
		begin := time.Now()
		require.Equal(t, result(api.ErrSendFailed), text(c.call(publishTo(1, "jt", "x"))))
		require.Equal(t, r.server.config.CallTimeout, time.Since(begin))
		require.Zero(t, r.server.config.Memory.Reserved()+r.server.replies.Unread())
		c.conn.Close()
	})
}
