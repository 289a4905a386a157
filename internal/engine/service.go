package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
)

// Loop is the goroutine that drives the machine's replica.
type Loop interface {
	// Exec runs call on the loop and passes it the cluster time. It returns false if the loop has ended.
	Exec(call set.Timed) bool
	// ExecForNextEntry is Exec for a call that can have no effect before the next entry is built. The loop may defer the call until
	// then.
	ExecForNextEntry(call set.Timed) bool
}

// Service lets callers on other goroutines use a Machine.
type Service struct {
	Machine *Machine
	Loop    Loop
	// Go runs a function on a goroutine for which the replica waits when it stops.
	Go func(func())
	// Reading is called before the messages for the given number of receives are read. The function that it returns is called
	// afterwards. Reading may be nil.
	Reading func(receives int) (done func())
	// AtLeader executes a request at the set's leader, on whichever node that is. If it is nil, messages that reach no
	// consumer are released only while this replica leads.
	AtLeader func(req api.Request, done func(*api.Reply, error)) api.Pending

	readers   readers
	searchers readers // a separate pool, so that ordinary reads never wait for a search
}

// Start executes a request on this replica, which must lead the set. done gets the outcome, see api.Pending. It is called on the
// loop or on a reading goroutine, so a slow done delays other requests.
//
// Cancelling a waiting poll removes it. If messages were already locked for the poll, they are released, so that other consumers can
// receive them. Another client call that is cancelled is not proposed afterwards.
func (s *Service) Start(req api.Request, done func(*api.Reply, error)) api.Pending {
	t := &task{s: s, req: req, done: done}
	t.Joined = api.RequestsIn(req.Call) - 1
	exec := s.Loop.Exec
	switch call := req.Call.(type) {
	case *api.Send, *api.Prepare, *api.Publish, *api.Delete, *api.ChangeVisibility, *api.DeadLetterNow:
		exec = s.Loop.ExecForNextEntry
	case *api.Receive:
		if call.Wait > 0 { // a receive that does not wait may be answered at once, without an entry
			exec = s.Loop.ExecForNextEntry
		}
	}
	if !exec(t) {
		t.finish(nil, api.ErrStopping)
	}
	return t
}
