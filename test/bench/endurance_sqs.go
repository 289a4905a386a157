package main

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// This file has the single SQS requests of the subject "endurance".

const (
	sqsQueue   = "single"
	sqsRate    = 100 // messages a second
	sqsClients = 16  // senders, and as many workers

	// These are the settings of docs/guides/send-once.md.
	sqsAttempts = 10
	sqsTimeout  = 3 * time.Second
)

func (r *longRun) prepareSQS() (w workload, err error) {
	s := r.addStream(sqsQueue)
	a := r.addDestination(sqsQueue, s)
	for i := range sqsClients {
		w.senders = append(w.senders, func() error { return r.sendSQS(s, i) })
		w.receivers = append(w.receivers, func() error { return r.receiveSQS(a, i) })
	}
	return w, mustQueue(r.sdk, sqsQueue, plainSettings())
}

// sendSQS measures each send from its planned time, so that a slow send also counts against those that it delays.
func (r *longRun) sendSQS(s *stream, index int) error {
	nodes := newRoundRobin(r.c, index)
	defer nodes.close()
	const interval = time.Second / sqsRate
	due := r.began.Add(time.Duration(index) * interval)
	for ; pause(r.ctx, time.Until(due)) && r.running(); due = due.Add(sqsClients * interval) {
		number, body := s.next()
		send := func(conn *rawhttp.Conn, q rawhttp.Queue) error { return conn.Producer(q)(r.ctx, []string{body}) }
		err := nodes.call(send)
		if err != nil {
			r.sqsRetried.Add(1)
		}
		for attempt := 1; err != nil && attempt < sqsAttempts; attempt++ {
			pause(r.ctx, time.Duration(attempt-1)*100*time.Millisecond)
			err = nodes.call(send)
		}
		s.settle(number, err)
		r.sqsSends.add(time.Since(due))
	}
	return nil
}

// receiveSQS ignores errors, because the message then comes again.
func (r *longRun) receiveSQS(a *arrivals, index int) error {
	nodes := newRoundRobin(r.c, index)
	defer nodes.close()
	for r.consuming.Err() == nil {
		err := nodes.call(func(conn *rawhttp.Conn, q rawhttp.Queue) error {
			message, err := conn.Consumer(q, time.Second).Receive(context.Background())
			if message == nil {
				return err
			}
			a.record(message.Body(0), 0)
			return message.Delete(context.Background())
		})
		if err != nil {
			pause(r.consuming, 10*time.Millisecond)
		}
	}
	return nil
}

// roundRobin sends each call to the next node, as a load balancer would. It is not safe for concurrent use.
type roundRobin struct {
	nodes []sqsConn
	turn  int
}

type sqsConn struct {
	host   string
	queue  rawhttp.Queue
	socket net.Conn // nil before the first call, and after an error
	conn   *rawhttp.Conn
}

func newRoundRobin(c *cluster, first int) *roundRobin {
	r := &roundRobin{turn: first}
	for _, host := range c.addresses() {
		r.nodes = append(r.nodes, sqsConn{host: host, queue: rawhttp.SQSQueue(host, sqsQueue, accessKey)})
	}
	return r
}

func (r *roundRobin) call(f func(*rawhttp.Conn, rawhttp.Queue) error) error {
	r.turn++
	node := &r.nodes[r.turn%len(r.nodes)]
	if node.socket == nil {
		socket, err := net.DialTimeout("tcp", node.host, sqsTimeout)
		if err != nil {
			return err
		}
		node.socket = socket
		node.conn = rawhttp.NewConn(node.host, socket)
	}
	err := node.socket.SetDeadline(time.Now().Add(sqsTimeout))
	if err == nil {
		err = f(node.conn, node.queue)
	}
	if err != nil {
		node.close()
	}
	return err
}

func (r *roundRobin) close() {
	for i := range r.nodes {
		r.nodes[i].close()
	}
}

func (c *sqsConn) close() {
	if c.socket != nil {
		c.socket.Close()
		c.socket = nil
	}
}

// durations collects times from several goroutines.
type durations struct {
	mu   sync.Mutex
	list []time.Duration
}

func (d *durations) add(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, took)
}

// takePercentile returns a percentile of the times since its last call, or 0 if there are none.
func (d *durations) takePercentile(percent int) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	sorted := slices.Sorted(slices.Values(d.list))
	d.list = nil
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)*percent/100, len(sorted)-1)]
}
