package engine

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/raft/set"
)

// After a forced failover, consumers free no space, because the set keeps the messages of each fork point. While the
// set refuses sends, its leader releases them, beginning with the unit that frees most, until less than minDiskUse is
// left to free. The report thus keeps all ids of a small queue, and of all queues if a release would gain nothing.

const (
	// forkReleaseInterval is how often, in milliseconds, the leader of a full set looks for messages to release.
	forkReleaseInterval = 1000
	// maxForksPerCheck limits the fork snapshots that one check decodes, and the steps that wait for the log.
	maxForksPerCheck = 1024
)

// forkRelease is the leader's state for these checks.
type forkRelease struct {
	scheduled bool                     // the alarm of the next check is set
	proposed  int                      // steps that are on their way into the log
	sizes     map[api.ShardID]forkSize // of the units of the last check, because decoding a snapshot is expensive
}

// forkSize is the size of the messages that a unit had at a fork point.
type forkSize struct {
	at    api.ReplicationPosition
	bytes int64
}

// scheduleForkRelease repeats the check for as long as this replica leads a set that refuses sends.
func (m *Machine) scheduleForkRelease() {
	if !m.leading || m.space == set.SpaceOK || m.forkRelease.scheduled {
		return
	}
	m.forkRelease.scheduled = true
	m.alarms.set(m.now+forkReleaseInterval, func(int64) {
		m.forkRelease.scheduled = false
		if m.space != set.SpaceOK && m.forkRelease.proposed == 0 && m.b.Level() >= api.FeatureForkRelease {
			m.releaseLargestForks()
		}
		m.scheduleForkRelease()
	})
}

func (m *Machine) releaseLargestForks() {
	type candidate struct {
		unit  api.ShardID
		frees int64
	}
	var list []candidate
	var total int64
	m.measureForks()
	for unit, size := range m.forkRelease.sizes {
		// Old messages usually leave first. If newer ones have left instead, the estimate is too high, never too low.
		frees := min(size.bytes, m.b.BytesRemovedSinceFork(unit, size.bytes, m.now))
		list = append(list, candidate{unit, frees})
		total += frees
	}
	slices.SortFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.frees, a.frees), cmp.Compare(a.unit, b.unit))
	})
	for i := 0; total >= minDiskUse && i < maxForksPerCheck; i++ {
		m.proposeForkRelease(list[i].unit)
		total -= list[i].frees
	}
}

// measureForks updates forkRelease.sizes.
func (m *Machine) measureForks() {
	sizes := make(map[api.ShardID]forkSize)
	decoded := 0
	for unit, fork := range m.b.KeptForks {
		if size, known := m.forkRelease.sizes[unit]; known && size.at == fork {
			sizes[unit] = size
			continue
		}
		if decoded == maxForksPerCheck {
			continue
		}
		decoded++
		size := forkSize{at: fork}
		if snapshot, err := broker.ReadUnit(m.b.ForkSnapshot(unit)); err == nil {
			size.bytes = snapshot.Bytes()
		}
		sizes[unit] = size
	}
	m.forkRelease.sizes = sizes
}

func (m *Machine) proposeForkRelease(unit api.ShardID) {
	step := &api.MirrorControl{Step: api.MirrorReleaseForkMessages, Position: m.forkRelease.sizes[unit].at}
	term := m.term
	m.forkRelease.proposed++
	m.proposeMirrorStep(unit, step, func(_ *api.Error, err error) {
		if m.term == term {
			m.forkRelease.proposed--
		}
		if err == nil && m.b.ForkMessagesReleased(unit) {
			m.cfg.Logger.Warn("the disks are full, so a queue or topic no longer keeps the messages that have left it "+
				"since the forced failover; the reconciliation report may lack their ids",
				"set", m.cfg.Set, "name", m.cfg.queueName(unit.Queue()))
		}
	})
}

// withoutReleased divides the first recallMessages positions of spans into those that the shard stores and the others.
// Compaction removes the others at different times on each replica, so their bodies are not even tried.
func (m *Machine) withoutReleased(id api.ShardID, spans []api.Span) (stored, released []api.Span) {
	var at []command.LaneSeq
	for _, p := range spans {
		for seq := p.Seq; seq < p.End() && len(at) < recallMessages; seq++ {
			at = append(at, command.LaneSeq{Lane: p.Lane, Seq: seq})
		}
	}
	for i, isStored := range m.b.Stores(id, at) {
		if isStored {
			stored = appendPosition(stored, at[i])
		} else {
			released = appendPosition(released, at[i])
		}
	}
	return stored, released
}

// appendPosition adds a position to a list of spans. A span in the prepared lane names a single message.
func appendPosition(spans []api.Span, at command.LaneSeq) []api.Span {
	last := len(spans) - 1
	if last >= 0 && at.Lane != broker.PreparedLane && spans[last].Lane == at.Lane && spans[last].End() == at.Seq {
		spans[last].N++
		return spans
	}
	return append(spans, api.Span{Lane: at.Lane, Seq: at.Seq, N: 1})
}
