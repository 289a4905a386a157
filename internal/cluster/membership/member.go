package membership

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/internal/store/datadir"
)

// Config is what a Member needs.
type Config struct {
	Self    api.NodeID
	Cluster string     // name of the cluster
	Version string     // of the program
	Seeds   []api.Node // the configured nodes, including this node
	Join    bool       // never bootstrap a cluster; wait for an existing one
	// AvoidSecondCluster makes the node listen for members of an existing cluster before it creates a new one. It needs a peer listener.
	AvoidSecondCluster bool
	Zone               string // the node's failure domain; empty if it shares none
	Encryption         api.EncryptionMode

	// These fields are used only if this node bootstraps a cluster.
	Site              api.SiteID
	FirstBlock        api.IndexBlock
	IndexOffset       uint64 // see datadir.Identity
	ReplicationFactor int
	Key               api.AccessKey
	KeyIDAt           string       // the source of the key's ID, for the log
	CheckKey          func() error // may be nil; an error stops the node before it agrees to a new cluster

	Identity *datadir.IdentityStore
	Network  *peers.Network
	Replicas *hosting.Registry
	Hosting  *hosting.Manager
	Meta     *controller.Meta
	Health   *health.State
	// Fail stops the node after an error.
	Fail   func(error)
	Clock  clock.Clock
	Logger *slog.Logger
}

// Member manages the membership of one node in its cluster. It is safe for concurrent use.
type Member struct {
	cfg                  Config
	callers              callers
	recoveredWithoutNode chan struct{} // capacity 1; signals that the cluster was recovered without this node
}

// New returns a Member.
func New(cfg Config) *Member {
	m := &Member{cfg: cfg, recoveredWithoutNode: make(chan struct{}, 1)}
	m.callers.byID, m.callers.added = map[api.NodeID]caller{}, make(chan struct{}, 1)
	m.rememberSecondCluster()
	return m
}

// AdviceRemoved is reported by a node that an operator has removed from the cluster.
const AdviceRemoved = "this node was removed from the cluster: stop it; to use the machine again, give it a new node.id and an empty data directory"

// MarkRemoved logs that this node was removed, and makes it unready so that clients go to other nodes.
func (m *Member) MarkRemoved() {
	if !m.Removed() {
		m.cfg.Logger.Warn(AdviceRemoved)
		m.cfg.Health.Excluded.Set(AdviceRemoved)
	}
}

// Removed reports whether an operator has removed this node from the cluster.
func (m *Member) Removed() bool { return m.cfg.Health.Excluded.Get() == AdviceRemoved }

// Register stores this node's current addresses and zone in the metadata. It retries until it succeeds.
func (m *Member) Register(ctx context.Context) {
	self := m.cfg.Network.Advertised()
	if self.IsUnreachableLoopback(self.HTTP) || self.IsUnreachableLoopback(self.TCP) {
		m.cfg.Logger.Warn("other nodes can reach this node, but clients on other machines cannot, so it is not advertised to them: set "+
			"http.addr and tcp.addr to an address that clients can reach",
			"http", self.HTTP, "tcp", self.TCP, "peer", self.Peer)
	}
	for wait := controller.MinBackoff; ctx.Err() == nil; wait = backoff.Next(wait, controller.MinBackoff, controller.MaxBackoff) {
		changed := m.cfg.Meta.Changed()
		table := m.cfg.Meta.Table()
		known := table.Node(m.cfg.Self)
		registered, zoneSet := known != nil && *known == self, table.StateOf(m.cfg.Self).Zone == m.cfg.Zone
		if registered && zoneSet {
			return
		}
		if table.Version() > 0 {
			err := error(nil)
			if !zoneSet { // set the zone first, because a new node gets replicas immediately
				err = m.cfg.Meta.TryChange(ctx, &meta.SetZone{Node: m.cfg.Self, Zone: m.cfg.Zone})
			}
			if err == nil && !registered {
				err = m.cfg.Meta.TryChange(ctx, &meta.PutNode{Node: self})
			}
			if err == nil {
				continue
			}
			if errors.Is(err, api.ErrNodeRemoved) {
				m.MarkRemoved()
				return
			}
			m.cfg.Logger.Debug("this node's addresses could not be registered in the cluster's metadata yet", "error", err)
			changed = nil
		}
		clock.Wait(ctx, m.cfg.Clock, wait, changed)
	}
}

// callBackInterval is how soon this node dials a peer whose address it withheld, after that peer has connected.
const callBackInterval = 250 * time.Millisecond

// MaintainConnections keeps the transport's peers in line with the metadata and the configuration.
func (m *Member) MaintainConnections(ctx context.Context) {
	for ctx.Err() == nil {
		changed := m.cfg.Meta.Changed()
		again := time.Hour
		if m.cfg.Network.Connect() {
			again = controller.MaxBackoff
		}
		if m.cfg.Network.AddressProblem() != "" {
			again = callBackInterval
		}
		if m.cfg.Meta.Table().StateOf(m.cfg.Self).Removed {
			m.MarkRemoved()
		}
		clock.Wait(ctx, m.cfg.Clock, again, changed)
	}
}
