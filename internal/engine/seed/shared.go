package seed

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// sharedPart is a part of a topic's seed, or a JointPart. It has each of its bodies with all the missing positions that
// refer to that body next, so a seed that is interrupted after any part does not need those bodies again.
type sharedPart struct {
	bodies []store.Ref
	runs   []command.SharedRun // in the order of their slots, which index bodies; so those of a lane ascend
}

// stageShared is stage for the shards of a topic. It adds each body once, however many of them refer to it.
func (r *Reader) stageShared(s *Seed, has *Holdings, buf *Buffer) {
	var part sharedPart
	s.Failed = part.fill(&s.merge, r.Refs(), buf.Limit)
	messages := make([]store.Message, len(part.bodies))
	errs := make([]error, len(part.bodies))
	r.Messages(part.bodies, func(i int, msg store.Message, err error) {
		messages[i] = msg
		errs[i] = err
	})
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		s.Failed = &Unreadable{at: part.firstPositionOf(uint16(i)), ref: &part.bodies[i], err: errs[i]}
		part.truncate(uint16(i))
	}
	if len(part.bodies) == 0 {
		return
	}
	stored := make([]command.Stored, len(part.bodies))
	for i, ref := range part.bodies {
		stored[i] = r.withID(messages[i], ref)
	}
	positions := 0
	for i := range part.runs {
		run := &part.runs[i]
		run.Sent = cmp.Or(run.Sent, messages[run.Slot].Time)
		has.ends[keyOf(run)] = run.Seq + uint64(run.N)
		positions += int(run.N)
	}
	b := NewChangeBuilder(s.level)
	b.AddStored(command.Op{Shard: s.unit, Call: &command.StageShared{Runs: joinRuns(part.runs)}}, stored)
	buf.TryAdd(broker.Change{Data: b.Finish(0), Slots: b.Slots()})
	buf.positions += positions
}

// merger is a laneMerge or a jointMerge.
type merger interface {
	done() bool
	takeFirst() (lanes []*lane, n uint16)
	advance(index *msgindex.Log, n uint16) *Unreadable
}

// fill takes bodies and their positions from the merge, until their cost reaches limit. See Buffer.Cost.
func (p *sharedPart) fill(m merger, index *msgindex.Log, limit int) *Unreadable {
	for cost := 0; !m.done() && cost < limit && len(p.bodies) < api.MaxSlots; {
		lanes, common := m.takeFirst()
		first := lanes[0].runs[0]
		costOfBody := int(first.Bytes)/int(first.N) + len(lanes)*PositionCost
		untilLimit := (limit - cost + costOfBody - 1) / costOfBody
		n := uint16(min(int(common), untilLimit, api.MaxSlots-len(p.bodies)))
		for _, l := range lanes {
			at := command.LaneSeq{Lane: l.key.Lane, Seq: l.runs[0].Seq}
			staged := command.Staged{LaneSeq: at, N: n, Sent: l.runs[0].Time}
			run := command.SharedRun{Shard: api.ShardID(l.key.Shard), Staged: staged, Slot: uint16(len(p.bodies))}
			p.runs = append(p.runs, run)
		}
		for i := range n {
			p.bodies = append(p.bodies, lanes[0].ref(i))
		}
		cost += int(n) * costOfBody
		if failed := m.advance(index, n); failed != nil {
			return failed
		}
	}
	return nil
}

// firstPositionOf returns the first position that refers to the body in a slot.
func (p *sharedPart) firstPositionOf(slot uint16) posRange {
	run := &p.runs[slices.IndexFunc(p.runs, func(r command.SharedRun) bool { return slot < r.Slot+r.N })]
	return posRange{key: keyOf(run), lo: run.Seq + uint64(slot-run.Slot)}
}

// truncate keeps the first n bodies, and their positions.
func (p *sharedPart) truncate(n uint16) {
	p.bodies = p.bodies[:n]
	p.runs = slices.DeleteFunc(p.runs, func(r command.SharedRun) bool { return r.Slot >= n })
	for i := range p.runs {
		p.runs[i].N = min(p.runs[i].N, n-p.runs[i].Slot)
	}
}

// joinRuns sorts runs by lane, which makes their encoding short, and joins those that continue each other.
func joinRuns(runs []command.SharedRun) (joined []command.SharedRun) {
	slices.SortFunc(runs, func(a, b command.SharedRun) int {
		return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Lane, b.Lane), cmp.Compare(a.Seq, b.Seq))
	})
	joined = runs[:0]
	for _, run := range runs {
		if last := len(joined) - 1; last >= 0 && continues(&joined[last], &run) {
			joined[last].N += run.N
			continue
		}
		joined = append(joined, run)
	}
	return joined
}

// continues reports whether b has the positions and the slots that follow those of a, and the same send time.
func continues(a, b *command.SharedRun) bool {
	return keyOf(a) == keyOf(b) && a.Seq+uint64(a.N) == b.Seq && a.Slot+a.N == b.Slot && a.Sent == b.Sent
}

func keyOf(run *command.SharedRun) msgindex.Key {
	return msgindex.Key{Shard: uint64(run.Shard), Lane: run.Lane}
}
