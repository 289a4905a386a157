package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"

	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/cmqtcp"
	"github.com/opencmq/cmq/internal/frontend/plainpost"
	"github.com/opencmq/cmq/internal/frontend/sns"
	"github.com/opencmq/cmq/internal/frontend/sqs"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/observe/audit"
)

// maxPolls limits the concurrent long polls of all front ends together.
const maxPolls = 100_000

// startFrontends starts to serve clients and operators.
func (n *Node) startFrontends() {
	n.polls = frontend.NewPolls(maxPolls)
	router := frontendRouter{n.router, n.monitoring, n.vault, n.contact, &n.interrupted}
	n.producers = frontend.NewProducers(n.opt.Site.GlobalNodeID(n.opt.ID), router, n.clock, n.log)
	backend := frontend.NewBackendWithClock(n.opt.TestServer.wrap(router), n.clock)
	backend.Refusals = n.refusals
	backend.RefusalLog = frontend.NewRefusalLog(n.clock, n.log)
	backend.FailedBacklog = n.router.FailedBacklog
	backend.CheckURL = n.push.CheckEndpoint
	if n.opt.KMSNeedsStorageKey {
		backend.Encrypts = n.clusterEncrypts
	}
	pages := n.newConsole(backend)
	memory := frontend.NewMemory(n.opt.Memory)
	n.httpServer = cmqhttp.New(cmqhttp.Config{
		Pages: pages, PagesPath: n.opt.Console, Admin: http.HandlerFunc(n.serveAdminForAccounts), AdminPath: adminapi.ClientPrefix + "/",
		Polls: n.polls, Quotas: n.quotas.Limiter, Audit: &n.notes, Requests: &n.requests, NodeClock: n.clock, Proxies: n.trustedProxies,
		Backend: backend, Keys: n.keys.UnlessStale(n.contact.MetadataStale), Limits: n.opt.Limits, Logger: n.log,
		Hosts: n.opt.HostAliases, Window: n.opt.ClockSkew, Endpoint: n.push.CheckEndpoint, Protocols: n.push.Protocols(),
		Clock: n.opt.TestServer.SignatureClock, ClockCheck: n.clockCheck, NodeMemory: n.opt.Memory, Gate: n.gate,
		Producers: n.producers, Unavailable: n.contact.RejectsClients, Ready: n.isReadyForClients,
		OtherSite: func() api.Site { return n.meta.Table().Sites().Other }, CountLimits: n.countLimits, AnyKey: n.opt.substituteKey(),
		PublicURL: n.opt.PublicURL, Memory: memory, MaxConns: n.maxConns("http", frontend.DefaultMaxConns),
		MaxWide: n.opt.maxWide(),
	})
	n.awsServer = awscall.New(awscall.Config{
		Port: n.httpServer.Port(), Backend: backend, Limits: n.opt.Limits, Clock: n.opt.Clock, Unavailable: n.contact.RejectsClients,
		PublicURL: n.opt.PublicURL, AccountNumbers: n.opt.AccountNumbers, Emulator: n.opt.TestServer.AnyAWSKey, Roles: n.roles,
		Encrypts: n.clusterEncrypts,
	}, sqs.Service(), sns.Service(sns.Config{
		CheckURL:        n.push.CheckEndpoint,
		SubscribedUnder: func(number, topic string) []string { return n.meta.Table().SubscribedUnder(number, topic) },
	}))
	backend.AWS = frontend.AWSRules{
		QueueAttributes: sqs.ReadAttributes, TopicAttributes: sns.ReadTopicAttributes, SubscriptionAttributes: sns.ReadSubscriptionAttributes,
		Identity: n.awsServer.NewIdentity,
	}
	n.httpServer.AddProtocol(n.awsServer)
	n.httpServer.SetPlainPost(plainpost.New(plainpost.Config{
		Port: n.httpServer.Port(), Backend: backend, Limits: n.opt.Limits, Unavailable: n.contact.RejectsClients,
	}))
	if n.opt.HTTP != nil {
		n.serve(n.httpServer.NewHTTPServer(), n.maybeTLS(n.maybeProxied("http", n.opt.HTTP), n.httpServer.AnswerPlaintext))
	}
	n.tcpServer = cmqtcp.New(cmqtcp.Config{
		Producers: n.producers, Polls: n.polls, Quotas: n.quotas.Limiter, Audit: &n.notes, Requests: &n.requests,
		Backend: backend, Keys: n.keys, AnyKey: n.opt.substituteKeyForTCP(), Limits: n.opt.Limits, Logger: n.log,
		MaxConns:           n.maxConns("tcp", cmp.Or(n.opt.TCPLimits.MaxConns, frontend.DefaultMaxConns)),
		MaxUnauthenticated: n.opt.TCPLimits.MaxUnauthenticated, KeysStale: n.contact.MetadataStale,
		AuthTimeout: n.opt.TCPLimits.AuthTimeout, IdleTimeout: n.opt.TCPLimits.IdleTimeout, Clock: n.clock,
		Memory:     memory,
		NodeMemory: n.opt.Memory,
		MaxJoined:  n.opt.maxWide(),
	})
	if n.opt.TCP != nil {
		n.wg.Go(func() { n.serveTCP(n.maybeTLS(n.maybeProxied("tcp", n.opt.TCP), cmqtcp.RefusePlaintext)) })
	}
	n.admin.Store(adminserver.New(n.adminConfig()))
	if n.opt.Admin != nil {
		l := n.maybeProxied("admin", n.opt.Admin)
		if n.certs.Client != nil {
			l = &tlsconn.Listener{Listener: l, Config: n.certs.AdminConfig, Logger: n.log}
		}
		n.serve(adminserver.NewHTTPServer(n.admin.Load, n.log), l)
	}
}

// maxConns lowers the limit on the connections of a client port to what the node's memory allows.
func (n *Node) maxConns(port string, limit int) int {
	allowed := frontend.MaxConns(limit, n.opt.Memory, n.certs.Client != nil)
	if allowed < limit {
		n.log.Info("the node's memory limits the client connections; give it more memory to accept more",
			"port", port, "max_connections", allowed, "budget_bytes", n.opt.Memory)
	}
	return allowed
}

// maybeTLS adds TLS to a client listener if the node has a certificate for clients. If TLS is required, a plain client gets the
// bytes that refusal returns.
func (n *Node) maybeTLS(l net.Listener, refusal func(first []byte) []byte) net.Listener {
	if n.certs.Client == nil {
		return l
	}
	return &tlsconn.Listener{Listener: l, Config: n.certs.Client.Config, Required: n.opt.TLSRequired, Refusal: refusal, Logger: n.log}
}

// server is an HTTP server.
type server interface {
	Serve(net.Listener) error
	Shutdown(context.Context) error
	Close() error
}

func (n *Node) serve(s server, l net.Listener) {
	n.servers = append(n.servers, s)
	n.wg.Go(func() {
		if err := s.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.log.Error("a listener failed", "addr", l.Addr(), "error", err)
		}
	})
}

func (n *Node) serveTCP(l net.Listener) {
	if err := n.tcpServer.Serve(l); !errors.Is(err, cmqtcp.ErrClosed) {
		n.log.Error("a listener failed", "addr", l.Addr(), "error", err)
	}
}

// stopFrontends stops accepting connections, lets open requests finish until ctx ends, and then closes the remaining connections.
// Long polls end immediately, so that their clients retry on another node.
func (n *Node) stopFrontends(ctx context.Context) error {
	if n.polls != nil {
		n.polls.End()
	}
	if n.opt.TCP != nil {
		n.opt.TCP.Close()
	}
	var tcp error
	var wg sync.WaitGroup
	if n.tcpServer != nil {
		wg.Go(func() {
			tcp = n.tcpServer.Shutdown(ctx)
			n.producers.Close()
		})
	}
	var err error
	for _, s := range n.servers {
		if e := s.Shutdown(ctx); e != nil {
			err = errors.Join(err, s.Close())
		}
	}
	wg.Wait()
	if tcp != nil {
		n.log.Info("connections of TCP clients were closed before their requests had finished", "error", tcp)
	}
	return err
}

// countLimits returns an account's limits on queues, topics and subscriptions: its own where it has any, or else the cluster's.
func (n *Node) countLimits(account string) cmqhttp.CountLimits {
	table := n.meta.Table()
	all := table.Quotas()
	limits := cmqhttp.CountLimits{Queues: all.Queues, Topics: all.Topics, Subscriptions: all.Subscriptions}
	a := table.Account(account)
	if a != nil && a.Quotas.Queues > 0 {
		limits.Queues = a.Quotas.Queues
	}
	if a != nil && a.Quotas.Topics > 0 {
		limits.Topics = a.Quotas.Topics
	}
	if a != nil {
		limits.Messages, limits.StoredMessages = a.Quotas.Backlog, n.quotas.Limiter.Backlog(account)
	}
	return limits
}

// watchKeys makes the front ends recheck their long polls and connections, so that revoked keys stop working. It also
// updates the list of audited accounts. It must not wait for set 0, because revocations and the lease wait for it.
func (n *Node) watchKeys() {
	tick := clock.NewAlignedTicker(n.clock, keystore.UseCheckInterval)
	defer tick.Stop()
	permissions := uint64(0)
	for {
		changed, contactChanged := n.metadataCache.Changed(), n.contact.Changed()
		table := n.meta.Table()
		if table.Permissions() != permissions {
			permissions = table.Permissions()
			n.notes.Watch(audit.AuditedAccounts(table))
		}
		n.httpServer.Recheck()
		n.tcpServer.Recheck()
		n.contact.Enforced(table.Version())
		select {
		case <-changed:
		case <-contactChanged:
		case <-tick.C: // keys expire
		case <-n.ctx.Done():
			return
		}
	}
}

// reportKeyUses records in the metadata which keys are in use.
func (n *Node) reportKeyUses() {
	tick := clock.NewAlignedTicker(n.clock, keystore.UseCheckInterval)
	defer tick.Stop()
	unreported := map[string]bool{}
	for {
		select {
		case <-tick.C:
			for _, id := range slices.Concat(n.httpServer.Used(), n.tcpServer.Used(), n.console.Used(), n.admin.Load().Used()) {
				unreported[id] = true
			}
			n.keys.ReportUses(n.ctx, unreported)
		case <-n.ctx.Done():
			return
		}
	}
}

// maxWide returns the most messages of a joined or wide call, or 0 for no limit. Such a call passes the rate limit as a
// whole, and delays other calls in proportion to its size.
func (o *Options) maxWide() int { return (o.SetRate + 9) / 10 }
