package lease

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
)

// lagReport is this site's replication lag behind the sets that one node of the other site leads. That node sends it with each lease
// request.
type lagReport struct {
	Node   api.NodeID `json:"node"`
	Behind api.Lag    `json:"behind"`
	At     int64      `json:"at,omitempty"`    // time of arrival, in Unix milliseconds
	Index  uint64     `json:"index,omitempty"` // see local.Sets.HighestIndex
}

// renewLeases calls ask repeatedly, whenever the cluster is linked. Without a witness the node serves without a lease, but it still
// asks the other site, because the responses carry that site's failovers and sync state.
//
// A failover that a response has brought is then stored in the site record. That fences the other nodes of this site, and this node
// after a restart.
func (k *Keeper) renewLeases(ask func(context.Context)) {
	for k.node.Ctx.Err() == nil {
		if changed := k.meta.Changed(); !k.meta.Table().Sites().Linked() {
			k.node.Pause(changed, time.Hour)
			continue
		}
		began, term := k.cfg.Clock(), k.cfg.Duration
		ctx, cancel := clock.WithTimeout(k.node.Ctx, k.node.Clock, 2*term/RenewalsPerLease)
		ask(ctx)
		_ = failover.RecordPeerFailover(ctx, k.meta.Store(), k.fence.Load().UnrecordedFailover()) // retried in the next round
		cancel()
		if k.fence.Load().LeaseRemaining(k.cfg.Clock()) > 0 {
			k.node.Pause(nil, began+term/RenewalsPerLease-k.cfg.Clock())
		} else {
			k.node.Pause(nil, term/fastRetriesPerLease)
		}
	}
}

// renewPeerLease requests a lease from the other site. A failure takes nothing away: the node serves until its lease ends.
func (k *Keeper) renewPeerLease(ctx context.Context) {
	unreachable := func(f *failover.Fence) {
		f.Observe(k.meta.Table().Sites()) // the attempt may have shown that this site went back in time
		f.MarkPeerUnreachable()
	}
	if state := k.link.State(); !state.Up {
		// Only a failed attempt counts. A node that has just started may rely on the witness, or on standalone mode, only after one.
		if state.Failure != nil && !errors.Is(state.Failure, local.ErrMetadata) {
			k.update(unreachable)
		}
		return
	}
	request := api.Payload(lagReport{Node: k.node.ID, Behind: k.lagOfLedSets(ctx), Index: k.sets.HighestIndex()})
	// The lease is counted from before the request, so it ends at most one lease duration after the other site read its record.
	until := k.cfg.Clock() + k.cfg.Duration
	var a failover.PeerResponse
	data, err := k.link.Call(ctx, link.Leases, request)
	if err == nil {
		err = json.Unmarshal(data, &a)
	}
	if err == nil {
		k.update(func(f *failover.Fence) { f.ApplyPeerLease(a, until) })
	} else {
		k.update(unreachable)
	}
}

// RenewWitnessLease requests a lease from the witness, if one is active. The request also tells the witness this site's history
// counter. The response grants no lease if it shows that this site went back in time.
func (k *Keeper) RenewWitnessLease(ctx context.Context) {
	f := k.fence.Load()
	q, active := f.WitnessRequest(k.node.Site)
	if !active {
		return
	}
	// As in renewPeerLease, the lease is counted from before the request.
	until := k.cfg.Clock() + k.cfg.Duration
	a, err := k.witness.Ask(ctx, f.Sites(), q)
	if err == nil {
		err = failover.CheckWitnessHistory(ctx, k.meta.Store(), f.Sites(), a)
	}
	k.update(func(now *failover.Fence) {
		k.witnessErr = err
		if err == nil {
			now.Observe(k.meta.Table().Sites())
			now.ApplyWitnessLease(f.Sites().WitnessState.ID, a, until)
		}
		if a.Refusal != "" {
			k.witnessErr = api.ErrSite("%s", a.Refusal)
		}
	})
}

// Grant serves link.Leases: a lease request from a node of the other site.
//
// This site keeps no list of the leases that it has granted, so any node may grant one. It is enough that failover.GrantLease reads
// the site record after the request has arrived. If this site had recorded a failover by then, the lease carries it and fences its
// holder. If not, the lease ends at most one lease duration after a failover is recorded, and a failover that relies on leases waits
// longer than that.
func (k *Keeper) Grant(ctx context.Context, request []byte) ([]byte, error) {
	var report lagReport
	if err := json.Unmarshal(request, &report); err != nil {
		return nil, err
	}
	report.At = k.node.Clock.Now().UnixMilli()
	k.mu.Lock()
	k.lags[report.Node] = report
	k.mu.Unlock()
	_ = k.recordIndex(ctx, report.Index) // the next request reports it again
	a, err := failover.GrantLease(ctx, k.meta.Store())
	return api.Payload(a), err
}

// recordIndex records an index that a node of the other site has reported.
func (k *Keeper) recordIndex(ctx context.Context, index uint64) error {
	known, block := *k.meta.Table().Sites(), api.BlockReached(index)
	if index == 0 || !known.Linked() || !known.RecordBlock(known.Other.Number, block) {
		return nil
	}
	return k.meta.ChangeSites(ctx, "", func(s *api.Sites) error {
		s.RecordBlock(known.Other.Number, block)
		return nil
	})
}

// lagOfLedSets returns the other site's replication lag behind the sets that this node leads. A set that hangs is left out, so that
// it cannot delay the lease request.
func (k *Keeper) lagOfLedSets(ctx context.Context) (sum api.Lag) {
	ctx, cancel := clock.WithTimeout(ctx, k.node.Clock, k.cfg.Duration/fastRetriesPerLease)
	defer cancel()
	for r := range k.sets.Replicas {
		if !r.Host.Status().Leading {
			continue
		}
		if progress, ok := r.ReplicationProgress(ctx); ok {
			sum = sum.Plus(progress.Behind)
		}
	}
	return sum
}
