package protocol

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// The commands of the protocol.
const (
	cmdAuth             = 1020
	cmdSend             = 1021
	cmdBatchSend        = 1022
	cmdReceive          = 1023
	cmdBatchReceive     = 1024
	cmdDelete           = 1025
	cmdBatchDelete      = 1026
	cmdPublish          = 1027
	cmdBatchPublish     = 1028
	cmdHeartbeat        = 1040
	cmdConfirm          = 1041
	cmdQuery            = 1042
	cmdChangeVisibility = 10001
	cmdStopWaiting      = 10002
	cmdOpenSession      = 10003
	cmdDeadLetter       = 10005
)

// withTCP is like withHTTP, and account 1 has the queue jq. The TCP protocol cannot manage queues and topics, so its tests do that over HTTP.
func withTCP(t *testing.T, test func(*testing.T, *httpRig)) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=jq")
		test(t, r)
	})
}

// tcpClient is a connection of CMQ's TCP protocol.
type tcpClient struct {
	t    *testing.T
	conn net.Conn
}

func (s *server) dialTCP() *tcpClient {
	conn, err := s.dial(s.t.Context(), "tcp", s.tcp)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	return &tcpClient{s.t, conn}
}

// loginTCP connects and logs in with the key of account 1.
func (s *server) loginTCP() *tcpClient {
	c := s.dialTCP()
	require.Zero(s.t, c.call(authFrame(0, s.root.ID, s.root.Secret)).GetResult())
	return c
}

// call sends a request and reads the next response, which must belong to that request.
func (c *tcpClient) call(m *pb.CMQProto) *pb.CMQProto {
	c.t.Helper()
	frame, err := pb.Frame(m)
	require.NoError(c.t, err)
	_, err = c.conn.Write(frame)
	require.NoError(c.t, err)
	_, response, err := pb.Read(c.conn)
	require.NoError(c.t, err)
	require.Equal(c.t, m.GetSeqno(), response.GetSeqno())
	require.Equal(c.t, m.GetCmd(), response.GetCmd())
	return response
}

const clientID = "10.1.2.3@DEFAULT"

func authFrame(seqno int64, id, secret string) *pb.CMQProto {
	return &pb.CMQProto{Seqno: &seqno, Cmd: proto.Int32(cmdAuth), TcpAuth: &pb.Auth{
		SecretId: &id, ClientId: proto.String(clientID), SignatureMethod: proto.String("HmacSHA1"),
		Signature: proto.String(auth.SignConnect(clientID, id, secret, false)),
	}}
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

// publishTo publishes one message with a tag, or several with a key.
func publishTo(seqno int64, topic string, bodies ...string) *pb.CMQProto {
	if len(bodies) == 1 {
		m := ask(seqno, cmdPublish)
		m.TcpPublishMsg = &pb.PublishMsg{TopicName: &topic, MsgBody: []byte(bodies[0]), MsgTags: []string{"red"}}
		return m
	}
	m := ask(seqno, cmdBatchPublish)
	m.TcpBatchPublishMsg = &pb.BatchPublishMsg{TopicName: &topic, RoutingKey: proto.String("a.b")}
	for _, b := range bodies {
		m.TcpBatchPublishMsg.MsgBody = append(m.TcpBatchPublishMsg.MsgBody, []byte(b))
	}
	return m
}

// frameText formats a response as one line, without the fields that all rows share.
func frameText(m *pb.CMQProto) string {
	m = proto.Clone(m).(*pb.CMQProto)
	m.Seqno, m.Cmd = nil, nil
	pb.RemoveReasons(m)
	line, _ := prototext.MarshalOptions{AllowPartial: true}.Marshal(m)
	return strings.Join(strings.Fields(string(line)), " ")
}

// result formats an error as frameText does.
func result(e *api.Error) string { return fmt.Sprintf("result:%d error:%q", e.Module, e.Text) }

const tcpOK = `result:0 error:""`
