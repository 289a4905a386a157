// Package reconcile builds the reconciliation report after a forced failover, and settles its entries. The report lists the messages
// on which the two sites may disagree. It is stored at the new site, in an internal queue (a ledger).
//
//	old site                                 new site
//	demoted state ──┐                   ┌──── fork snapshot
//	                └──► difference ◄───┘
//	traces, bodies ─────► entries ──Transfer──► ReportLedger ──Discard──► transfer list ──Transfer──► the queue
//	                                                                            └────────Transfer──► SettledLedger
//
// The two states alone determine which messages are uncertain. Traces add the ids of messages that were both stored and removed
// after the fork point, and the reason why a message was removed. Without traces the report gives a count, and a discrepancy kind
// that is true in either case.
//
// The package has no goroutines or clocks. Every procedure may be restarted from the beginning, even while an earlier
// attempt is still running. The leader of a set at the old site calls Report, through a Waitlist. Any node of the new
// site calls Page and Settler.CompletePending. The simulator calls the same functions.
package reconcile

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
)

// Sites is what the procedures need from their node.
type Sites interface {
	// Here runs a request at the set of this site that has its shard, which may be a ledger. The request is never forwarded to the
	// other site. A refusal is returned in the reply.
	Here(ctx context.Context, req api.Request) (*api.Reply, error)
	// There is like Here, but runs the request at the other site.
	There(ctx context.Context, req api.Request) (*api.Reply, error)
	// Describe returns what this site's metadata knows about a shard, or the zero value.
	Describe(shard api.ShardID) Resource
}

// Resource describes a queue, a topic or a subscription.
type Resource struct {
	Account, Queue, Topic, Subscription string
	SNSDestination                      string       // see api.Subscription.Destination
	Mode                                api.SiteMode // of a queue or topic
	// Destinations are the shards in which its messages wait for consumers: the shards of the queue, those of the queue that the
	// subscription feeds, or the subscription's own shard.
	Destinations []api.ShardID
	// FirstBlock is this site's first index block. The destinations may remember transfers from a former site with the same set
	// numbers, which had a lower block.
	FirstBlock api.IndexBlock
	// Convert is set for a subscription that feeds a queue. A restored message bypasses the subscription, so it needs this conversion.
	Convert Converter
	// ByGroup is the queue of the Destinations, if it is sharded by key. Each message must then be restored to the shard of its group.
	ByGroup *api.Queue

	// History is set for a topic's history, which is its own destination. A message keeps its publish time, tags and
	// routing key there.
	History bool

	FIFO  bool            // the Destinations keep the order of each group
	Dedup api.DedupPolicy // of the queue, or of the subscription's topic
	// DedupShard has the deduplication ids of the subscription's topic. If it is 0, the Destinations have the ids.
	DedupShard api.ShardID
}

// Converter changes a message of a subscription's shard to the form that the subscription's queue gets, such as an envelope of SNS.
type Converter func(ctx context.Context, subscription api.ShardID, m *api.Message) error

// site is Sites.Here or Sites.There.
type site func(context.Context, api.Request) (*api.Reply, error)

// ask runs a call, and turns a refusal into an error.
func (s site) ask(ctx context.Context, shard api.ShardID, call api.Call) (*api.Reply, error) {
	reply, err := api.RefusalToError(s(ctx, api.Request{Shard: shard, Call: call}))
	if err != nil {
		return nil, fmt.Errorf("%v of shard %d: %w", call.Kind(), shard, err)
	}
	return reply, nil
}

// payload runs a call and decodes the JSON payload of its reply.
func payload[T any](ctx context.Context, at site, shard api.ShardID, call api.Call) (v T, _ *api.Reply, err error) {
	reply, err := at.ask(ctx, shard, call)
	if err == nil {
		v, err = api.ReadPayload[T](reply.Payload)
	}
	return v, reply, err
}

// active returns a site that runs each request wherever its shard is active.
func active(sites Sites) site {
	return func(ctx context.Context, req api.Request) (*api.Reply, error) {
		reply, err := sites.Here(ctx, req)
		if err == nil && reply.Err != nil && reply.Err.Is(api.ErrOtherSite) {
			return sites.There(ctx, req)
		}
		return reply, err
	}
}
