package cli

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http/pprof"
	"sync"

	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/credentials"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/testserver"
)

// nodeProcess adapts node.Node to the process interface.
type nodeProcess struct {
	*node.Node
	*failure
}

// inMemoryProcess adapts a test server to the process interface.
type inMemoryProcess struct {
	server *testserver.Server
	*failure
}

func (p inMemoryProcess) Ready(context.Context) error { return nil } // testserver.Start has waited for that
func (p inMemoryProcess) Waits() string               { return p.server.Node().Waits() }
func (p inMemoryProcess) Stop(context.Context) error  { return p.server.Stop() }
func (p inMemoryProcess) KeyProblem() string          { return p.server.Node().KeyProblem() }
func (p inMemoryProcess) ReloadCertificates()         { p.server.Node().ReloadCertificates() }

// failure records the first error after which a node cannot continue.
type failure struct {
	failed chan struct{}
	once   sync.Once
	err    error // set before failed is closed
}

// Failed implements process.
func (p *failure) Failed() <-chan struct{} { return p.failed }

// Err implements process; call it after Failed is closed.
func (p *failure) Err() error { return p.err }

func (p *failure) fail(err error) {
	p.once.Do(func() {
		p.err = err
		close(p.failed)
	})
}

// firstAccount owns the initial access key of every new cluster, and the queues created with that key. Accounts are identified by
// numbers in the API.
const firstAccount = "1"

// StartNode is the servercmd.NodeStarter for real nodes.
func StartNode(_ context.Context, o servercmd.NodeOptions) (servercmd.Process, error) {
	p := &failure{failed: make(chan struct{})}
	c := &o.Config
	idAt, secretAt := c.KeyFrom()
	limits := api.DefaultLimits()
	limits.QueuesPerOwner = c.Limits.QueuesPerOwner
	limits.TopicsPerOwner, limits.SubscriptionsPerTopic = c.Limits.TopicsPerOwner, c.Limits.SubscriptionsPerTopic
	limits.RequestBytes = c.Limits.RequestBytes
	site, firstBlock := api.SiteOfNumber(c.Site.Number)
	options := node.Options{
		ID:               api.NodeID(c.Node.ID),
		Version:          o.Version,
		DataDir:          c.DataDir,
		Cluster:          c.Cluster.Name,
		Nodes:            o.Nodes(),
		Join:             c.Cluster.Join,
		Key:              api.AccessKey{ID: c.Auth.SecretID, Secret: c.Auth.SecretKey, Owner: firstAccount, Enabled: true},
		KeyIDAt:          idAt,
		KeySecretAt:      secretAt,
		Secret:           o.Secret,
		Certificate:      credentials.PeerFiles(c),
		ClientTLS:        tlsconn.Files{Cert: c.TLS.CertFile, Key: c.TLS.KeyFile, ClientCA: c.TLS.ClientCAFile},
		TLSRequired:      c.TLS.RefusesPlaintext(),
		AdminTLSRequired: c.TLS.AdminRequired,
		HTTP:             o.Listeners.HTTP,
		TCP:              o.Listeners.TCP,
		Peer:             o.Listeners.Peer,
		Admin:            o.Listeners.Admin,
		Link:             siteLink(&o),
		Console:          c.Console.At(),
		ConsoleIdle:      c.Console.IdleTimeout,
		NoKeySignIn:      c.Console.KeySignIn == "off",
		TCPLimits: node.TCPLimits{
			MaxConns: c.Limits.TCPConnections, MaxUnauthenticated: c.Limits.TCPUnauthenticated,
			AuthTimeout: c.Limits.TCPAuthTimeout, IdleTimeout: c.Limits.TCPIdleTimeout,
		},
		UnsignedAdmin: c.Auth.UnsignedAdmin,
		Proxies:       node.Proxies{Trusted: c.Proxy.Trusted, Protocol: c.Proxy.Protocol},

		Limits:            limits,
		KeepUsage:         c.Usage.Retention,
		SlowRequest:       c.Monitor.SlowRequest,
		KeepAudit:         c.Audit.Retention,
		Monitor:           node.Monitor{Interval: c.Monitor.Interval, MaxQueues: c.Monitor.MaxQueues},
		ClockSkew:         c.Auth.ClockSkew,
		Issuers:           c.Auth.Issuers,
		HostAliases:       c.Auth.HostAliases,
		PublicURL:         c.SQS.PublicURL,
		AccountNumbers:    c.SQS.AccountNumberMap(),
		UnsignedForQueues: c.Push.SignForQueues == "off",
		PushPerHost:       c.Push.HostConnections,
		PushAllow:         c.Push.Allow,
		Mail:              c.MailServer(),
		SMS:               c.SMSGateway(),
		Trace:             node.Trace{MaxBytes: int64(c.Trace.MaxBytes), Endpoint: c.Trace.OTLPEndpoint, Authorization: c.Trace.OTLPAuthorization},
		Storage: node.Storage{
			SegmentSize: int64(c.Storage.SegmentBytes), CacheBytes: int64(c.Storage.CacheBytes),
			SoftFree: uint64(c.Storage.SoftFreeBytes), HardFree: uint64(c.Storage.HardFreeBytes),
			FetchRate: int64(c.Storage.FetchRate), ScrubRate: int64(c.Storage.ScrubRate), ScrubPause: c.Storage.ScrubPause,
			DirectWrites: c.Storage.DirectWrites != "off", LeaderDirectWrites: c.Storage.DirectWrites == "all",
			Keys: o.StorageKeys, Decrypt: c.Storage.Encryption == "off",
			EraseDeadline: c.Storage.EraseDeadline,
		},
		Logger:       o.Log.Logger,
		LinesDropped: o.Log.Lines.Dropped,
		Failed:       p.fail,
		Profiles:     adminserver.Profiles{Index: pprof.Index, CPU: pprof.Profile, Symbol: pprof.Symbol, Trace: pprof.Trace},
		Finalize:     o.Finalize,
		Balance:      c.Cluster.Balance == "on",
		Replicas:     c.Cluster.Replicas,
		ReplaceAfter: c.Cluster.ReplaceAfter,
		Spread:       c.Cluster.Balance == "on" && c.Cluster.Spread == "on",
		MergeAfter:   c.Cluster.MergeAfter,
		SetRate:      c.Limits.SetRate,
		Memory:       servercmd.UsableMemory(),
		Zone:         c.Node.Zone,
		Site:         site,
		FirstBlock:   firstBlock,
		IndexOffset:  randomIndexOffset(firstBlock),
		SiteName:     c.Site.Name,

		TestServer: node.TestServer{AnyAWSKey: o.AnyAWSKey, TCPNeedsKey: o.TCPNeedsKey, KeyOpensConsole: o.KeyOpensConsole},

		AvoidSecondCluster: o.Cluster == nil, // cmq dev knows all its nodes
		KMSNeedsStorageKey: o.Cluster == nil, // cmq dev accepts the definitions that are written for production

		NextStart:      o.NextStart,
		SharedSettings: c.Shared,
	}
	if o.Cluster == nil { // cmq dev accepts any key
		options.CheckFirstKey = c.CheckFirstKey
	}
	if m := o.InMemory; m != nil {
		server, err := testserver.Start(testserver.Config{Node: options, AnyAWSKey: o.AnyAWSKey, PublicAdmin: m.PublicAdmin, AfterReset: m.AfterReset})
		if err != nil {
			return nil, err
		}
		return inMemoryProcess{server, p}, nil
	}
	n, err := node.Start(options)
	if err != nil {
		o.Listeners.Close()
		return nil, err
	}
	return nodeProcess{n, p}, nil
}

// siteLink returns the options for the link with another site.
func siteLink(o *servercmd.NodeOptions) node.Link {
	l := node.Link{Listener: o.Listeners.Site, Rate: o.Config.Site.Rate}
	if l.Listener != nil {
		l.Advertise = o.Config.Site.Advertised(l.Listener.Addr().String())
		l.Configured = cmp.Or(o.Config.Site.Advertise, o.Config.Site.Addr)
	}
	return l
}

// randomIndexOffset chooses where the message ids of a new cluster begin. A site number above 9 already moves them
// beyond those of the former sites, and an offset would use up hundreds of such numbers.
func randomIndexOffset(first api.IndexBlock) uint64 {
	if first > 0 {
		return 0
	}
	return rand.Uint64N(api.IndexOffsets)
}
