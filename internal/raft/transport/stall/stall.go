// Package stall decides whether a connection has stopped delivering data although its peer answers on another connection. The usual
// cause is a wrong MTU: small packets arrive, and the first large packet blocks its TCP connection for ever.
//
// The package has no goroutines, clocks or connections. The transport runs a Detector for a connection.
package stall

// Time is counted in checks. The caller checks every 200 ms, but only while the peer answers on its control connection. So a pause of
// either process, or a link that is cut altogether, never counts as a stall.
const (
	// Checks (1.4 s) is the silence that makes a stall. It allows TCP two retransmissions of a packet. Any byte from the peer
	// restarts the count, and a peer reports its progress while it reads, so a slow connection with a long queue is not stalled.
	Checks = 7
	// redialChecks (3 s) is how long each new connection to a stalled peer has for its first probe.
	redialChecks = 15
	// probeChecks (2 s) is the interval of probes. It bounds how long a wrong MTU stays unnoticed on an idle connection.
	probeChecks = 10
	// Each check that finds an echo still on its way postpones the next probe by 4 s, up to maxPostponed (18 s).
	// The probes of seven nodes would otherwise take almost half of a link of 1 Mbit/s. Pings still follow all data.
	maxPostponed = 90
)

// ProbeBytes is the size of a probe. It exceeds a jumbo frame, so a probe always needs a packet of the full size.
const ProbeBytes = 9216

// Activity is what has happened on a connection since the previous check.
type Activity struct {
	Sent     bool // messages or calls were written
	Received bool // any bytes have arrived
	Echoed   bool // the peer has returned a Ping or a Probe
}

// Action is what the caller must do after a check.
type Action int

// The actions.
const (
	Wait   Action = iota
	Ping          // send a small frame that the peer returns; it gets stuck behind any data that is stuck
	Probe         // send ProbeBytes that the peer returns, which tests both directions
	Redial        // close the connection
)

// Detector watches the successive connections of one kind to one peer. Each new connection must begin with a probe. It is not safe for
// concurrent use.
type Detector struct {
	// Periodic makes the detector probe an idle connection too. One connection to each peer needs that.
	Periodic bool

	awaitsEcho bool
	silent     int // consecutive checks without any received byte, while awaitsEcho
	sinceProbe int // checks
	postponed  int // checks by which the next probe is postponed
	stalled    bool
}

// Stalled reports whether the connection is stalled. Only an echo ends that, because a new connection succeeds with small packets.
func (d *Detector) Stalled() bool { return d.stalled }

// Interrupt replaces a check while the peer does not answer at all. When the peer is back, the connection has the full time to recover.
func (d *Detector) Interrupt() { d.silent = 0 }

// Check records the activity since the previous check, and returns what to do.
func (d *Detector) Check(a Activity) Action {
	d.sinceProbe++
	if a.Echoed {
		d.awaitsEcho, d.silent, d.stalled = false, 0, false
	}
	switch {
	case d.awaitsEcho:
		if a.Received { // slow, and not stalled
			d.postponed = min(d.postponed+2*probeChecks, maxPostponed)
		}
		return d.checkSilence(a.Received)
	case d.Periodic && d.sinceProbe >= probeChecks+d.postponed:
		d.awaitsEcho, d.sinceProbe, d.postponed = true, 0, 0
		return Probe
	case a.Sent:
		d.awaitsEcho = true
		return Ping
	}
	return Wait
}

func (d *Detector) checkSilence(received bool) Action {
	if received {
		d.silent = 0
		return Wait
	}
	d.silent++
	limit := Checks
	if d.stalled {
		limit = redialChecks
	}
	if d.silent < limit {
		return Wait
	}
	d.silent, d.stalled = 0, true
	return Redial
}
