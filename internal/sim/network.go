package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// network delivers messages between nodes and clients. A directed link delivers in order, like a TCP connection, unless the fault
// "reorder" is active. Messages are not copied, because neither raft nor package set modifies a message that it has sent or
// received.
type network struct {
	w      *world
	rng    stream
	links  map[nodePair]*link
	base   time.Duration // shortest latency of this seed
	jitter time.Duration

	// The effects of the currently active faults.
	loss, duplicate int // percent
	reorder         bool
	stall           stall
	sizeLimit       sizeLimit
	extra           time.Duration // maximum additional latency

	sent, dropped uint64
}

type nodePair struct{ from, to api.NodeID }

type link struct {
	cuts     int // number of active faults that cut the link
	cutSince time.Duration
	last     time.Duration // arrival time of the newest message
}

func newNetwork(w *world) *network {
	n := &network{w: w, rng: newStream(w.cfg.Seed, "net"), links: map[nodePair]*link{}}
	knobs := newStream(w.cfg.Seed, "net knobs")
	n.base = pick(knobs, []time.Duration{50 * time.Microsecond, 300 * time.Microsecond, 2 * time.Millisecond})
	n.jitter = n.base * time.Duration(1+knobs.IntN(10))
	return n
}

func (n *network) link(from, to api.NodeID) *link {
	l := n.links[nodePair{from, to}]
	if l == nil {
		l = &link{}
		n.links[nodePair{from, to}] = l
	}
	return l
}

func (n *network) cut(from, to api.NodeID) {
	l := n.link(from, to)
	l.cuts++
	if l.cuts == 1 {
		l.cutSince = n.w.now
	}
}

func (n *network) heal(from, to api.NodeID) { n.link(from, to).cuts = max(n.link(from, to).cuts-1, 0) }

// silence returns how long a link between two nodes has been cut or stalled in either direction, or 0. That is how long a node that pings
// constantly has had no answer.
func (n *network) silence(from, to api.NodeID) (longest time.Duration) {
	if n.stall.affects(from, to, n.w.now) {
		longest = n.w.now - n.stall.since
	}
	for _, l := range []*link{n.link(from, to), n.link(to, from)} {
		if l.cuts > 0 {
			longest = max(longest, n.w.now-l.cutSince)
		}
	}
	return longest
}

// healAll ends all network faults.
func (n *network) healAll() {
	for _, l := range n.links {
		l.cuts = 0
	}
	n.endGlobalFaults()
}

// endGlobalFaults ends the faults that lose, repeat or delay some of the messages. Cut links stay cut.
func (n *network) endGlobalFaults() {
	n.loss, n.duplicate, n.reorder, n.extra, n.sizeLimit = 0, 0, false, 0, sizeLimit{}
}

func (n *network) latency() time.Duration {
	d := n.base + n.rng.skewedLow(0, n.jitter)
	if n.extra > 0 {
		d += n.rng.skewedLow(0, n.extra)
	}
	return d
}

// send schedules the delivery of a message over a link, or loses the message. It may duplicate the message only if mayDouble is set,
// because a client's connection never duplicates a request.
func (n *network) send(from, to api.NodeID, mayDouble bool, deliver func()) {
	n.sent++
	l := n.link(from, to)
	// The random numbers are always drawn, so that a cut link does not shift later draws.
	at, lost, again := n.w.now+n.latency(), n.rng.IntN(100), n.rng.IntN(100)
	if l.cuts > 0 || lost < n.loss {
		n.dropped++
		if l.cuts > 0 {
			n.w.stats.hit("cut messages")
		} else {
			n.w.stats.hit("lost messages")
		}
		return
	}
	if n.stall.affects(from, to, n.w.now) {
		at += n.stall.until - n.w.now
	}
	if n.reorder {
		if at < l.last {
			n.w.stats.hit("reordered messages")
		}
	} else {
		at = max(at, l.last+1)
	}
	l.last = max(l.last, at)
	arrive := func() {
		if l.cuts > 0 {
			n.dropped++ // cutting a link also loses the messages in flight
			return
		}
		deliver()
	}
	n.w.eventQueue.push(at, arrive)
	if mayDouble && again < n.duplicate {
		n.w.stats.hit("duplicated messages")
		n.w.eventQueue.push(at+n.latency(), arrive)
	}
}

// sendEnvelope sends a replica's message to another node. A node ignores messages from a different cluster.
func (n *network) sendEnvelope(from *replica, e set.Envelope) {
	n.w.oracle.checkSent(from, &e)
	if e.Raft != nil && !from.node.participated {
		from.node.participated = true
		from.node.joinCount++
	}
	cluster := from.node.dir.Identity().ID
	to := n.w.node(e.To)
	if to == nil {
		return
	}
	id, source := from.set, from.node.id
	if n.sizeLimit.loses(source, e.To, &e.Message) {
		n.w.stats.hit("messages lost by size")
		return
	}
	n.send(source, e.To, true, func() {
		to.exec(func() {
			if to.serves() && to.dir.Identity().ID == cluster {
				to.receive(id, source, e.Message)
			}
		})
	})
}

// mixMessage adds a message to the trace's hash.
func mixMessage(t *tracer, m *set.Message) {
	t.mix(uint64(m.Time), uint64(m.Wall))
	if r := m.Raft; r != nil {
		t.mix(uint64(r.GetType()), r.GetTerm(), r.GetIndex(), r.GetLogTerm(), r.GetCommit(), uint64(len(r.GetEntries())))
		if es := r.GetEntries(); len(es) > 0 {
			t.mix(hashBytes(es[len(es)-1].GetData()))
		}
	}
	if a := m.Request; a != nil {
		t.mix(a.ID, uint64(a.Kind), a.Lo, a.Hi, a.Index, a.Offset, uint64(len(a.Refs)))
	}
	if a := m.Response; a != nil {
		t.mix(a.ID, uint64(a.Verdict), a.Index, uint64(len(a.Entries)), uint64(len(a.Messages)), hashBytes(a.Data))
	}
	if d := m.Digest; d != nil {
		t.mix(d.Index, d.Sum)
	}
}

func describe(m *set.Message) string {
	switch {
	case m.Request != nil:
		return "ask " + sprint(m.Request.Kind, m.Request.Lo, m.Request.Hi, m.Request.Index, m.Request.Offset, m.Request.Name, len(m.Request.Refs))
	case m.Response != nil:
		return "answer " + sprint(m.Response.Kind, m.Response.Verdict, len(m.Response.Entries), len(m.Response.Messages), len(m.Response.Data))
	case m.Digest != nil:
		return "digest " + sprint(m.Digest.Index, m.Digest.Sum)
	case m.Raft == nil:
		return "time only"
	}
	r := m.Raft
	s := r.GetType().String() + " term " + sprint(r.GetTerm()) + " index " + sprint(r.GetIndex())
	if r.GetType() == raftpb.MsgApp {
		s += " entries " + sprint(len(r.GetEntries())) + " commit " + sprint(r.GetCommit())
	}
	if r.GetReject() {
		s += " rejected"
	}
	return s
}
