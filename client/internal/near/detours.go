package near

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// detourFor is how long a queue keeps away from addresses that have refused it, before the usual one is tried again.
	detourFor = 5 * time.Second
	// rememberFor is how long it is known who else has refused, so that they need not all be asked again after that.
	rememberFor = time.Minute
)

// Detours leads the requests for a queue to the other site while one refuses them. They are by queue, because with the link down each
// site serves those that are active there. The zero value has none.
type Detours[A Address] struct {
	some atomic.Bool // all is not empty

	mu  sync.Mutex
	all map[string]detour[A]
}

type detour[A Address] struct {
	refused []A
	at      time.Time // of the last refusal
}

// Refused notes that an address has refused a queue or topic for want of the other site.
func (d *Detours[A]) Refused(name string, by A) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.all == nil {
		d.all = map[string]detour[A]{}
	}
	refused := d.all[name].refused
	if refused == nil {
		maps.DeleteFunc(d.all, func(_ string, old detour[A]) bool { return time.Since(old.at) > rememberFor })
	}
	if !slices.Contains(refused, by) {
		refused = append(refused, by)
	}
	d.all[name] = detour[A]{refused, time.Now()}
	d.some.Store(true)
}

// For gives those of all addresses to which the requests for a queue or topic go instead of the usual one; nil: there is no detour.
func (d *Detours[A]) For(name string, all []A) []A {
	if !d.some.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	way, has := d.all[name]
	age := time.Since(way.at)
	if !has || age > detourFor && age <= rememberFor {
		return nil
	}
	if left := way.left(all); age <= detourFor && len(left) > 0 {
		return left
	}
	delete(d.all, name) // it is old, or everybody has refused: begin anew
	d.some.Store(len(d.all) > 0)
	return nil
}

// left are the addresses that may still serve it; if the sites can be told apart, only those of a site that has not refused.
func (w detour[A]) left(all []A) []A {
	left := slices.DeleteFunc(slices.Clone(all), func(a A) bool { return isLost(a) || slices.Contains(w.refused, a) })
	if !slices.ContainsFunc(all, isFar) {
		return left
	}
	return slices.DeleteFunc(left, func(a A) bool {
		return slices.ContainsFunc(w.refused, func(refused A) bool { return isFar(refused) == isFar(a) })
	})
}
