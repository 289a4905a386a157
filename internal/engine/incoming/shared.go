package incoming

import "github.com/opencmq/cmq/internal/core/command"

// sharedMessages is a parsed command.SharedBatch. Only the messages that are borrowed enter the log. The others are for
// units that another set has, or whose changes were refused.
type sharedMessages struct {
	batch     command.Batch
	messages  []sharedMessage // by slot of batch
	borrowers []changeIndex
}

type sharedMessage struct {
	command.Stored // set if borrowed
	borrowed       bool
	slot           uint16 // in the entry; set by addTo
}

// changeIndex names a change of a request: the index of its change batch, and its own index there.
type changeIndex struct{ batch, change int }

func parseShared(data []byte) (s *sharedMessages, ok bool) {
	batch, err := command.Parse(data)
	return &sharedMessages{batch: batch, messages: make([]sharedMessage, batch.Slots)}, err == nil
}

// slots returns the number of slots that can be borrowed. s may be nil.
func (s *sharedMessages) slots() int {
	if s == nil {
		return 0
	}
	return len(s.messages)
}

// lendTo verifies the messages that a change borrows. added is how many of them no earlier change has borrowed.
func (s *sharedMessages) lendTo(change *command.Batch) (added int, intact bool) {
	for op, ops := (command.Op{}), change.Ops(); ops.Next(&op); {
		for _, slot := range op.Borrowed {
			if s.messages[slot].borrowed {
				continue
			}
			msg, err := s.batch.Message(slot)
			if err != nil {
				return 0, false
			}
			s.messages[slot] = sharedMessage{Stored: msg, borrowed: true}
			added++
		}
	}
	return added, true
}

// addTo adds the borrowed messages to an entry, in their order.
func (s *sharedMessages) addTo(entry *command.Builder) {
	var list []command.Stored
	for i := range s.messages {
		if m := &s.messages[i]; m.borrowed {
			m.slot = uint16(entry.Slots() + len(list))
			list = append(list, m.Stored)
		}
	}
	entry.AddStored(command.Op{Call: &command.ShareMessages{}}, list)
}

// slotsInEntry converts slots of the shared batch to those that addTo has given their messages.
func (s *sharedMessages) slotsInEntry(borrowed []uint16) []uint16 {
	slots := make([]uint16, len(borrowed))
	for i, slot := range borrowed {
		slots[i] = s.messages[slot].slot
	}
	return slots
}
