package httpapi

import (
	"sync"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/cmq"
)

// watched is a backend that tells when a receive is taken back.
type watched struct {
	access.Unguarded
	ended chan<- struct{}
}

func (w watched) Start(by cmq.Caller, owner, name string, req cmq.Call, done func(*cmq.Reply, error)) cmq.Pending {
	pending := w.Unguarded.Start(by, owner, name, req, done)
	if req.Kind() != cmq.KindReceive {
		return pending
	}
	return &watchedReceive{Pending: pending, ended: w.ended}
}

type watchedReceive struct {
	cmq.Pending
	once  sync.Once
	ended chan<- struct{}
}

func (p *watchedReceive) Cancel() {
	p.once.Do(func() { close(p.ended) })
	p.Pending.Cancel()
}
