// Package socket reads and writes TCP connections without waking the Go runtime's monitor thread.
//
// Package net announces each system call to the scheduler, in case it blocks. In a process that is mostly idle, this
// wakes the monitor thread, which then polls every 20 µs until the process is idle again. Calls on a non-blocking
// socket cannot block, so they need no announcement. Waiting, deadlines and closing remain the work of package net.
package socket

import "net"

// Listener applies Wrap to the connections that it accepts.
type Listener struct{ *net.TCPListener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.TCPListener.Accept()
	if err != nil {
		return nil, err
	}
	return Wrap(conn), nil
}
