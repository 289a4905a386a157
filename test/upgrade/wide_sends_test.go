//go:build integration

package upgrade

import (
	"context"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
	"github.com/opencmq/cmq/test/support/cluster"
)

// sendWideInMixedCluster sends and publishes wide batches through a released and an upgraded node. The queues and
// topics are on different sets, so released nodes lead most of them.
func sendWideInMixedCluster(t *testing.T, r *release) {
	released, this := r.binaries(t)
	c := cluster.Start(t, cluster.Options{Binary: released, Config: settings})
	ctx := t.Context()
	names := []string{"a", "b", "c"}
	for _, name := range names {
		c.CreateQueue(ctx, name)
		c.CreateTopic(ctx, name)
		toQueue := client.Subscription{Protocol: client.ToQueue, Endpoint: name}
		require.NoError(t, cluster.Subscribe(ctx, c.SDK(false).Topic(name), "s", toQueue))
	}
	upgraded := c.Nodes[2]
	stop(t, c, upgraded)
	start(c, upgraded, this)

	o := client.ProducerOptions{Batch: client.MaxWide, Once: true, InFlight: 1, Linger: time.Hour}
	for node, want := range map[*cluster.Node]int{c.Nodes[0]: client.MaxBatch, upgraded: client.MaxWide} {
		requireRefusalWithoutWide(t, node)
		widest := new(widestSend)
		sdk, err := client.New("tcp://"+node.TCP, cluster.SecretID, cluster.SecretKey, client.WithObserver(widest))
		require.NoError(t, err)
		defer sdk.Close()
		for _, name := range names {
			queue := sdk.Queue(name)
			publisher := sdk.Topic(name).NewProducer(o, client.PublishOptions{})
			for _, p := range []*client.Producer{queue.NewProducer(o), publisher} {
				widest.count = 0
				sendAndReceiveInOrder(t, p, queue, client.MaxWide+1)
				require.Equal(t, want, widest.count, "node %d, destination %s", node.ID, name)
			}
		}
	}
}

// requireRefusalWithoutWide sends and publishes 17 messages as a released SDK does.
func requireRefusalWithoutWide(t *testing.T, node *cluster.Node) {
	conn, err := net.Dial("tcp", node.TCP)
	require.NoError(t, err)
	defer conn.Close()
	answer, err := tcppb.Call(conn, tcppb.AuthFrame(1, cluster.SecretID, cluster.SecretKey))
	require.NoError(t, err)
	require.Zero(t, answer.GetResult())
	bodies := slices.Repeat([]string{"x"}, client.MaxBatch+1)
	requests := []*tcppb.CMQProto{tcppb.BatchSendTo(2, "a", 0, bodies...), tcppb.PublishTo(3, "a", bodies...)}
	for _, request := range requests {
		answer, err = tcppb.Call(conn, request)
		require.NoError(t, err)
		require.EqualValues(t, 10370, answer.GetResult())
		require.Equal(t, "msgBody parameter batch size is out of range", answer.GetError())
	}
}

// sendAndReceiveInOrder closes the Producer after n messages, which must then arrive in the queue once and in order.
func sendAndReceiveInOrder(t *testing.T, p *client.Producer, queue *client.Queue, n int) {
	ctx := t.Context()
	for i := range n {
		_, err := p.SendAsync(ctx, strconv.Itoa(i))
		require.NoError(t, err)
	}
	require.NoError(t, p.Close(ctx))
	for next := 0; next < n; {
		messages, err := queue.BatchReceive(ctx, client.MaxWide, 30*time.Second)
		require.NoError(t, err, "message %d", next)
		var handles []string
		for _, m := range messages {
			require.Equal(t, strconv.Itoa(next), m.Body)
			handles = append(handles, m.Handle)
			next++
		}
		require.NoError(t, queue.BatchDelete(ctx, handles))
	}
}

// widestSend is an Observer that records the number of messages in the largest successful send.
type widestSend struct{ count int }

func (*widestSend) Start(ctx context.Context, _ client.Operation) context.Context { return ctx }

func (w *widestSend) End(_ context.Context, op client.Operation, _ time.Duration, err error) {
	if op.Kind == client.OpSend && err == nil {
		w.count = max(w.count, op.Count)
	}
}
