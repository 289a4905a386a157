package engine

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/queue"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// Format of a snapshot, with little-endian numbers:
//
//	0  version                   1   2
//	1  length of broker's part   8
//	9  snapshot of the broker
//	…  snapshot of the references, which names the files stored beside it
//
// The file that holds the snapshot provides the checksum.
const snapshotVersion = 2

var errSnapshot = errors.New("the snapshot of the queues is damaged, or has a format that this version of cmq does not support")

// maxPendingRefs is the memory for new references from which a snapshot is due. Small messages that go to many groups or due times
// reach it long before the log has its size for a snapshot.
const maxPendingRefs = 24 << 20

// BuffersFull implements maintain.BufferReporter.
func (m *Machine) BuffersFull() bool { return m.refs.Load().Pending() >= maxPendingRefs }

// BuffersOverflow implements maintain.BufferReporter.
func (m *Machine) BuffersOverflow() bool { return refsOverflow(m.refs.Load()) }

func refsOverflow(refs *msgindex.Log) bool { return refs.Pending() >= 2*maxPendingRefs }

// Released implements maintain.ReleaseCounter.
func (m *Machine) Released() uint64 { return m.released }

// countReleased adds the entry just applied to Released. A shard that has moved away releases an unknown number of messages.
func (m *Machine) countReleased() {
	const perDroppedShard = 1000
	m.released += perDroppedShard * uint64(len(m.out.Dropped))
	for _, r := range m.out.Removed {
		m.released += uint64(r.N)
	}
}

// StartSnapshot implements set.Machine.
func (m *Machine) StartSnapshot() {
	refs := m.refs.Load()
	m.snapshot = &snapshotJob{installed: m.countMemory, cfg: &m.cfg, current: &m.refs, refs: refs, frozen: refs.Freeze(), writer: m.b.BeginSnapshot(), time: m.tracer.traceTime()}
	if m.cfg.Traces != nil {
		m.cfg.Traces.Seal()
	}
}

// StepSnapshot implements set.Machine.
func (m *Machine) StepSnapshot(limit int) (done bool) { return m.snapshot.writer.Step(limit) }

// TakeSnapshot implements set.Machine.
func (m *Machine) TakeSnapshot() maintain.SnapshotJob {
	j := m.snapshot
	m.snapshot = nil
	return j
}

// Restore implements set.Machine. The snapshot may contain entries that this replica proposed, so their calls end with an unknown
// outcome.
func (m *Machine) Restore(_ uint64, snapshot []byte, files []msgindex.File) error {
	m.Abandon()
	m.snapshot, m.watchesDeletions = nil, false
	m.handlerErrors = handlerErrors{}
	if len(snapshot) == 0 {
		m.reset()
		return nil
	}
	state, rest, err := splitSnapshot(snapshot)
	if err != nil {
		return err
	}
	b, err := broker.Decode(m.cfg.Set, state)
	if err != nil {
		return err
	}
	refs, err := msgindex.Open(m.cfg.FS, m.cfg.Dir, m.cfg.Refs, rest, files)
	if err != nil {
		return err
	}
	m.b = b
	m.refs.Store(refs)
	m.countMemory()
	if m.cfg.Traces != nil {
		m.cfg.Traces.Resume(m.tracer.lastTraced())
	}
	return nil
}

// splitSnapshot splits a snapshot into the broker's part and the references' part.
func splitSnapshot(snapshot []byte) (state, refs []byte, err error) {
	r := codec.NewReader(snapshot)
	version, size := r.Byte(), r.Uint64()
	if r.Bad() || version != snapshotVersion || size > uint64(r.Len()) {
		return nil, nil, errSnapshot
	}
	return r.Take(int(size)), r.Rest(), nil
}

// snapshotJob is a snapshot that is being written to disk.
type snapshotJob struct {
	cfg     *Config
	current *references
	refs    *msgindex.Log // the index when the snapshot was started
	frozen  *msgindex.Frozen
	writer  *broker.SnapshotWriter
	time    int64 // by which traces expire

	installed func() // called when the frozen references have left the memory
}

// Run implements maintain.SnapshotJob.
func (j *snapshotJob) Run(throttle func(bytes int) error) (parts [][]byte, files []msgindex.File, live store.Live, err error) {
	if traces := j.cfg.Traces; traces != nil { // save traces first: entries before the snapshot are not applied again after a restart
		traces.Save(j.time)
	}
	state := &snapshotState{set: j.cfg.Set, parts: j.writer.Parts()}
	refs, files, err := j.frozen.Merge(neededRefs{state}, throttle)
	if err != nil {
		return nil, nil, nil, err
	}
	size := 0
	for _, part := range state.parts {
		size += len(part)
	}
	parts = append(parts, binary.LittleEndian.AppendUint64([]byte{snapshotVersion}, uint64(size)))
	parts = append(append(parts, state.parts...), refs)
	return parts, files, &frozenLive{state, j.frozen, throttle}, nil
}

// Done implements maintain.SnapshotJob.
func (j *snapshotJob) Done(err error) {
	if j.current.Load() != j.refs {
		return // Restore has replaced the references meanwhile
	}
	if err != nil {
		j.refs.Abandon(j.frozen)
	} else {
		j.refs.Install(j.frozen)
		j.installed()
	}
}

// snapshotState is the broker's part of a snapshot.
type snapshotState struct {
	set   api.SetID
	parts [][]byte

	// Maintenance asks for the stored messages once or more for each file that it rewrites. Decoding the snapshot again
	// would be most of its work, so the first walk remembers them. Holes, listed messages and prepared messages need
	// about as much memory here as in the state. Lanes are packed there, so many lanes would take too much.
	spans     []msgindex.Span
	waitsFrom []uint64 // for each span, the firstWaiting of its lane
	prepared  []broker.PreparedMessage
	shards    []storedShard
	known     bool // spans, prepared and shards are complete
}

// storedShard is a shard with stored messages. Its parts of the lists of snapshotState end at these indexes.
type storedShard struct {
	id                    api.ShardID
	spansEnd, preparedEnd int
}

// snapshotState.spans is limited to minLanes lanes, plus maxLanesPerShard for each shard. A span takes 32 bytes.
const minLanes, maxLanesPerShard = 16 << 10, 4

// walkAndRemember is broker.WalkSnapshot. It also remembers the stored messages, unless they are in many lanes.
func (st *snapshotState) walkAndRemember(f func(api.ShardID, *queue.Shard) error) error {
	fits, room := true, minLanes
	st.forget()
	err := broker.WalkSnapshotWithHistories(st.set, st.parts, func(id api.ShardID, s *queue.Shard, history bool) error {
		if fits {
			room += maxLanesPerShard
			room -= st.remember(id, s, history, room)
			fits = room >= 0
		}
		return f(id, s)
	})
	st.known = fits && err == nil
	if !st.known {
		st.forget()
	}
	return err
}

// forget drops what a walk has remembered.
func (st *snapshotState) forget() {
	*st = snapshotState{set: st.set, parts: st.parts}
}

// firstWaiting returns the position from which the stored messages of a lane wait for consumers. A history has none.
func firstWaiting(s *queue.Shard, history bool, lane int64) uint64 {
	if history {
		return math.MaxUint64
	}
	return s.FirstWaiting(lane)
}

// remember adds the stored messages of a shard, and returns the number of their lanes. It stops above maxLanes.
func (st *snapshotState) remember(id api.ShardID, s *queue.Shard, history bool, maxLanes int) (lanes int) {
	preparedBefore := len(st.prepared)
	st.prepared = slices.AppendSeq(st.prepared, s.StoredPrepared)
	var waiting uint64
	s.Stored(func(lane int64, lo, hi uint64) bool {
		if lanes == 0 || st.spans[len(st.spans)-1].Lane != lane {
			lanes++
			waiting = firstWaiting(s, history, lane)
		}
		st.waitsFrom = append(st.waitsFrom, waiting)
		st.spans = append(st.spans, msgindex.Span{Lane: lane, Lo: lo, Hi: hi})
		return lanes <= maxLanes
	})
	if lanes > 0 || len(st.prepared) > preparedBefore {
		st.shards = append(st.shards, storedShard{id, len(st.spans), len(st.prepared)})
	}
	return lanes
}

// neededRefs tells the reference index which positions can still be looked up: those of stored messages, and those needed to compute
// the watermarks for retention and the rewind window.
type neededRefs struct{ *snapshotState }

// Shards implements msgindex.Needed.
func (n neededRefs) Shards(f func(shard uint64, lanes iter.Seq2[int64, uint64]) error) error {
	return n.walkAndRemember(func(id api.ShardID, s *queue.Shard) error {
		return f(uint64(id), s.Needed)
	})
}

// snapshotLive lists the positions of the messages that a snapshot still needs. Prepared messages have no position and are passed to
// onPrepared instead.
type snapshotLive struct {
	*snapshotState
	onPrepared func(shard api.ShardID, h broker.PreparedMessage) error
	// waiting may be nil. Otherwise Shards sets it to the firstWaiting of the shard that it is visiting.
	waiting *func(lane int64) uint64
}

// Shards implements msgindex.Live.
func (l snapshotLive) Shards(f func(shard uint64, lanes iter.Seq[[]msgindex.Span]) error) error {
	if l.known {
		return l.rememberedShards(f)
	}
	visit := func(shard api.ShardID, s *queue.Shard, history bool) (err error) {
		s.StoredPrepared(func(h broker.PreparedMessage) bool {
			err = l.onPrepared(shard, h)
			return err == nil
		})
		if err != nil {
			return err
		}
		if l.waiting != nil {
			*l.waiting = func(lane int64) uint64 { return firstWaiting(s, history, lane) }
		}
		return f(uint64(shard), storedLanes(s))
	}
	return broker.WalkSnapshotWithHistories(l.set, l.parts, visit)
}

func (l snapshotLive) rememberedShards(f func(shard uint64, lanes iter.Seq[[]msgindex.Span]) error) error {
	var before, s storedShard
	if l.waiting != nil {
		*l.waiting = func(lane int64) uint64 {
			spans := l.spans[before.spansEnd:s.spansEnd]
			i := sort.Search(len(spans), func(i int) bool { return spans[i].Lane >= lane })
			return l.waitsFrom[before.spansEnd+i]
		}
	}
	for _, s = range l.shards {
		for _, h := range l.prepared[before.preparedEnd:s.preparedEnd] {
			if err := l.onPrepared(s.id, h); err != nil {
				return err
			}
		}
		if err := f(uint64(s.id), msgindex.ByLane(l.spans[before.spansEnd:s.spansEnd])); err != nil {
			return err
		}
		before = s
	}
	return nil
}

// storedLanes lists the spans of a shard's stored messages, one lane at a time.
func storedLanes(s *queue.Shard) iter.Seq[[]msgindex.Span] {
	return func(yield func([]msgindex.Span) bool) {
		var spans []msgindex.Span
		more := true
		s.Stored(func(lane int64, lo, hi uint64) bool {
			if len(spans) > 0 && spans[0].Lane != lane {
				more = yield(spans)
				spans = spans[:0]
			}
			spans = append(spans, msgindex.Span{Lane: lane, Lo: lo, Hi: hi})
			return more
		})
		if more && len(spans) > 0 {
			yield(spans)
		}
	}
}

// frozenLive tells the store which stored messages a snapshot still needs.
type frozenLive struct {
	*snapshotState
	frozen   *msgindex.Frozen
	throttle func(bytes int) error
}

// Weigh implements store.Live.
func (l *frozenLive) Weigh(f func(lo, hi, bytes uint64)) error {
	live := snapshotLive{l.snapshotState, func(_ api.ShardID, h broker.PreparedMessage) error {
		f(h.Index, h.Index+1, max(uint64(h.Bytes), 1))
		return nil
	}, nil}
	return l.frozen.Weigh(live, l.throttle, f)
}

// Each implements store.Live.
func (l *frozenLive) Each(lo, hi uint64, f func(store.Run) error) error {
	var waiting func(lane int64) uint64
	live := snapshotLive{l.snapshotState, func(shard api.ShardID, h broker.PreparedMessage) error {
		if h.Index < lo || h.Index >= hi {
			return nil
		}
		return f(store.Run{Index: h.Index, Slot: h.Slot, N: 1, Bytes: h.Bytes, Queue: uint64(shard.Queue())})
	}, &waiting}
	lane, from := msgindex.Key{Lane: -1}, uint64(0) // the lane of the previous run, and its firstWaiting
	return l.frozen.Each(live, lo, hi, l.throttle, func(k msgindex.Key, r msgindex.Run) error {
		if k != lane {
			lane = k
			from = waiting(k.Lane)
		}
		return f(store.Run{
			Index: r.Index, Slot: r.Slot, N: r.N, Bytes: r.Bytes,
			Queue: uint64(api.ShardID(k.Shard).Queue()), Waiting: r.Seq+uint64(r.N) > from, Due: api.DueTimeOf(k.Lane),
		})
	})
}

// Live implements set.Machine.
func (m *Machine) Live(snapshot []byte, files []msgindex.File) (store.Live, error) {
	if len(snapshot) == 0 {
		return emptyLive{}, nil
	}
	state, rest, err := splitSnapshot(snapshot)
	if err != nil {
		return nil, err
	}
	refs, err := msgindex.Open(m.cfg.FS, m.cfg.Dir, m.cfg.Refs, rest, files)
	if err != nil {
		return nil, err
	}
	return &frozenLive{&snapshotState{set: m.cfg.Set, parts: [][]byte{state}}, refs.FrozenView(), nil}, nil
}

// emptyLive is the store.Live of an empty set, which needs no messages.
type emptyLive struct{}

// Weigh implements store.Live.
func (emptyLive) Weigh(func(lo, hi, bytes uint64)) error { return nil }

// Each implements store.Live.
func (emptyLive) Each(uint64, uint64, func(store.Run) error) error { return nil }
