package set

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/api"
)

// Under a steady load, a leader sends each entry at once only to the fastest followers that form a majority with it.
// The other followers get the entries of a tick in one message, and store them with one sync. To Raft this is a delay in
// the network. See "Thrifty replication" in DESIGN.md.
const (
	// The load is steady if the previous loadPeriod had steadyEntries, which is two for each tick.
	loadPeriod    = 500 * time.Millisecond
	steadyEntries = 2 * int(loadPeriod/TickInterval)
	// All followers get an entry that has been pending for hedgeAfter. The leader checks that every hedgeInterval.
	hedgeAfter    = 10 * time.Millisecond
	hedgeInterval = TickInterval / 2
	// After maxThriftyEntries, an entry goes to all followers at once, which shows the fastest again. The number must be
	// well below maxInflight, because Raft counts a held entry as sent.
	maxThriftyEntries = 24
	// maxHeldBytes is the size from which a larger write saves little.
	maxHeldBytes = 256 << 10
)

// thrifty is a leader's state of thrifty replication.
type thrifty struct {
	load        entryRate
	proposedAt  time.Duration // of the latest entry
	heartbeatAt int64         // the tick number of the latest heartbeats

	acked   []api.NodeID // the followers that have the latest entry, fastest first
	fastest []api.NodeID // the followers that get entries at once; empty if all do
	entries int          // proposed since fastest was chosen

	held   []*raftpb.Message // at most one append request for each of the other followers
	heldAt int64             // the tick number at which filter last ran
}

func (t *thrifty) active() bool { return len(t.fastest) > 0 }

// lag returns how many entries a healthy follower may lack because they were held.
func (t *thrifty) lag() uint64 {
	if !t.active() {
		return 0
	}
	return maxThriftyEntries
}

// onProposed records that an entry was proposed.
func (t *thrifty) onProposed(now Now) {
	t.load.add(now.Mono)
	t.proposedAt, t.acked = now.Mono, t.acked[:0]
	t.entries++
	if t.entries > maxThriftyEntries {
		t.fastest = nil
	}
}

// onMessage records the order in which the followers acknowledge the latest entry.
func (t *thrifty) onMessage(r *Replica, from api.NodeID, m *raftpb.Message) {
	acknowledges := m.GetType() == raftpb.MsgAppResp && !m.GetReject() && m.GetIndex() == r.last
	if acknowledges && !slices.Contains(t.acked, from) {
		t.acked = append(t.acked, from)
	}
}

// onApplied chooses the fastest followers, after an entry that went to all of them.
func (t *thrifty) onApplied(r *Replica, now Now) {
	needed := len(r.conf.GetVoters()) / 2
	if !t.active() && t.load.steady(now.Mono) && now.Mono-t.proposedAt < hedgeAfter && len(t.acked) >= needed && r.mayBeThrifty() {
		t.fastest, t.entries = slices.Clone(t.acked[:needed]), 0
	}
}

// mayBeThrifty reports whether no decision depends on the exact progress of each follower.
func (r *Replica) mayBeThrifty() bool {
	changing := len(r.conf.GetLearners()) > 0 || len(r.conf.GetVotersOutgoing()) > 0
	return r.leading && !changing && r.rn.BasicStatus().LeadTransferee == raft.None && !r.anyDiskLow()
}

// wake returns the time of the next check for a late entry, or 0. The checks have a fixed schedule, because moving a
// timer forward for each entry would wake another thread each time.
func (t *thrifty) wake(now Now) time.Duration {
	if !t.active() {
		return 0
	}
	return now.Mono.Truncate(hedgeInterval) + hedgeInterval
}

// filter moves the append requests that can wait from r.envelopes to t.held, and releases those that cannot wait longer.
func (t *thrifty) filter(r *Replica, now Now) {
	if !t.active() && len(t.held) == 0 {
		return
	}
	r.envelopes = slices.DeleteFunc(r.envelopes, func(e Envelope) bool { return t.hold(e.Raft, r.last) })
	late := r.HasPendingProposal() && now.Mono-t.proposedAt >= hedgeAfter
	if late || !t.load.steady(now.Mono) || !r.mayBeThrifty() {
		t.fastest = nil
	}
	large := slices.ContainsFunc(t.held, func(m *raftpb.Message) bool { return dataSize(m) >= maxHeldBytes })
	if !t.active() || large || t.heldAt != r.tickNumber {
		t.release(r, now)
	}
	t.heldAt = r.tickNumber
}

// hold keeps an append request for later, and reports whether it did. Requests to a follower that lags are not held.
func (t *thrifty) hold(m *raftpb.Message, last uint64) bool {
	if m.GetType() != raftpb.MsgApp || slices.Contains(t.fastest, api.NodeID(m.GetTo())) {
		return false
	}
	i := slices.IndexFunc(t.held, func(held *raftpb.Message) bool { return held.GetTo() == m.GetTo() })
	if i < 0 {
		if len(m.GetEntries()) != 1 || m.GetIndex()+1 != last {
			return false
		}
		m.Entries = slices.Clone(m.Entries) // the array belongs to Raft
		t.held = append(t.held, m)
		return true
	}
	held := t.held[i]
	if m.GetTerm() != held.GetTerm() || m.GetIndex() != held.GetIndex()+uint64(len(held.Entries)) {
		t.held = slices.Delete(t.held, i, i+1) // Raft has gone back, and will send these entries again
		return false
	}
	held.Entries, held.Commit = append(held.Entries, m.GetEntries()...), m.Commit
	return true
}

// release sends the held requests.
func (t *thrifty) release(r *Replica, now Now) {
	for _, m := range t.held {
		r.envelopes = append(r.envelopes, r.envelope(now, api.NodeID(m.GetTo()), Message{Raft: m}))
	}
	t.held = nil
}

// skipsHeartbeats reports whether this tick needs no heartbeats, because every follower gets entries in each tick. They
// are still sent as often as in an idle set: they carry the leader's status, and reveal a lost append request.
func (t *thrifty) skipsHeartbeats(tick int64, now Now) bool {
	if t.active() && now.Mono-t.proposedAt < TickInterval && tick/idleStride == t.heartbeatAt/idleStride {
		return true
	}
	t.heartbeatAt = tick
	return false
}

// entryRate counts the entries of consecutive periods.
type entryRate struct {
	since             time.Duration // the start of the current period
	current, previous int
}

func (e *entryRate) add(now time.Duration) {
	switch age := now - e.since; {
	case age >= 2*loadPeriod:
		*e = entryRate{since: now}
	case age >= loadPeriod:
		*e = entryRate{since: now, previous: e.current}
	}
	e.current++
}

func (e *entryRate) steady(now time.Duration) bool {
	return e.previous >= steadyEntries && now-e.since < 2*loadPeriod
}
