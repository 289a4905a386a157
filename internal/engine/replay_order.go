package engine

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// This file has the leader's part of keeping the order of groups in a replay; see api.ReplayStart.MaxBlocked.

// maxBlockedCopies returns ReplayStart.MaxBlocked for a replay of the subscription s, which may be nil. A subscription
// that forwards to a queue has one transfer list, which keeps the order and knows no groups.
func maxBlockedCopies(s *api.Subscriber, start api.ReplayStart) api.CopyCount {
	if s == nil || s.Forward || start.From == 0 {
		return api.CopyCount{}
	}
	return api.MaxBlockedCopies()
}

// describeCopies sets the optional fields of a page, and then calls done on the loop. Only the references have the
// send times that Earlier depends on.
func (m *Machine) describeCopies(id api.ShardID, page *api.ReplayPage, done func()) {
	lanes, first := m.b.DescribeCopies(id, page)
	page.Earlier = lanes
	m.locateEarlier(id, page.Earlier, first, maxLoads, done)
}

// locateEarlier lowers each position, which is the tail of its lane, to the first message that was sent at first or
// later. If the references stay unreadable, it uses a lower bound: copies may then overtake, but the replay goes on.
func (m *Machine) locateEarlier(id api.ShardID, ends []api.ShardPosition, first int64, loads int, done func()) {
	l := m.refs.lookup()
	read := 0 // the misses that were read; the loop uses it only after the reading goroutine has ended
	for i := range ends {
		end := &ends[i]
		key := msgindex.Key{Shard: uint64(id), Lane: end.Lane}
		seq, ready := l.refs.SeqAt(key, first, end.Seq)
		if ready || loads == 0 {
			end.Seq = seq
			continue
		}
		l.misses = append(l.misses, cacheMiss{key: key, read: func(refs *msgindex.Log, _ *cacheMiss) error {
			seq, err := refs.ReadSeqAt(key, first, end.Seq)
			if err == nil {
				end.Seq = seq
				read++
			}
			return err
		}})
	}
	if len(l.misses) == 0 {
		done()
		return
	}
	m.refs.readMisses(l, func(error) {
		if read == len(l.misses) {
			done()
			return
		}
		m.locateEarlier(id, ends, first, loads-1, done)
	})
}

// extraLifetime returns the milliseconds that are added to the retention and the time to live of a lane. Blocked copies
// were made ahead of their turn, so they also get the rewind window. Otherwise reading on would lose messages that the
// history would have kept.
func (rs *replicaState) extraLifetime(id api.ShardID, l broker.LaneInfo) int64 {
	if !l.BlockedCopies {
		return 0
	}
	history, _, _ := rs.b.Attributes(historyOf(rs.b.Subscriber(id)))
	return history.MsgRetention.Milliseconds()
}
