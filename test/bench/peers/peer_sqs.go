package main

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// The peer sqs reaches cmq through the JSON protocol of SQS, with one message in a request and one request at a time on each
// connection. It creates and inspects the queue with the Go SDK. Its connections go to the leader's node and do not reconnect.
func init() {
	register("sqs", func(c Config) (Peer, error) {
		p, err := newCMQ(c)
		return sqsPeer{p}, err
	})
}

var errNoSQS = errors.New("this version of cmq does not have the SQS protocol")

type sqsPeer struct{ *cmqPeer }

// Setup returns errNoSQS if CMQ's HTTP API answers a request of SQS.
func (p sqsPeer) Setup() error {
	if err := p.cmqPeer.Setup(); err != nil {
		return err
	}
	c, err := p.dial()
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.conn.RoundTrip(c.queue.ReceiveRequest(0))
	if bytes.HasPrefix(c.conn.Response, []byte(`{"code":`)) {
		return errNoSQS
	}
	return err
}

func (p sqsPeer) Producer(int, int) (Producer, error) { return p.dial() }
func (p sqsPeer) Consumer(int, int) (Consumer, error) { return p.dial() }

func (p sqsPeer) dial() (*sqsConn, error) {
	leader, err := p.leaderIndex()
	if err != nil {
		return nil, err
	}
	host := p.Addrs[leader]
	conn, err := rawhttp.Dial(host)
	if err != nil {
		return nil, err
	}
	return &sqsConn{conn: conn, queue: rawhttp.NewSQSQueue(host, p.Queue, cmqID, cmqKey)}, nil
}

// sqsConn is a Producer or a Consumer. As a Consumer it is also the Batch of the message that it received last.
type sqsConn struct {
	conn         *rawhttp.Conn
	queue        *rawhttp.SQSQueue
	body, handle []byte // parts of conn.Response
}

func (c *sqsConn) unexpected(action string) error {
	return fmt.Errorf("unexpected response to a %s: %.300s", action, c.conn.Response)
}

func (c *sqsConn) Send(body []byte, done func(error)) {
	err := c.conn.RoundTrip(c.queue.SendRequest(text(body)))
	if err == nil && rawhttp.StringAfter(c.conn.Response, `"MessageId":"`) == nil {
		err = c.unexpected("send")
	}
	done(err)
}

// Receive waits for one second, which is the shortest long poll of SQS.
func (c *sqsConn) Receive(int, time.Duration) (Batch, error) {
	if err := c.conn.RoundTrip(c.queue.ReceiveRequest(time.Second)); err != nil {
		return nil, err
	}
	if string(c.conn.Response) == "{}" {
		return nil, nil
	}
	c.body = rawhttp.StringAfter(c.conn.Response, `"Body":"`)
	c.handle = rawhttp.StringAfter(c.conn.Response, `"ReceiptHandle":"`)
	if len(c.body) < headSize || c.handle == nil {
		return nil, c.unexpected("receive")
	}
	return c, nil
}

func (c *sqsConn) Len() int        { return 1 }
func (c *sqsConn) Body(int) []byte { return c.body }

func (c *sqsConn) Ack() error {
	err := c.conn.RoundTrip(c.queue.DeleteRequest(c.handle))
	if err == nil && string(c.conn.Response) != "{}" {
		return c.unexpected("delete")
	}
	return err
}

func (c *sqsConn) Close() { c.conn.Close() }
