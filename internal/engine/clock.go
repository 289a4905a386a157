package engine

import (
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// shown is how times are shown and understood.
func (m *Machine) shown() broker.Shown {
	if m.cfg.ClusterTime {
		return nil
	}
	return m.b.Shown()
}

// Ahead implements set.Clocked.
func (m *Machine) Ahead() int64 { return m.b.Shown().Ahead() }

// SetAhead implements set.Clocked.
func (m *Machine) SetAhead(ms int64) {
	if m.leading && m.b.Level() >= cmq.ShowsClocks {
		req := cmq.Request{Call: &command.SetClock{Ahead: ms}}
		m.enqueue(&Call{req: req, size: sizeOf(req)})
	}
}
