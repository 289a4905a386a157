package jobplan

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
)

// A job keeps the order of a group if its own queue or the destination is FIFO; see api.JobBlocks. The shard stores nothing for that
// except the job's position, so the rule also holds after a change of leader:
//
//   - If the job finds a message that it must leave behind, it continues with the next lane.
//   - A consumer may receive a message between the peek and the batch. So the position passes a selected message only together with
//     the rest of its lane, or after another peek has shown that the message has left.

// keepsOrder reports whether the job selects the i-th message of the page, and must not move later messages of the lane before it.
func (r *Run) keepsOrder(i int) bool {
	to, chosen := r.destination(i)
	t := r.targets[to]
	return chosen && t.id != 0 && (t.FIFO || r.status.FIFO)
}

// blocks finds the messages of the page at which the job stops in their lanes.
//
// A message that is still there after its batch counts too. The shard has refused it because an earlier message of its FIFO group is in
// flight, which the page does not show if the job's filter excludes it.
func (r *Run) blocks() api.JobBlocks {
	blocks := api.JobBlocks{}
	for i, m := range r.seen.Messages {
		refused := r.picked != nil && m.At.Lane == r.picked.Lane && m.At.Seq <= r.picked.Seq
		if r.keepsOrder(i) && (!r.canTake(&m) || refused || r.merge.blocked[i]) {
			blocks.Add(m.At)
		}
	}
	return blocks
}

// holdPosition keeps the job at the first selected message of the lane in which the batch ends, if the order of that lane matters.
func (r *Run) holdPosition(p *api.JobBatch) {
	var first, last *api.Position
	leaving := 0
	for i := range r.seen.Messages {
		m := &r.seen.Messages[i]
		if m.At.Lane == p.Next.Lane && r.keepsOrder(i) {
			first, last = cmp.Or(first, &m.At), &m.At
			leaving++
		}
	}
	if first == nil {
		return
	}
	// The next page examines the other positions from first on again. Some may be gaps, so the count is approximate.
	again := min(p.Next.Seq-first.Seq, uint64(p.Examined))
	p.Examined += leaving - int(again)
	p.Next, r.picking = *first, last
}
