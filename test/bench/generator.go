package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"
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
	conn              net.Conn
	host              string
	in                *bufio.Reader
	request, response []byte
}

// dialGenerator opens n connections, and spreads them evenly over the nodes so that the placement of leaders does not matter.
func (c *cluster) dialGenerator(n int, speak newProtocol, queue, message string) (conns []*generatorConn, err error) {
	for i := range n {
		host := c.nodes[i%len(c.nodes)].http
		conn, err := net.Dial("tcp", host)
		if err != nil {
			closeGenerator(conns)
			return nil, err
		}
		conns = append(conns, &generatorConn{protocol: speak(host, queue, message), conn: conn, host: host, in: bufio.NewReader(conn)})
	}
	return conns, nil
}

func closeGenerator(conns []*generatorConn) {
	for _, g := range conns {
		g.conn.Close()
	}
}

// errEmpty means that a receive has found no message.
var errEmpty = errors.New("the queue is empty")

func (g *generatorConn) send() error { return g.sendWith(g.protocol) }

func (g *generatorConn) sendWith(s sender) error {
	err := g.roundTrip(s.sendRequest())
	if err == nil && !s.sent(g.response) {
		return g.unexpected("send")
	}
	return err
}

// consume receives a message and deletes it. It can fail with errEmpty.
func (g *generatorConn) consume(wait time.Duration) error {
	if err := g.roundTrip(g.receiveRequest(wait)); err != nil {
		return err
	}
	handle := g.received(g.response)
	switch {
	case handle == nil && g.empty(g.response):
		return errEmpty
	case handle == nil:
		return g.unexpected("receive")
	}
	err := g.roundTrip(g.deleteRequest(handle))
	if err == nil && !g.deleted(g.response) {
		return g.unexpected("delete")
	}
	return err
}

func (g *generatorConn) unexpected(action string) error {
	return fmt.Errorf("unexpected response to a %s: %.300s", action, g.response)
}

// roundTrip posts a request and reads the body of the response into g.response. Each line of headers ends with CRLF.
func (g *generatorConn) roundTrip(headers, body []byte) error {
	g.request = appendAll(g.request[:0], "POST / HTTP/1.1\r\nHost: ", g.host, "\r\nContent-Length: ")
	g.request = append(strconv.AppendInt(g.request, int64(len(body)), 10), "\r\n"...)
	g.request = append(append(append(g.request, headers...), "\r\n"...), body...)
	if _, err := g.conn.Write(g.request); err != nil {
		return err
	}
	ok, length, err := g.readHead()
	if err != nil {
		return err
	}
	g.response = slices.Grow(g.response[:0], length)[:length]
	_, err = io.ReadFull(g.in, g.response)
	if err == nil && !ok {
		return fmt.Errorf("the status of a response is not 200: %.300s", g.response)
	}
	return err
}

// readHead reads the head of a response, and reports whether its status is 200.
func (g *generatorConn) readHead() (ok bool, length int, err error) {
	for {
		line, err := g.in.ReadSlice('\n')
		if err != nil || string(line) == "\r\n" {
			return ok, length, err
		}
		ok = ok || bytes.HasPrefix(line, []byte("HTTP/1.1 200 "))
		if number, found := bytes.CutPrefix(line, []byte("Content-Length: ")); found {
			length, err = strconv.Atoi(string(bytes.TrimSpace(number)))
			if err != nil {
				return false, 0, err
			}
		}
	}
}

// stringAfter returns the rest of the JSON string that prefix opens, or nil. The string must have no escapes.
func stringAfter(response []byte, prefix string) []byte {
	_, rest, _ := bytes.Cut(response, []byte(prefix))
	if end := bytes.IndexByte(rest, '"'); end > 0 {
		return rest[:end]
	}
	return nil
}

func appendAll(to []byte, parts ...string) []byte {
	for _, part := range parts {
		to = append(to, part...)
	}
	return to
}
