package engine

import (
	"errors"
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// errCensus discards a snapshot that was made only for Census.
var errCensus = errors.New("the snapshot is discarded, because it was created only to list the messages that the replica needs")

// Census calls f for every message that the current state still needs. It goes queue by queue: first the prepared messages, which
// have no position, then the others in queue order. Ranges with damaged references are skipped, and passed to lost at the end.
//
// Census makes a temporary snapshot, which writes reference files to Config.FS. It is for tools that inspect a stopped replica.
func (m *Machine) Census(f func(key msgindex.Key, r msgindex.Run) error, lost func(*msgindex.DamageError)) error {
	m.StartSnapshot()
	for !m.StepSnapshot(math.MaxInt32) {
	}
	job := m.TakeSnapshot().(*snapshotJob)
	defer job.Done(errCensus)
	free := func(int) error { return nil }
	_, _, live, err := job.Run(free)
	if err != nil {
		return err
	}
	l := live.(*frozenLive)
	all := snapshotLive{l.snapshotState, func(shard api.ShardID, h broker.PreparedMessage) error {
		return f(msgindex.Key{Shard: uint64(shard)}, msgindex.Run{Index: h.Index, Slot: h.Slot, N: 1, Bytes: h.Bytes})
	}, nil}
	err = l.frozen.Each(all, 0, math.MaxUint64, free, f)
	var partial *msgindex.PartialError
	if !errors.As(err, &partial) {
		return err
	}
	for _, d := range partial.Damage {
		lost(d)
	}
	return nil
}

// References returns the index of message locations, for inspection tools.
func (m *Machine) References() *msgindex.Log { return m.refs.Load() }
