package transport

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/raft/transport/stall"
)

// A peer is stalled if it answers on the control connection while its bulk or call connection delivers nothing; package stall decides
// that. The transport then behaves as if the link were cut: it drops all messages for the peer, and SilentFor grows. So the mechanisms for
// a cut link apply. A leader without a majority steps down and gets no votes, and requests go through a third node.
//
// A peer is also stalled while its round trip stays above stallDetectionTime. Pings overlap, so its pongs arrive as
// regularly as those of a healthy peer, but requests expire on their way to it.

// activity collects the stall.Activity of a link. The reader and the writer set the flags, and each check clears them.
type activity struct{ sent, received, echoed atomic.Bool }

func (a *activity) take() stall.Activity {
	return stall.Activity{Sent: a.sent.Swap(false), Received: a.received.Swap(false), Echoed: a.echoed.Swap(false)}
}

// padding is the payload of probes. It is never modified.
var padding [stall.ProbeBytes]byte

// Stalled reports whether a peer answers pings, but larger data does not get through.
func (t *Transport) Stalled(id api.NodeID) bool {
	p := (*t.links.Load())[id]
	return p != nil && p.stalled() && t.controlSilence(p) < t.cfg.IdleTimeout/4 && !t.answersLate(p)
}

// answersLate reports whether the peer's pongs are more than stallDetectionTime behind. It counts pings instead of
// reading a clock, so that a pause of this process does not count.
func (t *Transport) answersLate(p *peer) bool {
	return time.Duration(p.link[control].pings.Load())*t.cfg.PingInterval > stallDetectionTime
}

func (p *peer) stalled() bool { return p.stalledSince.Load() != 0 }

// controlSilence returns the time since the peer last answered on the control connection.
func (t *Transport) controlSilence(p *peer) time.Duration {
	return time.Since(t.started) - time.Duration(p.link[control].lastReply.Load())
}

// saturatedSlowdown multiplies the time between checks of a saturated link. Such a link drops packets, so a connection
// can be silent for several of TCP's retransmission timeouts. It also has little room for probes.
const saturatedSlowdown = 4

// watchStalls checks the bulk, call and control-call connections to a peer until ctx ends.
func (t *Transport) watchStalls(ctx context.Context, id api.NodeID, p *peer) {
	ticks := clock.NewAlignedTicker(t.cfg.Clock, clock.WakeInterval)
	defer ticks.Stop()
	bulkData, calls := stall.Detector{Periodic: true}, stall.Detector{}
	var controlCalls stall.Detector
	lateChecks := 0 // at which the peer has answered late, since it last kept up
	for tick := 0; ; tick++ {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		if !t.answersLate(p) {
			lateChecks = 0
		}
		if t.controlSilence(p) < 2*t.cfg.PingInterval {
			if tick%saturatedSlowdown != 0 && (p.inbound.active() || p.link[bulk].saturation.active()) {
				continue
			}
			if t.answersLate(p) {
				lateChecks++
			}
			p.link[bulk].checkStall(&bulkData)
			p.link[call].checkStall(&calls)
			p.link[controlCall].dropIfStalled(&controlCalls)
		} else {
			bulkData.Interrupt()
			calls.Interrupt()
			controlCalls.Interrupt()
		}
		t.setStalled(id, p, bulkData.Stalled() || calls.Stalled() || lateChecks >= stall.Checks)
	}
}

func (l *link) checkStall(d *stall.Detector) {
	switch d.Check(l.activity.take()) {
	case stall.Wait:
	case stall.Ping:
		l.queue.pushAlways(item{typ: typeEcho})
	case stall.Probe:
		l.queue.pushAlways(item{typ: typeEcho, payload: padding[:]})
	case stall.Redial:
		l.drop()
	}
}

// stallDetectionTime is about how long a connection has been stalled when that is detected.
const stallDetectionTime = stall.Checks * clock.WakeInterval

func (t *Transport) setStalled(id api.NodeID, p *peer, stalled bool) {
	switch {
	case stalled == p.stalled():
	case stalled:
		p.stalledSince.Store(int64(max(time.Since(t.started)-stallDetectionTime, 1)))
		if t.answersLate(p) {
			t.log.Warn("the peer answers too late, so it counts as unreachable; check the latency of the network",
				"peer", uint64(id), "limit", stallDetectionTime)
			return
		}
		t.log.Warn("the peer answers pings, but larger packets do not get through, so it counts as unreachable; "+
			"check the MTU of both nodes and of the network between them", "peer", uint64(id))
	default:
		p.stalledSince.Store(0)
		t.log.Info("larger packets reach the peer again", "peer", uint64(id))
	}
}

// progressReporter returns a function for the reader of an accepted connection to call whenever bytes arrive. It answers with an empty
// pong at most every interval, because the peer's ping may be far behind in a long queue of data.
func progressReporter(replies *queue, interval time.Duration) func(now time.Time) {
	var last time.Time
	return func(now time.Time) {
		if now.Sub(last) >= interval {
			last = now
			replies.push(item{typ: typePong}, 0)
		}
	}
}

// echo returns an echo frame. The peer sends no further one until it has this one back, so it must not be dropped.
func (s *server) echo(payload []byte) {
	s.queue.pushUnbounded(item{typ: typeEcho, payload: payload}, len(payload))
	s.queue.waitForRoom()
}
