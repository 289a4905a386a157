package socket

import (
	"io"
	"iter"
	"net"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// WrapStream is Wrap for one of a few connections that are read all the time. Its Read does not ask the kernel for data
// while the socket is known to be empty, which halves the calls. That costs a goroutine until the connection is closed.
//
// Package net forgets the socket's events at the start of each read, so it must try once before it waits. A stream
// instead stays inside one RawConn.Read, as a coroutine that each Read resumes.
func WrapStream(conn net.Conn) net.Conn {
	direct, ok := Wrap(conn).(*directConn)
	if !ok {
		return conn
	}
	s := &stream{directConn: direct}
	s.next, s.stop = iter.Pull(s.reads)
	return s
}

type stream struct {
	*directConn
	// These fields are guarded by in.mu.
	next      func() (error, bool)
	stop      func()
	recvError bool // recvmmsg has failed, so only read is used
}

// Read implements net.Conn.
func (s *stream) Read(p []byte) (int, error) { return s.read(p, s.resume) }

func (s *stream) resume(func(uintptr) bool) error {
	err, open := s.next()
	if !open {
		return s.opError("read", net.ErrClosed)
	}
	return err
}

// reads yields once for each Read, when s.in has its result or the wait has failed.
func (s *stream) reads(yield func(error) bool) {
	open := true
	for open {
		err := s.raw.Read(func(fd uintptr) (done bool) {
			for empty := false; open && !empty; {
				empty = s.receive(fd)
				if s.in.errno != syscall.EAGAIN {
					open = yield(nil)
				}
			}
			return !open
		})
		open = open && yield(err)
	}
}

// mmsghdr is the structure of recvmmsg(2).
type mmsghdr struct {
	header unix.Msghdr
	length uint32
}

// receive reads into s.in, and reports whether the socket has nothing more to deliver until its next event.
//
// A short read does not prove that, because the end of the stream may have arrived together with the data. So one
// recvmmsg reads twice, the second time into the buffer's last byte. It also reports a pending reset first.
func (s *stream) receive(fd uintptr) (empty bool) {
	t := &s.in
	if len(t.rest) < 2 || s.recvError {
		return !t.read(fd)
	}
	last := min(len(t.rest), maxDirectBytes) - 1
	buffers := [2]unix.Iovec{{Base: &t.rest[0]}, {Base: &t.rest[last], Len: 1}}
	buffers[0].SetLen(last)
	reads := [2]mmsghdr{{header: unix.Msghdr{Iov: &buffers[0], Iovlen: 1}}, {header: unix.Msghdr{Iov: &buffers[1], Iovlen: 1}}}
	var succeeded uintptr
	succeeded, _, t.errno = syscall.RawSyscall6(unix.SYS_RECVMMSG, fd, uintptr(unsafe.Pointer(&reads)), 2, 0, 0, 0)
	if t.errno == syscall.EAGAIN {
		return true
	}
	if t.errno != 0 { // a sandbox forbids the call, or the connection has failed and may still have unread data
		return s.readAfter(t.errno, fd)
	}
	n := reads[0].length
	if reads[1].length == 1 {
		t.rest[n] = t.rest[last]
		n++
	}
	t.rest = t.rest[n:]
	return succeeded == 1 && n > 0
}

// readAfter continues with read after recvmmsg has failed. The kernel reports an error only once, and then the end of
// the stream.
func (s *stream) readAfter(failure syscall.Errno, fd uintptr) (empty bool) {
	t, room := &s.in, len(s.in.rest)
	s.recvError = true
	empty = !t.read(fd)
	if t.errno == 0 && len(t.rest) == room {
		t.errno = failure
	}
	return empty
}

// WriteTo replaces the method of net.TCPConn, which would wait for the coroutine to leave RawConn.Read.
func (s *stream) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, struct{ io.Reader }{s}) }

// Close implements net.Conn. Closing the socket ends a Read that waits, but itself waits for a suspended coroutine to
// stop. So the two steps run concurrently.
func (s *stream) Close() error {
	go func() {
		s.in.mu.Lock()
		defer s.in.mu.Unlock()
		s.stop()
	}()
	return s.TCPConn.Close()
}
