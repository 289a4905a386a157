package main

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// steadySQS is the steadyDriver of cmq.
type steadySQS struct{ nodes }

// steadyNaive sends the same requests to naive, which has one queue.
type steadyNaive struct{ steadySQS }

func (steadyNaive) createQueue(int) (leader int, err error) { return 0, nil }

func (p steadySQS) createQueue(queue int) (leader int, err error) {
	q := newCMQQueue(p.nodes, steadyQueueName(queue))
	defer q.admin.Close()
	if err := q.Setup(); err != nil {
		return 0, err
	}
	addr, err := p.leaderOf(q.admin.Queue(q.name))
	return slices.Index(p.addrs, addr), err
}

func (p steadySQS) worker(c *clients, node, queue int) (load.Consumer, error) {
	conn, err := p.dialHTTP(p.addrs[node])
	if err != nil {
		return nil, err
	}
	c.onClose(conn.Close)
	return conn.SQSWorker(steadyQueueName(queue), accessKey), nil
}

func (p steadySQS) senders(c *clients, node, queues int) (senders []load.Producer, _ error) {
	pool := &connPool{nodes: p.nodes, host: p.addrs[node]}
	c.onClose(pool.close)
	for queue := range queues {
		senders = append(senders, pooledSender{pool, steadyQueueName(queue)})
	}
	return senders, nil
}

// pooledSender sends each message in its own goroutine.
type pooledSender struct {
	pool  *connPool
	queue string
}

func (s pooledSender) Send(ctx context.Context, bodies []string, done func(error)) {
	go func() {
		conn, err := s.pool.take()
		if err == nil {
			err = conn.Producer(rawhttp.SQSQueue(conn.Host, s.queue, accessKey))(ctx, bodies)
		}
		if err == nil {
			s.pool.release(conn)
		}
		done(err)
	}()
}

// connPool opens a further connection whenever all are in use, as the HTTP client of an SDK does.
type connPool struct {
	nodes
	host string

	mu        sync.Mutex
	all, idle []*rawhttp.Conn
	closed    bool
}

func (p *connPool) take() (*rawhttp.Conn, error) {
	if conn := p.takeIdle(); conn != nil {
		return conn, nil
	}
	conn, err := p.dialHTTP(p.host) // without the lock, so that a TLS handshake delays no other send
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		conn.Close()
		return nil, net.ErrClosed
	}
	p.all = append(p.all, conn)
	return conn, nil
}

// takeIdle returns the connection that has been idle the longest, so that none reaches the server's idle timeout.
func (p *connPool) takeIdle() (conn *rawhttp.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) > 0 {
		conn, p.idle = p.idle[0], p.idle[1:]
	}
	return conn
}

func (p *connPool) release(conn *rawhttp.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, conn)
}

func (p *connPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, conn := range p.all {
		conn.Close()
	}
}
