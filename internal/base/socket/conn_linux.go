package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxDirectBytes bounds one direct call, because the garbage collector cannot interrupt it.
const maxDirectBytes = 256 << 10

// Wrap returns a connection with the behaviour and the methods of conn. It returns conn itself unless that is a
// *net.TCPConn.
func Wrap(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	c := &directConn{TCPConn: tcp, raw: raw}
	c.in.attempt, c.out.attempt = c.in.read, c.out.write
	return c
}

type directConn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the Read or Write in progress. It is a part of the connection, so that a call allocates nothing.
type transfer struct {
	attempt func(fd uintptr) (done bool)

	mu    sync.Mutex
	rest  []byte
	errno syscall.Errno
}

// poll is RawConn.Read or RawConn.Write: it repeats an attempt whenever the socket is ready.
type poll func(attempt func(fd uintptr) (done bool)) error

// NetConn returns the underlying connection, like tls.Conn.NetConn.
func (c *directConn) NetConn() net.Conn { return c.TCPConn }

// Read implements net.Conn.
func (c *directConn) Read(p []byte) (int, error) { return c.read(p, c.raw.Read) }

func (c *directConn) read(p []byte, poll poll) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	n, err := c.run("read", &c.in, p, poll)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *directConn) Write(p []byte) (int, error) { return c.run("write", &c.out, p, c.raw.Write) }

// run transfers p, and reports errors in the same form as package net.
func (c *directConn) run(op string, t *transfer, p []byte, poll poll) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rest, t.errno = p, 0
	err := poll(t.attempt)
	n := len(p) - len(t.rest)
	t.rest = nil
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = op
	}
	if err == nil && t.errno != 0 {
		err = c.opError(op, os.NewSyscallError(op, t.errno))
	}
	return n, err
}

func (c *directConn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (t *transfer) read(fd uintptr) (done bool) {
	t.call(syscall.SYS_READ, fd)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) (done bool) {
	for t.errno = 0; len(t.rest) > 0 && t.errno == 0; {
		t.call(syscall.SYS_WRITE, fd)
	}
	return t.errno != syscall.EAGAIN
}

// call makes one system call, and removes the transferred bytes from t.rest.
func (t *transfer) call(number, fd uintptr) {
	for {
		size := min(len(t.rest), maxDirectBytes)
		n, _, errno := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(&t.rest[0])), uintptr(size))
		if errno == syscall.EINTR {
			continue
		}
		if errno == 0 {
			t.rest = t.rest[n:]
		}
		t.errno = errno
		return
	}
}
