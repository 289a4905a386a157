package contact

import (
	"context"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// View returns the latest view without a lock. It is at most liveness.Ping old, unless this process was paused.
func (w *Watcher) View() *liveness.View { return w.view.Load() }

// Observe publishes and returns the view of this moment.
func (w *Watcher) Observe() *liveness.View {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.observeLocked()
}

func (w *Watcher) observeLocked() *liveness.View {
	in, table, network := &w.observed, w.cfg.Meta.Table(), w.cfg.Network
	*in = liveness.Input{Now: w.realTime.Mono(), CurrentAt: w.currentAt, Peers: in.Peers[:0], Sets: in.Sets[:0]}
	peers := network.Peers()
	slices.Sort(peers)
	for _, id := range peers {
		in.Peers = append(in.Peers, liveness.PeerInput{
			ID: id, Silence: network.MeasuredSilence(id), Exited: network.Exited(id), Report: w.reports[id].Report,
		})
	}
	for _, s := range table.Sets() {
		h := w.cfg.Replicas.Get(s.ID)
		set := liveness.SetInput{ID: s.ID, Replicas: s.Replicas, Recorded: table.LostSet(s.ID) != nil, Local: h != nil}
		empty := slices.Contains(s.Replicas, w.cfg.Self)
		if h != nil {
			status := h.Host.Status()
			empty, in.Own.Hung = status.Repairing, append(in.Own.Hung, status.Hung...)
			if status.Leading || (!status.Outside && status.Leader != w.cfg.Self) {
				set.Leader = status.Leader
			}
		}
		if empty {
			in.Own.Empty = append(in.Own.Empty, s.ID)
		}
		in.Sets = append(in.Sets, set)
	}
	v := w.detector.Observe(in)
	old := w.view.Swap(v)
	if old.MetadataLost != v.MetadataLost || !maps.EqualFunc(old.Sets, v.Sets, func(a, b liveness.Set) bool {
		return a.Leader == b.Leader && a.Unavailable == b.Unavailable && a.ServedBy == b.ServedBy && a.Lost == b.Lost
	}) {
		w.notify()
	}
	return v
}

// sendProbes observes, and starts the requests that the detector needs.
func (w *Watcher) sendProbes(ctx context.Context) *liveness.View {
	w.mu.Lock()
	v := w.observeLocked()
	due, needsGrants := w.detector.Due(), w.lease.NeedsGrants(v.At)
	w.mu.Unlock()
	if due.Reports || needsGrants {
		w.askPeers(v.At)
	}
	for _, id := range due.Leaders {
		w.requests.Go(func() {
			leader := w.findLeader(ctx, id)
			w.record(func() { w.detector.Probed(id, leader) })
		})
	}
	if due.Sync {
		w.requests.Go(func() {
			ctx, cancel := clock.WithTimeout(ctx, w.realTime, liveness.FreshFor)
			defer cancel()
			ok := !w.cfg.Meta.Table().HasSeparateSets() || w.cfg.Meta.Sync(ctx) == nil
			w.record(func() { w.detector.Synchronized(v.At, ok) })
		})
	}
	return v
}

// record runs change under the lock, and publishes the view that results.
func (w *Watcher) record(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	w.observeLocked()
}

// findLeader returns the node that answers requests for the set, or 0 if none does.
func (w *Watcher) findLeader(ctx context.Context, id api.SetID) api.NodeID {
	ctx, cancel := clock.WithTimeout(ctx, w.realTime, liveness.DownAfter)
	defer cancel()
	var err error
	if id == api.ControllerSet {
		err = w.cfg.Meta.Poll(ctx)
	} else { // the leaders of all releases reject this request immediately, and only a leader answers it
		_, err = w.cfg.Router.DoHere(ctx, id, api.Request{Call: &api.TransferList{}})
	}
	if err != nil {
		return 0
	}
	return w.cfg.Router.LastLeader(id)
}

// Peer is liveness.View.PeerAt at this moment.
func (w *Watcher) Peer(id api.NodeID) liveness.Peer {
	p := w.View().PeerAt(id, w.cfg.Network.MeasuredSilence(id), w.realTime.Mono())
	p.Exited = w.cfg.Network.Exited(id) // the view's value may be from before the peer's restart
	return p
}

// WasAway is liveness.View.WasAway at this moment. It is false if no set can be lost without set 0.
func (w *Watcher) WasAway() bool {
	table := w.cfg.Meta.Table()
	return w.View().WasAway(w.realTime.Mono()) && (table.Version() == 0 || table.HasSeparateSets())
}

// AwaitsTable reports whether a set may have just returned, and the table may lack what happened meanwhile.
func (w *Watcher) AwaitsTable(id api.SetID) bool {
	return w.WasAway() && w.View().JustReturned(id, w.realTime.Mono())
}
