package engine

import (
	"errors"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// references holds the replica's index of message locations. It reads the parts that are not in memory and repairs damaged parts.
// Any goroutine may Load the index; only Machine.Restore replaces it.
type references struct {
	atomic.Pointer[msgindex.Log]
	cfg *Config
}

// lookup queries the references for send times and positions without waiting for the disk, which the loop must never do. A query
// that cannot be answered from memory returns a lower bound and is recorded as a miss. The caller has the misses read off the loop
// and then asks again.
type lookup struct {
	refs   *msgindex.Log
	misses []cacheMiss
	exact  bool // all returned positions are exact, although times may not be
}

// cacheMiss is a query that could not be answered from memory.
type cacheMiss struct {
	key  msgindex.Key
	time int64
	seq  uint64
	read func(*msgindex.Log, *cacheMiss) error
}

// maxMisses is how many misses are read before the lookup is repeated. Neighbouring references share a block, so most of the
// remaining ones are then in memory too.
const maxMisses = 256

// maxLoads is how often a call waits for references before it continues with the data in memory. A reference has to be read twice
// only if the cache is too small.
const maxLoads = 8

// lookup starts a lookup in the current references.
func (rs *references) lookup() lookup { return lookup{refs: rs.Load(), exact: true} }

func (l *lookup) addMiss(w cacheMiss) {
	if len(l.misses) < maxMisses {
		l.misses = append(l.misses, w)
	}
}

// seqAt calls msgindex.Log.SeqAt and records a miss.
func (l *lookup) seqAt(k msgindex.Key, time int64, end uint64) uint64 {
	seq, ready := l.refs.SeqAt(k, time, end)
	if !ready {
		l.exact = false
		l.addMiss(cacheMiss{key: k, time: time, read: func(refs *msgindex.Log, w *cacheMiss) error { return refs.LoadSeqAt(w.key, w.time) }})
	}
	return seq
}

// timeAt calls msgindex.Log.TimeAt and records a miss.
func (l *lookup) timeAt(k msgindex.Key, seq uint64) (int64, bool) {
	sent, found, ready := l.refs.TimeAt(k, seq)
	if !ready {
		l.addMiss(cacheMiss{key: k, seq: seq, read: func(refs *msgindex.Log, w *cacheMiss) error { return refs.LoadTimeAt(w.key, w.seq) }})
	}
	return sent, found
}

// readMisses reads the misses of a lookup off the loop, and then calls then on the loop. Damaged references are repaired from other
// replicas.
func (rs *references) readMisses(l lookup, then func(error)) {
	var err error
	rs.cfg.Go(func() {
		for i := range l.misses {
			if err = l.misses[i].read(l.refs, &l.misses[i]); err != nil {
				return
			}
		}
	}, func() { rs.repair(err, then) })
}

// repair starts a repair if err reports damaged references. It passes any other error straight to then.
func (rs *references) repair(err error, then func(error)) {
	var damage *msgindex.DamageError
	if !errors.As(err, &damage) || rs.cfg.RepairRefs == nil {
		then(err)
		return
	}
	rs.cfg.Logger.Warn("the message index is damaged; fetching it from other replicas", "set", rs.cfg.Set, "err", err)
	rs.cfg.RepairRefs(damage.Key, damage.Lo, damage.Hi, then)
}

// await makes a call wait until the misses of its lookup are read.
func (m *Machine) await(c *Call, s *shard, l lookup) {
	s.awaitRefs(c)
	m.loadMarks(s, l)
}

// mayWaitForRefs reports whether a call should wait for references that are not in memory, instead of continuing without them.
func (m *Machine) mayWaitForRefs(c *Call) bool {
	return m.leading && !c.skipIndex && c.tries < maxLoads
}

// onRefsLoaded resumes a shard's housekeeping and its waiting calls after references have been read, or have failed to read.
func (m *Machine) onRefsLoaded(s *shard, err error) {
	if m.views.byID[s.id] != s {
		return // the shard was dropped, or this replica no longer leads
	}
	b := s.ensureWaitState()
	b.loading, b.marksUnknown = false, false
	s.marksAt = m.now
	if err != nil {
		m.cfg.Logger.Warn("the message index cannot be read", "set", m.cfg.Set, "shard", s.id, "err", err)
		s.marksAt = m.now + recheckDelay
	}
	m.resume(s, err)
	m.expiry.housekeep(s)
}

// resume continues the calls that waited for references. err is the reason if the references could not be read.
func (m *Machine) resume(s *shard, err error) {
	b := s.ensureWaitState()
	waiting := b.awaitingRefs
	b.awaitingRefs = nil
	b.awaitsStep = false
	s.freeIfIdle()
	for _, c := range waiting {
		c.skipIndex = err != nil
		switch {
		case err != nil && c.req.Call.Kind() == api.KindRewind:
			c.finish(nil, err)
		case c.awaitsReply:
			m.answerStatus(c)
		default:
			m.enqueue(c)
		}
	}
}

// loadMarks reads the references that a lookup did not find in memory, and then calls onRefsLoaded. A shard has at most one such
// read in progress.
func (m *Machine) loadMarks(s *shard, l lookup) {
	b := s.ensureWaitState()
	if b.loading {
		return
	}
	b.loading = true
	m.refs.readMisses(l, func(err error) { m.onRefsLoaded(s, err) })
}
