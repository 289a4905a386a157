package cmqtcp

import (
	"context"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/iam/auth"

	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

// The credentials of the golden frames.
const (
	goldenID     = "AKIDtest"
	goldenSecret = "testSecretKey"
	goldenClient = "10.1.2.3@DEFAULT"
)

// rig is a Server with a fake Backend, in which the account of the golden key has the queue jq.
type rig struct {
	t      testing.TB
	server *Server
	fake   *frontendtest.Backend
	keys   frontendtest.Keys
}

func newRig(t testing.TB, change func(*Config)) *rig {
	r := &rig{t: t, fake: frontendtest.New(t, clock.Real()), keys: frontendtest.Keys{
		goldenID:  {ID: goldenID, Secret: goldenSecret, Owner: "me", Enabled: true},
		"AKIDoff": {ID: "AKIDoff", Secret: goldenSecret, Owner: "me"},
		"AKIDyou": {ID: "AKIDyou", Secret: goldenSecret, Owner: "you", Enabled: true},
	}}
	log := slog.New(slog.DiscardHandler)
	producers := frontend.NewProducers(frontendtest.Node, r.fake, nil, log)
	config := Config{Backend: frontend.NewBackend(r.fake), Keys: r.keys, Producers: producers, Logger: log}
	if change != nil {
		change(&config)
	}
	r.server = New(config)
	r.create("jq", 30)
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		r.server.Shutdown(ctx)
		producers.Close()
	})
	return r
}

func (r *rig) create(name string, visibility int64) {
	_, err := r.fake.CreateQueue(r.t.Context(), "me", name, api.QueueSettings{VisibilityTimeout: &visibility})
	require.NoError(r.t, err)
}

// handle returns the receipt handle of the n-th delivery of the queue jq.
func (r *rig) handle(n uint64) uint64 {
	q, _, err := r.fake.QueueAttributes(r.t.Context(), "me", "jq")
	require.NoError(r.t, err)
	return uint64(api.NewHandle(0, n).Outward(q.ID))
}

// client is a small client of the protocol. Its frames are made by generated code, or given in hex.
type client struct {
	t    testing.TB
	conn net.Conn
}

// dial connects in memory, so that a test can use fake time.
func (r *rig) dial() *client {
	endedHere, theirs := net.Pipe()
	r.server.accept(theirs)
	r.t.Cleanup(func() { endedHere.Close() })
	return &client{r.t, endedHere}
}

// login connects and logs in.
func (r *rig) login() *client {
	c := r.dial()
	c.send(authFrame(0, goldenID, goldenSecret))
	require.Zero(r.t, c.next().GetResult())
	return c
}

func authFrame(seqno int64, id, secret string) *pb.CMQProto {
	return &pb.CMQProto{Seqno: &seqno, Cmd: proto.Int32(cmdAuth), TcpAuth: &pb.Auth{
		SecretId: &id, ClientId: proto.String(goldenClient), SignatureMethod: proto.String("HmacSHA1"),
		Signature: proto.String(auth.SignConnect(goldenClient, id, secret, false)),
	}}
}

func frameOf(t testing.TB, m *pb.CMQProto) []byte {
	frame, err := pb.Frame(m)
	require.NoError(t, err)
	return frame
}

func (c *client) send(m *pb.CMQProto) { c.write(frameOf(c.t, m)) }

func (c *client) write(b []byte) {
	c.t.Helper()
	_, err := c.conn.Write(b)
	require.NoError(c.t, err)
}

func (c *client) hex(frame string) {
	c.t.Helper()
	b, err := hex.DecodeString(frame)
	require.NoError(c.t, err)
	c.write(b)
}

// raw reads a frame.
func (c *client) raw() []byte {
	c.t.Helper()
	frame, _, err := pb.Read(c.conn)
	require.NoError(c.t, err)
	return frame
}

// next reads a response. Generated code checks that no required field is missing.
func (c *client) next() *pb.CMQProto {
	c.t.Helper()
	_, m, err := pb.Read(c.conn)
	require.NoError(c.t, err)
	return m
}

// call sends a request and reads the next response, which must belong to that request.
func (c *client) call(m *pb.CMQProto) *pb.CMQProto {
	c.t.Helper()
	c.send(m)
	a := c.next()
	require.Equal(c.t, m.GetSeqno(), a.GetSeqno())
	require.Equal(c.t, m.GetCmd(), a.GetCmd())
	return a
}

// closed waits until the server has closed the connection without sending anything more.
func (c *client) closed() {
	c.t.Helper()
	rest, err := io.ReadAll(c.conn)
	require.Empty(c.t, rest)
	if err != nil {
		require.NotErrorIs(c.t, err, context.DeadlineExceeded)
	}
}

// silent checks that nothing has been written by now.
func (c *client) silent() {
	c.t.Helper()
	c.conn.SetReadDeadline(time.Now())
	n, err := c.conn.Read(make([]byte, 1))
	require.Zero(c.t, n)
	require.ErrorContains(c.t, err, "timeout")
	c.conn.SetReadDeadline(time.Time{})
}

// ask creates a request without a body.
func ask(seqno int64, cmd int32) *pb.CMQProto { return &pb.CMQProto{Seqno: &seqno, Cmd: &cmd} }

func sendTo(seqno int64, queue, body string) *pb.CMQProto {
	m := ask(seqno, cmdSend)
	m.TcpSendMsg = &pb.SendMsg{QueueName: &queue, MsgBody: []byte(body)}
	return m
}

func batchSendTo(seqno int64, queue string, delay uint32, bodies ...string) *pb.CMQProto {
	m := ask(seqno, cmdBatchSend)
	m.TcpBatchSendMsg = &pb.BatchSendMsg{QueueName: &queue, DelaySeconds: &delay}
	for _, b := range bodies {
		m.TcpBatchSendMsg.MsgBody = append(m.TcpBatchSendMsg.MsgBody, []byte(b))
	}
	return m
}

func receiveFrom(seqno int64, queue string, wait int32) *pb.CMQProto {
	m := ask(seqno, cmdReceive)
	m.TcpPullMsg = &pb.PullMsg{QueueName: &queue, PollWaitSeconds: &wait}
	return m
}

func batchReceiveFrom(seqno int64, queue string, num, wait int32) *pb.CMQProto {
	m := ask(seqno, cmdBatchReceive)
	m.TcpBatchPullMsg = &pb.BatchPullMsg{QueueName: &queue, NumMsg: &num, PollWaitSeconds: &wait}
	return m
}

func deleteFrom(seqno int64, queue string, handle uint64) *pb.CMQProto {
	m := ask(seqno, cmdDelete)
	m.TcpDeleteMsg = &pb.DeleteMsg{QueueName: &queue, ReceiptHandle: &handle}
	return m
}

func batchDeleteFrom(seqno int64, queue string, handles ...uint64) *pb.CMQProto {
	m := ask(seqno, cmdBatchDelete)
	m.TcpBatchDeleteMsg = &pb.BatchDeleteMsg{QueueName: &queue, ReceiptHandleList: handles}
	return m
}
