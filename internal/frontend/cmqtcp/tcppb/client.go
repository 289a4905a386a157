package tcppb

import (
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// The commands of the protocol.
const (
	CmdAuth             = 1020
	CmdSend             = 1021
	CmdBatchSend        = 1022
	CmdReceive          = 1023
	CmdBatchReceive     = 1024
	CmdDelete           = 1025
	CmdBatchDelete      = 1026
	CmdPublish          = 1027
	CmdBatchPublish     = 1028
	CmdHeartbeat        = 1040
	CmdConfirm          = 1041
	CmdQuery            = 1042
	CmdChangeVisibility = 10001
	CmdStopWaiting      = 10002
	CmdOpenSession      = 10003
	CmdDeadLetter       = 10005
)

// ClientID identifies the client in AuthFrame.
const ClientID = "10.1.2.3@DEFAULT"

// Call sends a request and reads the next response, which must belong to that request.
func Call(conn io.ReadWriter, request *CMQProto) (*CMQProto, error) {
	frame, err := Frame(request)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(frame); err != nil {
		return nil, err
	}
	_, response, err := Read(conn)
	if err != nil {
		return nil, err
	}
	if response.GetSeqno() != request.GetSeqno() || response.GetCmd() != request.GetCmd() {
		return nil, fmt.Errorf("request %d with command %d got the response %v", request.GetSeqno(), request.GetCmd(), response)
	}
	return response, nil
}

// AuthFrame logs in with a key.
func AuthFrame(seqno int64, id, secret string) *CMQProto {
	return &CMQProto{Seqno: &seqno, Cmd: proto.Int32(CmdAuth), TcpAuth: &Auth{
		SecretId: &id, ClientId: new(ClientID), SignatureMethod: new("HmacSHA1"),
		Signature: new(auth.SignConnect(ClientID, id, secret, false)),
	}}
}

// Ask creates a request without a body.
func Ask(seqno int64, cmd int32) *CMQProto { return &CMQProto{Seqno: &seqno, Cmd: &cmd} }

// SendTo sends one message.
func SendTo(seqno int64, queue, body string) *CMQProto {
	m := Ask(seqno, CmdSend)
	m.TcpSendMsg = &SendMsg{QueueName: &queue, MsgBody: []byte(body)}
	return m
}

// BatchSendTo sends several messages with one delay.
func BatchSendTo(seqno int64, queue string, delay uint32, bodies ...string) *CMQProto {
	m := Ask(seqno, CmdBatchSend)
	m.TcpBatchSendMsg = &BatchSendMsg{QueueName: &queue, DelaySeconds: &delay}
	for _, b := range bodies {
		m.TcpBatchSendMsg.MsgBody = append(m.TcpBatchSendMsg.MsgBody, []byte(b))
	}
	return m
}

// ReceiveFrom receives one message, and waits for up to wait seconds.
func ReceiveFrom(seqno int64, queue string, wait int32) *CMQProto {
	m := Ask(seqno, CmdReceive)
	m.TcpPullMsg = &PullMsg{QueueName: &queue, PollWaitSeconds: &wait}
	return m
}

// BatchReceiveFrom receives up to num messages, and waits for up to wait seconds.
func BatchReceiveFrom(seqno int64, queue string, num, wait int32) *CMQProto {
	m := Ask(seqno, CmdBatchReceive)
	m.TcpBatchPullMsg = &BatchPullMsg{QueueName: &queue, NumMsg: &num, PollWaitSeconds: &wait}
	return m
}

// DeleteFrom deletes one message.
func DeleteFrom(seqno int64, queue string, handle uint64) *CMQProto {
	m := Ask(seqno, CmdDelete)
	m.TcpDeleteMsg = &DeleteMsg{QueueName: &queue, ReceiptHandle: &handle}
	return m
}

// BatchDeleteFrom deletes several messages.
func BatchDeleteFrom(seqno int64, queue string, handles ...uint64) *CMQProto {
	m := Ask(seqno, CmdBatchDelete)
	m.TcpBatchDeleteMsg = &BatchDeleteMsg{QueueName: &queue, ReceiptHandleList: handles}
	return m
}

// PublishTo publishes one message with a tag, or several with a key.
func PublishTo(seqno int64, topic string, bodies ...string) *CMQProto {
	if len(bodies) == 1 {
		m := Ask(seqno, CmdPublish)
		m.TcpPublishMsg = &PublishMsg{TopicName: &topic, MsgBody: []byte(bodies[0]), MsgTags: []string{"red"}}
		return m
	}
	m := Ask(seqno, CmdBatchPublish)
	m.TcpBatchPublishMsg = &BatchPublishMsg{TopicName: &topic, RoutingKey: new("a.b")}
	for _, b := range bodies {
		m.TcpBatchPublishMsg.MsgBody = append(m.TcpBatchPublishMsg.MsgBody, []byte(b))
	}
	return m
}

// FrameText formats a response as one line, without the fields that all rows share.
func FrameText(m *CMQProto) string {
	m = proto.Clone(m).(*CMQProto)
	m.Seqno, m.Cmd = nil, nil
	RemoveReasons(m)
	line, _ := prototext.MarshalOptions{AllowPartial: true}.Marshal(m)
	return strings.Join(strings.Fields(string(line)), " ")
}

// ErrorText formats an error as FrameText does.
func ErrorText(e *api.Error) string { return fmt.Sprintf("result:%d error:%q", e.Module, e.Text) }
