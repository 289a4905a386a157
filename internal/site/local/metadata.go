package local

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/failover"
)

// RetryInterval is the pause after a failed request for metadata. It is also the polling interval of a node that has no replica of
// set 0.
const RetryInterval = 50 * time.Millisecond

// ErrMetadata means that the histories of the sites could not be compared because of a problem at this site. The other site may well
// be reachable, so this error must not count as an attempt to reach it.
var ErrMetadata = errors.New("this site cannot read or change its own metadata")

// Cache is the node's copy of the metadata, which may be out of date. *controller.MetadataCache implements it.
type Cache interface {
	Table() *meta.Table
	// Changed returns a channel that is closed when there is a newer table, or when Leading changes. Call it before Table.
	Changed() <-chan struct{}
	// Leading reports whether this node leads set 0. A deposed leader may still report true, so safety never depends on it.
	Leading() bool
}

// Client sends requests to the leader of set 0. *controller.Meta implements it.
type Client interface {
	// Sync returns when the Cache includes every change that was acknowledged before the call. Sync followed by Table is therefore a
	// linearizable read. It fails on a node that cannot reach a majority of set 0.
	Sync(ctx context.Context) error
	// Commit executes a command at this site. It never forwards the command to the other site.
	Commit(ctx context.Context, c meta.Command) (*api.Reply, error)
	// Enforce returns nil when all acknowledged changes are in force at all nodes of this site.
	Enforce(ctx context.Context) error
	Change(ctx context.Context, c meta.Command) error
	RecordRequests(ctx context.Context, list []api.AuditCount) error
}

// Metadata reads and changes the metadata of this site, in particular the site record (api.Sites).
type Metadata struct {
	Cache
	Client // set by site.Service.Attach

	node       *Node
	clusterID  func() uint64
	hasReplica func() bool
	historyDue chan struct{} // capacity 1; see RequestHistoryAdvance
}

// NewMetadata returns a Metadata without a Client. clusterID returns the id in the node's data directory. hasReplica reports whether
// a local replica of set 0 keeps the cache up to date.
func NewMetadata(node *Node, cache Cache, clusterID func() uint64, hasReplica func() bool) *Metadata {
	return &Metadata{Cache: cache, node: node, clusterID: clusterID, hasReplica: hasReplica, historyDue: make(chan struct{}, 1)}
}

// WentBack reports whether the cluster has gone back in time since it was linked. A restore or a recovery gives the cluster a new id,
// which differs from the id that ChangeSites stored with the link. So this check works before failover.MarkWentBack has changed the
// record, and without a majority of set 0.
func (m *Metadata) WentBack(sites *api.Sites) bool {
	return sites.LinkedClusterID != 0 && sites.LinkedClusterID != m.clusterID()
}

// AwaitTable returns the first table for which wanted is true. After the timeout it returns the newest table and false.
func (m *Metadata) AwaitTable(ctx context.Context, timeout time.Duration, wanted func(*meta.Table) bool) (*meta.Table, bool) {
	ctx, cancel := clock.WithTimeout(ctx, m.node.Clock, timeout)
	defer cancel()
	for {
		changed, table := m.Changed(), m.Table()
		if ok := wanted(table); ok || ctx.Err() != nil || m.node.Ctx.Err() != nil {
			return table, ok
		}
		if !m.hasReplica() {
			_ = m.Sync(ctx) // if this fails, use the table at hand
		}
		clock.Wait(ctx, m.node.Clock, RetryInterval, changed)
	}
}

// ChangeSites updates the site record by compare-and-swap. change receives a shallow copy of the newest record, and is called again
// after a conflict. It must replace the slices, maps and switches in the record, not modify them. A non-empty action is written to
// the audit log.
//
// The command carries the revision of the record that change has seen, and set 0 rejects it if the record has changed since. So
// whatever change has checked in the record still holds when the result is committed, on whichever node it runs.
func (m *Metadata) ChangeSites(ctx context.Context, action string, change func(*api.Sites) error) error {
	if action != "" {
		defer m.RequestHistoryAdvance()
	}
	for {
		if err := m.Sync(ctx); err != nil {
			return err
		}
		sites := *m.Table().Sites()
		if err := change(&sites); err != nil {
			return err
		}
		// Remember under which cluster id the link was made; see WentBack.
		if !sites.Linked() {
			sites.LinkedClusterID = 0
		} else if sites.LinkedClusterID == 0 {
			sites.LinkedClusterID = m.clusterID()
		}
		err := m.Change(ctx, &meta.PutSites{Sites: sites, Action: action})
		if !errors.Is(err, api.ErrSitesChanged) {
			return err
		}
	}
}

// RequestHistoryAdvance signals that this node has done something that the other site knows of, so that an earlier copy of this
// site's data is now out of date. It never blocks.
func (m *Metadata) RequestHistoryAdvance() {
	wake.Signal(m.historyDue)
}

// HistoryAdvanceRequests delivers the calls of RequestHistoryAdvance to a single receiver. Several calls may be merged into one.
func (m *Metadata) HistoryAdvanceRequests() <-chan struct{} { return m.historyDue }

// Store returns the site record in the form that package failover needs. Each of its calls is limited to CallTimeout.
func (m *Metadata) Store() failover.Store { return store{m} }

type store struct{ m *Metadata }

// Table implements failover.Store.
func (s store) Table(ctx context.Context) (failover.Table, error) {
	ctx, cancel := clock.WithTimeout(ctx, s.m.node.Clock, CallTimeout)
	defer cancel()
	err := s.m.Sync(ctx)
	return s.m.Table(), err
}

// ChangeSites implements failover.Store.
func (s store) ChangeSites(ctx context.Context, action string, change func(*api.Sites) error) error {
	ctx, cancel := clock.WithTimeout(ctx, s.m.node.Clock, CallTimeout)
	defer cancel()
	return s.m.ChangeSites(ctx, action, change)
}
