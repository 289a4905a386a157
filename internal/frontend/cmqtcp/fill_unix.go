//go:build unix

package cmqtcp

import (
	"io"
	"syscall"
)

// readsSockets tells whether tryFill works on this system.
const readsSockets = true

// tryFill reads from the socket without blocking. If no data is available, it returns the chunk to the pool and reports false, so
// that thousands of idle connections hold no buffers.
func (r *frameReader) tryFill(fd uintptr) bool {
	r.chunk = r.chunks.get()
	for {
		r.n, r.err = syscall.Read(int(fd), r.chunk)
		switch {
		case r.err == syscall.EINTR:
			continue
		case r.err == syscall.EAGAIN:
			r.releaseChunk()
			return false
		case r.err == nil && r.n == 0:
			r.err = io.EOF
		}
		return true
	}
}
