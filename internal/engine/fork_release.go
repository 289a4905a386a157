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
// set refuses sends, or the report waits for room, its leader releases them. It begins with the unit that frees most,
// until less than minDiskUse is left to free. The report thus keeps all ids of a small queue, and of all queues if a
// release would gain nothing.

const (
	// forkReleaseInterval is how often, in milliseconds, the leader looks for messages to release.
	forkReleaseInterval = 1000
	// checksWithoutRoom is how many checks in a row must find that the report has no room. A release can cost ids for
	// good, so it must not follow a moment's shortage, or precede a small report that fits into the margin.
	checksWithoutRoom = 10
	// maxForksPerCheck limits the fork snapshots that one check decodes, and the steps that wait for the log.
	maxForksPerCheck = 1024
)

// forkRelease is the leader's state for these checks.
type forkRelease struct {
	scheduled bool                     // the alarm of the next check is set
	noRoom    int                      // checks in a row at which the report waited for room on the set's disks
	measuring bool                     // a check waits for the sizes of fork snapshots
	proposed  int                      // steps that are on their way into the log
	sizes     map[api.ShardID]forkSize // of the units of the last check, because decoding a snapshot is expensive
}

// forkSize is the size of the messages that a unit had at a fork point.
type forkSize struct {
	at    api.ReplicationPosition
	bytes int64
}

// scheduleForkRelease repeats the check for as long as this replica leads a set that refuses sends, or has a unit that
// the old site is about to report.
func (m *Machine) scheduleForkRelease() {
	if !m.leading || m.belowFloor() || m.forkRelease.scheduled {
		return
	}
	m.forkRelease.scheduled = true
	m.alarms.set(m.now+forkReleaseInterval, func(int64) {
		m.forkRelease.scheduled = false
		reporting := m.cfg.ReportBudget != nil && m.mirrors.Stats().AwaitingReport > 0
		if reporting && m.cfg.ReportBudget.ReportWaitsFor(m.cfg.Set) {
			m.forkRelease.noRoom++
		} else {
			m.forkRelease.noRoom = 0
		}
		busy := m.forkRelease.measuring || m.forkRelease.proposed > 0
		if m.needsSpaceOfForks() && !busy {
			m.checkForks()
		}
		if reporting || m.space != set.SpaceOK {
			m.scheduleForkRelease()
		}
	})
}

func (m *Machine) needsSpaceOfForks() bool {
	return m.space != set.SpaceOK || m.forkRelease.noRoom >= checksWithoutRoom
}

// checkForks updates forkRelease.sizes, and then releases messages. It decodes new fork snapshots off the loop, because
// one with many groups would delay the set's other queues. The broker never modifies the bytes of a fork snapshot.
func (m *Machine) checkForks() {
	sizes := make(map[api.ShardID]forkSize)
	unmeasured := make(map[api.ShardID][]byte)
	for unit, fork := range m.b.KeptForks {
		if size, known := m.forkRelease.sizes[unit]; known && size.at == fork {
			sizes[unit] = size
		} else if len(unmeasured) < maxForksPerCheck {
			sizes[unit] = forkSize{at: fork}
			unmeasured[unit] = m.b.ForkSnapshot(unit)
		}
	}
	term := m.term
	finish := func() {
		if !m.leading || m.term != term {
			return
		}
		m.forkRelease.measuring = false
		m.forkRelease.sizes = sizes
		if m.needsSpaceOfForks() {
			m.releaseLargestForks()
		}
	}
	if len(unmeasured) == 0 {
		finish()
		return
	}
	m.forkRelease.measuring = true
	m.cfg.Go(func() { measureForks(unmeasured, sizes) }, finish)
}

// measureForks fills in the bytes of each unit that has one of the snapshots.
func measureForks(snapshots map[api.ShardID][]byte, sizes map[api.ShardID]forkSize) {
	for unit, data := range snapshots {
		if snapshot, err := broker.ReadUnit(data); err == nil {
			sizes[unit] = forkSize{at: sizes[unit].at, bytes: snapshot.Bytes()}
		}
	}
}

func (m *Machine) releaseLargestForks() {
	type candidate struct {
		unit  api.ShardID
		frees int64
	}
	var list []candidate
	var total int64
	for unit, fork := range m.b.KeptForks { // units may have changed while they were measured
		size, known := m.forkRelease.sizes[unit]
		if !known || size.at != fork {
			continue
		}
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

func (m *Machine) proposeForkRelease(unit api.ShardID) {
	step := &api.MirrorControl{Step: api.MirrorReleaseForkMessages, Position: m.forkRelease.sizes[unit].at}
	term := m.term
	m.forkRelease.proposed++
	m.proposeMirrorStep(unit, step, func(_ *api.Error, err error) {
		if m.term == term {
			m.forkRelease.proposed--
		}
		if err == nil && m.b.ForkMessagesReleased(unit) {
			m.cfg.Logger.Warn("the disks lack space, so a queue or topic no longer keeps the messages that have left "+
				"it since the forced failover; the reconciliation report may lack their ids",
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
