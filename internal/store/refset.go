package store

import (
	"cmp"
	"iter"
	"maps"
	"math/bits"
	"slices"
)

// RefSet is a set of messages. Live yields a published message once for every queue that refers to it, and a RefSet lets the caller
// copy or fetch it only once. Messages of one entry share a bitmap, so the live messages of a 64 MiB file take a few megabytes.
type RefSet map[refWord]uint64

// refWord identifies 64 consecutive slots of an entry.
type refWord struct {
	index uint64
	word  uint16
}

// Add puts a message into the set and reports whether it was not there before.
func (s RefSet) Add(ref Ref) (added bool) {
	w, bit := refWord{ref.Index, ref.Slot / 64}, uint64(1)<<(ref.Slot%64)
	before := s[w]
	s[w] = before | bit
	return before&bit == 0
}

// Has reports whether the message is in the set.
func (s RefSet) Has(ref Ref) bool {
	return s[refWord{ref.Index, ref.Slot / 64}]&(1<<(ref.Slot%64)) != 0
}

// Remove takes a message out of the set and reports whether it was there.
func (s RefSet) Remove(ref Ref) (removed bool) {
	w, bit := refWord{ref.Index, ref.Slot / 64}, uint64(1)<<(ref.Slot%64)
	before := s[w]
	s[w] = before &^ bit
	if s[w] == 0 {
		delete(s, w)
	}
	return before&bit != 0
}

// addRun adds the messages of a run and returns how many of them were new.
func (s RefSet) addRun(run Run) (n int) {
	for w, mask := range wordsOf(run) {
		if added := mask &^ s[w]; added != 0 {
			s[w] |= added
			n += bits.OnesCount64(added)
		}
	}
	return n
}

// wordsOf returns the messages of a run as bitmaps.
func wordsOf(run Run) iter.Seq2[refWord, uint64] {
	return func(yield func(refWord, uint64) bool) {
		for slot, end := int(run.Slot), int(run.Slot)+int(run.N); slot < end; slot += 64 - slot%64 {
			if !yield(refWord{run.Index, uint16(slot / 64)}, (uint64(1)<<min(end-slot, 64)-1)<<(slot%64)) {
				return
			}
		}
	}
}

// sortedWords returns the keys of the set in the order of the log.
func (s RefSet) sortedWords() []refWord {
	byPosition := func(a, b refWord) int { return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.word, b.word)) }
	return slices.SortedFunc(maps.Keys(s), byPosition)
}

// ref returns the message that a bit of the word stands for.
func (w refWord) ref(bit int) Ref { return Ref{Index: w.index, Slot: 64*w.word + uint16(bit)} }
