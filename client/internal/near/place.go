// Package near chooses among the addresses of a service that has two sites: those of the near site, unless it is lost or refuses a queue.
// Nobody says which address belongs to which site; the round trips tell. Package client uses it for both protocols.
package near

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// margin is by how much a round trip must exceed the shortest to be far: more than machines of one site differ, and less than sites do.
	margin = 10 * time.Millisecond
	// probes make one measurement, of which the fastest counts. The first may have to connect.
	probes = 3
	// patience bounds one measurement.
	patience = 2 * time.Second
)

// Place is what is known about one address. The zero value is near, and not lost.
type Place struct {
	far, lost atomic.Bool
	trips     [2]time.Duration // of the last two measurements that it answered; 0: none. Only Survey touches them
}

// Address is anything with a Place in it.
type Address interface {
	comparable
	place() *Place
}

func (p *Place) place() *Place { return p }

// Far reports whether another address is much nearer, even one that is lost now.
func (p *Place) Far() bool { return p.far.Load() }

// Lost reports whether it has failed, and not answered since.
func (p *Place) Lost() bool { return p.lost.Load() }

// SetLost notes that it has failed or answered.
func (p *Place) SetLost(lost bool) {
	if p.lost.Load() != lost { // every answer comes here
		p.lost.Store(lost)
	}
}

// Rank is lower for an address that is to be preferred.
func (p *Place) Rank() int {
	switch {
	case p.Lost():
		return 2
	case p.Far():
		return 1
	}
	return 0
}

// trip is the shorter of the last two, so that a busy moment makes no address far.
func (p *Place) trip() time.Duration { return min(p.trips[0], cmp.Or(p.trips[1], p.trips[0])) }

// measure makes the probes.
func (p *Place) measure(ctx context.Context, probe func(context.Context) bool) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	best := patience
	for range probes {
		began := time.Now()
		if !probe(ctx) {
			p.SetLost(true)
			return
		}
		best = min(best, time.Since(began))
	}
	p.SetLost(false)
	p.trips = [2]time.Duration{max(best, 1), p.trips[0]}
}

// Survey measures all addresses at once, and decides which are far. No two surveys of an address may overlap.
func Survey[A Address](ctx context.Context, all []A, probe func(context.Context, A) bool) {
	var measuring sync.WaitGroup
	for _, a := range all {
		measuring.Go(func() { a.place().measure(ctx, func(ctx context.Context) bool { return probe(ctx, a) }) })
	}
	measuring.Wait()
	shortest := patience
	for _, a := range all {
		shortest = min(shortest, cmp.Or(a.place().trip(), patience))
	}
	for _, a := range all {
		a.place().far.Store(a.place().trip() > shortest+margin)
	}
}

// First gives the near addresses before the far ones, and otherwise in their order; nil if the list is like that already.
func First[A Address](all []A) (sorted []A) {
	if i := slices.IndexFunc(all, isFar); i < 0 || !slices.ContainsFunc(all[i:], isNear) {
		return nil
	}
	var far []A
	for _, a := range all {
		if isFar(a) {
			far = append(far, a)
		} else {
			sorted = append(sorted, a)
		}
	}
	return append(sorted, far...)
}

func isFar[A Address](a A) bool  { return a.place().Far() }
func isNear[A Address](a A) bool { return !isFar(a) }
func isLost[A Address](a A) bool { return a.place().Lost() }
