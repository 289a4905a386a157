package cmqtcp

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/opencmq/cmq/internal/api"

	pb "github.com/opencmq/cmq/internal/frontend/cmqtcp/tcppb"
)

// prepareIn is a transactional send as the published client makes it.
func prepareIn(seqno int64, queue string, interval int32, bodies ...string) *pb.CMQProto {
	m := batchSendTo(seqno, queue, 0, bodies...)
	m.TcpBatchSendMsg.DelaySeconds = nil
	m.TcpBatchSendMsg.IsTransaction, m.TcpBatchSendMsg.FirstQueryInterval = proto.Int32(1), &interval
	return m
}

// decide builds a confirmation from alternating ids and states.
func decide(seqno int64, queue string, pairs ...uint64) *pb.CMQProto {
	m := ask(seqno, cmdConfirm)
	m.TransactionConfirm = &pb.TransactionConfirm{QueueName: &queue}
	for i := 0; i < len(pairs); i += 2 {
		m.TransactionConfirm.Item = append(m.TransactionConfirm.Item, &pb.TransactionConfirmItem{MsgId: &pairs[i], State: new(int32(pairs[i+1]))})
	}
	return m
}

func (r *rig) transactional(name string) {
	on := true
	_, err := r.fake.CreateQueue(r.t.Context(), "me", name, api.QueueSettings{Transaction: &on})
	require.NoError(r.t, err)
}

func TestTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.transactional("jtx")
		producer, consumer := r.login(), r.login()
		ids := producer.call(prepareIn(1, "jtx", 5, "a", "b", "c")).Msgids
		require.Len(t, ids, 3)
		require.Equal(t, result(api.ErrNoMessage), text(consumer.call(receiveFrom(1, "jtx", 0))), "prepared, not sent")

		a := producer.call(decide(2, "jtx", ids[0], stateCommit, ids[1], stateRollback))
		require.Zero(t, a.GetResult())
		require.Equal(t, []int32{stateCommit, stateRollback}, []int32{a.TransactionConfirmReply.Item[0].GetState(), a.TransactionConfirmReply.Item[1].GetState()})
		require.Equal(t, []string{"a"}, bodiesOf(consumer.call(batchReceiveFrom(2, "jtx", 16, 0))))

		a = producer.call(decide(3, "jtx", ids[0], stateRollback, ids[2], stateCommit))
		require.EqualValues(t, api.ErrConfirmPart.Module, a.GetResult(), "queries and confirmations may cross")
		require.EqualValues(t, api.ErrNotPrepared.Module, a.TransactionConfirmReply.Item[0].GetErrCode())
		require.Equal(t, []string{"c"}, bodiesOf(consumer.call(batchReceiveFrom(3, "jtx", 16, 0))))

		a = producer.call(decide(6, "jtx", ids[0], stateCommit, ids[1], stateCommit))
		require.EqualValues(t, api.ErrConfirm.Module, a.GetResult(), "Tencent's clients see a repeat fail")
		for i, reason := range []string{"already_committed", "already_rolled_back"} {
			item := a.TransactionConfirmReply.Item[i]
			require.EqualValues(t, stateUnknown, item.GetState())
			require.EqualValues(t, 10770, item.GetErrCode())
			require.Equal(t, "message id is invalid", item.GetErrMsg())
			require.Equal(t, reason, item.GetReason())
		}

		one := decide(4, "jtx", ids[0], stateCommit)
		one.IsOneway = proto.Int32(1)
		producer.send(one)
		require.Equal(t, ok, text(producer.call(ask(5, cmdHeartbeat))))
		for _, c := range []*client{producer, consumer} {
			c.conn.Close()
		}
	})
}

// The sender is queried after the interval, and its confirmation has its own sequence number. If the sender has disconnected,
// another connection that sent to the queue is queried.
func TestQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.transactional("jtx")
		sender, other, consumer := r.login(), r.login(), r.login()
		began := time.Now()
		other.call(prepareIn(1, "JTX", 900, "other"))
		id := sender.call(prepareIn(1, "jtx", 5000, "a")).Msgids[0]
		query := sender.next()
		require.Equal(t, 5*time.Second, time.Since(began), "5000 are milliseconds")
		require.EqualValues(t, cmdQuery, query.GetCmd())
		require.Equal(t, "jtx", query.TransactionQuery.GetQueueName())
		require.Equal(t, id, query.TransactionQuery.GetMsgId())

		sender.conn.Close()
		query = other.next()
		require.Equal(t, 10*time.Second, time.Since(began))
		require.Equal(t, "JTX", query.TransactionQuery.GetQueueName(), "as this client spells it")
		require.Equal(t, id, query.TransactionQuery.GetMsgId())
		other.send(decide(77, "JTX", id, stateCommit))
		require.Zero(t, other.next().GetResult())
		require.Equal(t, []string{"a"}, bodiesOf(consumer.call(receiveFrom(1, "jtx", 0))))
		for _, c := range []*client{other, consumer} {
			c.conn.Close()
		}
	})
}

// A producer whose key was revoked gets no queries, although it is still connected.
func TestRevokedProducerReceivesNoQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.transactional("jtx")
		r.keys["AKIDtwo"] = &api.AccessKey{ID: "AKIDtwo", Secret: goldenSecret, Owner: "me", Enabled: true}
		sender, other := r.login(), r.dial()
		require.Zero(t, other.call(authFrame(0, "AKIDtwo", goldenSecret)).GetResult())
		other.call(prepareIn(1, "jtx", 900, "other"))
		id := sender.call(prepareIn(1, "jtx", 5, "a")).Msgids[0]
		synctest.Wait()
		delete(r.keys, goldenID)
		r.server.Recheck()
		began := time.Now()
		require.Equal(t, id, other.next().TransactionQuery.GetMsgId())
		require.Equal(t, 5*time.Second, time.Since(began))
		sender.conn.Close()
		other.conn.Close()
	})
}

func TestQueryInterval(t *testing.T) {
	limit := api.Range{Min: 1, Max: 3600}
	for n, want := range map[int32]time.Duration{
		-5: 0, 0: 0, 1: time.Second, 5: 5 * time.Second, 999: 999 * time.Second, 1000: time.Second, 5000: 5 * time.Second, 1<<31 - 1: time.Hour,
	} {
		require.Equal(t, want, queryInterval(n, limit), "%d", n)
	}
}

// TestBatchSizes covers the batch sizes that the published documentation allows, and those that it does not.
func TestBatchSizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		c := r.login()
		for range 20 {
			r.send("1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16")
		}
		list := c.call(batchReceiveFrom(1, "jq", 1000, 30)).BatchPullRsp.MsgList
		require.Len(t, list, 256)
		var handles []uint64
		for _, m := range list {
			handles = append(handles, m.GetReceiptHandle())
		}
		require.Equal(t, ok, text(c.call(batchDeleteFrom(2, "jq", handles...))))
		require.Len(t, c.call(batchReceiveFrom(3, "jq", 20, 30)).BatchPullRsp.MsgList, 20)
		c.conn.Close()
	})
}
