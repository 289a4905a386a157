package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/set"
	stalls "github.com/opencmq/cmq/internal/raft/transport/stall"
)

// maxLeadWithWrongMTU is how long a node that can exchange no large packet may still lead.
const maxLeadWithWrongMTU = 5 * time.Second

// bulkConnection models the connection that carries entries and fetched data over one directed link, while the fault "mtu" affects that
// link. As in TCP, a lost packet blocks everything behind it. The transport's real detector watches the connection.
type bulkConnection struct {
	from, to    *node
	incarnation int // of from, whose process owns the detector
	maxPacket   int // 0 once the fault has ended
	blocked     bool
	detector    stalls.Detector
	activity    stalls.Activity
	awaitsEcho  bool
	stalledAt   time.Duration
}

// wrongMTU makes the links of one node lose large packets: all its links, or the link to one other node.
func (f *fault) wrongMTU() {
	n, only, all := f.leader(), f.node(), f.rng.chance(70)
	maxPacket, d := pick(f.rng, []int{100, 400, 1400}), f.rng.between(2*time.Second, 9*time.Second)
	var conns []*bulkConnection
	for _, other := range f.site.nodes {
		if other != n && (all || other == only) {
			conns = append(conns, &bulkConnection{from: n, to: other}, &bulkConnection{from: other, to: n})
		}
	}
	f.logf("%d connections of node %d lose packets above %d bytes for %v", len(conns), n.id, maxPacket, d)
	for _, c := range conns {
		c.maxPacket, c.incarnation, c.detector.Periodic = maxPacket, c.from.incarnation, true
		f.w.net.link(c.from.id, c.to.id).bulk = c
	}
	f.watchStalls(n, conns, f.w.now+d, 0)
}

// watchStalls runs the detectors until the fault has ended and they have noticed that. detectable is for how long all other nodes have
// answered the pings of the faulty node n without interruption.
func (f *fault) watchStalls(n *node, conns []*bulkConnection, end, detectable time.Duration) {
	w, stalled, answered := f.w, false, 0
	for _, c := range conns {
		if w.now >= end {
			c.maxPacket, c.blocked = 0, false
		}
		if c.check() {
			answered++
		}
		stalled = stalled || c.detector.Stalled()
	}
	if w.phase != loading || w.now >= end && !stalled {
		for _, c := range conns {
			w.net.link(c.from.id, c.to.id).bulk = nil
		}
		return
	}
	detectable += clock.WakeInterval
	if w.now >= end || answered < 2*(len(f.site.nodes)-1) {
		detectable = 0
	}
	if !n.reachesMajority() {
		n.quorumLost()
	}
	for _, p := range n.replicas {
		if detectable >= maxLeadWithWrongMTU && p.r.Leading() && len(p.r.Report(n.now()).Voters) > 1 {
			w.violation("wrong MTU", "node %d leads set %d, although it has lost all large packets for %v", n.id, p.set, detectable)
		}
	}
	w.after(clock.WakeInterval, func() { f.watchStalls(n, conns, end, detectable) })
}

// reachesMajority reports whether fewer than half of the site's nodes are stalled for this node.
func (n *node) reachesMajority() bool {
	stalled := 0
	for _, other := range n.site.nodes {
		if n.w.net.link(n.id, other.id).bulk.stalled() {
			stalled++
		}
	}
	return 2*stalled < len(n.site.nodes)
}

// check does what the transport does every 200 ms, and reports whether the peer answers pings.
func (c *bulkConnection) check() (answers bool) {
	w := c.from.w
	if c.incarnation != c.from.incarnation {
		c.incarnation, c.detector = c.from.incarnation, stalls.Detector{Periodic: true}
		c.redial()
		return false
	}
	if !c.from.running() || !c.to.running() || w.net.link(c.from.id, c.to.id).cuts+w.net.link(c.to.id, c.from.id).cuts > 0 {
		c.detector.Interrupt()
		return false
	}
	activity, wasStalled := c.activity, c.detector.Stalled()
	c.activity = stalls.Activity{}
	if c.awaitsEcho && !c.blocked {
		c.awaitsEcho, activity.Received, activity.Echoed = false, true, true
	}
	switch c.detector.Check(activity) {
	case stalls.Wait:
	case stalls.Ping:
		c.awaitsEcho = true
	case stalls.Probe:
		c.awaitsEcho = true
		c.write(stalls.ProbeBytes)
	case stalls.Redial:
		c.redial()
	}
	if c.detector.Stalled() && !wasStalled {
		w.stats.hit("connections blocked by a large packet")
		c.stalledAt = w.now - stalls.Checks*clock.WakeInterval
	}
	if c.detector.Stalled() {
		c.from.peerSilent(c.to.id)
	}
	return true
}

// redial opens a new connection, which begins with a handshake and a probe.
func (c *bulkConnection) redial() {
	c.blocked, c.awaitsEcho, c.activity.Received = false, true, true
	c.write(stalls.ProbeBytes)
}

func (c *bulkConnection) write(bytes int) {
	c.blocked = c.blocked || c.maxPacket > 0 && bytes > c.maxPacket
}

// stalled reports whether the sender treats the link as cut. c may be nil.
func (c *bulkConnection) stalled() bool { return c != nil && c.detector.Stalled() }

// loses reports whether a replica's message is lost. c may be nil.
func (c *bulkConnection) loses(m *set.Message) bool {
	kind := m.Raft.GetType()
	if c == nil || c.stalled() || m.Response == nil && kind != raftpb.MsgApp && kind != raftpb.MsgSnap {
		return c.stalled()
	}
	bytes := 0
	for _, e := range m.Raft.GetEntries() {
		bytes += len(e.GetData())
	}
	if m.Response != nil {
		bytes += len(m.Response.Data) + 100*(len(m.Response.Entries)+len(m.Response.Messages))
	}
	c.activity.Sent = true
	c.write(bytes)
	return c.blocked
}
