package broker

import (
	"time"

	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// applyBySQSRules applies a receive with SQSRules or a call with receipts. It returns false for any other call.
func (s *modelShard) applyBySQSRules(now int64, call api.Call, r *Result) bool {
	if c, ok := call.(*api.Receive); ok && c.SQSRules {
		r.Deliveries, r.Err = s.receiveBySQSRules(now, c.Max, c.Lock)
		return true
	}
	for i, receipt := range api.ReceiptsIn(call) {
		h := (*api.HandlesIn(call))[i]
		m, err := s.byReceipt(h, receipt), api.ErrHandleInvalid
		if c, changes := call.(*api.ChangeVisibility); m != nil && changes {
			err = s.changeByReceipt(now, max(0, c.Lock.Milliseconds()), m, h, receipt)
		} else if m != nil {
			s.remove(m)
			err = nil
		}
		r.Errors = append(r.Errors, err)
	}
	return len(r.Errors) > 0
}

func (s *modelShard) receiveBySQSRules(now int64, limit int, lock time.Duration) ([]Delivery, *api.Error) {
	deliverable := 0
	s.each(func(m *message) {
		switch policy := s.a.DeadLetter; {
		case m.state != returned || deliverable >= limit:
		case policy.Queue != 0 && policy.Policy != api.PolicyAge && m.count >= policy.MaxReceiveCount:
			s.die(m)
		default:
			deliverable++
		}
	})
	if lock == 0 {
		lock = s.a.VisibilityTimeout
	}
	list, err := s.receive(true, now, limit, lock.Milliseconds())
	for i := 0; i < len(list) && lock <= 0; i++ {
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

func (s *modelShard) changeByReceipt(now, lock int64, m *message, h api.Handle, receipt api.Receipt) *api.Error {
	inUse := s.count(func(m *message) bool { return m.state == locked && m.handle == h }) > 0
	switch {
	case m.state == locked:
		return s.setVisibility(now, lock, h)
	case m.count != receipt.Count || inUse || h > api.NewHandle(s.id.Ordinal(), s.handles):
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
	return c
}

func (h *history) receiveBySQSRules(*command.Op) api.Call {
	return &api.Receive{Max: rapid.IntRange(0, 6).Draw(h.T, "max"), Lock: h.period("lock", 0, -1, -1, 700, 9000), SQSRules: true}
}

func (h *history) deleteByReceipt(*command.Op) api.Call {
	handles, receipts := h.someReceipts()
	return &api.Delete{Handles: handles, Receipts: receipts}
}

func (h *history) changeByReceipt(*command.Op) api.Call {
	handles, receipts := h.someReceipts()
	return &api.ChangeVisibility{Handles: handles, Receipts: receipts, Lock: h.period("relock", -7, 0, 900, 5000)}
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
