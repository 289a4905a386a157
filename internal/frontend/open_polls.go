package frontend

import (
	"sync"

	"github.com/opencmq/cmq/internal/api"
)

// openPolls lists the long polls that wait at their queues without an allowance. When a reply finds no room, the other
// polls of its queue are recalled. Otherwise each in turn would lock, read and release the same messages, and keep them
// from the consumers that have room. It is safe for concurrent use.
type openPolls struct {
	mu    sync.Mutex
	reads []*Read
}

// pollState is a Read's place in openPolls. It is guarded by openPolls.mu.
type pollState struct {
	index                      int // in openPolls.reads, if listed
	listed, answered, recalled bool
}

// add lists a poll that has been started, unless it has its outcome already.
func (p *openPolls) add(r *Read) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !r.poll.answered {
		r.poll.index, r.poll.listed = len(p.reads), true
		p.reads = append(p.reads, r)
	}
}

// remove notes that a poll has its outcome, and reports whether it was recalled.
func (p *openPolls) remove(r *Read) (recalled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.poll.listed {
		end := len(p.reads) - 1
		last := p.reads[end]
		p.reads[r.poll.index], last.poll.index = last, r.poll.index
		p.reads[end] = nil
		p.reads = p.reads[:end]
	}
	r.poll.listed, r.poll.answered = false, true
	return r.poll.recalled
}

// recall cancels the first attempts of a source's polls. They continue with allowances.
func (p *openPolls) recall(from source) {
	var attempts []api.Pending
	p.mu.Lock()
	for _, r := range p.reads {
		if r.claim.from == from && !r.poll.recalled {
			r.poll.recalled = true
			attempts = append(attempts, r.first)
		}
	}
	p.mu.Unlock()
	for _, attempt := range attempts {
		attempt.Cancel()
	}
}
