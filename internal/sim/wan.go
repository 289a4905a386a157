package sim

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/inbound"
)

// wan is the link between the two sites. A node is connected to one node of the other site. The link delivers in order unless a
// fault is active.
type wan struct {
	w          *world
	rng        stream
	base       time.Duration // shortest latency of this seed
	jitter     time.Duration
	directions map[*site]*linkDirection // by the sending site

	compared bool // the sites have accepted each other's history since they were linked, or since the last reset
	resets   int  // see reset

	// The effects of the currently active faults.
	loss, duplicate int // percent
	reorder         bool
	extra           time.Duration // maximum additional latency
	stalled         time.Duration // nothing arrives before this time, but nothing is lost
	paused          bool          // an operator has paused replication
}

// linkDirection is one direction of the link.
type linkDirection struct {
	cuts        int           // number of active faults that cut it
	last        time.Duration // arrival time of the newest message
	lastContact time.Duration // when the sending site last got a response

	wasDown time.Duration // when the sending site last found the link down
}

const (
	// wanTimeout is how long a node waits for the other site's response.
	wanTimeout = 3 * time.Second
	// wanHeartbeat is the interval of the heartbeats between the sites. After wanSilence without a response the link counts as down.
	wanHeartbeat, wanSilence = 250 * time.Millisecond, 1500 * time.Millisecond
)

func newWAN(w *world) *wan {
	l := &wan{w: w, rng: newStream(w.cfg.Seed, "link"), directions: map[*site]*linkDirection{}}
	l.base = pick(l.rng, []time.Duration{500 * time.Microsecond, 10 * time.Millisecond, 40 * time.Millisecond})
	l.jitter = l.base * time.Duration(1+l.rng.IntN(4)) / 4
	for _, s := range w.sites {
		l.directions[s] = &linkDirection{}
	}
	return l
}

// heartbeat periodically records whether the sites can reach each other.
func (l *wan) heartbeat() {
	for _, s := range l.w.sites {
		if !l.up(s) {
			l.directions[s].wasDown = l.w.now
		}
		if s.paired() && l.directions[s].cuts+l.directions[s.other].cuts == 0 && l.stalled <= l.w.now && slices.ContainsFunc(s.other.nodes, (*node).running) {
			l.directions[s].lastContact = l.w.now
		}
	}
	l.w.after(wanHeartbeat, l.heartbeat)
}

// paired reports whether the metadata of both sites has the link, and neither site knows that it went back in time.
func (s *site) paired() bool {
	here, peer := s.metadata.table().Sites(), s.other.metadata.table().Sites()
	return here.Other.Cluster == s.other.cluster && peer.Other.Cluster == s.cluster && !here.WentBack() && !peer.WentBack()
}

// reset cancels the delayed duplicates between the sites and requires a new comparison of histories, because a site was restored or
// replaced.
func (l *wan) reset() {
	l.compared = false
	l.resets++
}

func (n *node) running() bool { return n.serves() && !n.paused }

// up reports whether the site has recently had contact with the other site.
func (l *wan) up(at *site) bool { return l.w.now-l.directions[at].lastContact < wanSilence }

// down returns how long the link has been down for the site, or 0 if it is up.
func (l *wan) down(at *site) time.Duration {
	return max(0, l.w.now-l.directions[at].lastContact-wanSilence)
}

// heal ends all faults of the link.
func (l *wan) heal() {
	for _, way := range l.directions {
		way.cuts = 0
	}
	l.loss, l.duplicate, l.reorder, l.extra, l.paused = 0, 0, false, 0, false
}

// send schedules the delivery of a message at the other site, or loses the message.
func (l *wan) send(from *site, deliver func()) {
	way := l.directions[from]
	at := max(l.w.now, l.stalled) + l.base + l.rng.skewedLow(0, l.jitter+l.extra)
	if lost := l.rng.chance(l.loss); lost || way.cuts > 0 {
		l.w.stats.hit("lost on the link")
		return
	}
	if !l.reorder {
		at = max(at, way.last+1)
	}
	way.last = max(way.last, at)
	l.w.eventQueue.push(at, func() {
		if way.cuts == 0 {
			deliver()
		}
	})
}

// peer returns the node of the other site to which this node is connected. As with the real link, the node chooses another peer if
// its peer cannot reach its own site's set 0.
func (n *node) peer() *node {
	if n.remotePeer == nil || !n.site.other.metadata.reachableFrom(n.remotePeer) {
		n.remotePeer = pick(n.w.pair.wan.rng, n.site.other.nodes)
	}
	return n.remotePeer
}

// callSite runs serve on a node of the other site. done is called once on this node, unless its process ends, and never before
// callSite returns.
func callSite[T any](n *node, serve func(at *node, reply func(T, error)), done func(T, error)) {
	var none T
	if !n.w.pair.wan.up(n.site) || !n.linkedTo(n.site.other) || n.knownTable().Sites().WentBack() {
		n.after(time.Millisecond, func() { done(none, api.ErrSiteDown) })
		return
	}
	n.connect(n.peer(), func(conn *connection, err error) {
		if err != nil {
			done(none, err)
			return
		}
		transmit(n, conn, serve, done)
	})
}

// transmit is callSite over a given connection.
func transmit[T any](n *node, conn *connection, serve func(at *node, reply func(T, error)), done func(T, error)) {
	l, at, inc, ended := n.w.pair.wan, conn.peer, n.incarnation, false
	var none T
	end := func(answer T, err error) {
		if !ended {
			ended = true
			done(answer, err)
		}
	}
	back := func(arrive func()) {
		l.send(at.site, func() {
			if n.incarnation == inc {
				n.exec(arrive)
			}
		})
	}
	l.send(n.site, func() {
		if !at.serves() || !at.linkedTo(n.site) || conn.incarnation != 0 && conn.incarnation != at.incarnation {
			back(func() {
				n.disconnect(conn)
				end(none, api.ErrSiteDown)
			})
			return
		}
		at.exec(func() { serve(at, func(answer T, err error) { back(func() { end(answer, err) }) }) })
	})
	n.after(wanTimeout, func() {
		if !ended && n.remotePeer == at {
			n.remotePeer = nil
		}
		end(none, api.ErrUnknownOutcome)
	})
}

// engineLink implements engine.Link for one replica.
type engineLink struct{ p *replica }

// Send implements engine.Link.
func (o engineLink) Send(_ api.LinkMode, batches []byte, done func([]byte, error)) {
	n, l := o.p.node, o.p.node.w.pair.wan
	end := func(acks []byte, err error) {
		if n.w.cfg.Verbose && err == nil {
			list, _ := command.ReadAcks(acks)
			n.w.trace.logf(n.w.now, "node %d set %d gets %+v", n.id, o.p.set, list)
		}
		if !o.p.removed {
			if err == nil {
				o.p.recordFullMirrors(batches, acks)
				n.w.sharing.observeAcks(o.p, batches, acks)
			}
			done(acks, err)
			o.p.drive()
		}
	}
	if l.paused {
		n.after(time.Millisecond, func() { end(nil, api.ErrSiteDown) })
		return
	}
	n.markChanged()
	n.w.stats.hit("shipments")
	n.w.trace.mix(13, uint64(n.w.now), uint64(n.id), hashBytes(batches))
	n.w.pair.logBatches(o.p, batches)
	restored := n.site.restored != nil
	n.w.oracle.checkReplicationLevel(o.p, batches)
	n.w.sharing.observeRequest(o.p, batches)
	callSite(n, func(at *node, reply func([]byte, error)) {
		if restored {
			n.w.pair.reportOverwrite(n.site, "a replication request")
		}
		at.handleReplication(batches, reply)
	}, end)
	if l.rng.chance(l.duplicate) {
		l.duplicateLater(n.site.other, batches)
	}
}

// duplicateLater delivers a replication request once more, up to seconds later.
func (l *wan) duplicateLater(to *site, batches []byte) {
	at, off, resets := pick(l.rng, to.nodes), l.w.offTime, l.resets
	if !l.compared {
		return
	}
	l.w.after(l.base+l.rng.skewedLow(0, pick(l.rng, []time.Duration{l.base, 5 * time.Second})), func() {
		if l.w.offTime == off && l.resets == resets && at.serves() && at.linkedTo(to.other) { // no request stays in flight for the days that the cluster was off
			l.w.stats.hit("late shipments")
			at.exec(func() { at.handleReplication(batches, func([]byte, error) {}) })
		}
	})
}

// handleReplication passes an incoming replication request to the sets, through package inbound.
func (n *node) handleReplication(batches []byte, done func([]byte, error)) {
	n.markChanged()
	inbound.Dispatch(n.knownTable(), batches, func(set api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
		n.router().call(set, req, wanTimeout, func(a answer) { n.exec(func() { done(a.result()) }) })
		return api.Answered{}
	}, done)
}

// router returns the client through which the node's process sends requests to sets.
func (n *node) router() *client {
	if n.client == nil || !n.client.alive() {
		n.client = n.newClient(sprint("router ", n.id, " ", n.incarnation))
	}
	return n.client
}

// Up implements engine.Link.
func (o engineLink) Up() bool {
	l := o.p.node.w.pair.wan
	return l.up(o.p.node.site) && !l.paused
}

// Standalone implements engine.Link.
func (o engineLink) Standalone() bool { return o.p.node.knownTable().Sites().Standalone }

// Fenced implements engine.Link.
func (o engineLink) Fenced(unit api.ShardID) bool {
	n := o.p.node
	fenced := n.fenced(unit)
	if l := n.w.pair.histories[unit.Queue()]; !fenced && l != nil && l.sides[n.site].Role == api.MirrorActive {
		l.served[n.site] = n.w.now
	}
	return fenced
}

// ModeOf implements engine.Link.
func (o engineLink) ModeOf(shard api.ShardID) api.SiteMode { return o.p.node.modeOf(shard) }

// ControlSource implements engine.Link.
func (o engineLink) ControlSource(shard api.ShardID, step api.MirrorStep, done func(*api.MirrorStatus)) {
	n := o.p.node
	unit := n.knownTable().UnitOf(shard)
	at, _ := layout.Find(n.knownTable(), unit.Shard)
	req := api.Request{Shard: unit.Shard, Call: &api.MirrorControl{Step: step, Topic: unit.Topic}}
	if step == api.MirrorDegrade {
		n.w.stats.hit("sources told to degrade")
	}
	n.after(time.Microsecond, func() {
		n.router().call(at.Set, req, wanTimeout, func(a answer) {
			n.exec(func() {
				if !o.p.removed {
					done(api.MirrorStatusIn(a.result()))
					o.p.drive()
				}
			})
		})
	})
}

// ReportRollback implements engine.Link.
func (o engineLink) ReportRollback(unit api.ShardID) {
	n := o.p.node
	other := n.knownTable().Sites().Other
	n.w.pair.checkWentBack(n.site, sprint("node ", n.id, " finds the mirror of ", unit, " ahead"))
	n.startSiteTask(func(ctx context.Context, c *siteTask) { _ = failover.MarkWentBack(ctx, c, other) }) // after a failure the next ack triggers this again
}

func (n *node) modeOf(shard api.ShardID) api.SiteMode {
	return n.knownTable().UnitOf(shard).Policy.Mode
}

// Backlogged implements engine.Link. The simulated link does not measure its queue.
func (engineLink) Backlogged(api.LinkMode) bool { return false }

// ReportRefusal implements engine.Link. Only the status of a real node shows refusals.
func (engineLink) ReportRefusal() {}
