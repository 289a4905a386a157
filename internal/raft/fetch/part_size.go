package fetch

import "time"

// Nothing overtakes a response once its first byte is written. So the Fetcher asks for parts that occupy the connection
// for about partTime. It measures with ReceiveTime, so latency and slow disks do not shrink the parts, and other traffic does.
const (
	partTime     = time.Second
	minPartBytes = 32 << 10 // also the size of the first part
)

// canLimit reports whether Anchor is free to carry a size limit.
func (q *Request) canLimit() bool { return q.AnchorTerm == 0 && q.Kind != References }

// SetLimit asks for a response of about that many bytes.
func (q *Request) SetLimit(bytes int) {
	if q.canLimit() {
		q.Anchor = uint64(bytes)
	}
}

// Limit returns the size at which the response ends. Its last entry or message may exceed it.
func (q *Request) Limit() int {
	if q.Anchor == 0 || !q.canLimit() {
		return PartBytes
	}
	return int(min(q.Anchor, PartBytes))
}

// adaptPartSize chooses the size of the next parts, given how long the connection was busy until a response had arrived.
func (f *Fetcher) adaptPartSize(bytes int, busy time.Duration) {
	if bytes >= minPartBytes/2 {
		fits := time.Duration(bytes) * partTime / max(busy, partTime/8) // a short burst may pass faster than the link's rate
		f.partBytes = min(max(int(fits), minPartBytes), PartBytes)
	}
}
