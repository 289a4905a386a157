package search

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/expiry"
)

// An attempt that got no answer may still be on its way. So each attempt that leaves the node has an expiry time, after which no
// leader executes it, and the request is held until then: it is neither answered nor repeated. See internal/route/DESIGN.md.

// setExpiry sets the expiry time of the attempt that is sent now. An attempt never outlives the expiry time with which the request
// has arrived at this node.
func (s *Search) setExpiry(validity *expiry.Validity, normal time.Duration, now time.Time) {
	s.queued = 0
	if !s.req.CanExpire() {
		return
	}
	// A raised validity must not hold the request far beyond the search's time limit.
	s.expireAt(now.Add(min(validity.At(now, normal), max(normal, s.limit-s.spent))))
}

func (s *Search) expireAt(expires time.Time) {
	s.expires = expires
	if inherited := s.req.Expires; !inherited.IsZero() && inherited.Before(s.expires) {
		s.expires = inherited
	}
}

// Depart returns the final expiry time of the current attempt, which leaves the node now and needs about transit to be
// transmitted. Neither that time nor its wait for the link counts against its validity. It must not have been sent yet.
func (s *Search) Depart(transit time.Duration, now time.Time) time.Time {
	if s.expires.IsZero() {
		return s.req.Expires
	}
	validity := s.expires.Sub(s.since)
	s.queued = now.Sub(s.since)
	s.expireAt(now.Add(max(validity, min(validity+2*transit, s.limit-s.spent-s.queued))))
	return s.expires
}

// Depart is Search.Depart for a turn that asks the other site.
func (c *Crossing) Depart(transit time.Duration, now time.Time) time.Time {
	return c.s.Depart(transit, now)
}

// InheritedExpiry returns the expiry time with which the request has arrived at this node, or the zero time.
func (s *Search) InheritedExpiry() time.Time { return s.req.Expires }

// InheritedExpiry is that of the Search.
func (c *Crossing) InheritedExpiry() time.Time { return c.s.InheritedExpiry() }

// withExpiry returns req with the expiry time of the current attempt.
func (s *Search) withExpiry(req api.Request) api.Request {
	if !s.expires.IsZero() {
		req.Expires = s.expires
	}
	return req
}

// Hold returns how long the request must wait before the error of the current attempt is passed to Failed, or before a cancellation
// is reported to the caller; err is then context.Canceled. The result may drop to 0 early, when the node exits.
func (s *Search) Hold(err error, v *View, now time.Time) time.Duration {
	left := s.validFor(err, now)
	if left == 0 {
		return 0
	}
	if s.via == 0 && v.Peer(s.node).Exited { // a relay may have passed the request on before it exited
		return 0
	}
	return left
}

// Hold returns how long the request must wait before the error of the last turn is passed to Answered, or before a cancellation is
// reported to the caller; err is then context.Canceled.
func (c *Crossing) Hold(err error, now time.Time) time.Duration {
	return c.s.validFor(err, now)
}

// validFor returns how much longer the current attempt, which has ended with err, may be executed. A cancelled poll is not held,
// because the messages that it locks are released.
func (s *Search) validFor(err error, now time.Time) time.Duration {
	cancelled := errors.Is(err, context.Canceled) && !s.req.Call.Kind().Waits()
	if s.expires.IsZero() || !cancelled && !errors.Is(err, api.ErrUnknownOutcome) {
		return 0
	}
	return max(s.expires.Sub(now), 0)
}

// NoteAnswered must be called when a leader has answered the current attempt. It keeps a raised validity while answers are slow.
func (s *Search) NoteAnswered(validity *expiry.Validity, now func() time.Time) {
	s.noteAnswered(validity, expiry.InCluster, now)
}

func (s *Search) noteAnswered(validity *expiry.Validity, normal time.Duration, now func() time.Time) {
	if !s.expires.IsZero() && s.req.Wait() == 0 {
		validity.Answered(s.since.Add(s.queued), normal, now)
	}
}

// noteExpired raises the validity after the current attempt has expired.
func (s *Search) noteExpired(validity *expiry.Validity, now time.Time) {
	switch {
	case s.expires.IsZero() || s.expires.Equal(s.req.Expires): // the node that has chosen the expiry time raises its own validity
	case s.req.Wait() > 0: // the time that a poll has waited for messages is no sign of a slow network
		validity.Expired(s.since, s.expires, s.since)
	default:
		validity.Expired(s.since.Add(s.queued), s.expires, now)
	}
	s.spent += minBackoff // so that the search for a poll ends too, whose attempts do not count
}
