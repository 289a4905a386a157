// Package incoming is the receiving side of a relocation and of replication between sites. It validates the changes that another set
// has sent, adds them to a log entry, and derives the answer from the state after that entry. FeedBatch holds changes for the copy
// of a relocated unit, and MirrorRequest holds changes for mirrors.
//
// The package does not decide whether a change is applied or skipped: the broker does that on every replica, from the header
// operation that precedes each change. Package engine calls it on the leader's loop.
package incoming

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// parsedBatches are command batches from another set, parsed and validated together with all their messages. They fit into one
// entry. Validating before the proposal keeps malformed data out of the log.
type parsedBatches struct {
	reader   *command.Reader
	batches  []parsedBatch
	messages []command.Stored // backs those of batches
	slots    int              // that the batches need in an entry; a borrowed message counts once
}

// parsedBatch is one change.
type parsedBatch struct {
	command.Batch
	messages []command.Stored
	shared   *sharedMessages // from which its operations borrow; nil: none
}

// add parses and appends a batch. It reports whether the batch is intact and its messages fit into the entry's slots.
// shared may be nil.
func (v *parsedBatches) add(data []byte, shared *sharedMessages) bool {
	if v.reader == nil {
		v.reader = new(command.Reader)
	}
	batch, err := v.reader.ParseChange(data, shared.slots())
	if err != nil {
		return false
	}
	first := len(v.messages)
	v.messages = slices.Grow(v.messages, batch.Slots)
	for slot := range uint16(batch.Slots) {
		msg, err := batch.Message(slot)
		if err != nil {
			return false
		}
		v.messages = append(v.messages, msg)
	}
	v.batches = append(v.batches, parsedBatch{batch, v.messages[first:], shared})
	v.slots += batch.Slots
	if shared != nil {
		added, intact := shared.lendTo(&batch)
		if !intact {
			return false
		}
		v.slots += added
	}
	return v.slots <= api.MaxSlots
}

// copyTo adds the batch's operations to an entry, which must already have the messages that they borrow.
func (p *parsedBatch) copyTo(entry *command.Builder) {
	rest := p.messages
	for op, ops := (command.Op{}), p.Ops(); ops.Next(&op); {
		if len(op.Borrowed) > 0 {
			entry.AddBorrowing(op, p.shared.slotsInEntry(op.Borrowed))
			continue
		}
		entry.AddStored(op, rest[:op.N])
		rest = rest[op.N:]
	}
}
