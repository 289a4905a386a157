package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/admin/console"
	"github.com/opencmq/cmq/internal/admin/console/formstore"
	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/process"
	"github.com/opencmq/cmq/internal/cluster/clockcheck"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/diskspace"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/membership"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/cluster/placement"
	"github.com/opencmq/cmq/internal/cluster/relocate"
	"github.com/opencmq/cmq/internal/cluster/settings"
	"github.com/opencmq/cmq/internal/cluster/upgrade"
	"github.com/opencmq/cmq/internal/delivery/alarmpush"
	"github.com/opencmq/cmq/internal/delivery/dispatch"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push/service"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/internal/iam/roles"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/node/certs"
	"github.com/opencmq/cmq/internal/node/restart"
	"github.com/opencmq/cmq/internal/observe/audit"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/internal/observe/metrics"
	"github.com/opencmq/cmq/internal/observe/monitor"
	"github.com/opencmq/cmq/internal/observe/slow"
	"github.com/opencmq/cmq/internal/observe/trace/otlp"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/site"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// Node is one running node. It holds the components, and has no logic of its own besides connecting, starting and stopping them.
// The fields are set by Start and do not change afterwards.
type Node struct {
	opt     Options
	log     *slog.Logger
	clock   clock.Clock
	started time.Time

	ctx    context.Context // ends during Stop, after the front ends have stopped
	cancel context.CancelFunc
	wg     sync.WaitGroup // the background goroutines, which end with ctx

	// The data directory.
	dir        *datadir.Claimed
	identity   *datadir.IdentityStore
	disk       *diskspace.Watcher
	encryption *encryption.Manager // nil if the node has no storage keys
	restart    *restart.Checker    // nil without Options.NextStart

	// The replicas and the metadata.
	sets          *hosting.Registry
	hosting       *hosting.Manager
	memory        *engine.Memory
	metadataCache *controller.MetadataCache
	metadataCopy  *contact.DiskCopy
	meta          *controller.Meta
	router        *route.Router

	// The cluster.
	network    *peers.Network
	contact    *contact.Watcher
	clockCheck *clockcheck.Checker
	member     *membership.Member
	reconciler *controller.Reconciler
	upgrade    *upgrade.Manager
	settings   *settings.Checker
	usage      *placement.Usage
	returns    *placement.ReturnGuard
	placer     *placement.Placer
	relocator  *relocate.Runner
	site       *site.Service

	// Identity and access.
	certs  *certs.Set
	vault  *vault.Vault
	keys   *keystore.Store
	roles  *roles.Service
	quotas *quota.Exchange

	// Delivery.
	mover      *dispatch.Mover
	jobs       *dispatch.Jobs
	attendance *dispatch.Presence // the connected agents; valid while this node leads set 0
	push       *service.Service

	notifications *notification.Builder

	// Observability.
	health     health.State
	slow       *slow.Recorder
	spans      *otlp.Exporter // nil if span export is disabled
	monitoring *monitor.Service
	sender     *alarmpush.Sender // sends alarm notifications
	notes      frontend.AuditBuffer
	requests   frontend.RequestCounts
	refusals   *frontend.Refusals
	audit      *audit.Reporter

	// The front ends.
	trustedProxies proxy.Trusted // opt.Proxies.Trusted, parsed
	polls          *frontend.Polls
	interrupted    interruptedReceives
	producers      *frontend.Producers
	gate           *httpcall.Gate
	httpServer     *cmqhttp.Server
	awsServer      *awscall.Server
	tcpServer      *cmqtcp.Server
	console        *console.Console // nil if the console is disabled
	forms          *formstore.Store // also without a console, because other nodes keep records here
	devOperator    *api.AccessKey   // see newConsoleOperator; nil on a production node
	servers        []server
	admin          atomic.Pointer[adminserver.Server] // nil until the front ends have started
}

// Start starts a node. It returns once the node's components are running; Ready waits for the cluster.
func Start(opt Options) (*Node, error) {
	opt = withDefaults(opt)
	n := &Node{
		opt: opt, log: opt.Logger.With("node", opt.ID), clock: opt.Clock, started: opt.Clock.Now(),
		metadataCache: controller.NewMetadataCache(), sets: hosting.NewRegistry(), devOperator: opt.newConsoleOperator(),
		refusals: frontend.NewRefusals(opt.Clock),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.forms = n.newFormStore()
	n.slow = slow.NewRecorder(opt.SlowRequest, n.clock.Now, n.log)
	n.disk = diskspace.New(diskspace.Config{
		FS: opt.FS, DataDir: opt.DataDir, Watermarks: opt.Storage.watermarks(), MonitorInterval: opt.Monitor.Interval, Clock: n.clock, Logger: n.log,
	})
	n.site = n.newSiteService()
	if err := n.start(); err != nil {
		n.Stop(canceledContext())
		return nil, err
	}
	return n, nil
}

// canceledContext returns a context for stopping without waiting.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// start builds the components and starts them from the bottom up. It opens the replicas immediately if the node is already a member,
// or can bootstrap a cluster by itself. Otherwise runAsMember opens them after the seeds have responded, and until then the front ends
// ask clients to retry.
func (n *Node) start() error {
	if err := n.build(); err != nil {
		return err
	}
	if n.spans != nil {
		n.run(n.spans.Run)
	}
	if n.identity.Load().Member() {
		if err := n.member.CheckFloor(n.ctx); err != nil {
			return err
		}
		if err := n.hosting.Open(); err != nil {
			return err
		}
	}
	n.startTransport()
	if err := n.encryption.Admit(func(key string) bool { return n.member.SeedsMayUseStorageKey(n.ctx, key) }); err != nil {
		return err
	}
	if err := n.member.BootstrapAlone(n.ctx); err != nil {
		return err
	}

	n.run(n.reconciler.Run)
	n.run(n.reconciler.RunComparisons)
	n.wg.Go(n.runAsMember)
	n.wg.Go(n.hosting.RestorePreferredLeaders)
	n.wg.Go(func() { n.disk.Run(n.ctx, n.sets.SetSpace) })
	n.hosting.RemoveLeftovers()
	if n.encryption != nil {
		n.run(n.encryption.Run)
		if n.opt.Storage.ScrubRate > 0 {
			n.wg.Go(func() { n.encryption.Scrub(n.ctx, n.opt.Storage.ScrubPause) })
		}
	}
	if !n.opt.TestServer.SharesProcess {
		n.wg.Go(func() { process.ReleaseIdleMemory(n.ctx, n.clock, n.sets.DropCaches) })
		process.BoundGarbage(n.ctx, process.MaxGarbageBytes)
	}
	n.wg.Go(n.push.Run)

	n.startFrontends()
	n.wg.Go(func() { n.contact.Run(n.ctx, n.tcpServer.SetUnavailable) })
	n.run(n.clockCheck.Run)
	n.wg.Go(n.watchKeys)
	n.run(n.watchQueues)
	n.wg.Go(n.reportKeyUses)
	n.run(n.quotas.Run)
	n.run(n.quotas.CountBacklogs)
	// The sampler comes after the front ends, which it measures.
	sampler := metrics.NewSampler(n.metricSources(), n.opt.Monitor.Interval, n.opt.Monitor.MaxQueues, n.site.Health.Measure)
	n.monitoring.Start(n.ctx, n.wg.Go, sampler.Measure)
	n.run(n.certs.Watch)
	if n.restart != nil {
		n.run(n.restart.Run)
	}
	n.site.Serve()
	return nil
}

// runAsMember joins or bootstraps a cluster if the node is not a member yet, and then starts the background loops of a member.
func (n *Node) runAsMember() {
	if !n.identity.Load().Member() {
		if err := n.member.JoinOrBootstrap(n.ctx); err != nil {
			if n.ctx.Err() == nil {
				n.fail(err)
			}
			return
		}
	}
	n.network.AnnounceIdentity()
	n.network.Connect()
	n.run(n.member.Register)
	n.run(n.recordAuthentication)
	n.run(n.member.MaintainConnections)
	n.run(n.contact.PollMetadata)
	n.run(n.contact.FollowPeers)
	n.run(n.metadataCopy.Run)
	n.wg.Go(n.hosting.OpenAssigned)
	n.run(n.placer.PlaceReplicas)
	n.run(n.placer.PlaceQueues)
	n.run(n.placer.WatchSets)
	n.run(n.relocator.Run)
	n.site.StartMember()
	n.run(n.usage.Run)
	n.run(n.upgrade.Run)
	n.run(n.settings.Run)
	n.run(n.settings.RecordStorage)
	n.run(n.settings.WatchDifferences)
	n.run(n.audit.Run)
	n.watchIssuers()
	n.run(n.watchOtherIssuers)
	n.run(n.vault.Run)
	n.run(func(ctx context.Context) { n.meta.ExpireSubscriptions(ctx, n.clock, n.log) })
	n.run(n.member.WatchForRecovery)
	n.run(n.member.WatchForFirstCluster)
}

// run starts a background loop, which must return when its context ends. Stop waits for it.
func (n *Node) run(loop func(context.Context)) {
	n.wg.Go(func() { loop(n.ctx) })
}

// fail reports an error after which the node cannot continue.
func (n *Node) fail(err error) {
	n.health.Failed.Set(err)
	n.opt.Failed(err)
}

// Stop stops the node in the order that the package comment lists. It answers the requests that the node has accepted,
// and refuses the others without effect. When ctx ends, the remaining components stop immediately.
func (n *Node) Stop(ctx context.Context) error {
	// After a failed start, the components that were not built yet are nil.
	n.health.Draining.Set(true)
	err := n.interrupted.waitAfter(ctx, n.clock, n.stopFrontends)
	if n.monitoring != nil {
		n.monitoring.StopAlarms(ctx)
	}
	n.site.Drain(ctx)
	n.sets.Resign(ctx)
	if n.push != nil {
		n.push.Stop(ctx)
	}
	n.cancel()
	n.wg.Wait()
	if n.mover != nil {
		n.jobs.Close()
		n.mover.Close()
	}
	n.sets.Stop(ctx)
	n.site.Close()
	if n.network != nil {
		n.network.Drain(ctx)
		n.network.Close()
	}
	err = errors.Join(err, n.sets.Close())
	if n.dir != nil {
		err = errors.Join(err, n.dir.Close())
	}
	return err
}
