//go:build integration

package compat

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// route asks for the TCP addresses of a queue, as the official TCP client does.
func route(t *testing.T, c *client, queue string) []string {
	t.Helper()
	a := c.ok("QueryQueueRoute", "queueName="+queue)
	if len(a.Addr) == 0 {
		t.Fatalf("no addresses: %s", a.raw)
	}
	for _, address := range a.Addr {
		if _, _, err := net.SplitHostPort(address); err != nil {
			t.Errorf("address %q: %v", address, err)
		}
	}
	return a.Addr
}

// TestWire runs each TCP scenario on its own queue, through the TCP front ends of all nodes.
func TestWire(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, addresses []string) {
		for name, test := range map[string]func(t *testing.T, c *client, tcpAddrs []string, q string){
			"life": wireLifecycle, "repeats": wireRetries, "subscription": wireSubscription, "times": wireTimes, "gone": wireDisconnected, "wrong": wireErrors, "transactions": wireTransactions, "source": wireDeadLetter, "publishes": wirePublishes,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				c := newClient(t, clientProfiles()[0], addresses)
				c.ok("CreateQueue", "queueName="+name, "maxMsgSize=65536")
				tcpAddrs := route(t, c, name)
				if len(tcpAddrs) != len(addresses) {
					t.Fatalf("%d nodes, TCP addresses %v", len(addresses), tcpAddrs)
				}
				test(t, c, tcpAddrs, name)
			})
		}
	})
}

func (a *reply) is(t *testing.T, result int64, text string) {
	t.Helper()
	if a.result != result || a.text != text {
		t.Errorf("result %d %q, want %d %q", a.result, a.text, result, text)
	}
}

// wireLifecycle goes through the lifecycle of messages at every node, whichever node leads the queue.
func wireLifecycle(t *testing.T, c *client, tcpAddrs []string, q string) {
	for _, tcpAddr := range tcpAddrs {
		w := dialWire(t, tcpAddr)
		sent := w.send(q, "one")
		sent.is(t, 0, "")
		if sent.seqno != 1 || w.seqno != 2 || len(sent.ids) != 1 {
			t.Fatalf("the login came between: %+v", sent)
		}
		got := w.receive(strings.ToUpper(q), 5)
		got.is(t, 0, "")
		m := got.messages[0]
		if m.id != sent.ids[0] || m.body != "one" || m.count != 1 || m.visible < m.first+29 || m.first < m.enqueued || m.enqueued < 1_700_000_000 {
			t.Errorf("%+v", m)
		}
		w.delete(q, m.handle).is(t, 0, "")
		w.delete(q, m.handle).is(t, 10260, "receipt handle is invalid")

		batch := w.call(wireBatchSend, 201, protobuf(1, q, 2, "a", 2, "b", 2, "c"))
		batch.is(t, 0, "")
		all := w.batchReceive(q, 20, 5)
		if len(batch.ids) != 3 || len(all.messages) != 3 || all.messages[2].id != batch.ids[2] || all.messages[0].body != "a" {
			t.Errorf("%+v, %+v", batch, all)
		}
		partly := w.call(wireBatchDelete, 207, protobuf(1, q, 2, all.messages[0].handle, 2, uint64(123), 2, all.messages[1].handle))
		partly.is(t, 10150, "delete message partially failed")
		if !slices.Equal(partly.failed, []uint64{123}) {
			t.Errorf("failed: %v", partly.failed)
		}
		// Ids and handles are the same numbers as over HTTP.
		c.ok("DeleteMessage", "queueName="+q, "receiptHandle="+strconv.FormatUint(all.messages[2].handle, 10))
		other := c.ok("SendMessage", "queueName="+q, "msgBody=over HTTP")
		m = w.receive(q, 5).messages[0]
		if strconv.FormatUint(m.id, 10) != other.MsgID || m.body != "over HTTP" {
			t.Errorf("%+v, sent as %s", m, other.MsgID)
		}
		w.delete(q, m.handle).is(t, 0, "")

		w.receive(q, 0).is(t, 10200, "no message")
		w.send("none", "x").is(t, 10100, "queue is not existed, or deleted")
		w.send(q, "").is(t, 10120, "message body can't be empty")
		w.send(q, string(make([]byte, 65537))).is(t, 10230, "exceed maximum message size")
		w.call(wireSend, 200, protobuf(1, q, 2, "x", 4, 1, 5, 5000)).is(t, 10790, "transaction message is not supported")
		w.call(wireHeartbeat, 0, nil).is(t, 0, "")
	}
}

// wireRetries resends the same bytes, as the client does after a timeout. The guarantee for such a client is at-least-once.
func wireRetries(t *testing.T, _ *client, tcpAddrs []string, q string) {
	w := dialWire(t, tcpAddrs[0])
	frame, answer := w.start(wireSend, 200, protobuf(1, q, 2, "twice"))
	w.write(frame)
	first, second := w.await(answer), w.await(answer)
	if first.seqno != second.seqno || len(first.ids) != 1 || len(second.ids) != 1 {
		t.Errorf("%+v, %+v", first, second)
	}
	again := dialWire(t, tcpAddrs[len(tcpAddrs)-1])
	for range 2 {
		m := again.receive(q, 5).messages[0]
		if m.body != "twice" {
			t.Errorf("%+v", m)
		}
		again.delete(q, m.handle).is(t, 0, "")
	}
}

// wireSubscription keeps eleven polls open on one connection. Heartbeats and sends must still work, and no message may go to two
// polls.
func wireSubscription(t *testing.T, _ *client, tcpAddrs []string, q string) {
	for _, tcpAddr := range tcpAddrs {
		w := dialWire(t, tcpAddr)
		w.call(wireHeartbeat, 0, nil).is(t, 0, "")
		var polls []chan *reply
		for range 11 {
			_, answer := w.start(wireBatchReceive, 204, protobuf(1, q, 2, 16, 3, 3))
			polls = append(polls, answer)
			w.call(wireHeartbeat, 0, nil).is(t, 0, "")
		}
		sent := map[uint64]bool{}
		for i := range 20 {
			sent[w.send(q, fmt.Sprint(i)).ids[0]] = true
		}
		for _, answer := range polls {
			a := w.await(answer)
			if a.result == 10200 {
				continue
			}
			a.is(t, 0, "")
			for _, m := range a.messages {
				if !sent[m.id] {
					t.Errorf("message %d was handed out twice, or was not sent", m.id)
				}
				delete(sent, m.id)
				w.delete(q, m.handle).is(t, 0, "")
			}
		}
		for len(sent) > 0 {
			for _, m := range w.batchReceive(q, 16, 10).messages {
				delete(sent, m.id)
				w.delete(q, m.handle).is(t, 0, "")
			}
		}
	}
}

// wireTimes checks that an empty poll never ends early as the client measures it, and that messages that become due together arrive
// together.
func wireTimes(t *testing.T, _ *client, tcpAddrs []string, q string) {
	for _, tcpAddr := range tcpAddrs {
		w := dialWire(t, tcpAddr)
		w.call(wireHeartbeat, 0, nil)
		began := time.Now()
		w.receive(q, 2).is(t, 10200, "no message")
		if took := time.Since(began); took <= 2*time.Second {
			t.Errorf("a poll of 2 s took %v", took)
		}
		began = time.Now()
		for i := range 3 {
			w.call(wireSend, 200, protobuf(1, q, 2, fmt.Sprint(i), 3, 2)).is(t, 0, "")
		}
		sending := time.Since(began)
		a := w.batchReceive(q, 10, 10)
		if took := time.Since(began); took < 2*time.Second {
			t.Errorf("delayed by 2 s, received after %v", took)
		}
		if sending < 50*time.Millisecond && len(a.messages) != 3 {
			t.Errorf("sent within %v, received %d", sending, len(a.messages))
		}
		for len(a.messages) < 3 {
			a.messages = append(a.messages, w.batchReceive(q, 10, 10).messages...)
		}
		for _, m := range a.messages {
			w.delete(q, m.handle).is(t, 0, "")
		}
	}
}

// wireDisconnected checks that a connection that closes during a long poll gets no message.
func wireDisconnected(t *testing.T, c *client, tcpAddrs []string, q string) {
	c.ok("SetQueueAttributes", "queueName="+q, "visibilityTimeout=43200")
	for round := range 3 {
		for _, tcpAddr := range tcpAddrs {
			w := dialWire(t, tcpAddr)
			for range 3 {
				w.start(wireReceive, 202, protobuf(1, q, 2, 30))
				w.start(wireBatchReceive, 204, protobuf(1, q, 2, 16, 3, 30))
			}
			w.call(wireHeartbeat, 0, nil).is(t, 0, "")
			w.receive(q, 1).is(t, 10200, "no message") // gives the other polls time to start
			w.disconnect()
		}
		body := fmt.Sprintf("round %d", round)
		next := dialWire(t, tcpAddrs[round%len(tcpAddrs)])
		next.receive(q, 1).is(t, 10200, "no message") // gives the leader time to cancel their polls
		next.send(q, body).is(t, 0, "")
		m := next.receive(q, 10).messages
		if len(m) != 1 || m[0].body != body || m[0].count != 1 {
			t.Fatalf("round %d: %+v", round, m)
		}
		next.delete(q, m[0].handle).is(t, 0, "")
	}
}

// wireErrors checks that an invalid request gets its error number, or closes only its own connection.
func wireErrors(t *testing.T, _ *client, tcpAddrs []string, q string) {
	other := dialWire(t, tcpAddrs[0])
	other.call(wireHeartbeat, 0, nil).is(t, 0, "")
	unauthenticated := dialWire(t, tcpAddrs[0])
	unauthenticated.loggedIn = true // makes the test client skip the login
	unauthenticated.send(q, "x").is(t, 306, "connection is not authenticated")
	unauthenticated.login()
	unauthenticated.send(q, "x").is(t, 0, "")
	unauthenticated.call(1100, 0, nil).is(t, 10430, "action name 1100 is not existed")
	for _, frame := range [][]byte{{1, 0, 6, 0, 0, 0}, {0, 0, 5, 0, 0, 0}, {0, 0, 0xff, 0xff, 0xff, 0xff}, wireFrame([]byte{8, 1})} {
		w := dialWire(t, tcpAddrs[0])
		w.call(wireHeartbeat, 0, nil).is(t, 0, "")
		conn, err := net.Dial("tcp", tcpAddrs[0])
		if err != nil {
			t.Fatal(err)
		}
		conn.Write(frame)
		conn.SetReadDeadline(time.Now().Add(responseTimeout))
		if n, err := conn.Read(make([]byte, 1)); n != 0 || err == nil {
			t.Errorf("frame %x was answered", frame)
		}
		conn.Close()
	}
	other.call(wireHeartbeat, 0, nil).is(t, 0, "")
}

// wireDeadLetter checks that a dead letter names its source queue, over both protocols.
func wireDeadLetter(t *testing.T, c *client, tcpAddrs []string, q string) {
	grave := q + "-dead"
	c.ok("CreateQueue", "queueName="+grave)
	c.ok("SetQueueAttributes", "queueName="+q, "visibilityTimeout=1", `deadLetterPolicy={"deadLetterQueue":"`+grave+`","policy":0,"maxReceiveCount":2}`)
	id := c.ok("ListQueue", "searchWord="+q).QueueList[0]
	if id.QueueName != q {
		t.Fatalf("%+v", id)
	}
	w := dialWire(t, tcpAddrs[0])
	sent := w.send(q, "poison").ids[0]
	var first pulled
	for range 2 {
		first = w.receive(q, 10).messages[0]
	}
	m := dialWire(t, tcpAddrs[len(tcpAddrs)-1]).receive(grave, 30).messages[0]
	if m.id != sent || m.body != "poison" || m.count != 1 || m.fromQueue != id.QueueID || m.fromTime != first.enqueued || m.fromCount != 2 {
		t.Errorf("%+v of %s, received before as %+v", m, id.QueueID, first)
	}
	if first.fromQueue != "" || first.fromTime != 0 || first.fromCount != 0 {
		t.Errorf("a message that has not died says %+v", first)
	}
	c.ok("ChangeMessageVisibility", "queueName="+grave, fmt.Sprint("receiptHandle=", m.handle), "visibilityTimeout=0")
	want := fmt.Sprintf(`"dequeueCount":2,"originalQueueId":"%s","originalEnqueueTime":%d,"originalDequeueCount":2`, id.QueueID, first.enqueued)
	if got := c.ok("ReceiveMessage", "queueName="+grave); !strings.Contains(string(got.raw), want) {
		t.Errorf("%s, want %s", got.raw, want)
	}
}

// wireTransactions checks that a prepared message is not delivered until it is committed. The server queries its producer, at
// whichever node that is connected. If the producer has disconnected, the server queries another producer of the queue.
func wireTransactions(t *testing.T, c *client, tcpAddrs []string, q string) {
	c.ok("SetQueueAttributes", "queueName="+q, "transaction=1", "firstQueryInterval=1")
	prepare := func(w *wire, body string, interval int) uint64 {
		a := w.call(wireSend, 200, protobuf(1, q, 2, body, 4, 1, 5, interval))
		a.is(t, 0, "")
		return a.ids[0]
	}
	decide := func(w *wire, id uint64, state int) *reply {
		return w.call(wireConfirm, 221, protobuf(1, q, 2, protobuf(1, id, 2, state)))
	}
	await := func(w *wire, id uint64) {
		t.Helper()
		select {
		case asked := <-w.questions:
			if asked != (transactionQuery{q, id}) {
				t.Errorf("asked %+v, prepared %d", asked, id)
			}
		case <-time.After(responseTimeout):
			t.Fatal("nobody asks")
		}
	}
	for i, tcpAddr := range tcpAddrs {
		producer, consumer := dialWire(t, tcpAddr), dialWire(t, tcpAddrs[(i+1)%len(tcpAddrs)])
		rolledBack, committed := prepare(producer, "never", 900), prepare(producer, "sent", 900)
		consumer.receive(q, 0).is(t, 10200, "no message")
		decide(producer, rolledBack, 2).is(t, 0, "")
		decide(producer, committed, 1).is(t, 0, "")
		m := consumer.receive(q, 10).messages[0]
		if m.body != "sent" || m.id != committed {
			t.Errorf("%+v", m)
		}
		consumer.delete(q, m.handle).is(t, 0, "")
		decide(producer, committed, 2).is(t, 10750, "transaction confirmation failed")

		asked := prepare(producer, "asked", 1)
		await(producer, asked)
		decide(producer, asked, 1).is(t, 0, "")
		m = consumer.receive(q, 10).messages[0]
		consumer.delete(q, m.handle).is(t, 0, "")

		successor := dialWire(t, tcpAddrs[(i+1)%len(tcpAddrs)])
		decide(successor, prepare(successor, "never", 900), 2).is(t, 0, "")
		left := prepare(producer, "left", 2000)
		producer.disconnect()
		await(successor, left)
		decide(successor, left, 1).is(t, 0, "")
		m = consumer.receive(q, 10).messages[0]
		if m.body != "left" || m.id != left {
			t.Errorf("%+v", m)
		}
		consumer.delete(q, m.handle).is(t, 0, "")
		successor.disconnect() // or the next round would query this connection
	}
}
