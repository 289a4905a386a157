package transport

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/expiry"
)

// On a call connection the acceptor sends a reading of its clock with the welcome and with every pong. The dialler uses the readings
// to convert the expiry time of each request to the acceptor's clock.

// stampClock converts between instants of the node's clock and the stamps that its peers see.
type stampClock struct {
	clock  clock.Clock
	origin time.Time
}

func newStampClock(c clock.Clock) stampClock {
	c = clock.OrReal(c)
	return stampClock{c, clock.Instant(c)}
}

// reading returns the encoded reading for a connection of the given kind, or nil if that kind carries none.
func (s stampClock) reading(k kind) []byte {
	if !k.carriesCalls() {
		return nil
	}
	return expiry.StampOf(clock.Instant(s.clock), s.origin).Append(nil)
}

// observe passes a peer's reading, if there is one, to the estimate of its clock.
func (s stampClock) observe(peer *expiry.PeerClock, reading []byte) {
	if stamp, ok := expiry.ParseStamp(reading); ok {
		peer.Observe(stamp, clock.Instant(s.clock))
	}
}

// Exited reports whether the peer's process has ended: its address has refused the latest attempt to open a call connection.
func (t *Transport) Exited(id api.NodeID) bool {
	p := (*t.links.Load())[id]
	return p != nil && p.link[call].refused.Load()
}

// prepareForCalls sets up a call connection after its handshake. When the connection is closed, or this process ends, the operating
// system is to drop the unsent data. It would otherwise keep retransmitting requests for which nobody waits.
func (l *link) prepareForCalls(w *wire) {
	l.t.stamps.observe(&w.peerClock, w.reading)
	if tcp, ok := w.socket.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0) // the requests still expire if this fails
	}
}

// dropIfGivenUp forgets a call that was given up before the writer took it, and reports whether it did. Such a call
// would waste the link.
func (p *pendingCall) dropIfGivenUp() bool {
	if !p.cancelled.Load() {
		return false
	}
	p.l.removeCall(p.id)
	return true
}
