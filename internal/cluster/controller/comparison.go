package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/converge"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// compareInterval is the time between two comparisons of a set with the metadata.
	compareInterval = 5 * time.Second
	// lastingDifference is the age from which a difference is reported. Elections and failovers take less.
	lastingDifference = time.Minute
	// specsPerCall keeps one call below a millisecond of the set's loop.
	specsPerCall = 512
)

// comparisons is the state that the comparisons of all sets share.
type comparisons struct {
	mu      sync.Mutex
	digests converge.Digests
	lasting map[api.SetID]string
}

// comparison is the state of one set's comparison.
type comparison struct {
	set            api.SetID
	wanted, actual uint64 // the digests for which found is valid
	found          []converge.Actual
	since          map[api.ShardID]time.Duration // when the repair of each shard first failed
}

// Differences returns a description for each set that has differed from the metadata for long. Only the leader of
// set 0 has any.
func (r *Reconciler) Differences() []string {
	r.compared.mu.Lock()
	defer r.compared.mu.Unlock()
	return slices.Sorted(maps.Values(r.compared.lasting))
}

// RunComparisons repairs the differences that no task announces, until the context ends. Each set has a goroutine
// while this node leads set 0. They start again, without delay, when the roles of the sites change.
func (r *Reconciler) RunComparisons(ctx context.Context) {
	type scope struct {
		active bool
		sets   int
		roles  siteRoles
	}
	cache := r.cfg.MetadataCache
	current := func() scope {
		t := cache.Table()
		return scope{cache.Leading(), len(t.Sets()), rolesOf(t)}
	}
	for ctx.Err() == nil {
		var workers sync.WaitGroup
		running, stop := context.WithCancel(ctx)
		began := current()
		for _, set := range cache.Table().DataSets() {
			if began.active {
				workers.Go(func() { r.keepComparing(running, &comparison{set: set}) })
			}
		}
		for changed := cache.Changed(); current() == began && ctx.Err() == nil; changed = cache.Changed() {
			clock.Wait(ctx, r.cfg.Clock, time.Hour, changed)
		}
		stop()
		workers.Wait()
		r.compared.mu.Lock()
		r.compared.digests = converge.Digests{}
		clear(r.compared.lasting)
		r.compared.mu.Unlock()
	}
}

func (r *Reconciler) keepComparing(ctx context.Context, c *comparison) {
	for ctx.Err() == nil {
		if err := r.compare(ctx, c); err != nil {
			r.cfg.Logger.Debug("a replica set could not be compared with the metadata", "set", c.set, "err", err)
		}
		clock.Wait(ctx, r.cfg.Clock, clock.Align(r.cfg.Clock, compareInterval), nil)
	}
}

// compare finds and repairs the differences of a set. It asks the other site only if this site's metadata is not
// enough, so that a site that does not answer delays no other repair.
func (r *Reconciler) compare(ctx context.Context, c *comparison) error {
	if err := r.findDifferences(ctx, c); err != nil {
		return err
	}
	left, why, err := r.repair(ctx, c.set, c.found, meta.MetadataVersion{})
	if len(left) > 0 && r.cfg.Meta.Table().Sites().Linked() {
		left, why, err = r.repair(ctx, c.set, left, r.cfg.Meta.cfg.Other.PeerVersion(ctx))
	}
	if err == nil {
		r.report(c, left, why)
	}
	return err
}

// findDifferences updates c.found. It lists the shards only if the digests differ, and have changed since the last list.
func (r *Reconciler) findDifferences(ctx context.Context, c *comparison) error {
	head, err := r.listSpecs(ctx, c.set, api.SpecQuery{})
	if err != nil {
		return err
	}
	r.compared.mu.Lock()
	table := r.cfg.MetadataCache.Table()
	wanted := r.compared.digests.Of(table, c.set)
	r.compared.mu.Unlock()
	if wanted == c.wanted && head.Digest == c.actual {
		return nil
	}
	c.wanted, c.actual, c.found = 0, 0, nil
	if wanted == head.Digest {
		return nil
	}
	var all []api.SpecSummary
	for query := (api.SpecQuery{Max: specsPerCall}); ; query.From = all[len(all)-1].Shard + 1 {
		page, err := r.listSpecs(ctx, c.set, query)
		if err != nil {
			return err
		}
		all = append(all, page.Shards...)
		if len(page.Shards) < specsPerCall {
			c.found = converge.Differences(table, c.set, all)
			if page.Digest == head.Digest {
				c.wanted, c.actual = wanted, head.Digest
			}
			return nil
		}
	}
}

func (r *Reconciler) listSpecs(ctx context.Context, set api.SetID, query api.SpecQuery) (api.SpecList, error) {
	reply, err := r.call(ctx, r.cfg.DoHere, set, api.Request{Call: &api.ListLoads{Specs: &query}})
	if err != nil {
		return api.SpecList{}, err
	}
	return api.ReadPayload[api.SpecList](reply.Payload)
}

// repair returns the shards that still differ, and the reason for each. Mirrors refuse the calls, and follow the
// repairs of the active site.
func (r *Reconciler) repair(ctx context.Context, set api.SetID, found []converge.Actual, peer meta.MetadataVersion) (
	left []converge.Actual, why []error, _ error,
) {
	if len(found) == 0 {
		return nil, nil, nil
	}
	if err := r.cfg.Meta.Sync(ctx); err != nil {
		return nil, nil, err
	}
	// A repair may open the first shard of a new set, which must not store messages before it has the cluster's level.
	if slices.ContainsFunc(found, func(a converge.Actual) bool { return a.Presence == converge.Missing }) {
		if _, err := r.raise(ctx, r.cfg.DoHere, set, api.SetLevel(r.cfg.Meta.Table().Level())); err != nil {
			return nil, nil, err
		}
	}
	for _, actual := range found {
		if ctx.Err() != nil || converge.Relocating(r.cfg.Meta.Table(), actual.Shard) {
			continue
		}
		err := r.reconcile(ctx, r.cfg.DoHere, set, actual, peer)
		if err != nil && !errors.Is(err, api.ErrOtherSite) {
			left, why = append(left, actual), append(why, err)
		}
	}
	return left, why, ctx.Err()
}

// report updates the set's entry of Differences.
func (r *Reconciler) report(c *comparison, left []converge.Actual, why []error) {
	now, before := r.cfg.Clock.Mono(), c.since
	c.since = map[api.ShardID]time.Duration{}
	count, example := 0, 0
	for i, actual := range left {
		since, known := before[actual.Shard]
		if !known {
			since = now
		}
		c.since[actual.Shard] = since
		if now-since >= lastingDifference {
			count, example = count+1, i
		}
	}
	r.compared.mu.Lock()
	defer r.compared.mu.Unlock()
	delete(r.compared.lasting, c.set)
	if count > 0 {
		r.compared.lasting[c.set] = fmt.Sprintf("replica set %d differs from the metadata in %d of its shards, such as %d: %v",
			c.set, count, left[example].Shard, why[example])
	}
}
