package pairing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/local"
)

// A linked cluster that was restored, recovered or started from an older copy of its data has gone back in time. It would reassign
// ids that the other site already has, and the other site may have failed over meanwhile. So it serves nothing and replicates
// nothing until an operator ends the link.
//
// A restore or a recovery changes the cluster id. An older copy is detected by comparing histories (package failover), or by a set
// whose mirrors are ahead of it (package engine).

// historyInterval is the minimum time between two increments of the site's history counter.
const historyInterval = time.Second

// checkHistory is failover.CheckHistory. An error that is not its verdict wraps local.ErrMetadata.
func (p *Pair) checkHistory(ctx context.Context, other failover.History) error {
	if p.meta.WentBack(p.meta.Table().Sites()) {
		return failover.ErrWentBack
	}
	err := failover.CheckHistory(ctx, p.meta.Store(), p.meta.Table(), other)
	wentBack := errors.Is(err, failover.ErrOtherWentBack) || errors.Is(err, failover.ErrWentBack)
	if err == nil || wentBack || errors.Is(err, failover.ErrOtherBelowFloor) {
		return err
	}
	return fmt.Errorf("%w: %w", local.ErrMetadata, err)
}

// readMetadata brings the node's table up to date, as failover.HistoryOf requires.
func (p *Pair) readMetadata(ctx context.Context) error {
	if err := p.cfg.SyncFence(ctx); err != nil {
		return fmt.Errorf("%w: %w", local.ErrMetadata, err)
	}
	return nil
}

// OpenSession compares the histories before a session of the link carries anything else. That needs set 0 of both sites.
func (p *Pair) OpenSession(ctx context.Context, call func([]byte) ([]byte, error)) error {
	if err := p.readMetadata(ctx); err != nil {
		return err
	}
	info, err := callOpening(call, p.localInfo())
	if err != nil {
		return err
	}
	p.otherHasWitness.Store(info.HasWitness)
	err = p.checkHistory(ctx, info.History)
	if errors.Is(err, failover.ErrOtherWentBack) {
		p.sendRevocations(call, &info)
	}
	return err
}

func callOpening(call func([]byte) ([]byte, error), own siteInfo) (siteInfo, error) {
	own.Opening = true
	answer, err := call(api.Payload(own))
	if err != nil {
		return siteInfo{}, err
	}
	return api.ReadPayload[siteInfo](answer)
}

// sendRevocations sends this site's revocations to a site that went back in time, so that a revoked key does not work there again.
// After a failure, the next attempt to open a session repeats it.
func (p *Pair) sendRevocations(call func([]byte) ([]byte, error), other *siteInfo) {
	own := p.localInfo()
	if other.RevocationSum == nil {
		return
	}
	if sent := p.revocationsSent.Load(); sent != nil && *sent == [2]uint64{*own.RevocationSum, *other.RevocationSum} {
		return
	}
	own.Revocations = p.meta.Table().Revocations()
	if after, err := callOpening(call, own); err == nil && after.RevocationSum != nil {
		p.revocationsSent.Store(&[2]uint64{*own.RevocationSum, *after.RevocationSum})
	}
}

// AdvanceHistory increments the site's history counter after the node starts and after each local.Metadata.RequestHistoryAdvance. It
// returns when the node stops.
func (p *Pair) AdvanceHistory() {
	count := func() uint64 { return p.meta.Table().Sites().History.Count }
	p.meta.RequestHistoryAdvance()
	for {
		select {
		case <-p.node.Ctx.Done():
			return
		case <-p.meta.HistoryAdvanceRequests():
		}
		if !p.awaitLinked() {
			return
		}
		ctx, cancel := clock.WithTimeout(p.node.Ctx, p.node.Clock, local.CallTimeout)
		err := failover.AdvanceHistory(ctx, p.meta.Store(), p.meta.Table(), p.exchangeInfo)
		cancel()
		if err != nil {
			p.meta.RequestHistoryAdvance()
			p.node.Pause(nil, historyInterval/10)
			continue
		}
		for waiting := true; waiting && p.node.Ctx.Err() == nil; { // while other nodes increment the counter, this node need not
			before := count()
			p.node.Pause(nil, historyInterval)
			waiting = count() != before
		}
	}
}

// awaitLinked returns true when the cluster is linked and has not gone back in time, and false when the node stops.
func (p *Pair) awaitLinked() bool {
	for p.node.Ctx.Err() == nil {
		changed, sites := p.meta.Changed(), p.meta.Table().Sites()
		if sites.Linked() && !p.meta.WentBack(sites) {
			return true
		}
		p.node.Pause(changed, time.Hour)
	}
	return false
}
