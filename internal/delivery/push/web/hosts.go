package web

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
)

// DefaultPerHost is the default limit of concurrent requests to one host. It is far more than a web server needs to be fully used,
// and far less than all subscriptions of a topic could send together.
const DefaultPerHost = 512

// hosts limits the concurrent requests to each host, across all subscriptions. A request to a host at its limit waits in that host's
// FIFO queue. Hosts do not affect each other.
type hosts struct {
	mu         sync.Mutex
	maxPerHost int // 0: unlimited
	waiting    int
	busy       map[string]*host // the hosts with requests in flight
}

// host is the state of a host with requests in flight. Invariant: waiters is empty while running < maxPerHost.
type host struct {
	running int
	waiters []chan struct{} // one channel for each waiting request, closed when it gets a slot
}

// acquire waits for a free slot for the host, or until ctx ends. If it returns nil, the caller must call release.
func (h *hosts) acquire(ctx context.Context, name string) error {
	turn := h.join(name)
	if turn == nil {
		return nil
	}
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
		h.cancelWait(name, turn)
		return ctx.Err()
	}
}

// join takes a free slot and returns nil, or queues the caller and returns the channel to wait on.
func (h *hosts) join(name string) (turn chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.busy[name]
	if x == nil {
		x = &host{}
		h.busy[name] = x
	}
	if h.maxPerHost == 0 || x.running < h.maxPerHost {
		x.running++
		return nil
	}
	turn = make(chan struct{})
	x.waiters = append(x.waiters, turn)
	h.waiting++
	return turn
}

// cancelWait removes a waiter from the queue. If the waiter has just been given a slot, it releases that slot.
func (h *hosts) cancelWait(name string, turn chan struct{}) {
	h.mu.Lock()
	x := h.busy[name]
	i := -1
	if x != nil {
		i = slices.Index(x.waiters, turn)
	}
	if i >= 0 {
		x.waiters = slices.Delete(x.waiters, i, i+1)
		h.waiting--
	}
	h.mu.Unlock()
	if i < 0 {
		h.release(name)
	}
}

// release frees a slot and passes it to the first waiter.
func (h *hosts) release(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := h.busy[name]
	if len(x.waiters) > 0 {
		close(x.waiters[0])
		x.waiters = x.waiters[1:]
		h.waiting--
		return
	}
	x.running--
	if x.running == 0 {
		delete(h.busy, name)
	}
}

// hostOf returns an endpoint's host and port in canonical form.
func hostOf(u *url.URL) string {
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	return net.JoinHostPort(strings.ToLower(u.Hostname()), port)
}

// LimitHosts sets the limit of concurrent requests to one host and port, as the URLs name them; 0 means unlimited. It must be called
// before the first request.
func (c *Client) LimitHosts(limit int) {
	c.hosts.mu.Lock()
	defer c.hosts.mu.Unlock()
	c.hosts.maxPerHost, c.extras.maxPerHost = limit, limit-limit/8
}

// Waiting returns how many requests are waiting for a slot.
func (c *Client) Waiting() int {
	c.hosts.mu.Lock()
	defer c.hosts.mu.Unlock()
	c.extras.mu.Lock()
	defer c.extras.mu.Unlock()
	return c.hosts.waiting + c.extras.waiting
}

// maxIdlePerHost returns how many idle connections are kept for one host. It equals the concurrency limit, because reconnecting for
// each request costs more than a briefly idle connection.
func (h *hosts) maxIdlePerHost() int { return cmp.Or(h.limit(), DefaultPerHost) }

// limit returns maxPerHost.
func (h *hosts) limit() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.maxPerHost
}
