package flow

import (
	"sync/atomic"
	"time"
)

// Recent remembers an event for long enough that a status check sees it. It is safe for concurrent use.
type Recent struct{ at atomic.Pointer[time.Time] }

// Note records the event.
func (r *Recent) Note(now time.Time) { r.at.Store(&now) }

// Active reports whether the event has happened recently.
func (r *Recent) Active(now time.Time) bool {
	at := r.at.Load()
	return at != nil && now.Sub(*at) < saturatedFor
}
