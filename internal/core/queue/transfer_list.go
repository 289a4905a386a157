package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// transferRun is a run of messages in transit to one queue, with consecutive transfer numbers.
type transferRun struct {
	number  uint64      // of the first message
	to      api.QueueID // the target of the job that moves them; 0: they go to the shard's dead-letter queue
	givenUp bool        // a consumer gave them up, or a ChangeMessage took them; they do not count for the job
	waits   bool        // it belongs in transferList.waiting, and has no number yet
	why     string      // the consumer's reason
	run
}

// maxExplained is the length of the transfer list from which consumers' reasons are no longer kept. It limits memory, because the target
// queue may be unreachable for days.
const maxExplained = 10_000

// transferList holds the messages that must move to another queue, in the order in which they joined it: dead
// letters, the messages that a job moves, and the deliveries of an outbox. Each has a transfer number that is never
// reused, so the mover may repeat a transfer and the target recognizes the duplicates.
//
// A million messages that die of age at once form one run.
type transferList struct {
	runs []transferRun // by number
	n    uint64        // messages
	next uint64        // transfer number for the next message

	// waiting has single messages, by position, that runs and n do not include yet; see dead_waiting.go.
	waiting []transferRun
	// keepsGivenUp exempts explicit dead letters from retention. The first operation that needs it sets it, so logs of
	// earlier levels replay unchanged, and a mirror changes its rules together with the active shard.
	keepsGivenUp bool

	// departed has the latest runs of delivered messages that have left a FIFO shard through this list, oldest first.
	// Snapshots omit it, so replicas may differ: only OutlivesLock, which changes no state, may read it.
	departed []run
}

// maxDeparted limits transferList.departed to about 160 KB.
const maxDeparted = 4096

// rememberDeparted records messages that have arrived at their target, if a consumer can have a receipt for them.
func (d *transferList) rememberDeparted(r run) {
	if r.count == 0 {
		return
	}
	if len(d.departed) == maxDeparted {
		d.departed = d.departed[1:]
	}
	d.departed = append(d.departed, r)
}

// len counts the messages. d may be nil.
func (d *transferList) len() uint64 {
	if d == nil {
		return 0
	}
	return d.n
}

// list returns the runs. d may be nil.
func (d *transferList) list() []transferRun {
	if d == nil {
		return nil
	}
	return d.runs
}

// number returns the transfer number for the next message. d may be nil.
func (d *transferList) number() uint64 {
	if d == nil {
		return 0
	}
	return d.next
}

// add appends messages and assigns their transfer numbers.
func (d *transferList) add(r transferRun) {
	if r.n == 0 {
		return
	}
	if d.n >= maxExplained {
		r.why = ""
	}
	r.number, r.waits = d.next, false
	d.next += r.n
	d.n += r.n
	if last := len(d.runs) - 1; last >= 0 && d.runs[last].extendedBy(&r) {
		d.runs[last].n += r.n
		return
	}
	d.runs = append(d.runs, r)
}

// extendedBy reports whether r can be appended to the run.
func (d *transferRun) extendedBy(r *transferRun) bool {
	return d.number+d.n == r.number && d.to == r.to && d.givenUp == r.givenUp && d.why == r.why &&
		d.lane == r.lane && d.seq+d.n == r.seq && d.count == r.count && d.first == r.first
}

// find returns the position of the message with this transfer number, if it is still in the list.
func (d *transferList) find(number uint64) (lane int64, seq uint64, ok bool) {
	for _, r := range d.list() {
		if r.number > number {
			break
		}
		if number < r.number+r.n {
			return r.lane, r.seq + number - r.number, true
		}
	}
	return 0, 0, false
}

// forget removes and visits the messages numbered below number.
func (d *transferList) forget(number uint64, visit func(run)) {
	if d == nil {
		return
	}
	done := 0
	for i := range d.runs {
		r := &d.runs[i]
		if r.number >= number {
			break
		}
		k := min(r.n, number-r.number)
		arrived, rest := r.split(r.seq + k)
		r.number, r.run = r.number+k, rest
		d.n -= k
		visit(arrived)
		if rest.n > 0 {
			break
		}
		done++
	}
	d.runs = d.runs[done:]
	if len(d.runs) == 0 {
		d.runs = nil
	}
}

// below removes and visits the lane's messages whose positions are below limit. Their numbers remain unused.
func (d *transferList) below(lane int64, limit uint64, visit func(run)) {
	if d.len() == 0 {
		return
	}
	kept := d.runs[:0]
	for _, r := range d.runs {
		if r.lane == lane && r.seq < limit {
			under, rest := r.split(limit)
			d.n -= under.n
			visit(under)
			r.number, r.run = r.number+under.n, rest
		}
		if r.n > 0 {
			kept = append(kept, r)
		}
	}
	d.runs = kept
}

// ofJob reports whether the shard's job moves the messages.
func (d *transferRun) ofJob() bool { return d.to != 0 && !d.givenUp }

// reclaim removes and visits the messages below number, if asked returns true for their target. Their numbers remain
// unused.
func (d *transferList) reclaim(number uint64, asked func(to api.QueueID) bool, visit func(run)) {
	if d.len() == 0 {
		return
	}
	var kept []transferRun
	for _, r := range d.runs {
		if r.number < number && asked(r.to) {
			back, rest := r.split(r.seq + min(r.n, number-r.number))
			d.n -= back.n
			visit(back)
			r.number, r.run = r.number+back.n, rest
		}
		if r.n > 0 {
			kept = append(kept, r)
		}
	}
	d.runs = kept
}

// AppendDeaths appends the snapshot section, written from level 2 on, for messages that consumers gave up:
//
//	n, n × (index in the transfer list, reason)
func (s *Shard) AppendDeaths(b []byte) []byte {
	given := 0
	for _, r := range s.transfers.list() {
		if r.givenUp {
			given++
		}
	}
	b = appendNumbers(b, uint64(given))
	for i, r := range s.transfers.list() {
		if r.givenUp {
			b = codec.AppendText(appendNumbers(b, uint64(i)), r.why)
		}
	}
	return b
}

// ReadDeaths reads what AppendDeaths wrote.
func (s *Shard) ReadDeaths(r *codec.Reader) {
	next, runs := uint64(0), s.transfers.list()
	for n := r.Count(2); n > 0; n-- {
		i := r.Uvarint()
		if i < next || i >= uint64(len(runs)) {
			r.Fail()
			return
		}
		runs[i].givenUp, runs[i].why, next = true, r.Text(), i+1
	}
}
