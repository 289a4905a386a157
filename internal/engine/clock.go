package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// Ahead implements set.ClockOffsetKeeper.
func (m *Machine) Ahead() int64 { return m.b.DisplayClock().Ahead() }

// SetAhead implements set.ClockOffsetKeeper.
func (m *Machine) SetAhead(ms int64) {
	if m.leading {
		req := api.Request{Call: &command.SetClock{Ahead: ms}}
		m.enqueue(newCall(req, nil))
	}
}

// wallOffsetTolerance is by how many milliseconds the recorded wall offset may be wrong. Rounding alone changes the offset by one.
const wallOffsetTolerance = 2

// WallOffset implements set.WallOffsetKeeper.
func (m *Machine) WallOffset() int64 { return m.b.WallOffset() }

// ObserveWallOffset implements set.WallOffsetKeeper.
func (m *Machine) ObserveWallOffset(ms int64) { m.wallOffset = ms }

// addWallOffset adds the wall offset to the entry if it has changed. So no lock or delay is committed without the offset that was
// valid when it began, and the offset needs no entry of its own.
func (m *Machine) addWallOffset() {
	change := m.wallOffset - m.b.WallOffset()
	if max(change, -change) > wallOffsetTolerance {
		m.builder.Add(command.Op{Call: &command.SetWallOffset{Offset: m.wallOffset}})
	}
}
