package hosting

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// TraceRequestTag marks a peer call in which a node asks for a missing part of a trace index:
//
//	request:  u8 = 250, in place of the version byte of package route | set | from | to
//	response: see trace.Index.Export
const TraceRequestTag = 0xfa

// The node checks for gaps every traceGapInterval. If no peer can fill a gap, the interval doubles up to maxTraceGapBackoff.
const (
	traceGapInterval   = time.Second
	maxTraceGapBackoff = time.Minute
)

// traceScrubPause is the pause between scrubbing two files, which checks 30 GiB per day.
const traceScrubPause = 10 * time.Second

// openTraces opens the trace index of a replica.
func (m *Manager) openTraces(id api.SetID) *trace.Index {
	return trace.Open(trace.Config{FS: m.cfg.FS, Dir: datadir.TraceDir(m.cfg.DataDir, id), Logger: m.cfg.Logger.With("set", id), Room: m.traceRoom})
}

// removeTraces deletes the trace index of a replica that no longer exists.
func (m *Manager) removeTraces(id api.SetID) {
	if err := store.RemoveDir(m.cfg.FS, datadir.TraceDir(m.cfg.DataDir, id), func() error { return nil }); err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Logger.Warn("could not delete the message trace files of a replica that was removed from this node", "set", id, "error", err)
	}
}

// traceRoom implements trace.Config.Room. The replicas share the disk budget for traces equally. On a full disk the budget shrinks
// to a tenth, because messages have priority.
func (m *Manager) traceRoom() (limit int64, full bool) {
	space, err := m.cfg.FS.Space(m.cfg.DataDir)
	limit = m.cfg.Storage.TraceBytes
	if limit == 0 {
		limit = int64(space.Total / 10)
		if err != nil {
			return 1 << 62, false // the disk size is unknown, so drop no traces
		}
	}
	full = !m.cfg.Storage.HasRoom()
	if full {
		limit /= 10
	}
	replicas := int64(0)
	for _, h := range m.cfg.Replicas.All() {
		if h.Traces != nil {
			replicas++
		}
	}
	return limit / max(replicas, 1), full
}

// fillTraces fills the gaps in a replica's trace index from its peers, until the replica is removed or the node stops.
func (m *Manager) fillTraces(h *Replica) {
	for wait := traceGapInterval; h.ctx.Err() == nil; clock.Wait(h.ctx, m.cfg.Clock, clock.Align(m.cfg.Clock, wait), nil) {
		gaps, filled := h.Traces.Gaps(), false
		for _, gap := range gaps {
			filled = m.fillGap(h, gap) || filled
		}
		switch {
		case filled:
			wait = controller.MinBackoff // one file per round, so at most 40 MiB per second
		case len(gaps) == 0:
			wait = traceGapInterval
		default:
			wait = backoff.Next(wait, controller.MinBackoff, maxTraceGapBackoff)
		}
	}
}

// scrubTraces verifies the files of a replica's trace index, one at a time.
func (m *Manager) scrubTraces(h *Replica) {
	for next := uint64(0); h.ctx.Err() == nil; clock.Wait(h.ctx, m.cfg.Clock, traceScrubPause, nil) {
		next = h.Traces.Scrub(next)
	}
}

// traceFetchTimeout only ends the wait for a peer whose disk hangs, so it allows for a whole file on a slow link. The
// transport ends the call much sooner if the peer is silent or the connection makes no progress.
const traceFetchTimeout = 5 * time.Minute

// fillGap fetches one file from the first replica that has any part of the gap, and reports whether it succeeded.
func (m *Manager) fillGap(h *Replica, gap trace.Span) bool {
	s := m.cfg.Meta.Table().Set(h.ID)
	if s == nil {
		return false
	}
	for _, peer := range s.Holders() {
		if peer == m.cfg.Self {
			continue
		}
		question := []byte{TraceRequestTag}
		for _, number := range []uint64{uint64(h.ID), gap.From, gap.To} {
			question = binary.AppendUvarint(question, number)
		}
		ctx, cancel := clock.WithTimeout(h.ctx, m.cfg.Clock, traceFetchTimeout)
		answer, err := m.cfg.Network.Call(ctx, peer, question)
		cancel()
		if err != nil {
			continue
		}
		filled, err := h.Traces.Import(answer)
		if filled {
			return true
		}
		if err != nil {
			m.cfg.Logger.Warn("could not store the message traces that were fetched from another node", "set", h.ID, "peer", peer, "error", err)
		}
	}
	return false
}

// ExportTraces serves a peer's fillGap.
func (m *Manager) ExportTraces(question []byte) ([]byte, error) {
	r := codec.NewReader(question)
	h, gap := m.cfg.Replicas.Get(api.SetID(r.UpTo(uint64(api.MaxSetID)))), trace.Span{From: r.Uvarint(), To: r.Uvarint()}
	if r.End() != nil || h == nil || h.Traces == nil || !h.execAndWait(h.Traces.Seal) {
		return nil, r.End()
	}
	return h.Traces.Export(gap), nil
}
