package awscall

import "github.com/opencmq/cmq/internal/iam/auth"

// buffers is pooled memory that a call needs only for a moment. A waiting call has none.
type buffers struct {
	headers auth.Headers // of the request; they point into it
	body    []byte       // of the response
}

// Larger buffers are not reused, so that a rare large request or response does not hold memory permanently.
const (
	maxPooledHeaders = 64
	maxPooledBody    = 256 << 10
)

// takeBuffers returns empty buffers.
func (s *Server) takeBuffers() *buffers {
	if b, found := s.buffers.Get().(*buffers); found {
		return b
	}
	return new(buffers)
}

func (s *Server) returnBuffers(b *buffers) {
	if len(b.headers) > maxPooledHeaders || cap(b.body) > maxPooledBody {
		return
	}
	clear(b.headers)
	b.headers, b.body = b.headers[:0], b.body[:0]
	s.buffers.Put(b)
}
