package memnet

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Link describes one direction of a slow or broken link. The zero value is a perfect link.
type Link struct {
	Latency time.Duration
	// Rate is the bandwidth in bytes per second, which all connections on the link share. 0 means no limit.
	Rate int
	// Queue is the number of bytes that can wait for the bandwidth. While a bulk transfer keeps the queue full, the
	// packets of all other connections are late by Queue/Rate.
	Queue int
	// Drop loses all packets, without an error at either end. As in TCP, their bytes arrive when the fault ends.
	Drop bool
	// MaxPacket, unless it is 0, is Drop for larger writes, as with a wrong MTU. A connection stalls at the first one.
	MaxPacket int
	// Reject resets and refuses the connections that are opened in this direction, as a firewall does.
	Reject bool
	// Carried, unless it is nil, counts the bytes that enter the link.
	Carried *atomic.Int64
}

// Impair sends all packets from the first hosts to the second hosts through one link, until heal is called. A packet
// that several calls affect has the sum of their latencies, and waits for the longest of their queues.
func Impair(from, to []*Host, link Link) (heal func()) {
	f := &fault{Link: link, to: to}
	for _, h := range from {
		for _, c := range h.change(func() { h.faults = append(h.faults, f) }) {
			if link.Reject && c.dialed && f.affects(c.out.route) {
				c.out.change(func() {
					c.out.resetLocked()
					c.in.resetLocked()
				})
			}
		}
	}
	return func() {
		for _, h := range from {
			h.change(func() { h.faults = slices.DeleteFunc(h.faults, func(other *fault) bool { return other == f }) })
		}
	}
}

// AddJitter delays each packet to another host by a random time up to d. A connection keeps the order of its bytes.
func (h *Host) AddJitter(d time.Duration) {
	h.change(func() { h.faults = append(h.faults, &fault{jitter: d}) })
}

// fault is a Link in use.
type fault struct {
	Link
	to     []*Host
	jitter time.Duration // if it is set, the fault affects the packets to all hosts

	mu        sync.Mutex
	busyUntil time.Time // when the last packet leaves the queue
}

func (f *fault) affects(r route) bool {
	return r.from != r.to && (slices.Contains(f.to, r.to) || (f.jitter > 0 && r.to != nil))
}

func (f *fault) timeFor(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(f.Rate)
}

// route is a direction between two hosts. Either may be nil.
type route struct{ from, to *Host }

// path returns the faults that the route has now.
func (r route) path() (p path) {
	silences := 0
	r.to.locked(func() { silences += r.to.silences })
	r.from.locked(func() {
		silences += r.from.silences
		for _, f := range r.from.faults {
			if f.affects(r) {
				p = append(p, f)
			}
		}
	})
	if silences > 0 && r.from != r.to {
		p = append(p, &fault{Drop: true})
	}
	return p
}

func (r route) refuses() (refused bool) {
	r.from.locked(func() { refused = r.from.killed })
	r.to.locked(func() { refused = refused || r.to.killed })
	return refused || slices.ContainsFunc(r.path(), func(f *fault) bool { return f.Reject })
}

// connectTimeout is the time after which Linux gives up a connection attempt that gets no answer.
const connectTimeout = 127 * time.Second

// handshake waits until a packet has made a round trip.
func (r route) handshake(ctx context.Context) error {
	for deadline := time.Now().Add(connectTimeout); ; {
		var fromChanged, toChanged chan struct{}
		r.from.locked(func() { fromChanged = r.from.changed })
		r.to.locked(func() { toChanged = r.to.changed })
		roundTrip := append(r.path(), route{r.to, r.from}.path()...)
		if len(roundTrip) == 0 {
			return nil
		}
		end, result := deadline, error(syscall.ETIMEDOUT)
		if roundTrip.passes(0) {
			_, end = roundTrip.send(time.Now(), 0)
			result, fromChanged, toChanged = nil, nil, nil
		}
		select {
		case <-time.After(time.Until(end)):
			return result
		case <-ctx.Done():
			return ctx.Err()
		case <-fromChanged:
		case <-toChanged:
		}
	}
}

// path lists the faults that a packet passes.
type path []*fault

func (p path) passes(size int) bool {
	return !slices.ContainsFunc(p, func(f *fault) bool { return f.Drop || (f.MaxPacket > 0 && size > f.MaxPacket) })
}

func (p path) queueBytes() (sum int) {
	for _, f := range p {
		sum += f.Queue
	}
	return sum
}

// packetSize returns how many of the waiting bytes go into the next packet. Each packet costs a timer, so it fills
// 5 ms of a fast link.
func (p path) packetSize(size int) int {
	const ethernetPayload, packetsPerSecond = 1460, 200
	for _, f := range p {
		if f.Rate > 0 {
			size = min(size, max(ethernetPayload, f.Rate/packetsPerSecond))
		}
	}
	return size
}

// send reserves bandwidth for a packet. It returns when the packet has found room in all queues, and when it arrives.
func (p path) send(now time.Time, size int) (queued, due time.Time) {
	queued, due = now, now
	var latency time.Duration
	for _, f := range p {
		latency += f.Latency + rand.N(f.jitter+1)
		if f.Carried != nil {
			f.Carried.Add(int64(size))
		}
		if f.Rate > 0 {
			f.mu.Lock()
			f.busyUntil = later(f.busyUntil, now).Add(f.timeFor(size))
			queued, due = later(queued, f.busyUntil.Add(-f.timeFor(f.Queue))), later(due, f.busyUntil)
			f.mu.Unlock()
		}
	}
	return queued, due.Add(latency)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
