// Package clockcheck finds out whether a node's clock is so wrong that the node refuses correctly signed requests. The
// node is then not ready. It keeps its replicas, and still serves the requests that it can authenticate.
//
// No node knows the true time, so a node only gives way to a peer that is ready, and whose clock differs from its own
// by about auth.clock_skew or more. It does so in two cases:
//
//  1. A majority of the cluster's nodes agrees with the peer, and the clients do not favor this node's clock.
//  2. This node refuses most timestamps of its clients, and the peer accepts most. This decides when there is no
//     majority, as with two nodes, and when the majority is wrong.
//
// So a single node stays ready, and so do nodes whose clocks are all wrong by the same amount. The clocks in Raft's
// messages would not suffice: a follower only gets its leader's, and a node without replicas gets none.
//
// Package node runs one Checker.
package clockcheck

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/observe/health"
)

// RequestTag marks a peer call that asks for the called node's clock.
//
//	request:  u8 = 241, in place of the version byte of package route
//	response: 0 Unix milliseconds i64, little endian | 8 ready u8 | 9 clientView u8
//
// Further bytes are ignored.
const RequestTag = 0xf1

const (
	responseBytes = 10
	// interval is the time between two requests to a peer. It is shorter than that of a load balancer's health checks.
	interval = time.Second
	// maxScore bounds Checker.score, so that a few requests outweigh any history. Half of it is a clear result.
	maxScore = 8
	// maxOffset bounds the offsets of clocks, so that their differences do not overflow.
	maxOffset = 100 * 365 * 24 * time.Hour
)

// Network is the part of peers.Network that a Checker uses.
type Network interface {
	IsResponsive(api.NodeID) bool
	StartControl(node api.NodeID, payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending
}

// Config is what a Checker needs.
type Config struct {
	Self        api.NodeID
	Network     Network
	Nodes       func() []*api.Node // the members of the cluster
	Ready       func() bool        // whether this node is ready for clients
	AllowedSkew time.Duration      // auth.clock_skew; with 0, the node's own clock never counts as wrong
	Now         func() time.Time   // the clock that checks signatures; time.Now if nil
	Clock       clock.Clock        // the node's clock; the Checker runs in real time, see clock.RealOf
	Logger      *slog.Logger
}

// Checker compares the node's clock with those of its peers and clients. It is safe for concurrent use.
type Checker struct {
	cfg     Config
	score   atomic.Int32            // accepted minus refused timestamps, within ±maxScore
	ready   atomic.Bool             // the result of Config.Ready in the latest round
	problem health.Condition[error] // nil unless the clock is wrong; written under mu

	mu       sync.Mutex
	readings map[api.NodeID]reading // of the peers whose latest request has succeeded
	asking   map[api.NodeID]bool    // a peer has at most one open request, so requests do not pile up on a slow link
}

// New returns a Checker.
func New(cfg Config) *Checker {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Checker{cfg: cfg, readings: map[api.NodeID]reading{}, asking: map[api.NodeID]bool{}}
}

// Problem returns an error while the node's clock is wrong and another node can serve its clients.
func (c *Checker) Problem() error { return c.problem.Get() }

// Wrong implements auth.ClockCheck.
func (c *Checker) Wrong() bool { return c.Problem() != nil }

// ObserveTimestamp implements auth.ClockCheck. On a healthy node it writes nothing. Concurrent calls may count as one.
func (c *Checker) ObserveTimestamp(accepted bool) {
	switch score := c.score.Load(); {
	case accepted && score < maxScore:
		c.score.CompareAndSwap(score, score+1)
	case !accepted && score > -maxScore:
		c.score.CompareAndSwap(score, score-1)
	}
}

func (c *Checker) clients() clientView {
	switch score := c.score.Load(); {
	case score >= maxScore/2:
		return clientsAgree
	case score <= -maxScore/2:
		return clientsDisagree
	}
	return clientsUnknown
}

// wall returns the time without its monotonic reading, so that differences include the jumps of the clock.
func (c *Checker) wall() time.Time { return c.cfg.Now().Round(0) }

// Serve answers a call with RequestTag.
func (c *Checker) Serve(reply func([]byte, error) bool) api.Pending {
	var ready byte
	if c.ready.Load() && !c.Wrong() {
		ready = 1
	}
	response := binary.LittleEndian.AppendUint64(nil, uint64(c.wall().UnixMilli()))
	reply(append(response, ready, byte(c.clients())), nil)
	return api.Answered{}
}

// Run compares the clocks until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	realTime := clock.RealOf(c.cfg.Clock)
	origin := c.wall().Add(-realTime.Mono()) // changes only when the wall clock jumps
	for clock.Sleep(ctx, realTime, clock.Align(realTime, interval)) == nil {
		c.ready.Store(c.cfg.Ready())
		if c.cfg.AllowedSkew == 0 {
			continue
		}
		if now := c.wall().Add(-realTime.Mono()); now.Sub(origin).Abs() > c.cfg.AllowedSkew/2 {
			origin = now
			c.score.Store(0) // earlier clients say nothing about the new time
		}
		for _, peer := range c.cfg.Nodes() {
			c.maybeAsk(peer.ID)
		}
		c.decide()
	}
}

// maybeAsk requests the clock of a peer, unless the peer is down or has not answered the previous request yet.
func (c *Checker) maybeAsk(id api.NodeID) {
	up := id != c.cfg.Self && c.cfg.Network.IsResponsive(id)
	c.mu.Lock()
	if !up {
		delete(c.readings, id)
	}
	if !up || c.asking[id] {
		c.mu.Unlock()
		return
	}
	c.asking[id] = true
	c.mu.Unlock()
	sent := c.wall()
	c.cfg.Network.StartControl(id, []byte{RequestTag}, time.Time{}, func(response []byte, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.asking, id)
		delete(c.readings, id)
		if err == nil && len(response) >= responseBytes {
			c.readings[id] = decodeReading(id, response, sent, c.wall())
		}
		if len(c.asking) == 0 {
			c.decideLocked()
		}
	}, nil)
}

// decodeReading decodes a response. received is before sent if this node's clock was set back meanwhile.
func decodeReading(id api.NodeID, response []byte, sent, received time.Time) reading {
	remote := time.UnixMilli(int64(binary.LittleEndian.Uint64(response)))
	offset := func(local time.Time) time.Duration { return min(max(remote.Sub(local), -maxOffset), maxOffset) }
	a, b := offset(sent), offset(received)
	return reading{node: id, lo: min(a, b), hi: max(a, b), ready: response[8] == 1, clients: clientView(response[9])}
}

func (c *Checker) decide() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.decideLocked()
}

func (c *Checker) decideLocked() {
	nodes := c.cfg.Nodes()
	var peers []reading
	for _, peer := range nodes {
		if r, ok := c.readings[peer.ID]; ok {
			peers = append(peers, r)
		}
	}
	err := judge(c.clients(), peers, len(nodes), c.cfg.AllowedSkew)
	switch {
	case err != nil && !c.Wrong():
		c.cfg.Logger.Warn("this node is not ready for clients; correct its clock", "error", err)
	case err == nil && c.Wrong():
		c.cfg.Logger.Info("this node's clock no longer keeps it from being ready")
	}
	c.problem.Set(err)
}
