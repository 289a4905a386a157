package engine

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/maintain"
)

// TakeDeletions implements maintain.Erasable.
func (m *Machine) TakeDeletions() maintain.Deletions {
	d := m.deletions
	imported := m.cfg.Traces != nil && m.cfg.Traces.TakeImportedReasons()
	d.Any = d.Any || imported || !m.watchesDeletions
	m.deletions = maintain.Deletions{}
	m.watchesDeletions = true
	return d
}

// noteDeletions adds the entry that was just applied to m.deletions.
func (m *Machine) noteDeletions(batch *command.Batch) {
	d := &m.deletions
	if !m.watchesDeletions || d.Any && !m.b.HasOwnerships() || m.keepsAllData(batch) {
		return
	}
	d.Any = true
	// Neither the deletion of a mirrored queue nor a seed says when its messages were deleted at the other site.
	d.UnknownDelay = d.UnknownDelay || len(m.out.Dropped) > 0 && len(m.out.Mirrors) > 0
	var op command.Op
	for ops := batch.Ops(); ops.Next(&op); {
		switch call := op.Call.(type) {
		case *command.Install:
			d.UnknownDelay = d.UnknownDelay || call.Last
		case *command.MirrorHeader:
			if call.Purpose == command.PurposeReplicate {
				d.Delay = max(d.Delay, time.Duration(call.Now-call.Time)*time.Millisecond)
			}
		}
	}
}

// keepsAllData reports whether the entry that was just applied has certainly made no user's data unnecessary. It lists the operations
// that are harmless, so that a new operation causes an erasure too many, and never one too few.
func (m *Machine) keepsAllData(batch *command.Batch) bool {
	var op command.Op
	for i, ops := 0, batch.Ops(); ops.Next(&op); i++ {
		harmless := false
		switch call := op.Call.(type) {
		case *api.Receive, *command.CorrectUsage, *command.RecordQueries, *command.SetClock, *command.SetWallOffset, *command.MirrorHeader:
			harmless = true
		case *api.Send: // the bodies of refused and repeated sends are in the log too
			r := &m.out.Results[i]
			harmless = r.Err == nil && r.Index == 0 && r.Duplicates == 0 && r.N == op.N
		case *command.Expire: // Shrunk shows expired messages, but not those that leave the rewind window
			a, _, _ := m.b.Attributes(op.Shard)
			harmless = len(call.Watermarks) == 0 || a.Rewind == 0
		}
		if hasMessages := !op.Shard.Internal() || op.Shard.Queue() == api.ReportLedger; hasMessages && !harmless {
			return false
		}
	}
	return !m.out.Shrunk && len(m.out.Diverged) == 0
}

// ErasureHold implements maintain.Erasable.
func (m *Machine) ErasureHold() string {
	failover, relocation := m.b.OutdatedCopies()
	report, _ := m.b.Status(api.ReportLedger.Shard(0), 0)
	switch {
	case failover:
		return "messages are kept until the reconciliation report of a forced failover is written"
	case report.Active > 0:
		return "the reconciliation report has open entries, which may contain messages; settle them with cmq site reconcile"
	case relocation:
		return "a queue or topic is being moved, and its other copy may have deleted messages"
	}
	return m.jobErasureHold()
}

// EraseTraces implements maintain.Erasable.
func (m *Machine) EraseTraces(index uint64, throttle func(bytes int) error) error {
	if m.cfg.Traces == nil {
		return nil
	}
	return m.cfg.Traces.EraseReasons(index, throttle)
}
