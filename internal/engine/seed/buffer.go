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
	Limit        int // of Cost

	positions int // in operations that share bodies
}

// PositionCost is the bytes that count for a position that shares its body. Such a position adds almost nothing to the
// size of a part, but the receiver indexes and traces it on its loop. A part of 1 MiB thus has about 16,000 positions
// at most.
const PositionCost = 64

// Cost returns the size of the changes, plus the receiver's work for shared bodies converted to bytes.
func (buf *Buffer) Cost() int { return buf.Bytes + buf.positions*PositionCost }

// TryAdd adds a change and reports whether there was room. The first change always fits.
func (buf *Buffer) TryAdd(p broker.Change) bool {
	if len(buf.Batches) > 0 && (buf.Cost()+len(p.Data) > buf.Limit || buf.Slots+p.Slots > api.MaxSlots) {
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
