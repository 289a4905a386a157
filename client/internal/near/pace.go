package near

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// firstAfter spares programs that make a few requests and end.
	firstAfter = time.Second
	// While an address is lost, a client looks for it every soon. Otherwise little changes.
	soon   = 5 * time.Second
	seldom = time.Minute
)

// Pace says when the addresses of a client in use are surveyed. An idle client asks nothing.
type Pace[A Address] struct {
	last atomic.Int64 // the client's age at the last survey; 0: there was none
}

// Due reports, to one caller, that it is time for a survey. They are further apart than one takes.
func (p *Pace[A]) Due(age time.Duration, all []A) bool {
	last := p.last.Load()
	switch since := age - time.Duration(last); {
	case len(all) < 2:
		return false
	case last == 0 && since >= firstAfter, since >= seldom, since >= soon && slices.ContainsFunc(all, isLost):
		return p.last.CompareAndSwap(last, int64(age))
	}
	return false
}
