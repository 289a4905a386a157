package queue

import (
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// A FIFO message that a consumer dead-letters is dead at once, so it is not delivered again. But it gets its
// transfer number only when no earlier message of its group is pending, returned or in flight. Such a message may still become
// a dead letter, and must then arrive first. Without a number, the waiting message holds up no other group's dead letters.
//
// It does not expire before its transfer. Otherwise it would be lost together with an earlier message that nobody receives.
//
// A message that an operator dead-letters by id does not wait, and takes the earlier waiting messages of its group along.

// hasWaiting is set in the delivery counter of a snapshot if transferList.keepsGivenUp is true.
const hasWaiting = 1 << 59

// listWaiting returns the waiting dead letters. d may be nil.
func (d *transferList) listWaiting() []transferRun {
	if d == nil {
		return nil
	}
	return d.waiting
}

// WaitingDead counts the dead letters that wait for earlier messages of their groups.
func (s *Shard) WaitingDead() int { return len(s.transfers.listWaiting()) }

// total counts the messages, including the waiting ones. d may be nil.
func (d *transferList) total() uint64 { return d.len() + uint64(len(d.listWaiting())) }

// all visits the runs and the waiting dead letters. d may be nil.
func (d *transferList) all(yield func(transferRun) bool) {
	for _, list := range [...][]transferRun{d.list(), d.listWaiting()} {
		for _, r := range list {
			if !yield(r) {
				return
			}
		}
	}
}

// waitingFrom returns the index of the first waiting dead letter at or after a position.
func (d *transferList) waitingFrom(lane int64, seq uint64) int {
	i, _ := slices.BinarySearchFunc(d.waiting, run{lane: lane, seq: seq}, transferRun.compare)
	return i
}

func (d *transferList) addWaiting(r transferRun) {
	if len(d.waiting) >= maxExplained {
		r.why = ""
	}
	d.keepsGivenUp = true
	d.waiting = slices.Insert(d.waiting, d.waitingFrom(r.lane, r.seq), r)
}

// keeps returns keepsGivenUp. d may be nil.
func (d *transferList) keeps() bool { return d != nil && d.keepsGivenUp }

// firstKept returns the position of the lane's first dead letter that must not expire, or limit if that is lower.
// Without all, only explicit dead letters can be kept. d may be nil.
func (d *transferList) firstKept(lane int64, limit uint64, all bool) uint64 {
	if !all && !d.keeps() {
		return limit
	}
	for _, r := range d.list() {
		if r.lane == lane && (all || r.givenUp) && r.to == 0 {
			limit = min(limit, r.seq)
		}
	}
	return limit
}

// endWaiting gives transfer numbers to the lane's waiting dead letters below limit. d may be nil.
func (d *transferList) endWaiting(lane int64, limit uint64) {
	if len(d.listWaiting()) == 0 {
		return
	}
	lo, hi := d.waitingFrom(lane, 0), d.waitingFrom(lane, limit)
	for _, r := range d.waiting[lo:hi] {
		d.add(r)
	}
	d.waiting = slices.Delete(d.waiting, lo, hi)
}

// settleWaiting ends the wait of the dead letters that the operation has made the first messages of their groups.
func (s *Shard) settleWaiting() {
	if len(s.transfers.listWaiting()) == 0 {
		return
	}
	for _, g := range s.groups.marked {
		first := min(g.cursor, g.firstLocked())
		if r := s.firstReturned(g); r.n > 0 {
			first = min(first, r.seq)
		}
		s.transfers.endWaiting(g.id, first)
	}
}

// appendWaiting appends the waiting dead letters to a snapshot that has the flag hasWaiting.
func (s *Shard) appendWaiting(b []byte) []byte {
	waiting := s.transfers.listWaiting()
	if s.transfers.keeps() {
		b = appendNumbers(b, uint64(len(waiting)))
	}
	for _, r := range waiting {
		b = codec.AppendText(appendRun(b, r.run), r.why)
	}
	return b
}

// readWaiting reads what appendWaiting wrote.
func (s *Shard) readWaiting(r *codec.Reader) {
	if s.transfers == nil {
		s.transfers = new(transferList)
	}
	s.transfers.keepsGivenUp = true
	n := r.Count(6)
	for previous := (run{}); n > 0; n-- {
		v := s.readRun(r)
		if v.n != 1 || !api.IsGroupLane(v.lane) || previous.compare(v) >= 0 {
			r.Fail()
			return
		}
		s.transfers.waiting = append(s.transfers.waiting, transferRun{run: v, givenUp: true, waits: true, why: r.Text()})
		previous = v
	}
}
