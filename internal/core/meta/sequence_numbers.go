package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// SequenceNumbersFrom returns the time, in Unix milliseconds, from which new messages have the sequence numbers of
// featureSequenceNumbers. Older messages keep the numbers that their senders and consumers know.
func (t *tables) SequenceNumbersFrom() int64 { return t.numbersFrom }

// noteSequenceNumbers records when featureSequenceNumbers first became active. Without a queue, no message is older.
func (s *State) noteSequenceNumbers() {
	if s.numbersFrom != 0 || s.SharedLevel() < featureSequenceNumbers {
		return
	}
	s.numbersFrom = 1
	if sortedmap.Len(s.queues) > 0 {
		s.numbersFrom = s.wallTime().UnixMilli()
	}
}

// LongSequenceNumbers reports whether the FIFO queues without api.QueueAttributes.ShortNumbers have the sequence
// numbers of release 0.4.0. A queue that may have issued one keeps that form, because a shorter number would be lower.
func (t *tables) LongSequenceNumbers() bool {
	return t.sites.LongNumbers || t.SharedLevel() == featureSequenceNumbers
}

// keepLongNumbers stores that LongSequenceNumbers is true, or was true before the current command, as soon as the
// level allows it.
func (s *State) keepLongNumbers(wereLong bool) {
	if s.level >= featureShortNumbersInMetadata {
		s.sites.LongNumbers = wereLong || s.LongSequenceNumbers()
	}
}

// needsShortNumbersFlag reports whether a new queue with these attributes gets api.QueueAttributes.ShortNumbers.
func (t *tables) needsShortNumbersFlag(a *api.QueueAttributes) bool {
	return a.Groups.FIFO && t.sites.LongNumbers && t.SharedLevel() >= featureShortNumbers
}
