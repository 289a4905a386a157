//go:build !linux

package stall

import (
	"net"
	"testing"
)

// fillBacklog does nothing, because other systems may refuse a connection that exceeds the backlog. The client then
// connects, and stalls in the handshake.
func fillBacklog(*testing.T, *net.TCPListener) {}
