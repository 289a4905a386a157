package engine

import (
	"cmp"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// rewindTarget is the message at which a rewind starts. Its own lane goes back to its position, and the other lanes to
// its time. Within that millisecond, as in a batch with several groups, the order in the log decides.
//
// The time of a delayed message that is due is its due time. A fold keeps only the second of that time, and not the
// order within it, so a rewind to a folded message begins with that second.
type rewindTarget struct {
	at command.LaneSeq

	// copiedUpTo is the last log index with messages that were copied from another set or site. A copy goes lane by lane,
	// so the log does not show their order. If the target is one of them, the other lanes get its whole millisecond.
	copiedUpTo uint64

	// These are set off the loop, while the call waits.
	ref         msgindex.Ref // its Time is the time at which the other lanes begin
	folded      bool         // see mayBeFolded
	read, found bool
}

// checkRewindTarget returns the cluster time at which a rewind to the message at a position begins. The message may
// have any state, but must be in the rewind window, or the replay would lack some of the messages after it.
func (m *Machine) checkRewindTarget(
	c *Call, at api.Position, window time.Duration, s *shard,
) (from int64, refusal *api.Error, later bool) {
	if c.rewindTarget == nil {
		c.rewindTarget = &rewindTarget{at: command.LaneSeq{Lane: at.Lane, Seq: at.Seq}, copiedUpTo: m.b.Since(s.id)}
	}
	t := c.rewindTarget
	if !t.read {
		l := m.refs.lookup()
		miss := cacheMiss{key: msgindex.Key{Shard: uint64(s.id), Lane: at.Lane}, seq: at.Seq, read: t.resolve}
		if lane, found := m.b.Lane(s.id, at.Lane); found && isDueLane(at.Lane, m.timeOf(s.id)) {
			miss.read = func(refs *msgindex.Log, w *cacheMiss) error { return t.resolveDue(refs, w, lane) }
		}
		l.addMiss(miss)
		m.await(c, s, l)
		return 0, nil, true
	}
	if !t.found || t.ref.Time <= m.timeOf(s.id)-window.Milliseconds() {
		return 0, api.ErrRewindMessage, false
	}
	runs, _ := m.b.View(s.id, m.now, api.StateAll, &t.at, false).Messages(1)
	if len(runs) == 0 || runs[0].LaneSeq != t.at { // the references outlast a purged message
		return 0, api.ErrRewindMessage, false
	}
	if t.folded {
		t.ref.Time = startOfFoldSpan(at.Lane)
	}
	return t.ref.Time, nil, false
}

func (t *rewindTarget) resolve(refs *msgindex.Log, w *cacheMiss) (err error) {
	t.ref, t.found, err = refs.Resolve(w.key, w.seq)
	t.read = err == nil
	return err
}

// resolveDue is resolve for a message of a lane that is due.
func (t *rewindTarget) resolveDue(refs *msgindex.Log, w *cacheMiss, lane broker.LaneInfo) error {
	first, hasFirst, err := refs.Resolve(w.key, lane.Floor)
	if err != nil {
		return err
	}
	last, hasLast, err := refs.Resolve(w.key, lane.Tail-1)
	if err != nil {
		return err
	}
	err = t.resolve(refs, w)
	t.ref.Time = lane.Lane
	t.folded = hasFirst && hasLast && mayBeFolded(lane.Lane, last.Time-first.Time)
	return err
}

// isIn reports whether a lane goes back to the target's position, which a fold may have changed. t may be nil.
func (t *rewindTarget) isIn(i broker.LaneInfo) bool {
	return t != nil && !t.folded && t.at.Lane == i.Lane && t.at.Seq >= i.Low
}

// mayTie reports whether a lane may have messages of the target's millisecond, which would begin at seq. t may be nil.
func (t *rewindTarget) mayTie(refs *msgindex.Log, k msgindex.Key, seq, tail uint64) bool {
	if t == nil {
		return false
	}
	end, ready := refs.SeqAt(k, t.ref.Time+1, tail)
	return !ready || end > seq
}

// skipEarlier advances seq past the messages of the target's millisecond that precede it in the log. It reads the disk.
func (t *rewindTarget) skipEarlier(refs *msgindex.Log, k msgindex.Key, seq, tail uint64) (uint64, error) {
	if t.ref.Index <= t.copiedUpTo || t.folded {
		return seq, nil
	}
	for ; seq < tail; seq++ {
		ref, found, err := refs.Resolve(k, seq)
		if err != nil || !found {
			return seq, err
		}
		order := cmp.Or(cmp.Compare(ref.Time, t.ref.Time), cmp.Compare(ref.Index, t.ref.Index), cmp.Compare(ref.Slot, t.ref.Slot))
		if order >= 0 {
			break
		}
	}
	return seq, nil
}
