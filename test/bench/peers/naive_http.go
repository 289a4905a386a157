package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// This file lets naive answer the three SQS requests of package rawhttp with as little work as possible. It checks no
// signature, computes no MD5 and parses no JSON.

func httpResponse(body []byte) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func (n *naiveNode) serveHTTP(conn net.Conn) {
	defer conn.Close()
	sent, deleted := httpResponse([]byte(`{"MessageId":"0"}`)), httpResponse([]byte(`{}`))
	in := bufio.NewReader(conn)
	for {
		action, body, err := readRequest(in)
		if err != nil {
			return
		}
		switch action {
		case "SendMessage":
			n.propose(naiveOp{&naiveConn{Conn: conn, out: sent}, kPut, append(u64(0), member(body, "MessageBody")...)})
		case "ReceiveMessage":
			n.receive(&naiveConn{Conn: conn})
		case "DeleteMessage":
			id, _ := strconv.ParseUint(string(member(body, "ReceiptHandle")), 10, 64)
			n.propose(naiveOp{&naiveConn{Conn: conn, out: deleted}, kAck, append(u64(0), u64(id)...)})
		default:
			return
		}
	}
}

func readRequest(in *bufio.Reader) (action string, body []byte, err error) {
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return "", nil, err
		}
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			_, err = io.ReadFull(in, body)
			return action, body, err
		}
		if value, ok := bytes.CutPrefix(line, []byte("X-Amz-Target: AmazonSQS.")); ok {
			action = string(value)
		}
		if value, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, _ := strconv.ParseUint(string(value), 10, 20)
			body = make([]byte, length)
		}
	}
}

// member returns a string of a JSON object. The string must have no escapes.
func member(object []byte, name string) []byte {
	_, value, _ := bytes.Cut(object, []byte(name+`":"`))
	value, _, _ = bytes.Cut(value, []byte(`"`))
	return value
}

// receive responds at once if a message is ready, and otherwise leaves that to commitLoop.
func (n *naiveNode) receive(c *naiveConn) {
	n.mu.Lock()
	if len(n.ready) == 0 {
		n.waiting = append(n.waiting, c)
		n.mu.Unlock()
		return
	}
	response := n.take()
	n.mu.Unlock()
	c.write(response)
}

// take builds the response to a receive. The caller holds n.mu, and a message is ready.
func (n *naiveNode) take() []byte {
	count := min(rawhttp.SQSBatch, len(n.ready))
	body := []byte(`{"Messages":[`)
	for _, m := range n.ready[:count] {
		n.held[m.id] = m.body
		body = fmt.Appendf(body, `{"MessageId":"0","ReceiptHandle":"%d","Body":"%s"},`, m.id, m.body)
	}
	n.ready = n.ready[count:]
	return httpResponse(append(body[:len(body)-1], "]}"...))
}

// forward connects a follower's client to the leader.
func forward(client net.Conn, addr string) {
	defer client.Close()
	leader, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	// The wrappers keep io.Copy from using splice, which costs more for small requests.
	pass := func(to, from net.Conn) {
		io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{from})
		to.Close()
	}
	go pass(leader, client)
	pass(client, leader)
}
