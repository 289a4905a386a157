package engine

import (
	"cmp"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Apply implements set.Machine.
func (m *Machine) Apply(index, term uint64, data []byte) {
	m.dropOlder(term)
	if data == nil {
		return
	}
	batch, err := m.reader.Parse(data)
	if err != nil {
		panic(fmt.Sprintf("set %d: the log entry at index %d cannot be applied: %v; "+
			"a newer version of cmq may have written it", m.cfg.Set, index, err))
	}
	traced, level := m.tracer.lastTraced(), m.b.Level()
	if err := m.b.Apply(index, batch, &m.out); err != nil {
		panic(fmt.Sprintf("set %d: the log entry at index %d cannot be applied: %v", m.cfg.Set, index, err))
	}
	m.tracer.record(traced, &m.out)
	m.noteDeletions(&batch)
	m.pushes.record(m.displayClock().At(m.b.Time()), m.b, &m.out)
	m.handlerErrors.record(m.b, &m.out)
	refs := m.refs.Load()
	for _, p := range m.out.Placed {
		k := msgindex.Key{Shard: uint64(p.Shard), Lane: p.Lane}
		if p.Index == 0 {
			p.Index, p.Bytes = index, batch.BodyBytes(p.Slot, p.N)
		}
		refs.Add(k, p.Seq, p.Index, p.Slot, p.N, cmp.Or(p.Time, p.Now), p.Bytes)
	}
	m.addIDEntries(&batch, index, level)
	m.countReleased()
	for _, id := range m.out.Dropped {
		refs.DropShard(uint64(id))
	}
	m.countMemory()
	m.stats.Prepared.Store(m.b.PreparedCount())
	if len(m.feeds.byUnit) > 0 {
		m.feeds.appendToFeeds(&batch, &m.out)
	}
	if len(m.out.Mirrors) > 0 {
		m.mirrors.Append(&batch, &m.out)
	}
	if m.leading {
		m.countRemovals() // before the replies, so that a client finds its request in the counters
	}
	m.decodings.start(m.out.Collected)
	m.completeProposal(index, term, batch.Header)
	switch {
	case !m.leading || m.belowFloor():
	case level < api.FloorLevel: // the entry was the raise
		m.startWork()
		m.releaseHeld()
	default:
		m.afterApply()
	}
}

// dropOlder fails the calls of proposals from terms before the given one. An entry of a later term has been committed,
// so they can never be, and the callers can retry safely.
func (m *Machine) dropOlder(term uint64) {
	for len(m.pending) > 0 && m.pending[0].term < term {
		calls := m.pending[0].calls
		m.pending = m.pending[1:]
		for _, c := range calls {
			c.finish(nil, api.ErrDropped)
		}
	}
}

// completeProposal passes the results of an applied entry to its calls, if this replica proposed the entry.
func (m *Machine) completeProposal(index, term uint64, batch command.Header) {
	if len(m.pending) == 0 || batch.Proposer != uint64(m.cfg.Node) ||
		m.pending[0].number != batch.Number || m.pending[0].term != term {
		return
	}
	m.commits.committed(&m.pending[0], m.now)
	calls := m.pending[0].calls
	m.pending = m.pending[1:]
	next := 0
	for i := range m.out.Results {
		if next < len(calls) && calls[next].op == i {
			m.noteAnswer(calls[next])
			m.guard.guardReply(calls[next])
			failIfDropped(calls[next], m.out.DroppedMirrored)
			m.complete(calls[next], index, &m.out.Results[i])
			next++
		}
	}
}

// afterApply does the leader's work for every shard and stream that the entry touched.
func (m *Machine) afterApply() {
	m.afterRelocation()
	for i := range m.out.Placed {
		if !m.b.Serves(m.out.Placed[i].Shard) {
			continue
		}
		s := m.views.shard(m.out.Placed[i].Shard)
		s.marksAt = min(s.marksAt, m.expiry.firstExpiry(s.id, m.out.Placed[i].Lane))
		// With a time, the message is not new, but was placed again by a fold or a ChangeDelay.
		if m.out.Placed[i].Time == 0 {
			s.flow(m.now).all.Arrived += int64(m.out.Placed[i].N)
		}
	}
	for _, id := range m.out.Touched {
		if m.b.Serves(id) {
			m.serviceShard(id)
		}
	}
	for _, id := range m.out.Dropped {
		m.dropView(id, api.ErrQueueNotExist)
	}
	if len(m.out.Mirrors) > 0 {
		m.mirrors.CheckChanged(m.out.Mirrors)
	}
	m.metering.announceRecords()
	m.keepalive.watchLog()
}
