// Package site is the part of a node that works with the other site. Service builds the parts, which are in the packages below this
// one, and starts and stops them. DESIGN.md has a map of these packages, and the argument why two sites are never both active.
//
// Package node calls a Service in this order:
//
//	New          before anything else, so that the controller, the router and the sets can be given their parts
//	Attach       as soon as the controller's client and the router exist
//	Serve        last in the node's start: accepts the other site's connections
//	StartMember  when the node belongs to a cluster; this may be before or after Serve
//	Drain        after the front ends have stopped, while the sets still run
//	             (the node ends local.Node.Ctx, waits for its goroutines and stops its sets)
//	Close        after the sets have stopped, because they use the link until then
//
// Drain and Close may also follow New directly, if the node fails to start. Every node runs a Service, also in a cluster that is not
// linked. Its loops then only wait for a change of the metadata.
package site

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/site/health"
	"github.com/opencmq/cmq/internal/site/lease"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/internal/site/local"
	"github.com/opencmq/cmq/internal/site/metasync"
	"github.com/opencmq/cmq/internal/site/pairing"
	"github.com/opencmq/cmq/internal/site/replication"
	"github.com/opencmq/cmq/internal/site/reports"
	"github.com/opencmq/cmq/internal/site/switching"
)

// Config is what the service needs from its node.
type Config struct {
	Node    local.Node
	Sets    local.Sets // without the Router; see Attach
	Secrets local.Secrets

	// Cache, ClusterID and HasMetadataReplica are described at local.NewMetadata.
	Cache              local.Cache
	ClusterID          func() uint64
	HasMetadataReplica func() bool

	// CollectSettings asks the nodes of this site for their settings that must agree.
	CollectSettings func(context.Context) drift.Site

	Link  link.Config // without Open, which the service sets
	Lease lease.Config
}

// Service holds the parts. They are listed from the bottom up: each uses only parts above it in this list. The one exception is that
// the link calls Pair.OpenSession for each new session.
type Service struct {
	Metadata    *local.Metadata
	Link        *link.Link
	Lease       *lease.Keeper
	Replication *replication.Replicator
	Syncer      *metasync.Syncer
	Reports     *reports.Reporter
	Health      *health.Monitor
	Switches    *switching.Driver
	Pair        *pairing.Pair
	Linker      *pairing.Linker

	node *local.Node
	sets *local.Sets
}

// New builds the parts. It starts no goroutine, and the node is fenced until StartMember has run.
func New(cfg Config) *Service {
	node, sets := &cfg.Node, &cfg.Sets
	meta := local.NewMetadata(node, cfg.Cache, cfg.ClusterID, cfg.HasMetadataReplica)
	s := &Service{Metadata: meta, node: node, sets: sets}

	cfg.Link.Open = func(ctx context.Context, call func([]byte) ([]byte, error)) error {
		return s.Pair.OpenSession(ctx, call)
	}
	cfg.Link.Saturated = func() bool { return sets.SiteSaturated() }
	cfg.Link.Refusing = func() bool { return sets.SiteRefusing() }
	s.Link = link.New(cfg.Link)
	witness := lease.NewWitness(node, meta, cfg.Secrets, cfg.Link.Dial)
	s.Lease = lease.NewKeeper(cfg.Lease, node, meta, sets, s.Link, witness)
	s.Replication = replication.New(node, meta, sets, s.Link, s.Lease)
	s.Syncer = metasync.New(node, meta, sets, cfg.Secrets, s.Link, s.Lease)
	s.Reports = reports.New(node, meta, sets, s.Link)
	s.Health = health.New(node, meta, sets, s.Link, s.Lease, s.Reports, cfg.CollectSettings)
	cluster := switching.NewCluster(node, meta.Store(), sets, s.Link, s.Lease, witness, s.Syncer, s.Health)
	s.Switches = switching.NewDriver(node, meta, sets, cluster)
	pair := pairing.Config{
		SyncFence: s.Lease.Sync, MergeRevocations: s.Syncer.MergeRevocations,
		CollectSettings: cfg.CollectSettings, AnyNodeKeptItsAddr: s.Lease.AnyNodeKeptItsAddr,
	}
	s.Pair = pairing.NewPair(pair, node, meta, cfg.Secrets, s.Link)
	s.Linker = pairing.NewLinker(s.Pair, sets, cluster, s.Reports.CheckPeerReport)
	return s
}

// Attach completes the service. It is separate from New because the dependency goes both ways: the client needs Syncer, and the
// router needs Forwarder. It must be called before the node starts any goroutine that uses the service.
func (s *Service) Attach(client local.Client, router local.Router) {
	s.Metadata.Client, s.sets.Router = client, router
}

// Serve registers a handler for every service of the link, accepts the other site's connections, and starts the loops that maintain
// the pair.
func (s *Service) Serve() {
	s.Link.Handle(link.Replication, s.Replication.Handle)
	s.Link.Handle(link.Requests, s.sets.ServeSite)
	s.Link.Handle(link.Metadata, link.BlockingJSON(s.Syncer.HandleRequest))
	s.Link.Handle(link.MetadataChanges, link.BlockingJSON(s.Syncer.HandleChange))
	s.Link.Handle(link.Leases, link.Blocking(s.Lease.Grant))
	s.Link.Handle(link.Switches, link.BlockingJSON(s.Switches.HandleRequest))
	s.Link.Handle(link.Reports, link.BlockingJSON(s.Reports.HandleForwarded))
	s.Link.Handle(link.Status, link.Blocking(s.Health.HandleStatus))
	s.Link.Handle(link.Pairs, link.Blocking(s.Pair.HandleInfo))
	s.Link.Handle(link.Joins, link.Blocking(s.Linker.HandleJoin))
	s.Link.Serve()
	s.node.Go(s.Pair.WatchPair)
	s.node.Go(s.Pair.ExchangeInfoLoop)
	s.node.Go(s.Pair.AdvanceHistory)
}

// StartMember starts the loops that need the node to be a member of a cluster.
func (s *Service) StartMember() {
	s.node.Go(s.Lease.Run)
	s.node.Go(s.Switches.Run)
	s.node.Go(s.Reports.ReportDemotedUnits)
	s.node.Go(s.Reports.WatchUncertain)
	s.node.Go(s.Syncer.Run)
}

// Drain lets the other site change to another node, if this site has one, and ends the incoming calls.
func (s *Service) Drain(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if len(s.Metadata.Table().Sites().Addrs) < 2 {
		cancel() // there is no other node to wait for
	}
	s.Link.Drain(ctx)
}

// Close ends all calls and connections of the link.
func (s *Service) Close() { s.Link.Close() }

// Forwarder returns the route.OtherSite through which the router forwards requests for units that are active at the other site.
func (s *Service) Forwarder() route.OtherSite { return forwarder{s.Link} }

type forwarder struct{ *link.Link }

// Start implements route.OtherSite.
func (f forwarder) Start(payload []byte, expires time.Time, done func([]byte, error), late func([]byte)) api.Pending {
	return f.Link.Start(link.Requests, payload, expires, done, late)
}
