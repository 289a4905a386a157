package main

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/cli/bench/load"
	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// steadyCMQ is the steadyPeer of cmq. Its clients use SQS.
type steadyCMQ struct {
	addrs []string
	admin *client.Client
}

func (b *bench) steadyCMQ() steadyCMQ {
	admin, err := client.New("http://"+b.addrs[0], accessKey.ID, accessKey.Secret)
	check(err)
	return steadyCMQ{b.addrs, admin}
}

func (p steadyCMQ) createQueue(queue int) (leader int, err error) {
	q := cmqQueue{p.addrs, p.admin, steadyQueueName(queue)}
	if err := q.Setup(); err != nil {
		return 0, err
	}
	addr, err := q.leader()
	return slices.Index(p.addrs, addr), err
}

func (p steadyCMQ) worker(c *clients, node, queue int) (load.Consumer, error) {
	conn, err := rawhttp.Dial(p.addrs[node])
	if err != nil {
		return nil, err
	}
	c.onClose(conn.Close)
	return conn.SQSWorker(steadyQueueName(queue), accessKey), nil
}

func (p steadyCMQ) senders(c *clients, node, queues int) (senders []load.Producer, _ error) {
	pool := &connPool{host: p.addrs[node]}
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
	host string

	mu        sync.Mutex
	all, idle []*rawhttp.Conn
	closed    bool
}

func (p *connPool) take() (*rawhttp.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, net.ErrClosed
	}
	if last := len(p.idle) - 1; last >= 0 {
		conn := p.idle[last]
		p.idle = p.idle[:last]
		return conn, nil
	}
	conn, err := rawhttp.Dial(p.host)
	if err == nil {
		p.all = append(p.all, conn)
	}
	return conn, err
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
