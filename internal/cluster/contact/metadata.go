package contact

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
)

// maxReplicaAge is how long ago the local replica of set 0 may have been current before the node polls instead. An
// idle replica gets a heartbeat every 200 ms, and publishes its status up to 200 ms later.
const maxReplicaAge = 500 * time.Millisecond

// PollMetadata polls for metadata changes while no local replica of set 0 delivers them, until ctx ends. The polls take any route to the
// leader that a client's request would take.
func (w *Watcher) PollMetadata(ctx context.Context) {
	for ctx.Err() == nil {
		began := w.realTime.Mono()
		if !w.observeReplica(began) {
			w.cfg.Meta.ReleaseFetched()
			clock.Wait(ctx, w.realTime, clock.Align(w.realTime, clock.WakeInterval), nil)
			continue
		}
		call, cancel := clock.WithTimeout(ctx, w.realTime, controller.CallTimeout)
		err := w.cfg.Meta.Poll(call)
		cancel()
		if err != nil {
			w.cfg.Logger.Debug("this node could not refresh its copy of the cluster's metadata", "error", err)
		} else {
			w.noteCurrent(began)
		}
		// The interval counts from the start, so a poll that was stuck on a broken link is repeated at once.
		clock.Wait(ctx, w.realTime, began+controller.PollInterval-w.realTime.Mono(), nil)
	}
}

// observeReplica reports whether the node must poll, because it has no current replica of set 0.
func (w *Watcher) observeReplica(now time.Duration) (mustPoll bool) {
	h := w.cfg.Replicas.Get(api.ControllerSet)
	if h == nil || !w.cfg.Replicas.HasLiveMetadataReplica() {
		return true
	}
	s := h.Host.Status()
	if s.CurrentAt == 0 {
		return true
	}
	age := w.cfg.Clock.Mono() - s.CurrentAt
	w.noteCurrent(now - age)
	return age >= maxReplicaAge
}

// noteCurrent records that the table had all changes of set 0 at the given time.
func (w *Watcher) noteCurrent(at time.Duration) {
	w.wasCurrent.Store(true)
	if w.stale.Load() {
		defer w.renewLease() // after the unlock
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.currentAt = max(w.currentAt, at)
	if w.View().MetadataLost {
		w.observeLocked()
	}
	if w.cfg.Copy.Forgot() {
		w.lease.Announce(w.cfg.Meta.Table().Version())
		w.cfg.Copy.NoteCurrent()
	}
}

// MetadataLost reports whether the node serves clients although set 0 is unavailable, and not just electing a leader.
func (w *Watcher) MetadataLost() bool {
	return w.HasLease() && !w.RejectsClients() && w.View().MetadataLost
}
