package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// The generator sends single requests over HTTP/1.1 in the protocol of CMQ, SQS or SNS. An SDK would need more processor time than the
// server, and a different amount for each protocol. The generator treats all alike: it sends only the required headers, signs every
// request with HMAC-SHA256, and checks every response without a JSON parser.

// sender builds the requests that send or publish one message body, and checks their responses. The methods are like those of protocol.
type sender interface {
	sendRequest() (headers, body []byte)
	sent(response []byte) bool
}

// protocol builds the requests and checks the responses for one connection, one queue and one message body.
type protocol interface {
	sender

	// The results of these methods are valid until the next call.
	receiveRequest(wait time.Duration) (headers, body []byte)
	deleteRequest(handle []byte) (headers, body []byte)

	// These methods examine the body of a response with status 200.
	received(response []byte) (handle []byte) // nil unless the response has the expected message
	empty(response []byte) bool               // the receive has found no message
	deleted(response []byte) bool
}

// newProtocol creates a protocol. message must need no escapes in JSON or in a form.
type newProtocol func(host, queue, message string) protocol

// generatorConn is one connection of the generator.
type generatorConn struct {
	protocol
	*rawhttp.Conn
}

// dialGenerator opens n connections, and spreads them evenly over the nodes so that the placement of leaders does not matter.
func (c *cluster) dialGenerator(n int, speak newProtocol, queue, message string) (conns []*generatorConn, err error) {
	for i := range n {
		host := c.nodes[i%len(c.nodes)].http
		conn, err := rawhttp.Dial(host)
		if err != nil {
			closeGenerator(conns)
			return nil, err
		}
		conns = append(conns, &generatorConn{protocol: speak(host, queue, message), Conn: conn})
	}
	return conns, nil
}

func closeGenerator(conns []*generatorConn) {
	for _, g := range conns {
		g.Close()
	}
}

// errEmpty means that a receive has found no message.
var errEmpty = errors.New("the queue is empty")

func (g *generatorConn) send() error { return g.sendWith(g.protocol) }

func (g *generatorConn) sendWith(s sender) error {
	err := g.RoundTrip(s.sendRequest())
	if err == nil && !s.sent(g.Response) {
		return g.unexpected("send")
	}
	return err
}

// consume receives a message and deletes it. It can fail with errEmpty.
func (g *generatorConn) consume(wait time.Duration) error {
	if err := g.RoundTrip(g.receiveRequest(wait)); err != nil {
		return err
	}
	handle := g.received(g.Response)
	switch {
	case handle == nil && g.empty(g.Response):
		return errEmpty
	case handle == nil:
		return g.unexpected("receive")
	}
	err := g.RoundTrip(g.deleteRequest(handle))
	if err == nil && !g.deleted(g.Response) {
		return g.unexpected("delete")
	}
	return err
}

func (g *generatorConn) unexpected(action string) error {
	return fmt.Errorf("unexpected response to a %s: %.300s", action, g.Response)
}
