package node

import (
	"context"

	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/peers"
	"github.com/opencmq/cmq/internal/cluster/placement"
	"github.com/opencmq/cmq/internal/cluster/relocate"
	"github.com/opencmq/cmq/internal/cluster/settings"
	"github.com/opencmq/cmq/internal/cluster/upgrade"
	"github.com/opencmq/cmq/internal/delivery/push/service"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/node/certs"
	"github.com/opencmq/cmq/internal/observe/audit"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/internal/observe/monitor"
	"github.com/opencmq/cmq/internal/observe/slow"
	"github.com/opencmq/cmq/internal/route"
	"github.com/opencmq/cmq/internal/site"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/internal/store/encryption"
)

// Parts gives tests access to a running node; see package nodetest. Each field is the field or method of Node that has
// the same name.
type Parts struct {
	Options Options // with the defaults

	Identity      *datadir.IdentityStore
	Encryption    *encryption.Manager
	Sets          *hosting.Registry
	MetadataCache *controller.MetadataCache
	Meta          *controller.Meta
	Router        *route.Router
	Network       *peers.Network
	Contact       *contact.Watcher
	Upgrade       *upgrade.Manager
	Settings      *settings.Checker
	Usage         *placement.Usage
	Relocator     *relocate.Runner
	Site          *site.Service
	Certs         *certs.Set
	Vault         *vault.Vault
	Keys          *keystore.Store
	Quotas        *quota.Exchange
	Push          *service.Service
	Health        *health.State
	Slow          *slow.Recorder
	Monitoring    *monitor.Service
	Notes         *frontend.AuditBuffer
	Audit         *audit.Reporter
	Polls         *frontend.Polls
	Producers     *frontend.Producers

	State          func(context.Context) adminapi.State
	ReadyChecks    func() []health.Check
	AdminConfig    func() adminserver.Config
	Protections    func() []string
	SharedSettings func() []drift.Setting
	ErasureOverdue func(context.Context) float64
	QueueName      func(api.QueueID) string

	FrontendRouter frontend.Unguarded // the router as the front ends see it
}

// Parts returns the node's components.
func (n *Node) Parts() Parts {
	return Parts{
		Options: n.opt, Identity: n.identity, Sets: n.sets, MetadataCache: n.metadataCache, Meta: n.meta,
		Router: n.router, Network: n.network, Contact: n.contact, Upgrade: n.upgrade, Settings: n.settings,
		Usage: n.usage, Relocator: n.relocator, Site: n.site, Certs: n.certs, Vault: n.vault, Keys: n.keys,
		Quotas: n.quotas, Push: n.push, Health: &n.health, Slow: n.slow, Monitoring: n.monitoring, Notes: &n.notes,
		Audit: n.audit, Polls: n.polls, Producers: n.producers, State: n.state, ReadyChecks: n.readyChecks,
		AdminConfig: n.adminConfig, Protections: n.protections, SharedSettings: n.sharedSettings,
		ErasureOverdue: n.erasureOverdue, QueueName: n.queueName,
		Encryption: n.encryption, FrontendRouter: frontendRouter{n.router, n.monitoring, n.vault, n.contact, &n.interrupted},
	}
}
