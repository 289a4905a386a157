package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

// handles are the receipt handles that a test has received, in order. In a request, the number n stands for the n-th of them.
type handles []uint64

func (h *handles) add(response *pb.CMQProto) {
	if m := response.GetPullRsp(); m != nil {
		*h = append(*h, m.GetReceiptHandle())
	}
	for _, m := range response.GetBatchPullRsp().GetMsgList() {
		*h = append(*h, m.GetReceiptHandle())
	}
}

// insertInto replaces the numbers in a request by the handles for which they stand.
func (h handles) insertInto(request *pb.CMQProto) *pb.CMQProto {
	replace := func(n *uint64) {
		if n != nil && 1 <= *n && *n <= uint64(len(h)) {
			*n = h[*n-1]
		}
	}
	if request.TcpDeleteMsg != nil {
		replace(request.TcpDeleteMsg.ReceiptHandle)
	}
	for _, list := range [][]uint64{
		request.TcpBatchDeleteMsg.GetReceiptHandleList(), request.ChangeVisibility.GetReceiptHandleList(), request.DeadLetter.GetReceiptHandleList(),
	} {
		for i := range list {
			replace(&list[i])
		}
	}
	return request
}

// TestTCPCommands goes through every command and every way it can be refused.
func TestTCPCommands(t *testing.T) {
	withTCP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=small", "maxMsgSize=1024")
		c := r.loginTCP()
		var received handles
		big := strings.Repeat("x", 1<<20)
		full := make([]string, 17)
		for i := range full {
			full[i] = "x"
		}
		confirm := func(queue string, items ...int64) *pb.CMQProto {
			m := ask(9, pb.CmdConfirm)
			m.TransactionConfirm = &pb.TransactionConfirm{QueueName: &queue}
			for _, id := range items {
				m.TransactionConfirm.Item = append(m.TransactionConfirm.Item, &pb.TransactionConfirmItem{MsgId: new(uint64(id)), State: proto.Int32(1)})
			}
			return m
		}
		setVisibility := func(queue string, lock uint32, handles ...uint64) *pb.CMQProto {
			m := ask(7, pb.CmdChangeVisibility)
			m.ChangeVisibility = &pb.ChangeVisibility{QueueName: &queue, VisibleTimeout: &lock, ReceiptHandleList: handles}
			return m
		}
		giveUp := func(queue string, handles ...uint64) *pb.CMQProto {
			m := ask(7, pb.CmdDeadLetter)
			m.DeadLetter = &pb.DeadLetter{QueueName: &queue, ReceiptHandleList: handles, Error: new("no sku")}
			return m
		}
		open := func(queue string, id uint64) *pb.CMQProto {
			m := ask(7, pb.CmdOpenSession)
			m.OpenSession = &pb.OpenSession{QueueName: &queue, SessionId: &id}
			return m
		}
		once := func(m *pb.CMQProto, id, epoch, number uint64) *pb.CMQProto {
			s := &pb.Session{Id: &id, Epoch: &epoch, Number: &number, Acked: proto.Uint64(1)}
			if m.TcpSendMsg != nil {
				m.TcpSendMsg.Session = s
			} else {
				m.TcpBatchSendMsg.Session = s
			}
			return m
		}
		with := func(m *pb.CMQProto, change func(*pb.CMQProto)) *pb.CMQProto { change(m); return m }
		for _, row := range []struct {
			name string
			ask  *pb.CMQProto
			want string
		}{
			{"send", sendTo(1, "jq", "a"), tcpOK + " msgids:#1"},
			{"send, other case", sendTo(1<<62, "JQ", "b"), tcpOK + " msgids:#2"},
			{"batch send", batchSendTo(-1, "jq", 0, "c", "d"), tcpOK + " msgids:#3 msgids:#4"},
			{"send, wrong name", sendTo(2, "j q", "a"), result(api.ErrQueueName)},
			{"send, name not UTF-8", sendTo(2, "\xff\xfe", "a"), result(api.ErrQueueName)},
			{"send, unknown queue", sendTo(2, "none", "a"), result(api.ErrQueueNotExist)},
			{"send, empty body", sendTo(2, "jq", ""), result(api.ErrBodyEmpty)},
			{"send, no body", with(sendTo(2, "jq", ""), func(m *pb.CMQProto) { m.TcpSendMsg.MsgBody = nil }), result(api.ErrBodyEmpty)},
			{"send, too large for all", sendTo(2, "jq", big+"x"), result(api.ErrMsgSize)},
			{"send, too large for this queue", sendTo(2, "small", big), result(api.ErrMsgSize)},
			{"send, delay", with(sendTo(2, "jq", "a"), func(m *pb.CMQProto) { m.TcpSendMsg.DelaySeconds = proto.Uint32(315_360_001) }), result(api.ErrDelayRange)},
			{"send, transaction", with(sendTo(2, "jq", "a"), func(m *pb.CMQProto) { m.TcpSendMsg.IsTransaction = proto.Int32(1) }), result(api.ErrTransaction)},
			{"send, no queue", with(sendTo(2, "jq", "a"), func(m *pb.CMQProto) { m.TcpSendMsg.QueueName = nil }), result(api.ErrParameterMissing("queue_name"))},
			{"send, nothing", ask(2, pb.CmdSend), result(api.ErrParameterMissing("tcp_send_msg"))},
			{"send, another body", with(receiveFrom(2, "jq", 0), func(m *pb.CMQProto) { m.Cmd = proto.Int32(pb.CmdSend) }), result(api.ErrParameterMissing("tcp_send_msg"))},
			{"batch send, none", batchSendTo(2, "jq", 0), result(api.ErrParameterBatch("msgBody"))},
			{"batch send, 17", batchSendTo(2, "jq", 0, full...), result(api.ErrParameterBatch("msgBody"))},
			{"batch send, 17 prepared", with(batchSendTo(2, "jq", 0, full...), func(m *pb.CMQProto) {
				m.TcpBatchSendMsg.IsTransaction = proto.Int32(1)
			}), result(api.ErrParameterBatch("msgBody"))},
			{"batch send, one empty", batchSendTo(2, "jq", 0, "a", ""), result(api.ErrBodyEmpty)},
			{"batch send, too large", batchSendTo(2, "jq", 0, big, "a"), result(api.ErrBatchSize)},
			{"batch send, delay", batchSendTo(2, "jq", 315_360_001, "a"), result(api.ErrDelayRange)},
			{"batch send, nothing", ask(2, pb.CmdBatchSend), result(api.ErrParameterMissing("tcp_batch_send_msg"))},

			{"receive", receiveFrom(3, "jq", 0), tcpOK + ` pull_rsp:{msg_id:#1 receipt_handle:#5 msg_body:"a" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1}`},
			{"receive, own lock", with(receiveFrom(3, "jq", 0), func(m *pb.CMQProto) { m.TcpPullMsg.VisibleTimeout = proto.Uint32(90) }),
				tcpOK + ` pull_rsp:{msg_id:#2 receipt_handle:#6 msg_body:"b" enqueue_time:1700000000 next_visible_time:1700000090 first_dequeue_time:1700000000 dequeue_count:1}`},
			{"batch receive of 20", batchReceiveFrom(3, "jq", 20, 0), tcpOK + ` batch_pull_rsp:{` +
				`msg_list:{msg_id:#3 receipt_handle:#7 msg_body:"c" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1} ` +
				`msg_list:{msg_id:#4 receipt_handle:#8 msg_body:"d" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1}}`},
			{"receive, nothing there", receiveFrom(4, "jq", 0), result(api.ErrNoMessage)},
			{"batch receive, nothing there", batchReceiveFrom(4, "jq", 16, 0), result(api.ErrNoMessage)},
			{"receive, the queue's wait", with(receiveFrom(4, "jq", 0), func(m *pb.CMQProto) { m.TcpPullMsg.PollWaitSeconds = nil }), result(api.ErrNoMessage)},
			{"receive, unknown queue", receiveFrom(4, "none", 3), result(api.ErrQueueNotExist)},
			{"receive, wrong name", receiveFrom(4, "", 3), result(api.ErrQueueName)},
			{"receive, negative wait", receiveFrom(4, "jq", -1), result(api.ErrParameterRange("poll_wait_seconds"))},
			{"receive, lock of 0", with(receiveFrom(4, "jq", 0), func(m *pb.CMQProto) { m.TcpPullMsg.VisibleTimeout = proto.Uint32(0) }), result(api.ErrParameterRange("visible_timeout"))},
			{"receive, lock too long", with(receiveFrom(4, "jq", 0), func(m *pb.CMQProto) { m.TcpPullMsg.VisibleTimeout = proto.Uint32(43201) }), result(api.ErrParameterRange("visible_timeout"))},
			{"receive, no queue", with(receiveFrom(4, "jq", 0), func(m *pb.CMQProto) { m.TcpPullMsg.QueueName = nil }), result(api.ErrParameterMissing("queue_name"))},
			{"receive, nothing", ask(4, pb.CmdReceive), result(api.ErrParameterMissing("tcp_pull_msg"))},
			{"batch receive of 0", batchReceiveFrom(4, "jq", 0, 0), result(api.ErrParameterRange("num_msg"))},
			{"batch receive, no number", with(batchReceiveFrom(4, "jq", 0, 0), func(m *pb.CMQProto) { m.TcpBatchPullMsg.NumMsg = nil }), result(api.ErrParameterMissing("num_msg"))},
			{"batch receive, nothing", ask(4, pb.CmdBatchReceive), result(api.ErrParameterMissing("tcp_batch_pull_msg"))},

			{"delete", deleteFrom(5, "jq", 1), tcpOK},
			{"delete again", deleteFrom(5, "jq", 1), result(api.ErrHandleInvalid)},
			{"delete, unknown queue", deleteFrom(5, "none", 1), result(api.ErrQueueNotExist)},
			{"delete, no handle", with(deleteFrom(5, "jq", 1), func(m *pb.CMQProto) { m.TcpDeleteMsg.ReceiptHandle = nil }), result(api.ErrParameterMissing("receipt_handle"))},
			{"delete, nothing", ask(5, pb.CmdDelete), result(api.ErrParameterMissing("tcp_delete_msg"))},
			{"batch delete in part", batchDeleteFrom(6, "jq", 2, 1<<63, 1), result(api.ErrDeletePart) +
				` del_result:{receipt_handle:#9 err_code:10260 err_msg:"receipt handle is invalid"} del_result:{receipt_handle:#5 err_code:10260 err_msg:"receipt handle is invalid"}`},
			{"batch delete", batchDeleteFrom(6, "jq", 3, 4), tcpOK},
			{"batch delete, none valid", batchDeleteFrom(6, "jq", 3), result(api.ErrDeleteBatch) + ` del_result:{receipt_handle:#7 err_code:10260 err_msg:"receipt handle is invalid"}`},
			{"batch delete of none", batchDeleteFrom(6, "jq"), result(api.ErrParameterBatch("receipt_handle_list"))},
			{"batch delete of 257", batchDeleteFrom(6, "jq", make([]uint64, 257)...), result(api.ErrParameterBatch("receipt_handle_list"))},
			{"batch delete, unknown queue", batchDeleteFrom(6, "none", 3), result(api.ErrQueueNotExist)},
			{"batch delete, nothing", ask(6, pb.CmdBatchDelete), result(api.ErrParameterMissing("tcp_batch_delete_msg"))},

			{"send for a lock", sendTo(6, "jq", "locked"), tcpOK + " msgids:#10"},
			{"receive for a lock", receiveFrom(6, "jq", 0), tcpOK + ` pull_rsp:{msg_id:#10 receipt_handle:#11 msg_body:"locked" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1}`},

			{"confirm, not transactional", confirm("jq", 5, 6), result(api.ErrConfirm) + ` transaction_confirm_reply:{queue_name:"jq" ` +
				`item:{msg_id:5 state:3 err_code:10790 err_msg:"transaction message is not supported"} item:{msg_id:6 state:3 err_code:10790 err_msg:"transaction message is not supported"}}`},
			{"confirm, unknown queue", confirm("none", 5), result(api.ErrQueueNotExist)},
			{"confirm, wrong state", with(confirm("jq", 5), func(m *pb.CMQProto) { m.TransactionConfirm.Item[0].State = proto.Int32(3) }), result(api.ErrParameterRange("state"))},
			{"send, transaction with delay", with(sendTo(2, "jq", "a"), func(m *pb.CMQProto) {
				m.TcpSendMsg.IsTransaction, m.TcpSendMsg.DelaySeconds = proto.Int32(1), proto.Uint32(1)
			}), result(api.ErrNotAllowed)},
			{"confirm nothing", confirm("jq"), result(api.ErrParameterBatch("item"))},
			{"confirm, no body", ask(9, pb.CmdConfirm), result(api.ErrParameterMissing("transaction_confirm"))},
			{"change visibility", setVisibility("jq", 60, 5), tcpOK},
			{"dead letter, no dead-letter queue", giveUp("jq", 5), result(api.ErrDeadLetterNowBatch) + ` del_result:{receipt_handle:#11 err_code:10920 err_msg:"the queue has no dead-letter queue: set its deadLetterPolicy"}`},
			{"change visibility in part", setVisibility("jq", 0, 5, 1), result(api.ErrVisibilityPart) + ` del_result:{receipt_handle:#5 err_code:10260 err_msg:"receipt handle is invalid"}`},
			{"change visibility, none valid", setVisibility("jq", 5, 1), result(api.ErrVisibilityBatch) + ` del_result:{receipt_handle:#5 err_code:10260 err_msg:"receipt handle is invalid"}`},
			{"change visibility of none", setVisibility("jq", 5), result(api.ErrParameterBatch("receipt_handle_list"))},
			{"change visibility of 257", setVisibility("jq", 5, make([]uint64, 257)...), result(api.ErrParameterBatch("receipt_handle_list"))},
			{"change visibility, too long", setVisibility("jq", 43201, 5), result(api.ErrParameterRange("visible_timeout"))},
			{"change visibility, no time", with(setVisibility("jq", 5, 5), func(m *pb.CMQProto) { m.ChangeVisibility.VisibleTimeout = nil }), result(api.ErrParameterMissing("visible_timeout"))},
			{"change visibility, unknown queue", setVisibility("none", 5, 5), result(api.ErrQueueNotExist)},
			{"change visibility, wrong name", setVisibility("j q", 5, 5), result(api.ErrQueueName)},
			{"change visibility, uncounted but later", with(setVisibility("jq", 5, 5), func(m *pb.CMQProto) { m.ChangeVisibility.Uncounted = new(true) }), result(api.ErrParameterRange("visible_timeout"))},
			{"change visibility, nothing", ask(7, pb.CmdChangeVisibility), result(api.ErrParameterMissing("change_visibility"))},
			{"dead letter, none valid", giveUp("jq", 1), result(api.ErrDeadLetterNowBatch) + ` del_result:{receipt_handle:#5 err_code:10260 err_msg:"receipt handle is invalid"}`},
			{"dead letter, no handle", giveUp("jq"), result(api.ErrParameterBatch("receipt_handle_list"))},
			{"dead letter, unknown queue", giveUp("none", 5), result(api.ErrQueueNotExist)},
			{"dead letter, nothing", ask(7, pb.CmdDeadLetter), result(api.ErrParameterMissing("dead_letter"))},
			{"stop waiting, nothing", ask(7, pb.CmdStopWaiting), result(api.ErrParameterMissing("stop_waiting"))},
			{"stop waiting, no number", with(ask(7, pb.CmdStopWaiting), func(m *pb.CMQProto) { m.StopWaiting = &pb.StopWaiting{} }), result(api.ErrParameterMissing("seqno"))},

			{"open session", open("jq", 5), tcpOK + " session_epoch:1"},
			{"open session, taken over", open("jq", 5), tcpOK + " session_epoch:2"},
			{"open session, unknown queue", open("none", 5), result(api.ErrQueueNotExist)},
			{"open session, wrong name", open("j q", 5), result(api.ErrQueueName)},
			{"open session 0", open("jq", 0), result(api.ErrParameterRange("session_id"))},
			{"open session, no id", with(open("jq", 5), func(m *pb.CMQProto) { m.OpenSession.SessionId = nil }), result(api.ErrParameterMissing("session_id"))},
			{"open session, nothing", ask(7, pb.CmdOpenSession), result(api.ErrParameterMissing("open_session"))},
			{"send once", once(sendTo(6, "jq", "once"), 5, 2, 1), tcpOK + " msgids:#12"},
			{"send once more", once(sendTo(6, "jq", "once"), 5, 2, 1), tcpOK + " msgids:#12"},
			{"batch send once", once(batchSendTo(6, "jq", 0, "a", "b"), 5, 2, 2), tcpOK + " msgids:#13 msgids:#14"},
			{"batch send once more", once(batchSendTo(6, "jq", 0, "a", "b"), 5, 2, 2), tcpOK + " msgids:#13 msgids:#14"},
			{"send in a session that was taken over", once(sendTo(6, "jq", "x"), 5, 1, 3), result(api.ErrSession)},
			{"send in a session of 0", once(sendTo(6, "jq", "x"), 0, 1, 3), result(api.ErrParameterRange("id"))},
			{"send in a session, number 0", once(sendTo(6, "jq", "x"), 5, 2, 0), result(api.ErrParameterRange("number"))},
			{"send in a session, no epoch", with(once(sendTo(6, "jq", "x"), 5, 2, 3), func(m *pb.CMQProto) { m.TcpSendMsg.Session.Epoch = nil }), result(api.ErrParameterMissing("epoch"))},
			{"send in a session, no number", with(once(sendTo(6, "jq", "x"), 5, 2, 3), func(m *pb.CMQProto) { m.TcpSendMsg.Session.Number = nil }), result(api.ErrParameterMissing("number"))},
			{"send in a session, no id", with(once(sendTo(6, "jq", "x"), 5, 2, 3), func(m *pb.CMQProto) { m.TcpSendMsg.Session.Id = nil }), result(api.ErrParameterMissing("id"))},
			{"send in a session, prepared", with(once(sendTo(6, "jq", "x"), 5, 2, 3), func(m *pb.CMQProto) { m.TcpSendMsg.IsTransaction = proto.Int32(1) }), result(api.ErrNotAllowed)},

			{"heartbeat", ask(27, pb.CmdHeartbeat), tcpOK},
			{"query from a client", ask(28, pb.CmdQuery), result(api.ErrAction("1042"))},
			{"unknown command", ask(28, 1100), result(api.ErrAction("1100"))},
			{"negative command", ask(28, -5), result(api.ErrAction("-5"))},
			{"body that does not parse", with(ask(29, pb.CmdSend), func(m *pb.CMQProto) {
				m.ProtoReflect().SetUnknown([]byte{0xc2, 0x0c, 1, 0xff}) // field 200
			}), result(api.ErrParameters)},
			{"body with a group", with(ask(29, pb.CmdSend), func(m *pb.CMQProto) { m.ProtoReflect().SetUnknown([]byte{0xc2, 0x0c, 1, 0x0b}) }), result(api.ErrParameters)},
			{"log in again", authFrame(30, r.root.ID, r.root.Secret), fmt.Sprintf("result:307 error:%q", "connection is already authenticated")},
		} {
			response := c.call(received.insertInto(row.ask))
			received.add(response)
			r.want(r.numbers.Hide(frameText(response)), row.want, row.name)
		}
	})
}

func TestTCPAuth(t *testing.T) {
	withTCP(t, func(t *testing.T, r *httpRig) {
		off, you := r.disabledKey(), r.otherAccount()
		c := r.dialTCP()
		notYet := fmt.Sprintf("result:306 error:%q", "connection is not authenticated")
		for _, m := range []*pb.CMQProto{sendTo(1, "jq", "a"), receiveFrom(2, "jq", 3), ask(3, pb.CmdHeartbeat), ask(4, 1100), ask(5, pb.CmdConfirm)} {
			require.Equal(t, notYet, frameText(c.call(m)))
		}
		broken := authFrame(6, r.root.ID, r.root.Secret)
		broken.TcpAuth.SignatureMethod = nil
		for _, row := range []struct {
			ask  *pb.CMQProto
			want string
		}{
			{authFrame(7, r.root.ID, "wrong"), result(api.ErrSignature)},
			{authFrame(7, "AKIDnobody", r.root.Secret), result(api.ErrKeyUnknown)},
			{authFrame(7, off.ID, off.Secret), result(api.ErrKeyDisabled)},
			{ask(7, pb.CmdAuth), result(api.ErrParameterMissing("tcp_auth"))},
			{broken, result(api.ErrParameterMissing("signature_method"))},
			{receiveFrom(8, "jq", 3), notYet},
			{authFrame(9, r.root.ID, r.root.Secret), tcpOK},
			{authFrame(9, r.root.ID, "whatever"), fmt.Sprintf("result:307 error:%q", "connection is already authenticated")},
			{authFrame(9, you.ID, "wrong"), result(api.ErrSignature)},
			{receiveFrom(8, "jq", 0), result(api.ErrNoMessage)},
			{authFrame(9, you.ID, you.Secret), tcpOK},
			{receiveFrom(8, "jq", 0), result(api.ErrQueueNotExist)},
		} {
			require.Equal(t, row.want, frameText(c.call(row.ask)), "%v", row.ask)
		}
		callAdmin(r.server, adminapi.ChangeKey, &adminapi.KeyChange{Do: "create", Account: you.Account}) // the last key cannot be disabled
		r.disable(you)
		require.Equal(t, notYet, frameText(c.call(receiveFrom(8, "jq", 0))), "a key that is switched off stops working at once")
		require.Equal(t, result(api.ErrKeyDisabled), frameText(c.call(authFrame(9, you.ID, you.Secret))))
		require.Equal(t, tcpOK, frameText(c.call(authFrame(9, r.root.ID, r.root.Secret))))
	})
}

// TestTCPPublish goes through the ways commands 1027 and 1028 are answered.
func TestTCPPublish(t *testing.T) {
	withTCP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=sub")
		r.ok("CreateTopic", "topicName=jt")
		r.ok("Subscribe", subscribing("jt", "endpoint=sub", "filterTag.1=red")...)
		r.ok("CreateTopic", "topicName=keys", "filterType=2")
		r.ok("Subscribe", subscribing("keys", "endpoint=sub", "bindingKey.1=a.*")...)
		r.ok("CreateTopic", "topicName=alone")
		c := r.loginTCP()
		big := strings.Repeat("x", 1<<20)
		full := strings.Split(strings.Repeat("x", 17), "")
		one := func(change func(*pb.PublishMsg)) *pb.CMQProto {
			m := publishTo(9, "jt", "x")
			change(m.TcpPublishMsg)
			return m
		}
		for _, row := range []struct {
			name string
			ask  *pb.CMQProto
			want string
		}{
			{"publish", publishTo(9, "jt", "x"), tcpOK + " msgids:#1"},
			{"publish, other case", publishTo(9, "JT", "x"), tcpOK + " msgids:#2"},
			{"publish, unknown topic", publishTo(9, "none", "x"), result(api.ErrTopicNotExist)},
			{"publish, a queue", publishTo(9, "jq", "x"), result(api.ErrTopicNotExist)},
			{"publish, wrong name", publishTo(9, "9", "x"), result(api.ErrTopicName)},
			{"publish, empty", publishTo(9, "jt", ""), result(api.ErrBodyEmpty)},
			{"publish, too large for this topic", publishTo(9, "jt", big), result(api.ErrMsgSize)},
			{"publish, too large for all", publishTo(9, "jt", big+"x"), result(api.ErrMsgSize)},
			{"publish, nobody there", publishTo(9, "alone", "x"), result(api.ErrNoSubscription)},
			{"publish, no match", one(func(m *pb.PublishMsg) { m.MsgTags = []string{"green"} }), result(api.ErrNoMatch)},
			{"publish, no key", publishTo(9, "keys", "x"), result(api.ErrRoutingKey)},
			{"publish, empty key", one(func(m *pb.PublishMsg) { m.TopicName, m.RoutingKey = new("keys"), new("") }), result(api.ErrRoutingKey)},
			{"publish, 6 tags", one(func(m *pb.PublishMsg) { m.MsgTags = full[:6] }), result(api.ErrMsgTags)},
			{"publish, long tag", one(func(m *pb.PublishMsg) { m.MsgTags = []string{strings.Repeat("x", 17)} }), result(api.ErrParameterRange("msgTag"))},
			{"publish, long key", one(func(m *pb.PublishMsg) { m.RoutingKey = new(strings.Repeat("x", 65)) }), result(api.ErrParameterRange("routingKey"))},
			{"publish, 16 dots", one(func(m *pb.PublishMsg) { m.RoutingKey = new(strings.Repeat(".", 16)) }), result(api.ErrDots)},
			{"publish, nothing", ask(9, pb.CmdPublish), result(api.ErrParameterMissing("tcp_publish_msg"))},
			{"publish, no topic", one(func(m *pb.PublishMsg) { m.TopicName = nil }), result(api.ErrParameterMissing("topic_name"))},
			{"batch publish", publishTo(9, "keys", "x", "y"), tcpOK + " msgids:#3 msgids:#4"},
			{"batch publish, no match", publishTo(9, "jt", "x", "y"), result(api.ErrNoMatch)},
			{"batch publish, one empty", publishTo(9, "keys", "x", ""), result(api.ErrBodyEmpty)},
			{"batch publish, 17", publishTo(9, "keys", full...), result(api.ErrParameterBatch("msgBody"))},
			{"batch publish, too large", publishTo(9, "keys", big, "y"), result(api.ErrBatchSize)},
			{"batch publish, nothing", ask(9, pb.CmdBatchPublish), result(api.ErrParameterMissing("tcp_batch_publish_msg"))},
			{"batch receive of what was published", batchReceiveFrom(9, "sub", 9, 0), tcpOK + ` batch_pull_rsp:{` +
				`msg_list:{msg_id:#1 receipt_handle:#5 msg_body:"x" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1} ` +
				`msg_list:{msg_id:#2 receipt_handle:#6 msg_body:"x" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1} ` +
				`msg_list:{msg_id:#3 receipt_handle:#7 msg_body:"x" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1} ` +
				`msg_list:{msg_id:#4 receipt_handle:#8 msg_body:"y" enqueue_time:1700000000 next_visible_time:1700000030 first_dequeue_time:1700000000 dequeue_count:1}}`},
		} {
			r.awaitIdle() // the published messages have reached their queues
			r.want(r.numbers.Hide(frameText(c.call(row.ask))), row.want, row.name)
		}
	})
}

func TestTCPReceivedMessageHasItsKeys(t *testing.T) {
	withTCP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q", "dedupWindowSeconds=60")
		c := r.loginTCP()
		send := sendTo(1, "q", "x")
		send.TcpSendMsg.GroupId, send.TcpSendMsg.DedupId, send.TcpSendMsg.Priority = []string{"g"}, []string{"d"}, []string{"urgent"}
		send.TcpSendMsg.MsgHeaders = []string{`{"h":"v"}`}
		c.call(send)
		m := c.call(receiveFrom(2, "q", 0)).GetPullRsp()
		require.Equal(t, []string{"g", "d", "urgent", `{"h":"v"}`}, []string{m.GetGroupId(), m.GetDedupId(), m.GetPriority(), m.GetMsgHeaders()})
	})
}
