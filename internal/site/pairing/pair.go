// Package pairing creates, maintains and ends the pair of two sites.
//
// Linker serves the operator's commands: invite, join, pause, resume and unlink. Pair runs on every node of a site. It passes the
// pair's secret and addresses from the site record to the link, exchanges addresses and pauses with the other site, and compares the
// histories of the sites, so that a site that went back in time is isolated (invariant 2 of ../DESIGN.md).
package pairing

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
	"github.com/opencmq/cmq/internal/site/globalmeta"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
)

// Config configures a Pair.
type Config struct {
	// AnyNodeKeptItsAddr reports whether a running node of this site has an address that the other site knows.
	AnyNodeKeptItsAddr func(context.Context) bool
	// SyncFence is a linearizable read of the metadata that also updates the node's fence.
	SyncFence func(context.Context) error
	// MergeRevocations commits revocation records of the other site.
	MergeRevocations func(context.Context, meta.Revocations) error
	// CollectSettings asks the nodes of this site for their settings.
	CollectSettings func(context.Context) drift.Site
}

// Pair keeps this node's end of the link in line with the site record, and the site record in line with the other site.
type Pair struct {
	cfg     Config
	node    *local.Node
	meta    *local.Metadata
	secrets local.Secrets
	link    *link.Link

	// mu is held from reading the site record until the link has it, so that an older record never replaces a newer one. The link's
	// lock is taken under it.
	mu       sync.Mutex
	revision uint64 // revision of api.Sites from which the link's pair was set

	otherHasWitness atomic.Bool               // as the other site has last reported
	revocationsSent atomic.Pointer[[2]uint64] // the checksums of both sites' records after the last sendRevocations
}

// NewPair returns a Pair. The caller must make OpenSession the link's Config.Open.
func NewPair(cfg Config, node *local.Node, metadata *local.Metadata, secrets local.Secrets, l *link.Link) *Pair {
	return &Pair{cfg: cfg, node: node, meta: metadata, secrets: secrets, link: l}
}

// WatchPair applies changes of the site record to the link.
func (p *Pair) WatchPair() {
	for p.node.Ctx.Err() == nil {
		changed, again := p.meta.Changed(), time.Hour
		if err := p.setPair(); err != nil {
			p.node.Log.Debug("cannot decrypt the secret of the site link", "error", err) // the node is not ready, and reports why
			again = time.Second
		}
		p.node.Pause(changed, again)
	}
}

// setPair passes the current site record to the link. The link of a site that went back in time is isolated, so that site neither
// replicates nor obtains or grants a lease.
func (p *Pair) setPair() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	table := p.meta.Table()
	sites := table.Sites()
	if sites.Revision == p.revision {
		return nil
	}
	secret, err := p.secrets.PairSecret(sites)
	if err == nil {
		p.link.SetPair(link.Pair{Secret: secret, Self: table.Cluster(), Other: sites.Other.Cluster, Addrs: sites.Other.Addrs, Isolated: p.meta.WentBack(sites)})
		p.revision = sites.Revision
	}
	return err
}

// localSite returns the description of this site that is sent to the other site.
func (p *Pair) localSite(table *meta.Table) api.Site {
	site := api.Site{Number: table.Site(), Name: p.node.SiteName, Cluster: table.Cluster()}
	for _, o := range table.Nodes() {
		if table.StateOf(o.ID).Removed {
			continue
		}
		if addr := table.Sites().Addrs[o.ID]; addr != "" {
			site.Addrs = append(site.Addrs, addr)
		}
		if o.HTTP != "" && !o.IsUnreachableLoopback(o.HTTP) {
			site.HTTP = append(site.HTTP, o.HTTP)
		}
		if o.TCP != "" && !o.IsUnreachableLoopback(o.TCP) {
			site.TCP = append(site.TCP, o.TCP)
		}
	}
	return site
}

// ExchangeInfoLoop keeps this node's link address in the site record. At the leader of set 0 it also exchanges siteInfo with the
// other site.
func (p *Pair) ExchangeInfoLoop() {
	for p.node.Ctx.Err() == nil {
		changed, table := p.meta.Changed(), p.meta.Table()
		ctx, cancel := clock.WithTimeout(p.node.Ctx, p.node.Clock, local.CallTimeout)
		err := p.recordLinkAddr(ctx)
		if err == nil && p.meta.Leading() && p.link.Up() {
			_, err = p.exchangeInfo(ctx)
		}
		cancel()
		if err != nil {
			p.node.Log.Debug("cannot update the node addresses of the site link", "error", err)
		}
		if err != nil || table.Sites().Linked() {
			p.node.Pause(nil, api.SiteInfoInterval)
		} else {
			p.node.Pause(changed, time.Hour)
		}
	}
}

// siteInfo is what a site reports about itself, in both the request and the response of link.Pairs. So the link recovers from
// changed addresses as long as one site can reach the other.
type siteInfo struct {
	Site         api.Site         `json:"site"`
	PauseToggles uint64           `json:"pauses"`
	History      failover.History `json:"history,omitzero"`
	Opening      bool             `json:"opening,omitempty"` // first call of a session: the receiver only compares the histories

	// For a site that went back in time, which takes part in nothing else:
	HasWitness    bool             `json:"witnessed,omitempty"`     // the sender has a witness
	RevocationSum *uint64          `json:"revocationSum,omitempty"` // checksum of the sender's records
	Revocations   meta.Revocations `json:"revocations,omitempty"`   // for the receiver to merge
}

func (p *Pair) localInfo() siteInfo {
	table := p.meta.Table()
	info := siteInfo{Site: p.localSite(table), PauseToggles: table.Sites().PauseToggles, History: failover.HistoryOf(table)}
	info.History.WentBack = p.meta.WentBack(table.Sites())
	info.HasWitness, info.RevocationSum = table.Sites().Witness != "", globalmeta.RevocationSum(table)
	return info
}

// exchangeInfo is a failover.Exchange.
func (p *Pair) exchangeInfo(ctx context.Context) (failover.History, error) {
	answer, err := p.link.Call(ctx, link.Pairs, api.Payload(p.localInfo()))
	if err != nil {
		return failover.History{}, err
	}
	info, err := api.ReadPayload[siteInfo](answer)
	if err == nil {
		err = p.applyInfo(ctx, &info)
	}
	return info.History, err
}

// HandleInfo serves link.Pairs. It fails if this node cannot read the current metadata, because an outdated history counter would
// let an older copy of the other site pass.
func (p *Pair) HandleInfo(ctx context.Context, payload []byte) ([]byte, error) {
	info, err := api.ReadPayload[siteInfo](payload)
	if err == nil {
		err = p.readMetadata(ctx)
	}
	if err == nil {
		err = p.applyInfo(ctx, &info)
	}
	wentBack := errors.Is(err, failover.ErrWentBack)
	if wentBack && info.Opening {
		err = nil // the response carries History.WentBack, on which the other site can act
		if len(info.Revocations) > 0 {
			err = p.cfg.MergeRevocations(ctx, info.Revocations)
		}
	}
	own := p.localInfo()
	own.History.WentBack = own.History.WentBack || wentBack // the node's table may not include the change of the record yet
	return api.Payload(own), err
}

// applyInfo compares the histories, and then stores what has changed at the other site.
func (p *Pair) applyInfo(ctx context.Context, info *siteInfo) error {
	table := p.meta.Table()
	known := table.Sites()
	if known.Other.Cluster != info.Site.Cluster {
		return api.ErrSiteDown // the link has just been ended
	}
	p.otherHasWitness.Store(info.HasWitness)
	if err := p.checkHistory(ctx, info.History); err != nil || info.Opening {
		return err
	}
	err := failover.RecordHistory(ctx, p.meta.Store(), table, info.History)
	if err != nil || info.PauseToggles <= known.PauseToggles && reflect.DeepEqual(info.Site, known.Other) {
		return err
	}
	return p.meta.ChangeSites(ctx, "", func(s *api.Sites) error {
		if s.Other.Cluster != info.Site.Cluster || s.Other.Number != info.Site.Number {
			return api.ErrSiteDown // the link has just been ended
		}
		s.Other = info.Site
		s.SetPauseToggles(max(s.PauseToggles, info.PauseToggles))
		return nil
	})
}
