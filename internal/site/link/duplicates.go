package link

import (
	"sync/atomic"
	"time"
)

// A duplicate hides the loss of a packet, but halves what a full link can carry. So the calling node stops duplicating
// client requests and synchronous replication when it sees a queue on the link, and tells the called node with each call.

const (
	// queueingDelay is the growth of the round trip that shows a queue, if queueingHeartbeats in a row have it. A lost
	// packet delays fewer heartbeats than that.
	queueingDelay      = 20 * time.Millisecond
	queueingHeartbeats = 3
	// singleFor is how long nothing is duplicated after the last sign of a queue.
	singleFor = 30 * time.Second
	// yieldFor is how long asynchronous replication uses one connection after that sign.
	yieldFor = 2 * time.Second
	// shortestFor is how long the shortest round trip is remembered, because the route may change.
	shortestFor = 5 * time.Minute
)

// queueing detects a queue on the link from the round trips of heartbeats. Times are those of Link.now.
type queueing struct {
	seenAt atomic.Int64

	// Guarded by Link.mu:
	shortest, shortestAt int64
	delayed              int // consecutive heartbeats
}

func (q *queueing) observe(roundTrip, now int64) {
	if q.shortestAt == 0 || roundTrip <= q.shortest || now-q.shortestAt > int64(shortestFor) {
		q.shortest, q.shortestAt = roundTrip, now
	}
	q.delayed++
	if roundTrip-q.shortest < int64(queueingDelay) {
		q.delayed = 0
	}
	if q.delayed >= queueingHeartbeats {
		q.seenAt.Store(now)
	}
}

func (q *queueing) seenWithin(d time.Duration, now int64) bool {
	at := q.seenAt.Load()
	return at != 0 && now-at < int64(d)
}

// sendsOnce reports whether calls on the channel, and their responses, must not be duplicated now.
func (l *Link) sendsOnce(w channelID) bool {
	return w != channelControl && (l.queueing.seenWithin(singleFor, l.now()) || l.cfg.Saturated())
}
