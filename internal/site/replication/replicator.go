// Package replication connects the data sets of a node with the link. Replicator receives the other site's replication requests and
// hands them to the sets, with the help of package inbound. Replicator.ForSet returns the engine.Link through which a set sends its
// changes and consults the fence. The state of the replication is in the sets (package engine), and none of it is here.
package replication

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/route/layout"
	"github.com/opencmq/cmq/internal/site/inbound"
	"github.com/opencmq/cmq/internal/site/lease"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
)

const (
	// replicateTimeout is how long the acks of a replication request wait for a silent set. It is longer than an election takes.
	replicateTimeout = 3 * time.Second
	// absentCheckTimeout is how long the acks wait for a current table. It is short, because acks for other units wait with them.
	absentCheckTimeout = 500 * time.Millisecond
)

// Replicator is shared by all sets of a node.
type Replicator struct {
	node  *local.Node
	meta  *local.Metadata
	sets  *local.Sets
	link  *link.Link
	lease *lease.Keeper

	answers         answerTimes
	markingWentBack atomic.Bool // a goroutine is recording that the site went back in time
}

// New returns a Replicator.
func New(node *local.Node, metadata *local.Metadata, sets *local.Sets, l *link.Link, keeper *lease.Keeper) *Replicator {
	return &Replicator{node: node, meta: metadata, sets: sets, link: l, lease: keeper}
}

// Handle serves link.Replication. It does not consult the fence: a fenced site must still receive changes, and each mirror itself
// refuses the changes of an earlier failover epoch.
func (r *Replicator) Handle(request []byte, _ time.Time, reply func([]byte, error) bool) api.Pending {
	table := r.meta.Table()
	if table.Sites().Paused {
		reply(nil, api.ErrSiteDown)
		return api.Answered{}
	}
	r.meta.RequestHistoryAdvance()
	unknown := inbound.UnknownUnits(table, request)
	return inbound.Dispatch(table, request, r.startReplicate, func(acks []byte, err error) {
		if err != nil || len(unknown) == 0 {
			reply(acks, err)
			return
		}
		go func() { // the link waits for this reply before it closes
			if !r.allAbsent(unknown) {
				acks, err = inbound.WithoutAbsent(acks)
			}
			reply(acks, err)
		}()
	})
}

// allAbsent reports whether the current metadata of this site has none of the units. It returns false if it cannot read the
// metadata.
func (r *Replicator) allAbsent(units []api.ShardID) bool {
	ctx, cancel := clock.WithTimeout(r.node.Ctx, r.node.Clock, absentCheckTimeout)
	defer cancel()
	return r.meta.Sync(ctx) == nil && !slices.ContainsFunc(units, func(id api.ShardID) bool {
		shard, _ := layout.Find(r.meta.Table(), id)
		return shard.ID != 0
	})
}
