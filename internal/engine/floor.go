package engine

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// A leader's decisions assume every feature up to api.FloorLevel. A new set, or one with old data, is below that level.
// Its leader proposes one entry that raises the set to the floor, and does nothing else until that entry is applied:
//
//   - Requests wait in heldCalls, before any decision is made about them.
//   - The leader's own work, such as expiry, mirroring and the keepalive, starts only afterwards; see startWork.
//   - A call that the leader queues nevertheless, such as a correction of the clock, stays in the queue.
//
// The raise bypasses the checks of a Call, so neither full disks nor any other limit can refuse it. No state records
// that it is needed: a new leader has applied all entries of earlier terms, so the level shows an earlier raise.

// raiseBytes is about the size of the entry that raises the level.
const raiseBytes = 64

// heldCalls has the requests that wait for the raise, in order of arrival.
type heldCalls struct {
	calls []*Call
	bytes int
}

// take removes all calls and returns them.
func (h *heldCalls) take() []*Call {
	calls := h.calls
	*h = heldCalls{}
	return calls
}

func (m *Machine) belowFloor() bool { return m.b.Level() < api.FloorLevel }

// mustProposeRaise reports whether the raise to the floor is the next entry. Below the floor, a pending proposal can
// only be that raise.
func (m *Machine) mustProposeRaise() bool { return m.leading && m.belowFloor() && len(m.pending) == 0 }

// raiseEntry returns the entry that raises the set to the floor.
//
// The entry repeats the time of the previous entry, for two reasons. The broker counts the gap between two entries as
// downtime, and that gap must not end before consumers can receive. And the stored offset between the wall clock and
// the set's time stays valid, so that no lock ends early after a restart. If the set has no previous entry, the raise
// has the current time.
func (m *Machine) raiseEntry() []byte {
	m.builder.Reset(command.Header{Level: m.b.Level(), Proposer: uint64(m.cfg.Node), Number: m.number})
	m.builder.Add(command.Op{Call: &api.RaiseLevel{Level: api.FloorLevel}})
	m.pending = append(m.pending, proposal{number: m.number, term: m.term, queuedAt: m.now})
	m.entry = m.builder.Append(m.entry[:0], cmp.Or(m.b.Time(), m.now))
	return m.entry
}

// awaitsFloor reports whether a request must wait for the raise. A peek only reads, and needs no feature unless it
// looks up an id in the message index. Offline tools rely on that: they list the messages of a set that cannot write.
func (m *Machine) awaitsFloor(call api.Call) bool {
	if !m.belowFloor() {
		return false
	}
	peek, isPeek := call.(*api.Peek)
	return !isPeek || peek.WasDelayed
}

// holdForFloor lets a request wait for the raise. As many bytes may wait here as in the queue.
func (m *Machine) holdForFloor(c *Call) {
	if m.held.bytes > maxQueued {
		m.refuseForBacklog(c)
		return
	}
	m.held.calls = append(m.held.calls, c)
	m.held.bytes += c.size
}

// releaseHeld continues with the requests that have waited for the raise.
func (m *Machine) releaseHeld() {
	for _, c := range m.held.take() {
		if c.cancelled && c.req.Call.Kind().Waits() {
			c.finish(&Result{}, nil)
			continue
		}
		m.dispatch(c)
	}
}
