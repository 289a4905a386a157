package servercmd

import (
	"context"
	"fmt"
	"net"
	"time"
)

// systemdNotifier reports the state of this process to a service manager. It uses systemd's sd_notify protocol: datagrams with lines
// of KEY=value.
type systemdNotifier struct {
	conn net.Conn // nil if there is no service manager
}

// notifyGrace is the time that the service manager is asked to wait beyond the node's own shutdown deadline.
const notifyGrace = 15 * time.Second

// notifyTimeout limits the wait for a service manager that reads nothing. It is well below notifyGrace, so that a
// shutdown still has its whole time.
const notifyTimeout = 5 * time.Second

// newNotifier connects to the socket that NOTIFY_SOCKET names. The notifier is usable even if there is an error.
func newNotifier(socket string) (*systemdNotifier, error) {
	if socket == "" {
		return &systemdNotifier{}, nil
	}
	conn, err := net.Dial("unixgram", socket) // a name that begins with @ is an abstract socket
	if err != nil {
		return &systemdNotifier{}, fmt.Errorf("cannot report readiness to the service manager: NOTIFY_SOCKET: %w", err)
	}
	return &systemdNotifier{conn}, nil
}

// send sends lines and ignores errors, because a node keeps running without its service manager. A write blocks
// while the manager's socket is full.
func (n *systemdNotifier) send(lines string) {
	if n.conn != nil {
		n.conn.SetWriteDeadline(time.Now().Add(notifyTimeout))
		n.conn.Write([]byte(lines))
	}
}

// ready reports that startup is complete, so that dependent services can start.
func (n *systemdNotifier) ready() { n.send("READY=1\nSTATUS=serving") }

// stopping reports the shutdown, and extends the unit's TimeoutStopSec to cover the node's shutdown deadline.
func (n *systemdNotifier) stopping(deadline time.Duration) {
	n.send(fmt.Sprintf("STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=%d", (deadline + notifyGrace).Microseconds()))
}

// reportStatus reports why p is not ready, each time the reason changes, until ctx ends.
func (n *systemdNotifier) reportStatus(ctx context.Context, p Process) {
	if n.conn == nil {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for reported := ""; ; {
		status := "serving"
		if why := p.Waits(); why != "" {
			status = "not ready: " + why
		}
		if status != reported {
			n.send("STATUS=" + status)
			reported = status
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
