package engine

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// regroupRetry is the pause, in milliseconds, after due messages could not be read or proposed.
const regroupRetry = 100

// regrouping is the leader's state for a shard whose delayed messages must join their groups when they are due. The leader reads a
// batch of them, proposes a ChangeDelay, and continues when that is applied. A next leader finds the remaining ones in the state.
//
// That stores the messages again, so it needs the room that a send needs. Without room, the leader releases their lanes
// instead. Consumers then get the messages in the order of their due times, without priority, fair share or
// group limit.
type regrouping struct {
	next   alarm
	busy   bool // messages are being read, their call is in flight, or it has failed
	failed bool // the leader waits for regroupRetry
}

// regroup starts the next batch of a shard if messages are due, and otherwise sets the alarm for it.
func (m *Machine) regroup(id api.ShardID) {
	due, r := m.b.NextHeld(id), m.regroupings[id]
	switch {
	case r != nil && r.busy:
		return
	case due == 0 || !m.b.Serves(id):
		m.dropRegrouping(id)
		return
	case r == nil:
		r = new(regrouping)
		m.regroupings[id] = r
	}
	if due > m.now {
		m.regroupAt(id, r, due)
		return
	}
	r.busy = true
	spans := m.b.HeldDue(id, m.now, recallMessages)
	if m.lacksRoomForSends(id) {
		m.releaseLanes(id, r, spans)
		return
	}
	read := m.recallMessages(id, &api.ReadForReport{Spans: spans})
	propose := func(err error) {
		if err != nil {
			m.endRegroup(id, r, err)
			return
		}
		m.proposeRegroup(id, r, spans[0], read)
	}
	m.cfg.Go(func() { m.ReadBodies(read) }, func() {
		if read.Complete() {
			propose(nil)
		} else if m.regroupings[id] == r {
			m.ReadRepair(read, propose)
		}
	})
}

func (m *Machine) regroupAt(id api.ShardID, r *regrouping, at int64) {
	if !r.next.dueBy(at) {
		m.alarms.move(&r.next, at, func(int64) { m.regroup(id) })
	}
}

func (m *Machine) dropRegrouping(id api.ShardID) {
	if r := m.regroupings[id]; r != nil {
		r.next.cancel()
		delete(m.regroupings, id)
	}
}

// proposeRegroup proposes the messages that were read. If no message of the first lane could be read on any replica, it releases that
// lane instead, so that later lanes do not wait for ever. A receive then reports and deletes the damaged messages.
func (m *Machine) proposeRegroup(id api.ShardID, r *regrouping, first api.Span, read *Result) {
	if m.regroupings[id] != r { // the shard has left, or this replica no longer leads
		return
	}
	found := read.peek.details
	if len(found) == 0 || found[0].At.Lane != first.Lane {
		m.releaseLanes(id, r, []api.Span{first})
		return
	}
	m.submitRegroup(id, r, (&api.ChangeDelay{Due: true}).At(found, read.Reply.Messages))
}

// releaseLanes lets receives take the messages of the spans' lanes from where they are. It proposes all lanes at once,
// because each message may have a lane of its own.
func (m *Machine) releaseLanes(id api.ShardID, r *regrouping, spans []api.Span) {
	if m.diskTooFullFor(api.KindReceive) { // nobody could receive the messages, and the reserve is for deletes
		m.endRegroup(id, r, api.ErrDiskFull)
		return
	}
	var calls []*api.ChangeDelay
	for _, p := range slices.CompactFunc(spans, func(a, b api.Span) bool { return a.Lane == b.Lane }) {
		calls = append(calls, &api.ChangeDelay{Due: true, Positions: []api.ShardPosition{{Lane: p.Lane, Seq: p.Seq}}})
	}
	m.submitRegroup(id, r, calls...)
}

// submitRegroup submits the calls of a batch, and ends the batch when all have their results.
func (m *Machine) submitRegroup(id api.ShardID, r *regrouping, calls ...*api.ChangeDelay) {
	var failure error
	left := len(calls)
	for _, call := range calls {
		m.Submit(m.now, api.Request{Shard: id, Call: call}, func(result *Result, err error) {
			if err == nil && result.Reply.Err != nil {
				err = result.Reply.Err
			}
			failure = cmp.Or(failure, err)
			left--
			if left == 0 {
				m.endRegroup(id, r, failure)
			}
		})
	}
}

func (m *Machine) endRegroup(id api.ShardID, r *regrouping, err error) {
	switch {
	case m.regroupings[id] != r:
	case err == nil:
		r.busy = false
		m.regroup(id)
	default:
		m.cfg.Logger.Debug("delayed messages that are due could not join their groups; trying again", "set", m.cfg.Set, "shard", id, "err", err)
		r.failed = true
		m.alarms.set(m.now+regroupRetry, func(int64) {
			r.failed = false
			m.endRegroup(id, r, nil)
		})
	}
}

// addIDEntries lets the message index find the messages that the entry at index has placed by their ids, as far as a ChangeDelay may
// name them. If the entry has raised the level to that of the id entries, it marks the shards whose delayed messages have none.
func (m *Machine) addIDEntries(batch *command.Batch, index uint64, before api.SetLevel) {
	if m.b.Level() < featureIDIndex {
		return
	}
	refs := m.refs.Load()
	if before < featureIDIndex {
		for id := range m.b.Shards {
			if last := m.b.LastDelayedLane(id); last != 0 {
				refs.MarkIDsIncomplete(msgindex.Key{Shard: uint64(id), Lane: last}, index)
			}
		}
	}
	for i := range m.out.Placed {
		p := &m.out.Placed[i]
		if !p.NeedsIDEntries() {
			continue
		}
		for k := range uint16(p.N) {
			id := cmp.Or(batch.OriginalID(p.Slot+k), api.NewMsgID(m.cfg.Set, index, p.Slot+k))
			refs.AddID(uint64(id), msgindex.Key{Shard: uint64(p.Shard), Lane: p.Lane}, p.Seq+uint64(k), index)
		}
	}
}
