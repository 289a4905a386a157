package link_test

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/test/support/memnet"
)

const roundTrip = 20 * time.Millisecond

// network simulates the network between two sites.
type network struct {
	memnet.Network
	t *testing.T

	mu    sync.Mutex
	wires []*wire
	holes map[string]bool // addresses whose traffic is dropped in both directions
}

// wire is a simulated connection.
type wire struct {
	addr  string
	held  atomic.Int64 // extra delay for data written now, as after a lost packet
	bytes atomic.Int64 // sent to the dialled node
}

func wait(d time.Duration) { <-time.After(d) }

func (n *network) drops(addr string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.holes[addr]
}

func (n *network) partition(addr string, partitioned bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.holes[addr] = partitioned
}

func (n *network) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if n.drops(addr) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	far, err := n.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	w := &wire{addr: addr}
	n.mu.Lock()
	n.wires = append(n.wires, w)
	n.mu.Unlock()
	local, near := net.Pipe()
	n.carry(w, near, far, &w.bytes)
	n.carry(w, far, near, new(atomic.Int64))
	return local, nil
}

func (n *network) carry(w *wire, from, to net.Conn, count *atomic.Int64) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 1<<10)
	go func() {
		defer close(packets)
		for buffer := make([]byte, 32<<10); ; {
			size, err := from.Read(buffer)
			if err != nil {
				return
			}
			count.Add(int64(size))
			packets <- packet{append([]byte(nil), buffer[:size]...), time.Now().Add(roundTrip/2 + time.Duration(w.held.Load()))}
		}
	}()
	go func() {
		lost := false
		for p := range packets {
			wait(time.Until(p.due))
			lost = lost || n.drops(w.addr)
			if !lost {
				_, _ = to.Write(p.data) // if this fails, the other direction ends
			}
		}
		if !lost {
			to.Close()
		}
	}()
}

// carriers returns the wires that carry at least the given number of bytes while do runs.
func (n *network) carriers(least int64, do func()) (list []*wire) {
	n.mu.Lock()
	wires := n.wires
	n.mu.Unlock()
	for _, w := range wires {
		w.bytes.Store(0)
	}
	do()
	for _, w := range wires {
		if w.bytes.Load() >= least {
			list = append(list, w)
		}
	}
	return list
}

// node is one end of the link. It answers each call with the call's payload.
type node struct {
	*link.Link
	addr      string
	unhealthy atomic.Bool

	mu  sync.Mutex
	got [][]byte
}

func (n *network) node(addr string, rate int, pair link.Pair) *node {
	listener, err := n.Listen(addr)
	require.NoError(n.t, err)
	o := &node{addr: addr}
	o.Link = link.New(link.Config{Listener: listener, Dial: n.dial, Rate: rate,
		Healthy: func() bool { return !o.unhealthy.Load() }, Logger: slog.New(slog.DiscardHandler)})
	for _, s := range []link.Service{link.Replication, link.Requests, link.Joins} {
		o.Handle(s, o.echo)
	}
	o.Serve()
	o.SetPair(pair)
	n.t.Cleanup(o.Close)
	return o
}

func (o *node) echo(payload []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
	o.mu.Lock()
	o.got = append(o.got, payload)
	o.mu.Unlock()
	reply(payload[:min(len(payload), 8)], nil)
	return api.Answered{}
}

func (o *node) takeReceived() (got [][]byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	got, o.got = o.got, nil
	return got
}

func (o *node) call(ctx context.Context, s link.Service, payload []byte) ([]byte, error) {
	return api.Await(ctx, func(done func([]byte, error)) api.Pending { return o.Start(s, payload, time.Time{}, done, nil) })
}

// replicate sends a replication request, and returns a channel for its outcome.
func (o *node) replicate(mode api.LinkMode, batches []byte) <-chan error {
	outcome := make(chan error, 1)
	o.Replicate(mode, batches, func(_ []byte, err error) { outcome <- err })
	return outcome
}

func north(addrs ...string) link.Pair {
	return link.Pair{Secret: "ours", Self: 1, Other: 2, Addrs: addrs}
}
func south() link.Pair { return link.Pair{Secret: "ours", Self: 2, Other: 1} }

func inNetwork(t *testing.T, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { wait(time.Minute) }) // let the data in flight drain
		test(t, &network{t: t, holes: map[string]bool{}})
	})
}

// pair starts a node that calls another node, and waits for all their connections.
func (n *network) pair(rate int) (a, b *node) {
	b = n.node("b", 0, south())
	a = n.node("a", rate, north("b"))
	wait(time.Second)
	require.True(n.t, a.Up())
	return a, b
}

func elapsed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
