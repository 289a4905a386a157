package command

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// Several queues of a set may refer to one stored message, but each queue is replicated to the other site by itself.
// With the formats of this file, their changes still carry that message once, on the link and in the mirror's log. They
// exist from level 10 on.

// ShareMessages has no effect. It owns the slots of messages that other operations borrow; see Op.Borrowed.
type ShareMessages struct{}

func (*ShareMessages) fields(f *codec.Form, op *Op) {
	codec.Int(f, &op.N)
	if op.N < 0 || op.N > api.MaxSlots {
		f.Fail()
	}
}

// borrowedPrefix begins an operation that has Op.Borrowed. No kind has this number. The slots are written as runs:
//
//	borrowedPrefix, n, n × (first slot, number of slots)
const borrowedPrefix = 0x3f

// slotRun is n consecutive slots.
type slotRun struct{ first, n uint16 }

// borrowedSlots encodes or decodes Op.Borrowed.
func borrowedSlots(f *codec.Form, slots *[]uint16) {
	var runs []slotRun
	if f.Writes {
		runs = runsOf(*slots)
	}
	for i := range codec.List(f, &runs, 2) {
		codec.Uint(f, &runs[i].first)
		codec.Uint(f, &runs[i].n)
	}
	if f.Writes {
		return
	}
	*slots = (*slots)[:0]
	for _, run := range runs {
		if int(run.first)+int(run.n) > api.MaxSlots || len(*slots)+int(run.n) > api.MaxSlots {
			f.Fail()
			return
		}
		for i := range run.n {
			*slots = append(*slots, run.first+i)
		}
	}
	if len(*slots) == 0 {
		f.Fail()
	}
}

func runsOf(slots []uint16) (runs []slotRun) {
	for i, slot := range slots {
		if i == 0 || slot != slots[i-1]+1 {
			runs = append(runs, slotRun{first: slot})
		}
		runs[len(runs)-1].n++
	}
	return runs
}

// borrowsValidSlots reports whether a decoded operation borrows one slot below limit for each of its messages.
func (op *Op) borrowsValidSlots(limit int) bool {
	if len(op.Borrowed) != op.N || int(slices.Max(op.Borrowed)) >= limit {
		return false
	}
	return op.Call.Kind() == api.KindSpread || len(runsOf(op.Borrowed)) == 1
}

// SlotOf returns the slot of the operation's i-th message.
func (op *Op) SlotOf(i uint16) uint16 {
	if len(op.Borrowed) > 0 {
		return op.Borrowed[i]
	}
	return op.First + i
}

// AddBorrowing appends an operation whose messages are in the given slots. See Op.Borrowed.
func (b *Builder) AddBorrowing(op Op, slots []uint16) {
	op.Borrowed = slots
	op.N = len(slots)
	b.write(&op)
}

// SharedBatch has the messages that several changes of a ReplicationRequest borrow. A request includes every
// SharedBatch that its changes need, so no change depends on another request, or on another unit's change being
// accepted.
type SharedBatch struct {
	// Order ascends among the changes of one unit. The mirror stores the messages in this order, as the lane of a group
	// requires.
	Order uint64
	Data  []byte // a batch with one ShareMessages
}

// NewSharedBatch encodes messages that carry their ids. level is that of the sending set.
func NewSharedBatch(level api.SetLevel, order uint64, messages []Stored) *SharedBatch {
	var b Builder
	b.Reset(Header{Level: level.ForReplication()})
	b.AddStored(Op{Call: &ShareMessages{}}, messages)
	return &SharedBatch{Order: order, Data: b.Finish(0)}
}

// SharedBatches returns the shared batches of the request's changes, each once, in their order.
func (p ReplicationRequest) SharedBatches() (list []*SharedBatch) {
	seen := make(map[*SharedBatch]bool)
	for i := range p {
		for _, c := range p[i].Changes {
			if c.Shared != nil && !seen[c.Shared] {
				seen[c.Shared] = true
				list = append(list, c.Shared)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *SharedBatch) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

// writeShared encodes the end of a request that has shared batches:
//
//	n, n × batch, and for each change of the request: the number of its batch from 1, or 0
func (p ReplicationRequest) writeShared(f *codec.Form, shared []*SharedBatch) {
	numbers := make(map[*SharedBatch]uint64, len(shared))
	for i := range codec.List(f, &shared, 1) {
		f.Bytes(&shared[i].Data)
		numbers[shared[i]] = uint64(i + 1)
	}
	for i := range p {
		for _, c := range p[i].Changes {
			codec.Uint(f, new(numbers[c.Shared]))
		}
	}
}

// readShared decodes the result of writeShared.
func (p ReplicationRequest) readShared(f *codec.Form) {
	var shared []SharedBatch
	for i := range codec.List(f, &shared, 1) {
		f.Bytes(&shared[i].Data)
		shared[i].Order = uint64(i + 1)
	}
	if len(shared) == 0 {
		f.Fail()
	}
	for i := range p {
		var previous uint64
		for k := range p[i].Changes {
			var number uint64
			codec.Uint(f, &number)
			if number == 0 {
				continue
			}
			if number <= previous || number > uint64(len(shared)) {
				f.Fail()
				return
			}
			p[i].Changes[k].Shared = &shared[number-1]
			previous = number
		}
	}
}
