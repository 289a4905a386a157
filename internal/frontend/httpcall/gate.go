package httpcall

import (
	"runtime"
	"sync"
)

// Gate limits how many goroutines do a long computation at the same time. Go shares the processors equally among all runnable
// goroutines, so a hundred large requests would otherwise delay each step of a small request, and the loops of the replica sets.
//
// Senders take turns, so a request waits for one computation of each other sender, however many requests they have.
type Gate struct {
	mu      sync.Mutex
	free    int                        // Invariant: 0 if any request waits
	turns   []string                   // the senders that have waiting requests; the first is next
	waiting map[string][]chan struct{} // by sender, oldest first
}

// NewGate leaves one processor to other work, unless there is only one.
func NewGate() *Gate {
	return &Gate{free: max(1, runtime.GOMAXPROCS(0)-1), waiting: make(map[string][]chan struct{})}
}

// smallRequest is the size up to which a request's computation is too short to wait for a gate.
const smallRequest = 256 << 10

// Run calls work, which must not block, for an input of this many bytes. For a large input it first waits for its turn.
func (g *Gate) Run(c *Call, bytes int, work func() error) error {
	if bytes > smallRequest {
		<-g.enter(c.sender())
		defer g.leave()
	}
	return work()
}

// RunSearch is like Run, for a step of a search through stored messages. All searches together count as one sender.
func (g *Gate) RunSearch(bytes int, work func()) {
	if bytes > smallRequest {
		<-g.enter("all searches")
		defer g.leave()
	}
	work()
}

// enter returns a channel that is closed when the request may run.
func (g *Gate) enter(sender string) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.free > 0 {
		g.free--
		return closedChan
	}
	if len(g.waiting[sender]) == 0 {
		g.turns = append(g.turns, sender)
	}
	admitted := make(chan struct{})
	g.waiting[sender] = append(g.waiting[sender], admitted)
	return admitted
}

// leave passes the place of a finished computation to the next sender.
func (g *Gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.turns) == 0 {
		g.free++
		return
	}
	sender := g.turns[0]
	requests := g.waiting[sender]
	close(requests[0])
	g.turns = g.turns[1:]
	if len(requests) == 1 {
		delete(g.waiting, sender)
		return
	}
	g.waiting[sender], g.turns = requests[1:], append(g.turns, sender)
}
