package queue

import (
	"cmp"
	"iter"
	"math"
	"math/bits"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/sorted"
)

// failedSet has the positions of the failed messages and their reasons, as a run-length encoded bitmap. Any number of
// consecutive messages take three blocks, and scattered messages take at most one block for 64 positions.
//
// Invariant: no block is empty, and blocks that touch have different words. So the blocks depend only on the contents.
// The methods that only read accept a nil set.
type failedSet struct {
	blocks *sorted.Tree[failedBlock]
	n      uint64 // messages
}

// failedWord has a two-bit code for each of wordPositions positions: the low bits in [0], and the high bits in [1].
// Code 0 means that there is no failed message, and the others are the reasons from api.DiscardUndeliverable on.
type failedWord [2]uint64

const wordPositions = 64

func (w failedWord) count() uint64 { return uint64(bits.OnesCount64(w[0] | w[1])) }

func (w failedWord) code(bit uint64) uint64 { return w[0]>>bit&1 | w[1]>>bit&1<<1 }

// differing returns a mask of the positions that do not have this code.
func (w failedWord) differing(code uint64) uint64 {
	return (w[0] ^ -(code & 1)) | (w[1] ^ -(code >> 1))
}

// failedBlock says that the words [lo, hi) of a lane are all equal to word.
type failedBlock struct {
	lane   int64
	lo, hi uint64
	word   failedWord
}

// failedRun is a run of failed messages with one reason. It has no delivery history.
type failedRun struct {
	run
	reason api.Removal
}

// runAt returns the longest span around a position in which the block has one code, and that code. The span ends with
// its word, unless the whole block has that code.
func (b *failedBlock) runAt(seq uint64) (p span, code uint64) {
	bit := seq % wordPositions
	code = b.word.code(bit)
	others := b.word.differing(code)
	if others == 0 {
		return span{b.lo * wordPositions, b.hi * wordPositions}, code
	}
	below := uint64(1)<<bit - 1
	return span{seq - bit + uint64(bits.Len64(others&below)), seq - bit + uint64(bits.TrailingZeros64(others&^below))}, code
}

func (b *failedBlock) run(lo, hi, code uint64) failedRun {
	return failedRun{run{lane: b.lane, seq: lo, n: hi - lo}, api.DiscardUndeliverable + api.Removal(code-1)}
}

func newFailedSet() *failedSet {
	return &failedSet{blocks: sorted.NewTree(func(a, b failedBlock) bool {
		return cmp.Or(cmp.Compare(a.lane, b.lane), cmp.Compare(a.hi, b.hi)) < 0
	})}
}

func (t *failedSet) len() uint64 {
	if t == nil {
		return 0
	}
	return t.n
}

// weight counts the blocks.
func (t *failedSet) weight() int {
	if t == nil {
		return 0
	}
	return sorted.AsTree(t.blocks).Len()
}

// copy returns a copy that another goroutine may read.
func (t *failedSet) copy() *failedSet {
	if t == nil {
		return nil
	}
	return &failedSet{sorted.CopyTree(t.blocks), t.n}
}

// blockAt returns the block that has the word with this index, or the zero block.
func (t *failedSet) blockAt(lane int64, index uint64) (found failedBlock) {
	sorted.AsTree(t.blocks).Ascend(failedBlock{lane: lane, hi: index + 1}, func(b failedBlock) bool {
		if b.lane == lane && b.lo <= index {
			found = b
		}
		return false
	})
	return found
}

func (t *failedSet) has(at command.LaneSeq) bool {
	return t != nil && t.blockAt(at.Lane, at.Seq/wordPositions).word.code(at.Seq%wordPositions) != 0
}

func (t *failedSet) add(r failedRun) { t.fill(r.run, uint64(r.reason-api.DiscardUndeliverable)+1) }

func (t *failedSet) remove(r run) { t.fill(r, 0) }

// fill gives all positions of a run one code. Its work is proportional to the blocks that it replaces.
func (t *failedSet) fill(r run, code uint64) {
	for seq, end := r.seq, r.seq+r.n; seq < end; {
		index, bit := seq/wordPositions, seq%wordPositions
		if words := (end - seq) / wordPositions; bit == 0 && words > 0 {
			t.takeWords(r.lane, index, index+words)
			t.putWords(failedBlock{r.lane, index, index + words, failedWord{-(code & 1), -(code >> 1)}})
			seq += words * wordPositions
			continue
		}
		n := min(wordPositions-bit, end-seq)
		mask := (uint64(1)<<n - 1) << bit
		word := t.takeWords(r.lane, index, index+1)
		word = failedWord{word[0]&^mask | mask*(code&1), word[1]&^mask | mask*(code>>1)}
		t.putWords(failedBlock{r.lane, index, index + 1, word})
		seq += n
	}
}

// takeWords removes the words [lo, hi) of a lane from their blocks, and returns the last one that a block had.
func (t *failedSet) takeWords(lane int64, lo, hi uint64) (last failedWord) {
	tree := sorted.AsTree(t.blocks)
	for {
		var b failedBlock
		tree.Ascend(failedBlock{lane: lane, hi: lo + 1}, func(next failedBlock) bool {
			b = next
			return false
		})
		if b.hi == 0 || b.lane != lane || b.lo >= hi {
			return last
		}
		tree.Delete(b)
		if b.lo < lo {
			tree.Set(failedBlock{lane, b.lo, lo, b.word})
		}
		t.n -= (min(b.hi, hi) - max(b.lo, lo)) * b.word.count()
		last = b.word
		if hi < b.hi {
			tree.Set(failedBlock{lane, hi, b.hi, b.word})
		}
		if hi <= b.hi {
			return last
		}
	}
}

// putWords inserts words that no block has, and joins them with equal neighbors.
func (t *failedSet) putWords(b failedBlock) {
	if b.word.count() == 0 {
		return
	}
	t.n += (b.hi - b.lo) * b.word.count()
	tree := sorted.AsTree(t.blocks)
	if before, _ := tree.Get(failedBlock{lane: b.lane, hi: b.lo}); before.word == b.word {
		tree.Delete(before)
		b.lo = before.lo
	}
	if after := t.blockAt(b.lane, b.hi); after.word == b.word {
		b.hi = after.hi // Set replaces it
	}
	tree.Set(b)
}

// ascend visits the messages from a position on, also those of later lanes. The set must not change meanwhile.
func (t *failedSet) ascend(from command.LaneSeq) iter.Seq[failedRun] {
	return func(yield func(failedRun) bool) {
		if t == nil {
			return
		}
		pivot := failedBlock{lane: from.Lane, hi: from.Seq/wordPositions + 1}
		sorted.AsTree(t.blocks).Ascend(pivot, func(b failedBlock) bool {
			seq := b.lo * wordPositions
			if b.lane == from.Lane {
				seq = max(seq, from.Seq)
			}
			for seq < b.hi*wordPositions {
				p, code := b.runAt(seq)
				if code != 0 && !yield(b.run(seq, p.hi, code)) {
					return false
				}
				seq = p.hi
			}
			return true
		})
	}
}

// descend is like ascend, in the other direction.
func (t *failedSet) descend(from command.LaneSeq) iter.Seq[failedRun] {
	return func(yield func(failedRun) bool) {
		if t == nil {
			return
		}
		index := from.Seq / wordPositions
		pivot := failedBlock{lane: from.Lane, hi: max(index, t.blockAt(from.Lane, index).hi)}
		sorted.AsTree(t.blocks).Descend(pivot, func(b failedBlock) bool {
			end := b.hi * wordPositions
			if b.lane == from.Lane {
				end = min(end-1, from.Seq) + 1
			}
			for end > b.lo*wordPositions {
				p, code := b.runAt(end - 1)
				if code != 0 && !yield(b.run(p.lo, end, code)) {
					return false
				}
				end = p.lo
			}
			return true
		})
	}
}

// noFailed is the result of failedSet.first for a lane without failed messages.
const noFailed = math.MaxUint64

// first returns the position of a lane's first failed message, or noFailed.
func (t *failedSet) first(lane int64) uint64 {
	if t == nil {
		return noFailed
	}
	if r := t.next(command.LaneSeq{Lane: lane}); r.n > 0 && r.lane == lane {
		return r.seq
	}
	return noFailed
}

// within reports whether a lane has a failed message in a span.
func (t *failedSet) within(lane int64, p span) bool {
	r := t.next(command.LaneSeq{Lane: lane, Seq: p.lo})
	return r.n > 0 && r.lane == lane && r.seq < p.hi
}

// bounds returns the smallest part of a span that has all its failed messages. There must be one.
func (t *failedSet) bounds(lane int64, p span) span {
	lo := t.next(command.LaneSeq{Lane: lane, Seq: p.lo}).seq
	for last := range t.descend(command.LaneSeq{Lane: lane, Seq: p.hi - 1}) {
		return span{lo, last.seq + last.n}
	}
	panic("BUG: the span has no failed message")
}

// next returns the first run of ascend, or an empty run.
func (t *failedSet) next(from command.LaneSeq) failedRun {
	for r := range t.ascend(from) {
		return r
	}
	return failedRun{}
}

// spansOf appends the positions of a lane's failed messages to list.
func (t *failedSet) spansOf(lane int64, list []span) []span {
	if t == nil {
		return list
	}
	for r := range t.ascend(command.LaneSeq{Lane: lane}) {
		if r.lane != lane {
			break
		}
		list = append(list, span{r.seq, r.seq + r.n})
	}
	return list
}

// hasFailed is the flag in a snapshot's delivery counter that announces the failed messages:
//
//	n, n × (lane - previous, lo, hi - lo, word[0], word[1])
const hasFailed = 1 << 58

func (t *failedSet) append(out []byte) []byte {
	out = appendNumbers(out, uint64(t.weight()))
	lane := int64(0)
	sorted.AsTree(t.blocks).Scan(func(b failedBlock) bool {
		out, lane = appendNumbers(out, uint64(b.lane-lane), b.lo, b.hi-b.lo, b.word[0], b.word[1]), b.lane
		return true
	})
	return out
}

func readFailedSet(r *codec.Reader) *failedSet {
	t, last := newFailedSet(), failedBlock{}
	for n := r.Count(5); n > 0; n-- {
		b := failedBlock{lane: last.lane + int64(r.UpTo(math.MaxInt64)), lo: sum(r, 0)}
		b.hi, b.word = sum(r, b.lo), failedWord{r.Uvarint(), r.Uvarint()}
		apart := b.lo > last.hi || (b.lo == last.hi && b.word != last.word)
		ascends := b.lane > last.lane || (b.lane == last.lane && apart)
		if !ascends || b.hi <= b.lo || b.hi > maxPosition/wordPositions || b.word.count() == 0 {
			r.Fail()
			break
		}
		sorted.AsTree(t.blocks).Load(b)
		t.n, last = t.n+(b.hi-b.lo)*b.word.count(), b
	}
	if t.n == 0 {
		r.Fail()
	}
	return t
}
