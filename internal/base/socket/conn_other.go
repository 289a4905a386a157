//go:build !linux

package socket

import "net"

// Wrap returns conn. Only Linux has a stable interface for direct system calls.
func Wrap(conn net.Conn) net.Conn { return conn }

// WrapStream returns conn.
func WrapStream(conn net.Conn) net.Conn { return conn }
