package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// Watch is a group of clients that measure interruptions of service. Each client makes one request at a time, and they start at
// different nodes.
type Watch struct {
	c       *Cluster
	l       *Ledger
	clients []*watched
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// watched is one client.
type watched struct {
	name string
	node int // index of the node at which it started

	mu      sync.Mutex
	last    time.Time // time of its last successful request
	longest time.Duration
	done    int
}

const (
	// watchPace is the minimum interval between a client's requests. After watchFor successful requests, a client counts as served
	// again.
	watchPace = 50 * time.Millisecond
	watchFor  = 20
	// watchWait is how long the SDK's receives wait for a message.
	watchWait = 10 * time.Second
	// defaultPlainTimeout is the request timeout of a plain client. Its receives are not long polls, because only this timeout tells
	// it that a server hangs.
	defaultPlainTimeout = time.Second
)

// Watch starts clients on an existing queue: SDK clients over HTTP and over TCP, with the default settings and the addresses of all
// nodes, and plain clients (see plain). It returns when all clients are being served.
func (c *Cluster) Watch(ctx context.Context, queue string, l *Ledger) *Watch {
	c.t.Helper()
	ctx, stop := context.WithCancel(ctx)
	w := &Watch{c: c, l: l, stop: stop}
	for i := range c.Nodes {
		w.start(ctx, "SDK, HTTP", i, watchWait, sticky(c.SDKFrom("http", i).Queue(queue)))
		w.start(ctx, "SDK, TCP", i, watchWait, sticky(c.SDKFrom("tcp", i).Queue(queue)))
		w.start(ctx, "plain", i, 0, c.plain(i, queue))
	}
	w.Gaps(func() {})
	return w
}

// SDKFrom returns a client with the default settings and the endpoints of all nodes for one scheme. The i-th node is its first
// endpoint.
func (c *Cluster) SDKFrom(scheme string, i int, opts ...client.Option) *client.Client {
	var endpoints []string
	for k := range c.Nodes {
		n := c.Nodes[(i+k)%len(c.Nodes)]
		addr := n.HTTP
		if scheme == "tcp" {
			addr = n.TCP
		}
		endpoints = append(endpoints, scheme+"://"+addr)
	}
	opts = append(opts, client.WithEndpoints(endpoints[1:]...))
	cl, err := client.New(endpoints[0], SecretID, c.options.SecretKey, opts...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { cl.Close() })
	return cl
}

// caller runs one attempt of a request, on the queue handle that the client currently uses.
type caller func(attempt func(*client.Queue) error) error

func sticky(q *client.Queue) caller {
	return func(attempt func(*client.Queue) error) error { return attempt(q) }
}

// plain returns a client without the SDK's failover logic. After an error response it uses the same node again, and after a
// transport error the next node.
func (c *Cluster) plain(i int, queue string) caller {
	var nodes []*client.Queue
	timeout := client.WithTimeout(cmp.Or(c.PlainTimeout, defaultPlainTimeout))
	for k := range c.Nodes {
		endpoint := "http://" + c.Nodes[(i+k)%len(c.Nodes)].HTTP
		cl, err := client.New(endpoint, SecretID, c.options.SecretKey, client.WithRetries(0), timeout)
		require.NoError(c.t, err)
		c.t.Cleanup(func() { cl.Close() })
		nodes = append(nodes, cl.Queue(queue))
	}
	var mu sync.Mutex
	at := 0
	return func(attempt func(*client.Queue) error) error {
		mu.Lock()
		now := at
		mu.Unlock()
		err := attempt(nodes[now%len(nodes)])
		if broken := (*client.TransportError)(nil); errors.As(err, &broken) {
			mu.Lock()
			at = max(at, now+1)
			mu.Unlock()
		}
		return err
	}
}

// start starts a sender and a receiver.
func (w *Watch) start(ctx context.Context, name string, node int, wait time.Duration, call caller) {
	w.client(ctx, name+", send", node, func() error {
		key := fmt.Sprintf("%s-%d-%d", name, node, time.Now().UnixNano())
		return call(func(q *client.Queue) error { return w.l.Send(ctx, q, []string{key}, 256) })
	})
	w.client(ctx, name+", receive", node, func() error {
		var messages []client.Message
		err := call(func(q *client.Queue) (err error) {
			messages, err = w.l.Look(ctx, q, wait)
			return err
		})
		if err == nil {
			call(func(q *client.Queue) error { return w.l.Delete(ctx, q, messages) }) // if this fails, they are redelivered
		}
		return err
	})
}

func (w *Watch) client(ctx context.Context, name string, node int, do func() error) {
	c := &watched{name: name, node: node, last: time.Now()}
	w.clients = append(w.clients, c)
	w.work.Go(func() {
		tick := time.NewTicker(watchPace)
		defer tick.Stop()
		for ctx.Err() == nil {
			if do() == nil {
				c.did()
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	})
}

func (c *watched) did() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.longest = max(c.longest, now.Sub(c.last))
	c.last = now
	c.done++
}

func (c *watched) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done
}

// Stop ends the clients and waits for them.
func (w *Watch) Stop() {
	w.stop()
	w.work.Wait()
}

// Gap is the longest time in which a client had no successful request.
type Gap struct {
	Client string
	Node   int // index of the node at which the client started
	Time   time.Duration
}

// Gaps calls happens, waits until all clients are served again, and returns each client's gap in that period.
func (w *Watch) Gaps(happens func()) (gaps []Gap) {
	w.c.t.Helper()
	w.each(func(c *watched) { c.longest = 0 })
	happens()
	w.each(func(c *watched) { c.done = 0 })
	for _, c := range w.clients {
		require.NoError(w.c.t, Reach(watchFor, c.count), "client %q of node %d gets nothing done", c.name, c.node+1)
	}
	w.each(func(c *watched) { gaps = append(gaps, Gap{c.name, c.node, c.longest}) })
	return gaps
}

func (w *Watch) each(f func(*watched)) {
	for _, c := range w.clients {
		c.mu.Lock()
		f(c)
		c.mu.Unlock()
	}
}
