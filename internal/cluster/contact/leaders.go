package contact

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
)

const (
	// findLeaderTimeout limits one search for a set's leader. It is longer than an election.
	findLeaderTimeout = 2 * time.Second
	// A node stays ready for maxElection after a set's leader last answered, because requests wait that long for a new leader. Without a
	// majority of the set's replicas, requests fail at once, and the node stays ready only for maxWithoutMajority.
	maxElection        = 8 * time.Second
	maxWithoutMajority = 2 * time.Second
)

// leaderSearch tracks whether requests reach the leader of a set. It exists only while that is in doubt.
type leaderSearch struct {
	leader     api.NodeID    // the node that answered the latest request; 0 if none did
	answeredAt time.Duration // when a leader last answered, or else when the doubt began
	nextAt     time.Duration // when the next request is due
	running    bool
}

// inDoubt reports whether only a request can tell if this node reaches the leader of a set.
func (w *Watcher) inDoubt(s *api.Set) bool {
	h := w.cfg.Replicas.Get(s.ID)
	if h == nil {
		return slices.ContainsFunc(s.Replicas, func(id api.NodeID) bool { return id != w.cfg.Self && !w.answers(id) })
	}
	status := h.Host.Status()
	return !status.Leading && (status.Outside || status.Leader == 0 || status.Leader == w.cfg.Self || !w.answers(status.Leader))
}

// searchLeaders sends a request, once in each controller.PollInterval, to every set whose leader is in doubt.
func (w *Watcher) searchLeaders(ctx context.Context, now time.Duration) {
	var doubted []api.SetID
	for _, s := range w.cfg.Meta.Table().Sets() {
		if w.inDoubt(s) {
			doubted = append(doubted, s.ID)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before := len(w.searches)
	maps.DeleteFunc(w.searches, func(id api.SetID, _ *leaderSearch) bool { return !slices.Contains(doubted, id) })
	if len(w.searches) < before {
		w.notify()
	}
	for _, id := range doubted {
		s := w.searches[id]
		if s == nil {
			s = &leaderSearch{answeredAt: now}
			w.searches[id] = s
		}
		if !s.running && now >= s.nextAt {
			s.running, s.nextAt = true, now+controller.PollInterval
			w.requests.Go(func() { w.recordLeader(s, w.findLeader(ctx, id)) })
		}
	}
}

func (w *Watcher) recordLeader(s *leaderSearch, leader api.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if leader != s.leader || leader == 0 { // after another failure, the set may count as lost
		w.notify()
	}
	s.leader, s.running = leader, false
	if leader != 0 {
		s.answeredAt = w.realTime.Mono()
	}
}

// findLeader returns the node that answers requests for the set, or 0 if none does.
func (w *Watcher) findLeader(ctx context.Context, id api.SetID) api.NodeID {
	ctx, cancel := clock.WithTimeout(ctx, w.realTime, findLeaderTimeout)
	defer cancel()
	var err error
	if id == api.ControllerSet {
		err = w.cfg.Meta.Poll(ctx)
	} else { // every leader rejects this request immediately, and only a leader answers it
		_, err = w.cfg.Router.DoHere(ctx, id, api.Request{Call: &api.DeadList{}})
	}
	if err != nil {
		return 0
	}
	return w.cfg.Router.LastLeader(id)
}

// searchOf returns the state of the search for a set's leader, or false if there is no search.
func (w *Watcher) searchOf(id api.SetID) (leaderSearch, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := w.searches[id]; s != nil {
		return *s, true
	}
	return leaderSearch{}, false
}

// RemoteLeader returns the leader that answers requests for a set although the local replica has no contact with it, or 0.
func (w *Watcher) RemoteLeader(id api.SetID) api.NodeID {
	s, _ := w.searchOf(id)
	return s.leader
}

// unreachable reports whether requests have failed to reach the leader of a set for longer than an election explains.
func (w *Watcher) unreachable(id api.SetID) bool {
	s, ok := w.searchOf(id)
	if set := w.cfg.Meta.Table().Set(id); !ok || s.leader != 0 || set == nil || !w.inDoubt(set) {
		return false
	}
	lasts := w.realTime.Mono() - s.answeredAt
	return lasts >= maxElection || lasts >= maxWithoutMajority && !w.cfg.Router.Reaches(id)
}

// CheckLeader returns an error if the node is not ready for the clients of a set of which it has the replica h. A replica that has never
// caught up needs a leader of its own, because operators wait for readiness before they restart the next node.
func (w *Watcher) CheckLeader(h *hosting.Replica) error {
	s := h.Host.Status()
	if !s.Outside && w.ServesWithout(h.ID) {
		return nil
	}
	if !s.CaughtUp || s.Outside || (w.majorityExited(h.ID) && !w.servesOtherSet(h.ID)) {
		return h.CheckLeader(&s, w.RemoteLeader(h.ID))
	}
	if w.unreachable(h.ID) {
		return errors.New("no leader is known")
	}
	return nil
}

// ServesWithout reports whether a set is lost for all nodes that this node reaches, while this node serves another set.
// Its clients would then gain nothing at another node.
func (w *Watcher) ServesWithout(id api.SetID) bool {
	return w.unreachable(id) && w.peerServing(id) == 0 && w.servesOtherSet(id)
}

// servesOtherSet reports whether a set other than the given one has a leader for this node, or may be electing one.
func (w *Watcher) servesOtherSet(id api.SetID) bool {
	return slices.ContainsFunc(w.cfg.Meta.Table().Sets(), func(s *api.Set) bool {
		return s.ID != id && w.cfg.Router.Reaches(s.ID) && !w.majorityExited(s.ID) && !w.unreachable(s.ID)
	})
}

// peerServing returns a peer that accepts clients and reaches the leader of a set, or 0. A peer notices that a set whose
// nodes answer has no leader only if it has a replica, so for such a set only those peers count.
func (w *Watcher) peerServing(id api.SetID) api.NodeID {
	s := w.cfg.Meta.Table().Set(id)
	allAnswer := s != nil && !slices.ContainsFunc(s.Replicas, func(n api.NodeID) bool { return n != w.cfg.Self && !w.answers(n) })
	return w.findPeer(func(r *report) bool {
		knows := !allAnswer || r.node == 0 || slices.Contains(s.Replicas, r.node)
		return knows && r.serves && !slices.Contains(r.unreached, id)
	})
}

// majorityExited reports whether so many replicas of a set are known to be stopped that no election can succeed.
func (w *Watcher) majorityExited(id api.SetID) bool {
	s := w.cfg.Meta.Table().Set(id)
	return s != nil && 2*len(slices.DeleteFunc(slices.Clone(s.Replicas), w.cfg.Network.Exited)) <= len(s.Replicas)
}

// CheckRoute returns an error if the clients of a set are better served by another node. If no node reaches the set's leader, it returns
// nil, so that the loss of one set does not take the nodes without a replica of it out of service.
func (w *Watcher) CheckRoute(id api.SetID) error {
	if !w.unreachable(id) {
		return nil
	}
	other := w.peerServing(id)
	if other == 0 {
		return nil
	}
	return fmt.Errorf("this node cannot reach the leader of the set, neither directly nor through another node, but node %d can", other)
}
