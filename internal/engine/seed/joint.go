package seed

import (
	"cmp"
	"container/heap"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// maxSeedsPerPart is the number of seeds from which a JointPart takes no further body. Each is work for the receiver.
const maxSeedsPerPart = 256

// JointPart is the next part of the seeds of several queues. Their changes borrow from one batch of messages.
type JointPart struct {
	Messages    *command.SharedBatch
	Cost, Slots int       // of Messages and all parts; see Buffer.Cost
	Parts       []*Buffer // for each seed; nil if it has nothing in this part
}

// ReadsJointly reports whether the seed's next part must come from ReadJointPart.
func (s *Seed) ReadsJointly() bool {
	return s.MayJoin && s.Failed == nil && len(s.missing) == 0 && len(s.merge.lanes) > 0
}

// Unread returns the number of positions that are left for ReadJointPart.
func (s *Seed) Unread() uint64 { return s.unread }

// planJoint moves the missing positions to the merge. Prepared messages are never shared, and stay.
func (s *Seed) planJoint(index *msgindex.Log) {
	var positions, prepared []posRange
	for _, at := range s.missing {
		if at.prepared != nil {
			prepared = append(prepared, at)
			continue
		}
		positions = append(positions, at)
		s.unread += at.hi - at.lo
	}
	s.missing = prepared
	if len(positions) > 0 {
		s.Failed = s.merge.begin(index, positions)
	}
}

// ReadJointPart reads the oldest bodies that any of the seeds needs next, each once, up to a cost of about limit. A
// seed that is ahead of the others gets nothing until they have caught up. A message that cannot be read fails only the
// seeds that need it. ReadsJointly must be true for all seeds. ReadJointPart runs off the loop.
func (r *Reader) ReadJointPart(seeds []*Seed, limit int) *JointPart {
	merge := jointMerge{seeds: append(seedHeap(nil), seeds...), used: make(map[*Seed]bool)}
	heap.Init(&merge.seeds)
	var part sharedPart
	part.fill(&merge, r.Refs(), limit) // the merge gives a failure to its seed
	stored := make([]command.Stored, len(part.bodies))
	errs := make([]error, len(part.bodies))
	r.Messages(part.bodies, func(i int, msg store.Message, err error) {
		errs[i] = err
		if err == nil {
			stored[i] = r.withID(msg, part.bodies[i])
			stored[i].Time = msg.Time
		}
	})
	runs := make(map[api.ShardID][]command.SharedRun, len(merge.used))
	for _, run := range part.runs {
		run.Sent = cmp.Or(run.Sent, stored[run.Slot].Time)
		runs[run.Shard] = append(runs[run.Shard], run)
	}
	joint := &JointPart{Messages: command.NewSharedBatch(seeds[0].level, 0, stored), Slots: len(stored)}
	joint.Cost = len(joint.Messages.Data)
	for _, s := range seeds {
		own := sharedPart{bodies: part.bodies, runs: runs[s.unit]}
		if slot, failed := own.firstUnreadable(errs); failed {
			s.Failed = &Unreadable{at: own.firstPositionOf(slot), ref: &part.bodies[slot], err: errs[slot]}
			own.truncate(slot)
		}
		buf := s.stageBorrowed(own.runs)
		joint.Parts = append(joint.Parts, buf)
		if buf != nil {
			joint.Cost += buf.Cost()
		}
	}
	return joint
}

// firstUnreadable returns the first slot that the runs need, and that has an error.
func (p *sharedPart) firstUnreadable(errs []error) (slot uint16, found bool) {
	for _, run := range p.runs {
		for i := range run.N {
			if errs[run.Slot+i] != nil {
				return run.Slot + i, true
			}
		}
	}
	return 0, false
}

// stageBorrowed returns a change that stages the runs, with one operation for each range of consecutive slots. It
// returns nil if there are no runs.
func (s *Seed) stageBorrowed(runs []command.SharedRun) *Buffer {
	if len(runs) == 0 {
		return nil
	}
	buf, b := new(Buffer), NewChangeBuilder(s.level)
	for len(runs) > 0 {
		var stage command.Stage
		var slots []uint16
		for next := runs[0].Slot; len(runs) > 0 && runs[0].Slot == next; runs = runs[1:] {
			stage.Runs = append(stage.Runs, runs[0].Staged)
			for range runs[0].N {
				slots = append(slots, next)
				next++
			}
		}
		b.AddBorrowing(command.Op{Shard: s.unit, Call: &stage}, slots)
		buf.positions += len(slots)
	}
	buf.TryAdd(broker.Change{Data: b.Finish(0), Slots: buf.positions})
	return buf
}

// jointMerge is a laneMerge of the lanes of several seeds.
type jointMerge struct {
	seeds seedHeap // Invariant: each has lanes and has not failed
	taken []*Seed  // by the last takeFirst
	lanes []*lane  // reused by takeFirst
	used  map[*Seed]bool
}

func (m *jointMerge) done() bool { return len(m.seeds) == 0 || len(m.used) >= maxSeedsPerPart }

func (m *jointMerge) takeFirst() (lanes []*lane, n uint16) {
	first := m.seeds[0].merge.lanes[0].runs[0]
	m.taken = m.taken[:0]
	m.lanes = m.lanes[:0]
	n = first.N
	for len(m.seeds) > 0 && m.seeds[0].merge.lanes[0].runs[0].Index == first.Index {
		if next := m.seeds[0].merge.lanes[0].runs[0]; next.Slot != first.Slot {
			return m.lanes, min(n, next.Slot-first.Slot)
		}
		s := heap.Pop(&m.seeds).(*Seed)
		own, common := s.merge.takeFirst()
		n = min(n, common)
		m.lanes = append(m.lanes, own...)
		m.taken = append(m.taken, s)
		m.used[s] = true
	}
	return m.lanes, n
}

// advance never fails: a seed that has failed leaves the merge, and the others continue.
func (m *jointMerge) advance(index *msgindex.Log, n uint16) *Unreadable {
	for _, s := range m.taken {
		s.unread -= uint64(n) * uint64(len(s.merge.taken))
		s.Failed = s.merge.advance(index, n)
		if s.ReadsJointly() {
			heap.Push(&m.seeds, s)
		}
	}
	return nil
}

// seedHeap orders seeds as laneHeap orders their first lanes.
type seedHeap []*Seed

func (h seedHeap) Len() int           { return len(h) }
func (h seedHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h seedHeap) Less(i, j int) bool { return h[i].merge.lanes[0].before(h[j].merge.lanes[0]) }
func (h *seedHeap) Push(s any)        { *h = append(*h, s.(*Seed)) }

func (h *seedHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	*h = (*h)[:last]
	return s
}
