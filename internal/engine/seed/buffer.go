package seed

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
)

// Buffer collects the changes for one Export, or for one part of a mirror's seed.
type Buffer struct {
	Batches      [][]byte
	Bytes, Slots int
	Limit        int // in bytes
}

// TryAdd adds a change and reports whether there was room. The first change always fits.
func (buf *Buffer) TryAdd(p broker.Change) bool {
	if len(buf.Batches) > 0 && (buf.Bytes+len(p.Data) > buf.Limit || buf.Slots+p.Slots > api.MaxSlots) {
		return false
	}
	buf.Batches, buf.Bytes, buf.Slots = append(buf.Batches, p.Data), buf.Bytes+len(p.Data), buf.Slots+p.Slots
	return true
}

// NewChangeBuilder returns a builder for one change that another set will apply.
func NewChangeBuilder(level api.SetLevel) *command.Builder {
	b := command.NewBuilder()
	b.Reset(command.Header{Level: level.ForReplication()})
	return b
}
