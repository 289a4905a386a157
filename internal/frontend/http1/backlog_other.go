//go:build !linux

package http1

import "net"

func freezeBacklog(net.Listener) {}
