//go:build !linux

package http1

import "net"

// WaitDelivered cannot ask the kernel on this system, and assumes that the client still reads. If it does not, its
// messages stay locked for their visibility timeout.
func WaitDelivered(net.Conn) bool { return true }

func peerClosed(net.Conn) bool { return false }
