package importer

import (
	"time"

	"github.com/opencmq/cmq/client"
)

// A load has one request in flight, so that its messages keep their order and none is stored after a failure. A
// client.Producer promises neither. The sizes of the requests are those of its defaults.
const (
	maxBatchBytes = 64 << 10  // of a request that every service accepts
	maxWideBytes  = 256 << 10 // of a wide request, unless the link is slow

	quickResponse = time.Second // a slower response marks the link as slow
	narrowFor     = time.Minute // how long no wide request is made after one was refused
)

// batcher divides consecutive messages into requests.
type batcher struct {
	client      *client.Client
	maxRequests int       // that are collected before they are sent
	quick       bool      // the last response came within quickResponse
	narrowUntil time.Time // zero, unless a wide request was refused

	requests [][]inputMessage // not sent yet
	messages int              // in all requests; at most client.MaxWide
	bytes    int              // in the last request
}

func newBatcher(c *client.Client) batcher { return batcher{client: c, maxRequests: 1} }

// add appends a message. It returns false if the earlier messages must be sent first.
func (b *batcher) add(m inputMessage) bool {
	if b.messages == client.MaxWide {
		return false
	}
	if !b.fitsInLast(&m) {
		if len(b.requests) == b.maxRequests {
			return false
		}
		b.requests = append(b.requests, nil)
		b.bytes = 0
	}
	last := &b.requests[len(b.requests)-1]
	*last = append(*last, m)
	b.messages++
	b.bytes += m.size()
	return true
}

func (b *batcher) fitsInLast(m *inputMessage) bool {
	if len(b.requests) == 0 {
		return false
	}
	last := b.requests[len(b.requests)-1]
	messages, bytes := b.client.MaxPerRequest(), maxBatchBytes
	if time.Now().Before(b.narrowUntil) {
		messages = client.MaxBatch
	}
	if messages > client.MaxBatch && b.quick {
		bytes = maxWideBytes
	}
	return len(last) < messages && b.bytes+m.size() <= bytes && m.sameOptions(&last[0])
}

// take removes and returns the collected requests.
func (b *batcher) take() [][]inputMessage {
	requests := b.requests
	b.requests = nil
	b.messages = 0
	return requests
}

func (b *batcher) noteDuration(response time.Duration) { b.quick = response < quickResponse }

// narrow makes the next requests small, because the service has refused a wide one.
func (b *batcher) narrow() { b.narrowUntil = time.Now().Add(narrowFor) }

// firstPart returns the most messages from the beginning of a request that every service accepts together. The result
// depends only on the input, so it is the same in each run with --resume.
func firstPart(some []inputMessage) []inputMessage {
	first, bytes := &some[0], some[0].size()
	for n := 1; n < len(some); n++ {
		m := &some[n]
		bytes += m.size()
		if n == client.MaxBatch || bytes > maxBatchBytes || m.delay != first.delay || !m.due.Equal(first.due) {
			return some[:n]
		}
	}
	return some
}

func isWide(some []inputMessage) bool { return len(firstPart(some)) < len(some) }

// partsOf divides a request into requests that every service accepts.
func partsOf(some []inputMessage) (parts [][]inputMessage) {
	for len(some) > 0 {
		part := firstPart(some)
		parts = append(parts, part)
		some = some[len(part):]
	}
	return parts
}
