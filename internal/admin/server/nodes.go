package server

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/core/meta"
)

// Membership has what the handlers for the cluster's nodes need.
type Membership struct {
	// OnLoopback is for drift.Joiner.OnLoopback.
	OnLoopback map[string]bool

	Balance       bool          // the setting cluster.balance
	HasSecret     bool          // the node has a cluster secret
	RunsAlone     bool          // the node has neither a secret nor a certificate, and so accepts no other node
	HasPublicURL  bool          // the setting sqs.public_url is set
	UsageInterval time.Duration // how often nodes report their disk space

	// View returns the nodes and replicas as the controller sees them for planning moves.
	View func(*meta.Table) *controller.ClusterView
	// IsResponsive reports whether a node has responded within liveness.DownAfter.
	IsResponsive func(api.NodeID) bool
	// HasUsage reports whether a recent report of a node's disk space is known.
	HasUsage func(api.NodeID) bool
	// NodeLevel returns the release and the newest feature level of a node.
	NodeLevel func(api.NodeID) adminapi.NodeLevel
	// IsReady reports whether this node passes its readiness checks.
	IsReady func() bool
	// SharedSettings describes this node's settings that must agree. CollectSettings asks all nodes of this cluster for theirs, and
	// OtherSiteSettings all nodes of the other site; its result is empty if the cluster is not linked.
	SharedSettings    func() []drift.Setting
	CollectSettings   func(context.Context) drift.Site
	OtherSiteSettings func(context.Context) (drift.Site, error)
}

type membershipHandlers struct {
	*Node
	Membership
	localState   func(ctx context.Context, checkFiles bool) adminapi.State
	checkRestart func(context.Context) (problems, unchecked []string)

	reservedMu  chan struct{}         // guards reservedIDs; a channel, because it is held during a call to set 0 and waiting must be cancellable
	reservedIDs map[string]api.NodeID // node numbers that this node has reserved for joining nodes, by peer address
}

func (h *membershipHandlers) listNodes(ctx context.Context, query url.Values) (adminapi.Nodes, error) {
	ctx, cancel := withTimeout(ctx, callTimeout)
	defer cancel()
	if err := h.refreshView(ctx); err != nil {
		return adminapi.Nodes{}, err
	}
	list := h.nodesToAdmin(h.requestedView(query))
	h.addCompleteness(ctx, query, &list)
	return list, nil
}

// refreshView fetches the current metadata and the nodes' reports of their disk space.
func (h *membershipHandlers) refreshView(ctx context.Context) error {
	if err := h.refreshMetadata(ctx); err != nil {
		return err
	}
	return h.ExchangeUsage(ctx)
}

// requestedView returns the view from which the planned moves are computed.
func (h *membershipHandlers) requestedView(query url.Values) *controller.ClusterView {
	view := h.View(h.Meta.Table())
	view.Balance = view.Balance || query.Has(adminapi.Balanced)
	return view
}

// addCompleteness adds what only the replicas know: why a move waits, and Nodes.Copies if the request asks for it.
func (h *membershipHandlers) addCompleteness(ctx context.Context, query url.Values, list *adminapi.Nodes) {
	if !query.Has(adminapi.Copies) && len(list.Changing) == 0 {
		return
	}
	table := h.Meta.Table()
	states := h.fetchStates(ctx, table)
	for i := range list.Changing {
		m := &list.Changing[i]
		m.Blocked = states.whyMoveWaits(table, m)
		if m.Blocked != "" {
			list.Waits = append(list.Waits, m.Blocked)
		}
	}
	if query.Has(adminapi.Copies) {
		list.Copies = map[api.SetID]int{}
		for _, s := range table.Sets() {
			list.Copies[s.ID] = states.completeReplicas(s.ID)
		}
	}
}

func (h *membershipHandlers) nodesToAdmin(s *controller.ClusterView) adminapi.Nodes {
	table := h.Meta.Table()
	out := adminapi.Nodes{Cluster: h.Cluster, Secret: h.HasSecret, Next: table.NextNode(), Nodes: []adminapi.Member{}, Changing: []adminapi.Move{},
		Planned: []adminapi.Move{},
		Balance: h.Balance, Waits: s.Blockers(), Replicas: s.ReplicationFactor}
	for _, p := range s.Nodes {
		k := h.NodeLevel(p.Node)
		m := adminapi.Member{Node: p.Node, Peer: table.Node(p.Node).Peer, Zone: p.Zone, Version: k.Version, Answers: p.Up, Draining: p.Draining,
			Room: p.FreeBytes, Sets: []api.SetID{}, Quiet: p.DownFor.Milliseconds()}
		for _, set := range table.Sets() {
			if slices.Contains(set.Replicas, p.Node) {
				m.Sets = append(m.Sets, set.ID)
			}
		}
		out.Nodes = append(out.Nodes, m)
	}
	if making := table.PendingSet(); making.Set != 0 {
		m := adminapi.Move{Set: making.Set, From: []api.NodeID{}}
		for _, member := range making.Members {
			m.To = append(m.To, member.Node)
		}
		out.Changing = append(out.Changing, m)
	}
	for _, set := range table.Sets() {
		if set.Wanted != nil {
			m := controller.Move{Set: set.ID, Current: set.Replicas, Wanted: set.Wanted}
			change := moveToAdmin(s, &m)
			_, change.Copied = s.CopyProgress(&m)
			out.Changing = append(out.Changing, change)
		}
	}
	moves, _ := s.Plan()
	for i := range moves {
		out.Planned = append(out.Planned, moveToAdmin(s, &moves[i]))
	}
	return out
}

func moveToAdmin(s *controller.ClusterView, m *controller.Move) adminapi.Move {
	bytes, _ := s.CopyProgress(m)
	return adminapi.Move{Set: m.Set, From: m.Current, To: m.Wanted, Why: m.Why, Risk: s.Risk(m), Bytes: bytes}
}

// refreshMetadata fetches the current metadata. On failure it returns an error with advice for the operator.
func (h *membershipHandlers) refreshMetadata(ctx context.Context) error {
	if err := h.Meta.Sync(ctx); err != nil {
		h.Log.Debug("could not fetch the current cluster metadata from replica set 0 for an admin request", "err", err)
		return adminapi.Errorf(adminapi.CodeUnavailable, "the metadata (set 0) is unavailable because too few of its nodes answer, "+
			"so replica moves cannot be listed or changed; start the missing nodes, which cmq cluster status lists")
	}
	return nil
}
