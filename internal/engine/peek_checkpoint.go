package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
)

// A page of a listing checks its api.HeldMark twice: when the loop takes the view, for the time since the previous
// page, and after the scan, because a message that moves before its body is read is left out of the page.

// beginPage checks the checkpoint of a peek that has one. It runs on the loop, together with the first view.
func (m *Machine) beginPage(shard api.ShardID, l *peekState) {
	ask := &l.request
	mark, continues := ask.Checkpoint.MarkOf(shard.Ordinal())
	if !continues {
		mark = m.b.FirstMark(shard, m.now, ask.State)
	}
	from := unlistedFrom(1)
	switch {
	case ask.Back && continues:
		from = broker.Unlisted{Held: mark.Lane, Waiting: mark.Waiting}
	case !ask.Back && ask.From != nil:
		from = unlistedFrom(max(ask.From.Lane, 1))
	}
	mark, l.summary.MayOmit = m.b.CheckMark(shard, m.now, ask, mark, from)
	l.summary.Checkpoint = mark.Checkpoint()
	if m.b.NextHeld(shard) == 0 && mark.Waiting == 0 {
		return
	}
	l.recheck = func(from broker.Unlisted) (next api.HeldMark, mayOmit, exists bool) {
		m.cfg.Exec(func() {
			exists = m.b.Has(shard)
			if exists {
				next, mayOmit = m.b.CheckMark(shard, m.now, ask, mark, from)
			}
		})
		return next, mayOmit, exists
	}
}

// unlistedFrom describes a listing that has yet to visit all delayed lanes from this one on, or none if it is 0.
func unlistedFrom(lane int64) broker.Unlisted { return broker.Unlisted{Held: lane, Waiting: lane} }

// mayMove reports whether the messages of a run can get new positions.
func mayMove(run *broker.ViewRun) bool {
	return run.InHeldLane || (run.State == api.StateDelayed && !api.IsGroupLane(run.Lane))
}

// endPage completes the checkpoint after the scan. It must be called off the loop.
func (l *peekState) endPage() *api.Error {
	if l.recheck == nil {
		return nil
	}
	var from broker.Unlisted
	switch next := l.summary.Next; {
	case l.merge != nil: // also after the shard's last page, because the router may take only a part of it
		from = l.merge.unlisted
	case next == nil:
	case !l.request.Back:
		from = unlistedFrom(next.Lane)
	default:
		from = unlistedFrom(1)
	}
	mark, mayOmit, exists := l.recheck(from)
	if !exists {
		return api.ErrMoved
	}
	// A forward listing that is still in the main lane has all new positions ahead of it.
	inMainLane := !l.request.Back && l.summary.Next != nil && l.summary.Next.Lane == 0
	l.summary.MayOmit = l.summary.MayOmit || (mayOmit && !inMainLane)
	l.summary.Checkpoint = mark.Checkpoint()
	return nil
}
