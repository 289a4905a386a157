package broker

import (
	"cmp"
	"time"

	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// applyWithOptions applies a receive with options or a call with receipts. It returns false for any other call.
func (s *modelShard) applyWithOptions(now int64, call api.Call, r *Result) bool {
	if c, ok := call.(*api.Receive); ok && c.ReceiveOptions != (api.ReceiveOptions{}) {
		r.Deliveries, r.Err = s.receiveWithOptions(now, c)
		return true
	}
	for i, receipt := range api.ReceiptsIn(call) {
		h := (*api.HandlesIn(call))[i]
		m, err := s.byReceipt(h, receipt), (*api.Error)(nil)
		change, changes := call.(*api.ChangeVisibility)
		requireLock := *api.RequireLockIn(call)
		if del, ok := call.(*api.Delete); ok && del.AnyDelivery && !requireLock && m == nil {
			m = s.lockedSince(h, receipt)
		}
		switch {
		case m == nil:
			err = api.ErrMessageGone
		case m.state == returned && m.count != receipt.Count && (requireLock || changes):
			err = api.ErrRedelivered
		case m.state == returned && requireLock:
			err = api.ErrLockExpired
		case changes:
			m.pinned, m.uncounted = m.pinned && m.state == locked, m.uncounted && m.state == locked
			err = s.changeByReceipt(now, change.Lock.Milliseconds(), m, h)
			m.pinned = m.pinned || (change.Pin && err == nil)
		default:
			s.remove(m)
		}
		r.Errors = append(r.Errors, err)
	}
	return len(r.Errors) > 0
}

func (s *modelShard) receiveWithOptions(now int64, c *api.Receive) ([]Delivery, *api.Error) {
	limit, lock := c.Max, cmp.Or(c.Lock, s.a.VisibilityTimeout)
	deliverable := 0
	s.each(func(m *message) {
		switch policy := s.a.DeadLetter; {
		case !c.DeadLetterExhausted || m.state != returned || deliverable >= limit:
		case policy.Queue != 0 && policy.Policy != api.PolicyAge && m.count >= policy.MaxReceiveCount:
			s.die(m)
		default:
			deliverable++
		}
	})
	list, err := s.receive(true, now, limit, lock.Milliseconds())
	for i := 0; i < len(list) && c.AllowNoLock && (c.NoLock || lock == 0); i++ {
		list[i].Deadline = now
		s.each(func(m *message) {
			if m.state == locked && m.handle == list[i].Handle {
				m.state = returned
				if s.old(m) {
					s.die(m)
				}
			}
		})
	}
	return list, err
}

// byReceipt returns the message of a receipt if it is unlocked, or locked under this handle.
func (s *modelShard) byReceipt(h api.Handle, receipt api.Receipt) *message {
	for _, m := range s.messages {
		same := h.Ordinal() == s.id.Ordinal() && m.lane == receipt.Lane && m.seq == receipt.Seq && m.count > 0 && m.first == receipt.First
		if same && (m.state == returned || m.state == locked && m.handle == h) {
			return m
		}
	}
	return nil
}

// lockedSince returns the message of a receipt if a later delivery has locked it.
func (s *modelShard) lockedSince(h api.Handle, receipt api.Receipt) *message {
	for _, m := range s.messages {
		same := h.Ordinal() == s.id.Ordinal() && m.lane == receipt.Lane && m.seq == receipt.Seq && m.first == receipt.First
		if same && m.state == locked && m.handle > h && m.count > receipt.Count {
			return m
		}
	}
	return nil
}

func (s *modelShard) changeByReceipt(now, lock int64, m *message, h api.Handle) *api.Error {
	inUse := s.count(func(m *message) bool { return m.state == locked && m.handle == h }) > 0
	switch {
	case m.state == locked:
		return s.setVisibility(now, lock, h)
	case inUse || h > api.NewHandle(s.id.Ordinal(), s.handles):
		return api.ErrHandleInvalid
	case lock == 0:
		return nil
	case s.count(func(m *message) bool { return m.state == locked }) >= s.a.MaxInFlight:
		return api.ErrTooMany
	}
	m.state, m.handle, m.deadline = locked, h, now+lock
	return nil
}

func (h *history) sendWithDelays(*command.Op) api.Call {
	c := &api.Send{Bodies: h.bodies(1, 4), Session: h.session()}
	for range c.Bodies {
		c.Delays = append(c.Delays, h.period("delay", 0, 0, -1, 2000, 61_000))
	}
	if h.below("imported", 3) == 0 { // the source must not change what happens to the messages
		c.Imported = api.ImportedSource{Queue: 77, Sent: time.UnixMilli(5)}
	}
	return c
}

func drawReceiveOptions(t *rapid.T) api.ReceiveOptions {
	if rapid.Bool().Draw(t, "all options") {
		return api.AllReceiveOptions
	}
	return rapid.Make[api.ReceiveOptions]().Draw(t, "options")
}

func (h *history) receiveWithOptions(*command.Op) api.Call {
	c := &api.Receive{Max: rapid.IntRange(0, 6).Draw(h.T, "max"), Lock: h.period("lock", 0, 0, 0, 700, 9000), ReceiveOptions: drawReceiveOptions(h.T)}
	c.NoLock = c.AllowNoLock && c.Lock == 0 && h.below("no lock", 3) > 0
	return c
}

func (h *history) deleteByReceipt(*command.Op) api.Call {
	handles, receipts := h.someReceipts()
	return &api.Delete{
		Handles: handles, Receipts: receipts, RequireLock: h.below("require lock", 3) == 0,
		AnyDelivery: h.below("later deliveries", 3) > 0,
	}
}

func (h *history) changeByReceipt(*command.Op) api.Call {
	handles, receipts := h.someReceipts()
	return &api.ChangeVisibility{
		Handles: handles, Receipts: receipts, Lock: h.period("relock", 0, 900, 5000),
		RequireLock: h.below("require lock", 3) == 0, Pin: h.below("pin", 3) > 0,
	}
}

// someReceipts draws deliveries of any shard, mostly recent ones.
func (h *history) someReceipts() (handles []api.Handle, receipts []api.Receipt) {
	for n := 1 + h.below("receipts", 3); n > 0 && len(h.deliveries) > 0; n-- {
		from := h.deliveries
		if h.below("any delivery", 3) > 0 {
			from = from[max(0, len(from)-4):]
		}
		d := rapid.SampledFrom(from).Draw(h.T, "delivery")
		handles, receipts = append(handles, d.Handle), append(receipts, api.Receipt{Lane: d.Lane, Seq: d.Seq, First: d.First, Count: d.Count})
	}
	return handles, receipts
}
