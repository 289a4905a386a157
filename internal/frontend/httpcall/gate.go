package httpcall

import "runtime"

// Gate limits how many goroutines do a long computation at the same time. Go shares the processors equally among all runnable
// goroutines, so a hundred large requests would otherwise delay each step of a small request, and the loops of the replica sets.
type Gate chan struct{}

// newGate leaves one processor to other work, unless there is only one.
func newGate() Gate { return make(Gate, max(1, runtime.GOMAXPROCS(0)-1)) }

// smallRequest is the size up to which a request's computation is too short to wait for a gate.
const smallRequest = 256 << 10

// Run calls work, which must not block, for an input of this many bytes. For a large input it first waits for its turn.
func (g Gate) Run(bytes int, work func() error) error {
	if bytes > smallRequest {
		g <- struct{}{}
		defer func() { <-g }()
	}
	return work()
}
