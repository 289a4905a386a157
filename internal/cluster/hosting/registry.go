package hosting

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Registry holds this node's replicas. Replicas are added and removed while the node runs, and reads take no lock.
type Registry struct {
	mu      sync.Mutex // serializes add and remove
	current atomic.Pointer[hostedSets]
}

// hostedSets is an immutable list of the node's replicas.
type hostedSets struct {
	list     []*Replica    // sorted by set ID
	byID     []*Replica    // indexed by set ID, for the lookup in every request and peer message
	replaced chan struct{} // closed when a newer list is published
}

// NewRegistry returns an empty Registry.
func NewRegistry() *Registry {
	s := &Registry{}
	s.current.Store(&hostedSets{replaced: make(chan struct{})})
	return s
}

// Changed returns a channel that is closed when a replica is added or removed.
func (s *Registry) Changed() <-chan struct{} { return s.current.Load().replaced }

// All lists the replicas, sorted by set ID.
func (s *Registry) All() []*Replica { return s.current.Load().list }

// Get returns the replica of a set, or nil if this node has none.
func (s *Registry) Get(id api.SetID) *Replica {
	if at := s.current.Load().byID; int(id) < len(at) {
		return at[id]
	}
	return nil
}

// publish replaces the list and wakes the waiters of Changed. The caller holds mu.
func (s *Registry) publish(list []*Replica) {
	next := &hostedSets{list: list, replaced: make(chan struct{})}
	if len(list) > 0 {
		next.byID = make([]*Replica, list[len(list)-1].ID+1)
	}
	for _, h := range list {
		next.byID[h.ID] = h
	}
	close(s.current.Swap(next).replaced)
}

// add registers new replicas.
func (s *Registry) add(more []*Replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.Concat(s.All(), more)
	slices.SortFunc(list, func(a, b *Replica) int { return cmp.Compare(a.ID, b.ID) })
	s.publish(list)
}

// remove unregisters a replica.
func (s *Registry) remove(h *Replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.publish(slices.DeleteFunc(slices.Clone(s.All()), func(o *Replica) bool { return o == h }))
}

// Leader returns the set's leader as the local replica knows it, or 0.
func (s *Registry) Leader(id api.SetID) api.NodeID {
	if h := s.Get(id); h != nil {
		return h.Host.Leader()
	}
	return 0
}

// HasLiveMetadataReplica reports whether a local replica of set 0 keeps the table up to date. Otherwise the node polls for it.
func (s *Registry) HasLiveMetadataReplica() bool {
	h := s.Get(api.ControllerSet)
	if h == nil {
		return false
	}
	status := h.Host.Status()
	return !status.Repairing && !h.isOutside(&status)
}

// Leads reports whether this node leads a set and serves its requests.
func (s *Registry) Leads(id api.SetID) bool {
	h := s.Get(id)
	return h != nil && h.Host.Status().Leading
}

// VotingSets returns the sets whose replica is not under repair. A replica under repair holds only data copied from its peers.
func (s *Registry) VotingSets() (sets []api.SetID) {
	for _, h := range s.All() {
		if !h.Host.Status().Repairing {
			sets = append(sets, h.ID)
		}
	}
	return sets
}

// Suspend stops the replicas from accepting new data, and returns the end of each log. ok is false if a replica holds more
// than copied data, or is busy. The replicas of the kept sets continue. For them it returns the commit index without a
// term, because Raft may discard the entries after that.
func (s *Registry) Suspend(kept []api.SetID) (has []datadir.LogEnd, ok bool) {
	ok = true
	for _, h := range s.All() {
		if slices.Contains(kept, h.ID) {
			has = append(has, datadir.LogEnd{Set: h.ID, Index: h.Host.Status().Committed})
			continue
		}
		end := datadir.LogEnd{Set: h.ID}
		ok = h.execAndWait(func() {
			var halted bool
			end.Index, end.Term, halted = h.Raft.Suspend()
			ok = ok && halted
		}) && ok
		has = append(has, end)
	}
	return has, ok
}

// Resume reverses Suspend.
func (s *Registry) Resume() {
	for _, h := range s.All() {
		h.Host.Exec(func(set.Now) { h.Raft.Resume() })
	}
}

// SetSpace tells every replica how full the disk is.
func (s *Registry) SetSpace(level set.Space, free uint64) {
	for _, h := range s.All() {
		h.Host.Exec(func(set.Now) {
			h.Raft.SetSpace(level)
			h.Raft.SetFreeBytes(free)
		})
	}
}

// DropCaches makes every store release the messages that it has cached.
func (s *Registry) DropCaches() {
	for _, h := range s.All() {
		h.Store.ForgetCached()
	}
}

// PurgeMetadataLog makes the replica of set 0, if this node has one, discard its old log entries and snapshots.
func (s *Registry) PurgeMetadataLog() {
	if h := s.Get(api.ControllerSet); h != nil {
		h.Host.Exec(func(set.Now) { h.Raft.PurgeLog() })
	}
}

// Resign transfers all leaderships that another node can take, and waits for that. The replicas keep running.
func (s *Registry) Resign(ctx context.Context) {
	var wg sync.WaitGroup
	for _, h := range s.All() {
		wg.Go(func() { h.Host.Resign(ctx) })
	}
	wg.Wait()
}

// Stop stops all replicas in parallel. Each first resigns, and answers the requests that it has proposed.
func (s *Registry) Stop(ctx context.Context) {
	var wg sync.WaitGroup
	for _, h := range s.All() {
		wg.Go(func() {
			h.Host.Stop(ctx)
			h.work.Wait()
		})
	}
	wg.Wait()
}

// Close closes the stores of all replicas. Call it after Stop.
func (s *Registry) Close() (err error) {
	for _, h := range s.All() {
		err = errors.Join(err, h.Store.Close())
	}
	return err
}
