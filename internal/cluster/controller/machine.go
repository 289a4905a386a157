package controller

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// maxWaiting is the maximum number of requests that wait to be proposed. It covers several seconds of requests on a slow disk.
const maxWaiting = 4096

// MachineConfig configures a Machine.
type MachineConfig struct {
	Node          api.NodeID
	MetadataCache *MetadataCache
	// Bootstrap is proposed by the first leader if the cluster does not exist yet, followed by a raise to InitialLevel.
	// If it is nil, the machine never bootstraps.
	Bootstrap    *meta.Bootstrap
	InitialLevel api.ClusterLevel // 0 means the newest
	// MayRaiseToFloor is asked before a leader raises metadata that is below api.FloorLevel. It must not block. Nil
	// means yes.
	MayRaiseToFloor func(*meta.Table) bool
	// Read is a linearizable read barrier (set.Replica's Read). It calls done when the state includes everything committed before
	// the call, or with an error. If it is nil, queries go through the log.
	Read func(done func(error))
	// Leader returns the current leader, or 0 if unknown, for redirecting requests. It may be nil.
	Leader func() api.NodeID
	// OnRecords is called on the leader when the given outbox has records for a ledger. It must not block. If it is nil, records are
	// not moved to the ledgers.
	OnRecords func(outbox api.ShardID)
	// Instant reads the clock of api.Request.Expires. A machine that serves no requests of other nodes does not need it.
	Instant func() time.Time
	Logger  *slog.Logger
}

// Machine is the replicated state machine of set 0, together with the leader's queue of requests. It implements set.Machine, whose
// rules apply. All methods must be called by the single goroutine that drives the set.
type Machine struct {
	cfg      MachineConfig
	state    *meta.State
	recent   changeLog
	snapshot *meta.Table // frozen by StartSnapshot
	changes  uint64      // see CostlyChanges

	leading  bool
	term     uint64     // the term in which this replica leads, or last led
	number   uint64     // number of the last proposed entry
	waiting  []waiter   // not proposed yet
	bytes    int        // total size of waiting
	inFlight []proposal // proposed and not applied yet, oldest first
}

// The Raft driver finds its optional interfaces by type assertion, so only this list detects a changed method.
var (
	_ set.Machine                  = (*Machine)(nil)
	_ set.ClockOffsetKeeper        = (*Machine)(nil)
	_ maintain.CostlyChangeCounter = (*Machine)(nil)
	_ set.ReplyHolder              = (*Machine)(nil)
)

// waiter is a request that waits for its reply. command is nil for a query.
type waiter struct {
	command []byte
	query   query
	done    func(*api.Reply, error)

	expires   time.Time    // see api.Request.Expires
	cancelled *atomic.Bool // set by another goroutine when the caller no longer waits; may be nil
}

// proposal holds the requests of one proposed entry.
type proposal struct {
	term, number uint64
	waiters      []waiter
}

// NewMachine returns a machine with an empty state. Restore and Apply bring it up to date.
func NewMachine(cfg MachineConfig) *Machine {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Machine{cfg: cfg, state: meta.New()}
}

// Submit accepts a request whose call is an api.Meta, with an encoded meta.Command or a query as its payload. It also accepts
// api.TransferList and api.Forget for the ledger outboxes.
//
// done is called exactly once, by the set's goroutine, possibly before Submit returns, and must not block. Its error is one of:
//
//   - *api.NotLeaderError, api.ErrDropped, api.ErrExpired or api.ErrBusy: the request was not executed.
//   - api.ErrUnknownOutcome: the request may have been executed.
//   - meta.ErrFormat: this program cannot decode the payload.
func (m *Machine) Submit(req api.Request, done func(*api.Reply, error)) {
	m.SubmitCancellable(req, nil, done)
}

// SubmitCancellable is Submit for a request that another goroutine can cancel by setting the flag. A command is not proposed after
// that, and ends with context.Canceled.
func (m *Machine) SubmitCancellable(req api.Request, cancelled *atomic.Bool, done func(*api.Reply, error)) {
	w, err := newWaiter(req, done)
	w.expires, w.cancelled = req.Expires, cancelled
	switch {
	case err != nil:
		done(nil, err)
	case !m.leading && w.query.kind == queryTable && w.query.have == 0 && m.state.Bootstrapped():
		// A follower answers this query, because a node without any table needs one to find the leader.
		done(m.answerQuery(w.query), nil)
	case !m.leading:
		done(nil, m.notLeader())
	case w.command == nil && m.cfg.Read != nil && !m.belowFloor(): // below the floor, it waits in the log behind the raise
		m.read(w)
	case len(w.command) > meta.MaxCommand:
		done(nil, fmt.Errorf("%w: a metadata command has %d bytes, but the maximum is %d",
			meta.ErrFormat, len(w.command), meta.MaxCommand))
	case len(m.waiting) >= maxWaiting:
		done(nil, api.ErrBusy)
	default:
		m.enqueue(w)
	}
}

func newWaiter(req api.Request, done func(*api.Reply, error)) (waiter, error) {
	ledger, _ := req.Shard.Outbox()
	call, ok := req.Call.(*api.Meta)
	switch other := req.Call.(type) {
	case *api.TransferList:
		return waiter{query: query{kind: queryRecords, ledger: ledger, limit: other.Max}, done: done}, nil
	case *api.Forget:
		return waiter{command: meta.Encode(&meta.TrimOutbox{Ledger: ledger, Number: other.Number}), done: done}, nil
	}
	if !ok {
		return waiter{}, fmt.Errorf("%w: the controller does not support requests of kind %d", meta.ErrFormat, req.Call.Kind())
	}
	if call.IsQuery() {
		q, err := decodeQuery(call.Payload)
		return waiter{query: q, done: done}, err
	}
	// A command that cannot be decoded must not enter the log, where it would stop every replica.
	_, err := meta.Decode(call.Payload)
	return waiter{command: call.Payload, done: done}, err
}

func (m *Machine) enqueue(w waiter) {
	m.waiting = append(m.waiting, w)
	m.bytes += w.size()
}

// propose enqueues a command of the leader itself, for which nobody waits.
func (m *Machine) propose(c meta.Command) {
	m.enqueue(waiter{command: meta.Encode(c), done: func(*api.Reply, error) {}})
}

// size returns the approximate size of the request in an entry. It is positive for a query too, because a query also needs an entry.
func (w *waiter) size() int { return len(w.command) + 8 }

func (m *Machine) notLeader() error {
	err := &api.NotLeaderError{Set: api.ControllerSet}
	if m.cfg.Leader != nil {
		err.Leader = m.cfg.Leader()
	}
	return err
}

func (m *Machine) read(w waiter) {
	m.cfg.Read(func(err error) {
		if err != nil {
			w.done(nil, err)
			return
		}
		w.done(m.answerQuery(w.query), nil)
	})
}

func (m *Machine) answerQuery(q query) *api.Reply {
	if q.kind == queryRecords {
		return m.listRecords(q)
	}
	r := &api.Reply{MetadataVersion: m.state.Version()}
	if !q.hasVersion() || q.have == r.MetadataVersion {
		return r
	}
	if q.kind == queryTable {
		r.Payload = m.state.Encode()
	} else if list, ok := m.recent.entriesSince(q.have); ok {
		r.Payload = append([]byte{replyChanges}, list...)
	} else {
		r.Payload = append([]byte{replySnapshot}, m.state.Encode()...)
	}
	return r
}

// Lead makes the machine accept requests, as the leader in the given term.
func (m *Machine) Lead(term uint64) {
	m.leading, m.term = true, term
	if m.cfg.Bootstrap != nil && !m.state.Bootstrapped() {
		m.enqueue(waiter{command: meta.Encode(m.cfg.Bootstrap), done: m.bootstrapped})
		m.propose(&meta.RaiseLevel{Level: cmp.Or(m.cfg.InitialLevel, api.NewestLevel)})
	}
	m.maybeRaiseToFloor()
	m.cfg.MetadataCache.setLeading(true)
	m.announceRecords()
}

func (m *Machine) bootstrapped(r *api.Reply, err error) {
	switch {
	case err != nil:
		m.cfg.Logger.Debug("bootstrap is left to the next leader", "err", err)
	case r.Err != nil:
		m.cfg.Logger.Error("bootstrap was refused: check the configured nodes, sets and first key", "err", r.Err)
	}
}

// Follow makes the machine stop accepting requests. Requests that were not proposed yet are refused. A proposed request is answered
// when its entry, or an entry of a later term, is applied.
func (m *Machine) Follow() {
	m.leading = false
	m.cfg.MetadataCache.setLeading(false)
	waiting := m.waiting
	m.waiting, m.bytes = nil, 0
	for i := range waiting {
		waiting[i].done(nil, m.notLeader())
	}
}

// Close answers all outstanding requests. Call it after the set's driver has made its last call.
func (m *Machine) Close() {
	m.Follow()
	m.Abandon()
}

// Abandon fails all proposed requests with api.ErrUnknownOutcome.
func (m *Machine) Abandon() {
	m.failProposals(func(proposal) bool { return true }, api.ErrUnknownOutcome)
}

// OwesReplies implements set.ReplyHolder.
func (m *Machine) OwesReplies() bool { return len(m.inFlight) > 0 }

// Waiting returns the approximate size in bytes of the requests that are not proposed yet.
func (m *Machine) Waiting() int { return m.bytes }

// dropAbandoned ends the waiting requests whose callers may have given them up, so that they do not take effect afterwards.
func (m *Machine) dropAbandoned() {
	waiting := m.waiting
	m.waiting, m.bytes = nil, 0
	for _, w := range waiting {
		switch {
		case w.cancelled != nil && w.cancelled.Load():
			w.done(nil, context.Canceled)
		case api.Request{Expires: w.expires}.Expired(m.cfg.Instant):
			w.done(nil, api.ErrExpired)
		default:
			m.enqueue(w)
		}
	}
}

// NextEntry builds the next entry from the waiting requests, in order. It takes at least one request, and then as many as fit into
// limit bytes.
func (m *Machine) NextEntry(now int64, limit int) []byte {
	m.dropAbandoned()
	n, size := 0, 0
	var commands [][]byte
	for ; n < len(m.waiting); n++ {
		w := &m.waiting[n]
		if n > 0 && size+w.size() > limit {
			break
		}
		size += w.size()
		if w.command != nil {
			commands = append(commands, w.command)
		}
	}
	if n == 0 {
		return nil
	}
	m.number++
	m.inFlight = append(m.inFlight, proposal{term: m.term, number: m.number, waiters: m.waiting[:n:n]})
	m.waiting = m.waiting[n:]
	m.bytes -= size
	return meta.EncodeBatch(m.state.Level(), uint64(m.cfg.Node), m.number, now, commands)
}

// Wake returns 0, because this machine has no timers.
func (m *Machine) Wake() int64 { return 0 }

// Due does nothing, because this machine has no timers.
func (m *Machine) Due(int64) {}

// Time returns the time of the newest batch in Unix milliseconds.
func (m *Machine) Time() int64 { return m.state.Time() }

// Ahead implements set.ClockOffsetKeeper.
func (m *Machine) Ahead() int64 { return m.state.Ahead() }

// SetAhead implements set.ClockOffsetKeeper.
func (m *Machine) SetAhead(ms int64) {
	if m.leading {
		m.propose(&meta.SetClock{Ahead: ms})
	}
}

// SetSpace does nothing. The metadata is small, and operators need metadata commands to free disk space.
func (m *Machine) SetSpace(set.Space) {}

// RecoverPlacement sets the nodes that hold the given sets, and the layouts of the given queues and topics. cmq recover calls it
// offline, on a machine that no set drives.
func (m *Machine) RecoverPlacement(holders []api.Set, layouts ...*api.Queue) {
	m.state.RecoverReplicas(holders)
	for _, q := range layouts {
		m.state.RecoverLayout(q)
	}
}

// ResetToSingleNode makes node the only node of the cluster. It is called offline, on a machine that no set drives.
func (m *Machine) ResetToSingleNode(node api.NodeID) { m.state.ResetToSingleNode(node) }

// SkipNumbers implements set.Recoverable.
func (m *Machine) SkipNumbers(gap api.NumberGap) { m.state.SkipNumbers(gap) }

// AddIDRange is meta.State.AddIDRange.
func (m *Machine) AddIDRange(r api.IDRange) { m.state.AddIDRange(r) }

// StartSnapshot freezes the current state, in O(1).
func (m *Machine) StartSnapshot() { m.snapshot = m.state.Freeze() }

// StepSnapshot does nothing, because StartSnapshot has already captured the whole state.
func (m *Machine) StepSnapshot(int) (done bool) { return true }

// TakeSnapshot returns the job that encodes the state frozen by StartSnapshot.
func (m *Machine) TakeSnapshot() maintain.SnapshotJob {
	job := snapshotJob{m.snapshot}
	m.snapshot = nil
	return job
}

// snapshotJob encodes a frozen state.
type snapshotJob struct{ state *meta.Table }

// Run encodes the state. A snapshot of set 0 has no index files and no live messages.
func (j snapshotJob) Run(func(bytes int) error) ([][]byte, []msgindex.File, store.Live, error) {
	return [][]byte{j.state.Encode()}, nil, nil, nil
}

// Done does nothing, because the job holds no resources.
func (j snapshotJob) Done(error) {}

// Live returns nil, because set 0 stores no messages.
func (m *Machine) Live([]byte, []msgindex.File) (store.Live, error) { return nil, nil }

// Restore replaces the state with a snapshot. Proposed requests fail with api.ErrUnknownOutcome, because the snapshot may or may not
// include them.
func (m *Machine) Restore(index uint64, snapshot []byte, _ []msgindex.File) error {
	state := meta.New()
	if len(snapshot) > 0 {
		var err error
		if state, err = meta.DecodeState(snapshot); err != nil {
			return fmt.Errorf("set %d, snapshot at index %d: %w", api.ControllerSet, index, err)
		}
	}
	m.state, m.snapshot = state, nil
	m.recent.reset(state.Version())
	m.failProposals(func(proposal) bool { return true }, api.ErrUnknownOutcome)
	m.cfg.MetadataCache.put(state.Table())
	return nil
}

// Digest returns a hash that is equal on replicas that applied the same entries with the same results.
func (m *Machine) Digest() uint64 { return m.state.Sum() }

// Apply applies one entry, publishes the new table, and answers the entry's requests if they were submitted here. It panics on an
// entry that it cannot decode, because a replica that skipped the entry would diverge permanently.
func (m *Machine) Apply(index, term uint64, data []byte) {
	// Terms in the log never decrease, so a proposal from an earlier term that has not been applied yet never will be.
	m.failProposals(func(f proposal) bool { return f.term < term }, api.ErrDropped)
	if len(data) == 0 {
		return
	}
	batch, err := meta.ParseBatch(data)
	if err != nil {
		panic(fmt.Sprintf("BUG: set %d cannot apply entry %d of term %d: %v", api.ControllerSet, index, term, err))
	}
	waiters := m.takeProposal(term, batch)
	m.recent.add(m.state.Version(), data)
	replies := m.applyAll(batch)
	m.cfg.MetadataCache.put(m.state.Table())
	m.answer(waiters, replies)
	m.announceRecords()
}

// CostlyChanges implements maintain.CostlyChangeCounter. Every change of the metadata counts, because it is
// validated and audited.
func (m *Machine) CostlyChanges() uint64 { return m.changes }

// applyAll applies a batch and returns the replies. Each reply carries the version after the whole batch, because only that table is
// published.
func (m *Machine) applyAll(b *meta.Batch) []*api.Reply {
	before := m.state.Version()
	results := m.state.ApplyBatch(b)
	m.changes += m.state.Version() - before
	replies := make([]*api.Reply, len(results))
	for i, result := range results {
		r := &api.Reply{Err: result.Err, MetadataVersion: m.state.Version()}
		if q := result.Queue; q != nil {
			r.ChangedQueue, r.Payload = q.ID, meta.EncodeQueue(q)
		}
		if result.Topic != nil {
			r.Payload = meta.EncodeTopic(result.Topic, result.Subscription)
		}
		replies[i] = r
	}
	return replies
}

// takeProposal removes the entry's proposal from inFlight and returns its requests, if this node proposed the entry. Entries of one
// term appear in the log in the order in which they were proposed, so proposals with a lower number were lost and fail with
// api.ErrDropped.
func (m *Machine) takeProposal(term uint64, b *meta.Batch) []waiter {
	if b.Proposer != uint64(m.cfg.Node) {
		return nil
	}
	m.failProposals(func(f proposal) bool { return f.term == term && f.number < b.Number }, api.ErrDropped)
	if len(m.inFlight) == 0 || m.inFlight[0].term != term || m.inFlight[0].number != b.Number {
		return nil
	}
	waiters := m.inFlight[0].waiters
	m.inFlight = m.inFlight[1:]
	return waiters
}

// answer sends each request its reply. Commands get the replies in order, and queries are answered from the state after the whole
// batch.
func (m *Machine) answer(waiters []waiter, replies []*api.Reply) {
	for i := range waiters {
		w := &waiters[i]
		if w.command == nil {
			w.done(m.answerQuery(w.query), nil)
			continue
		}
		w.done(replies[0], nil)
		replies = replies[1:]
	}
}

// failProposals fails the oldest proposals with err, for as long as over returns true.
func (m *Machine) failProposals(over func(proposal) bool, err error) {
	for len(m.inFlight) > 0 && over(m.inFlight[0]) {
		f := m.inFlight[0]
		m.inFlight = m.inFlight[1:]
		for i := range f.waiters {
			f.waiters[i].done(nil, err)
		}
	}
}
