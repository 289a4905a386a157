package transport

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

// maxBulkBytes limits the queue of a bulk connection, and its window.
const maxBulkBytes = 64 << 20

// bulkFlow identifies messages that keep their order on a bulk connection: a set's appends, or its fetch responses.
type bulkFlow struct {
	set      api.SetID
	response bool
}

func flowOf(it *item) bulkFlow { return bulkFlow{it.set, it.msg.Response != nil} }

// costPerByte is inverse to the flow's share of a full link. Metadata comes first. Copies yield to the entries that
// clients wait for, and still finish.
func (f bulkFlow) costPerByte() int64 {
	switch {
	case f.set == 0:
		return 1
	case f.response:
		return 64
	}
	return 16
}

// bulkOrder chooses what a bulk connection writes next when its window has no room for the whole queue. It uses
// start-time fair queuing, so a flow that sends little overtakes the backlog of the others.
type bulkOrder struct {
	window bulkWindow
	terms  *terms
	turns  map[bulkFlow]int64 // how far each flow is ahead of its share; used only by the writer
}

// take is queue.take for as many items as the window allows. The last item may exceed the window.
func (b *bulkOrder) take(q *queue, spare []item) (items []item) {
	clear(spare)
	room := b.window.room()
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case room <= 0:
		return spare[:0]
	case q.bytes <= room:
		items, q.items, q.bytes = q.items, spare[:0], 0
	default:
		q.items = slices.DeleteFunc(q.items, func(it item) bool { return b.terms.isStaleAppend(&it) })
		items, q.items = b.choose(spare[:0], withoutSuperseded(q.items), room)
		q.bytes = bulkSize(q.items...)
	}
	return items
}

// choose moves about room bytes from the waiting items to chosen.
func (b *bulkOrder) choose(chosen, waiting []item, room int) (_, rest []item) {
	type candidate struct {
		turn  int64
		index int
	}
	order, queued := make([]candidate, len(waiting)), map[bulkFlow]int64{}
	for i := range waiting {
		f := flowOf(&waiting[i])
		order[i] = candidate{b.turns[f] + queued[f], i}
		queued[f] += int64(bulkSize(waiting[i])) * f.costPerByte()
	}
	slices.SortStableFunc(order, func(x, y candidate) int { return cmp.Compare(x.turn, y.turn) })
	var progress int64
	for _, c := range order {
		it := waiting[c.index]
		if room <= 0 {
			rest = append(rest, it)
			continue
		}
		if head, tail := splitAppend(it.msg.Raft, room); tail != nil {
			it.msg.Raft = tail
			rest = append(rest, it)
			it.msg.Raft = head
		}
		f, size := flowOf(&it), bulkSize(it)
		b.turns[f] += int64(size) * f.costPerByte()
		chosen, room, progress = append(chosen, it), room-size, c.turn
	}
	for f, turn := range b.turns {
		b.turns[f] = max(turn-progress, 0)
	}
	return chosen, rest
}

func bulkSize(items ...item) (sum int) {
	for i := range items {
		_, size := classify(&items[i].msg)
		sum += size + itemCost
	}
	return sum
}

// splitAppend divides an append request into two consecutive ones, the first with at least size bytes. tail is nil if the
// message cannot be divided. Both keep the commit index, which a follower limits to the last entry of the request.
func splitAppend(m *raftpb.Message, size int) (head, tail *raftpb.Message) {
	entries, n := m.GetEntries(), 0
	for ; n < len(entries) && size > 0; n++ {
		size -= entriesSize(entries[n : n+1])
	}
	if m.GetType() != raftpb.MsgApp || n == len(entries) {
		return m, nil
	}
	after := func(index, term *uint64, entries []*raftpb.Entry) *raftpb.Message {
		return &raftpb.Message{
			Type: m.Type, From: m.From, To: m.To, Term: m.Term, Commit: m.Commit,
			Index: index, LogTerm: term, Entries: entries,
		}
	}
	return after(m.Index, m.LogTerm, entries[:n]), after(entries[n-1].Index, entries[n-1].Term, entries[n:])
}

// withoutSuperseded removes each append request after which the leader has continued at the same index or an earlier one.
// After one lost request, the follower would reject all that are queued behind it, and get their entries a second time.
func withoutSuperseded(items []item) []item {
	lowest, kept := map[api.SetID]uint64{}, len(items)
	for _, it := range slices.Backward(items) {
		if m := it.msg.Raft; m.GetType() == raftpb.MsgApp {
			if index, later := lowest[it.set]; later && index <= m.GetIndex() {
				continue
			}
			lowest[it.set] = m.GetIndex()
		}
		kept--
		items[kept] = it
	}
	return items[kept:]
}

// writeBulk writes the next items of a bulk connection, with the marks of its window. It returns the list for reuse.
func (w *wire) writeBulk(e *encoder, q *queue, spare []item) ([]item, error) {
	items := w.bulk.take(q, spare)
	before, after := w.bulk.window.add(bulkSize(items...))
	data := len(items)
	if before {
		e.plain(markItem.typ, 0, markItem.payload)
	}
	if after {
		items = append(items, markItem)
	}
	n, err := w.writeItems(e, items)
	if err != nil {
		q.putBack(items[min(n, data):data]) // a mark belongs to this connection
	}
	return items, err
}
