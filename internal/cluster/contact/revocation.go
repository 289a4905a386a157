package contact

import (
	"context"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/cluster/contact/keylease"
)

const (
	// reachTimeout is how long a revocation tries to reach a majority of every set. Together with keylease.Duration, it
	// is shorter than the timeout of a client's request.
	reachTimeout = 4 * time.Second
	// firstAckWait is the pause before a revocation is announced again. It doubles up to checkInterval.
	firstAckWait = 2 * time.Millisecond
)

// Enforce returns nil when no node of this cluster serves clients by metadata that is older than version. Otherwise the
// error names the sets and nodes that may still do so.
func (w *Watcher) Enforce(ctx context.Context, version uint64) error {
	var nodes []api.NodeID
	for _, n := range w.cfg.Meta.Table().Nodes() {
		nodes = append(nodes, n.ID)
	}
	var mu sync.Mutex // guards revocation
	revocation, began := keylease.NewRevocation(version, nodes), w.realTime.Mono()
	acked := make(chan struct{}, 1)
	for wait := firstAckWait; ; wait = backoff.Next(wait, firstAckWait, checkInterval) {
		sets, now := w.cfg.Meta.Table().Sets(), w.realTime.Mono()
		mu.Lock()
		complete, missing, unreached := revocation.Complete(sets, now), revocation.Missing(), revocation.Unreached(sets)
		mu.Unlock()
		if complete {
			return nil
		}
		if ctx.Err() != nil || (len(unreached) > 0 && now-began >= reachTimeout) {
			return notEnforced(missing, unreached)
		}
		for _, id := range missing {
			w.announce(id, version, func(a keylease.Ack) {
				mu.Lock()
				defer mu.Unlock()
				revocation.Receive(id, a, w.realTime.Mono())
				if len(revocation.Missing()) == 0 {
					wake.Signal(acked)
				}
			})
		}
		clock.Wait(ctx, w.realTime, wait, acked)
	}
}

// announce tells a node of a revocation, and calls done if the node answers.
func (w *Watcher) announce(id api.NodeID, version uint64, done func(keylease.Ack)) {
	if id == w.cfg.Self {
		done(w.acknowledge(version))
		return
	}
	via := id
	if p := w.Peer(id); p.Suspect() {
		via = p.Relay
	}
	if via == 0 {
		return
	}
	w.cfg.Network.StartControl(via, encodeAnnouncement(id, version), time.Time{}, func(response []byte, err error) {
		r, ok := decodeReport(response)
		if ok && err == nil && r.node == id {
			done(r.ack)
		}
	}, nil)
}

// acknowledge answers an announcement with this node's progress, and makes the node fetch and store the version.
func (w *Watcher) acknowledge(version uint64) keylease.Ack {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cfg.Copy.Expedite(version)
	wake.Signal(w.behind)
	return w.lease.Acknowledge(version, min(w.enforcedVersion(), w.cfg.Copy.Version()), w.realTime.Mono())
}

func notEnforced(missing []api.NodeID, unreached []api.SetID) error {
	if len(unreached) == 0 {
		return api.Errorf("the request ended before node %s had confirmed it", api.JoinIDs(missing))
	}
	return api.Errorf("it has not reached a majority of replica set %s, because node %s did not confirm it. Nodes that are "+
		"cut off allow the old access until they are reconnected or stopped; see: cmq cluster status",
		api.JoinIDs(unreached), api.JoinIDs(missing))
}
