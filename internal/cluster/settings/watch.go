package settings

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// compareInterval is the time between two comparisons. Settings change only when a node restarts or reloads.
	compareInterval = 30 * time.Second
	// recordInterval is the longest time for which the metadata lags behind a change of the storage keys.
	recordInterval = 10 * time.Second
)

// WatchDifferences compares the settings of both sites regularly while this node leads set 0.
func (c *Checker) WatchDifferences(ctx context.Context) {
	for clock.Sleep(ctx, c.cfg.Clock, clock.Align(c.cfg.Clock, compareInterval)) == nil {
		var harmful int64
		if c.cfg.Leads() {
			there, _ := c.cfg.OtherSite(ctx) // a silent site has its own alarm
			c.recordOtherSite(ctx, there)
			for _, d := range drift.Compare(c.Collect(ctx), there) {
				if d.Harmful() {
					harmful++
				}
			}
		}
		c.differences.Store(harmful)
	}
}

// recordOtherSite keeps api.Sites.PeerEncrypts up to date. After a failure, the next comparison tries again.
func (c *Checker) recordOtherSite(ctx context.Context, there drift.Site) {
	table := c.cfg.Meta.Table()
	sites := *table.Sites()
	if len(there.Nodes) == 0 || sites.PeerEncrypts == there.Encrypts() {
		return
	}
	sites.PeerEncrypts = there.Encrypts()
	if err := c.cfg.Meta.TryChange(ctx, &meta.PutSites{Sites: sites}); err != nil {
		c.cfg.Logger.Debug("the other site's encryption could not be recorded in the cluster's metadata yet", "err", err)
	}
}

// Differences returns the number of harmful differences in the last comparison. It is 0 on all nodes but one.
func (c *Checker) Differences() int { return int(c.differences.Load()) }

// RecordStorage keeps this node's api.NodeStorage in the metadata up to date.
func (c *Checker) RecordStorage(ctx context.Context) {
	for ctx.Err() == nil {
		changed := c.cfg.Meta.Changed()
		table, storage := c.cfg.Meta.Table(), c.cfg.Storage()
		if table.Node(c.cfg.Self) != nil && table.StateOf(c.cfg.Self).Storage != storage {
			if err := c.cfg.Meta.TryChange(ctx, &meta.SetNodeStorage{Node: c.cfg.Self, Storage: storage}); err != nil {
				c.cfg.Logger.Debug("this node's encryption could not be recorded in the cluster's metadata yet", "err", err)
			}
		}
		clock.Wait(ctx, c.cfg.Clock, clock.Align(c.cfg.Clock, recordInterval), changed)
	}
}
