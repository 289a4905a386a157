package push

import "sync"

// sparesPerAttempt limits the goroutines that wait for an attempt, for each attempt in flight. The attempts of a
// backlog end in large batches, just before a receive brings the next ones.
const sparesPerAttempt = 16

// runners has the goroutines for the attempts of one worker. It reuses them, because a new goroutine has to grow its
// stack several times for an HTTP request. An attempt never waits for a goroutine, and a worker without an attempt in
// flight has none.
type runners struct {
	group *sync.WaitGroup // counts the goroutines

	mu   sync.Mutex
	busy int // attempts in flight
	// spares has a channel of capacity 1 for each goroutine that waits. Closing the channel ends the goroutine.
	// Invariant: len(spares) <= sparesPerAttempt*busy.
	spares []chan func()
}

// start runs the attempt on the goroutine that has waited the shortest time, or on a new one.
func (r *runners) start(attempt func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy++
	if len(r.spares) == 0 {
		r.group.Go(func() { r.run(attempt) })
		return
	}
	r.takeSpareLocked() <- attempt
}

// inFlight returns the number of attempts in flight.
func (r *runners) inFlight() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.busy
}

// run is one goroutine. It runs attempts until it is no longer needed.
func (r *runners) run(attempt func()) {
	next := make(chan func(), 1)
	for attempt != nil {
		attempt()
		r.addSpare(next)
		attempt = <-next
	}
}

// addSpare records that the attempt of a goroutine has ended, and ends the goroutines beyond the limit.
func (r *runners) addSpare(next chan func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy--
	r.spares = append(r.spares, next)
	for len(r.spares) > sparesPerAttempt*r.busy {
		close(r.takeSpareLocked())
	}
	if r.busy == 0 {
		r.spares = nil
	}
}

func (r *runners) takeSpareLocked() chan func() {
	last := len(r.spares) - 1
	next := r.spares[last]
	r.spares = r.spares[:last]
	return next
}
