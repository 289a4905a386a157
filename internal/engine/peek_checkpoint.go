package engine

import "github.com/opencmq/cmq/internal/api"

// A page of a listing checks its api.HeldMark twice: when the loop takes the view, for the time since the previous
// page, and after the scan, because a message that moves before its body is read is left out of the page.

// beginPage checks the checkpoint of a peek that has one. It runs on the loop, together with the first view.
func (m *Machine) beginPage(shard api.ShardID, l *peekState) {
	ask := &l.request
	mark, continues := ask.Checkpoint.MarkOf(shard.Ordinal())
	if !continues {
		mark = m.b.FirstMark(shard, m.now, ask.State)
	}
	from := int64(1)
	switch {
	case ask.Back && continues:
		from = mark.Lane
	case !ask.Back && ask.From != nil:
		from = max(ask.From.Lane, 1)
	}
	mark, l.summary.MayOmit = m.b.CheckMark(shard, m.now, ask, mark, from)
	l.summary.Checkpoint = mark.Checkpoint()
	if m.b.NextHeld(shard) == 0 {
		return
	}
	l.recheck = func(from int64) (next api.HeldMark, mayOmit, exists bool) {
		m.cfg.Exec(func() {
			exists = m.b.Has(shard)
			if exists {
				next, mayOmit = m.b.CheckMark(shard, m.now, ask, mark, from)
			}
		})
		return next, mayOmit, exists
	}
}

// endPage completes the checkpoint after the scan. It must be called off the loop.
func (l *peekState) endPage() *api.Error {
	if l.recheck == nil {
		return nil
	}
	var from int64
	switch next := l.summary.Next; {
	case next == nil:
	case !l.request.Back:
		from = next.Lane
	case l.merge != nil:
		from = l.merge.firstHeld
	default:
		from = 1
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
