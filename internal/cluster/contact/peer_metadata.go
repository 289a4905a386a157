package contact

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/liveness"
)

// MetadataRequestTag marks a peer call for the called node's metadata. The response is a snapshot of meta.State.
const MetadataRequestTag = 0xf7

// replicaWait is how long a node waits for its replica of set 0 to apply a revocation before it polls.
const replicaWait = 100 * time.Millisecond

// ServeMetadata answers a call with MetadataRequestTag.
func (w *Watcher) ServeMetadata([]byte) ([]byte, error) {
	if w.cfg.Copy.FromFormerCluster() {
		return nil, api.ErrDropped
	}
	return w.cfg.Meta.Table().Encode(), nil
}

// FollowPeers fetches the metadata that announcements and reports show this node to lack, until ctx ends. Every node's
// table is a committed state of set 0, so the newest table is correct wherever it comes from.
func (w *Watcher) FollowPeers(ctx context.Context) {
	for {
		select {
		case <-w.behind:
		case <-ctx.Done():
			return
		}
		call, cancel := clock.WithTimeout(ctx, w.realTime, controller.CallTimeout)
		err := w.catchUp(call)
		cancel()
		if err != nil {
			w.cfg.Logger.Debug("this node could not fetch the metadata that its peers have", "error", err)
		}
	}
}

// catchUp fetches metadata from set 0 if its leader was heard recently. Otherwise, or if that fails, it asks a peer.
func (w *Watcher) catchUp(ctx context.Context) error {
	if w.cfg.Copy.FromFormerCluster() {
		return w.adoptRecoveredMetadata(ctx)
	}
	w.mu.Lock()
	needed := max(w.lease.Announced(), w.catchingUp.target)
	w.mu.Unlock()
	if w.View().MetadataAge < liveness.FreshFor && w.fetchFromSetZero(ctx, needed) {
		return nil
	}
	peer := w.peerAhead()
	if peer == 0 {
		return nil
	}
	snapshot, err := api.Await(ctx, func(done func([]byte, error)) api.Pending {
		return w.cfg.Network.StartControl(peer, []byte{MetadataRequestTag}, time.Time{}, done, nil)
	})
	if err != nil {
		return err
	}
	return w.cfg.Meta.PutSnapshot(snapshot)
}

// peerAhead returns an answering peer whose fresh report shows newer metadata than this node's, or 0.
func (w *Watcher) peerAhead() api.NodeID {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.observed.Peers {
		if r := w.reports[p.ID]; p.Report.AskedAt != 0 && r.node != 0 && r.version > w.cfg.Meta.Table().Version() {
			return p.ID
		}
	}
	return 0
}

// fetchFromSetZero reports whether the table has reached a version, through the local replica or a poll.
func (w *Watcher) fetchFromSetZero(ctx context.Context, version uint64) bool {
	if w.cfg.Replicas.HasLiveMetadataReplica() {
		waiting, cancel := clock.WithTimeout(ctx, w.realTime, replicaWait)
		defer cancel()
		_, _ = w.cfg.Meta.Wait(waiting, version) // checked below
	}
	polling, cancel := clock.WithTimeout(ctx, w.realTime, liveness.FreshFor)
	defer cancel()
	return w.cfg.Meta.Table().Version() >= version || w.cfg.Meta.Poll(polling) == nil
}

// adoptRecoveredMetadata starts over after the node has joined a recovered cluster, whose versions may be lower.
func (w *Watcher) adoptRecoveredMetadata(ctx context.Context) error {
	if err := w.cfg.Meta.Refetch(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lease = keylease.New(w.cfg.Self, 0, w.realTime.Mono())
	w.catchingUp = catchUp{}
	clear(w.reports)
	w.cfg.Copy.Reset()
	return nil
}
