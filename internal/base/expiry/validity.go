package expiry

import (
	"sync/atomic"
	"time"
)

const (
	// InCluster is the normal validity of a request to another node. It is about the time in which a silent leader is replaced, so
	// waiting for the expiry does not lengthen a failover.
	InCluster = 500 * time.Millisecond
	// BetweenSites is the normal validity of a request to the other site. It is about the time in which a node gives up a silent
	// node of that site.
	BetweenSites = 1500 * time.Millisecond
	// MaxValidity is the time after which the front ends give up a request anyway.
	MaxValidity = 8 * time.Second

	// raisedFor is how long a validity stays raised after a request has expired, or has needed the raised validity.
	raisedFor = 10 * time.Second
)

// Validity decides how long the requests to one destination are valid. A short validity lets the sender give up a lost request
// soon. But on a slow network or at a busy leader, requests would expire again and again, so each expiry raises the validity for a
// while. The zero value is ready, and is safe for concurrent use.
type Validity struct {
	raised atomic.Pointer[raise]
}

type raise struct {
	to    time.Duration
	until time.Time
}

// At returns the validity of a request that is sent now, which is at least normal.
func (v *Validity) At(now time.Time, normal time.Duration) time.Duration {
	if r := v.raised.Load(); r != nil && now.Before(r.until) {
		return max(r.to, normal)
	}
	return normal
}

// Expired records that a request which was sent at the given time was refused now, because its expiry time had passed.
func (v *Validity) Expired(sent, expires, now time.Time) {
	needed := 2 * max(expires.Sub(sent), now.Sub(sent))
	v.raised.Store(&raise{to: v.At(now, min(needed, MaxValidity)), until: now.Add(raisedFor)})
}

// Answered records that a request which was sent at the given time has just been answered. If it took longer than the normal
// validity, a raised validity is kept for longer; otherwise the requests on a network that stays slow would expire periodically.
// Answered calls now only if the validity is raised.
func (v *Validity) Answered(sent time.Time, normal time.Duration, now func() time.Time) {
	r := v.raised.Load()
	if r == nil || !sent.Before(r.until) {
		return
	}
	if at := now(); at.Sub(sent) > normal {
		v.raised.CompareAndSwap(r, &raise{to: r.to, until: at.Add(raisedFor)})
	}
}
