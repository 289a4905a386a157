package controller

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

// A full fetch occupies the leader's loop, and doubles this node's memory for metadata. With many queues, that delays a lagging
// replica further. So Poll first waits for the replica, for about as long as the fetch would take.
const (
	fetchTimePerQueue = 10 * time.Microsecond
	minReplicaWait    = 10 * time.Millisecond // a shorter fetch is harmless
	maxReplicaWait    = time.Second
	maxReplicaWaits   = 4 // in a row, while the replica makes progress; together they are shorter than CallTimeout
)

// fetchedState is the last fetched copy of the metadata, on a node that has no current replica of set 0.
type fetchedState struct {
	mu    ctxMutex // held while a goroutine fetches; guards state
	state *meta.State

	version atomic.Uint64 // of state when the last fetch ended; can be read without the lock
}

func newFetchedState() fetchedState {
	return fetchedState{mu: make(ctxMutex, 1), state: meta.New()}
}

// Poll is like Sync, but does not rely on the local replica of set 0, which may lag or have no contact with the leader.
func (m *Meta) Poll(ctx context.Context) error {
	if m.cfg.Replica() { // the table is usually current, so ask for the version first
		reply, err := m.do(ctx, query{kind: querySync}.encode())
		if err != nil || m.Table().Version() >= reply.MetadataVersion {
			return err
		}
		if m.awaitReplica(ctx, reply.MetadataVersion) {
			return nil
		}
	}
	return m.fetch(ctx)
}

// awaitReplica reports whether the local replica has reached the version within the time that a full fetch is worth.
func (m *Meta) awaitReplica(ctx context.Context, version uint64) bool {
	table := m.Table()
	wait := min(time.Duration(table.QueueCount())*fetchTimePerQueue, maxReplicaWait)
	if wait < minReplicaWait || m.fetched.version.Load() >= table.Version() { // a current copy needs only the changes
		return false
	}
	for range maxReplicaWaits {
		before := m.Table().Version()
		waiting, cancel := clock.WithTimeout(ctx, m.cfg.Clock, wait)
		_, err := m.Wait(waiting, version)
		cancel()
		if err == nil || m.Table().Version() == before {
			return err == nil
		}
	}
	return false
}

// ReleaseFetched frees the fetched copy of the metadata once the local replica has overtaken it. It does not block.
func (m *Meta) ReleaseFetched() {
	if version := m.fetched.version.Load(); version == 0 || version >= m.Table().Version() {
		return
	}
	select {
	case m.fetched.mu <- struct{}{}:
		m.fetched.state = meta.New()
		m.fetched.unlock()
	default:
	}
}

func (f *fetchedState) unlock() {
	f.version.Store(f.state.Version())
	f.mu.unlock()
}

// fetch brings the metadata cache up to the leader's version. A node's very first table may come from a follower, so that the node
// learns where the leader is. fetch then asks the leader for a newer table.
func (m *Meta) fetch(ctx context.Context) error {
	if err := m.fetched.mu.lock(ctx); err != nil {
		return err
	}
	defer m.fetched.unlock()
	if m.fetched.state.Version() == 0 {
		if err := m.fetchAll(ctx); err != nil {
			return err
		}
	}
	return m.fetchChanges(ctx)
}

// Refetch replaces the table with that of set 0, even if that has a lower version, as it may after a recovery.
func (m *Meta) Refetch(ctx context.Context) error {
	if err := m.fetched.mu.lock(ctx); err != nil {
		return err
	}
	defer m.fetched.unlock()
	m.fetched.state = meta.New()
	for range 2 { // the first answer may come from a follower
		if err := m.fetchAll(ctx); err != nil {
			return err
		}
	}
	m.replace(func(n *cacheEntry) bool {
		n.table = m.fetched.state.Table()
		return true
	})
	return nil
}

// fetchAll fetches the leader's full snapshot, unless this node already has that version.
func (m *Meta) fetchAll(ctx context.Context) error {
	reply, err := m.do(ctx, query{kind: queryTable, have: m.fetched.state.Version()}.encode())
	if err != nil || len(reply.Payload) == 0 {
		return err
	}
	return m.replaceState(reply.Payload)
}

// replaceState replaces the fetched state with a snapshot and publishes it.
func (m *Meta) replaceState(snapshot []byte) error {
	state, err := meta.DecodeState(snapshot)
	if err != nil {
		return fmt.Errorf("metadata from the leader: %w", err)
	}
	m.fetched.state = state
	m.put(state.Table())
	return nil
}

// fetchChanges fetches the entries that the leader has applied since this node's version. The leader sends a full snapshot instead
// if it no longer has all of them.
func (m *Meta) fetchChanges(ctx context.Context) error {
	state := m.fetched.state
	reply, err := m.do(ctx, query{kind: queryChanges, have: state.Version()}.encode())
	switch {
	case err != nil || reply.MetadataVersion == state.Version():
		return err
	case len(reply.Payload) == 0:
		return fmt.Errorf("%w: an answer without changes", meta.ErrFormat)
	case reply.Payload[0] == replySnapshot:
		return m.replaceState(reply.Payload[1:])
	}
	err = applyChanges(state, reply.Payload[1:])
	if err != nil || state.Version() != reply.MetadataVersion { // the copy has diverged and would never converge, so start over
		m.fetched.state = meta.New()
		return m.fetchAll(ctx)
	}
	m.put(state.Table())
	return nil
}
