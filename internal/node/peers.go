package node

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/admin/console/formstore"
	adminserver "github.com/opencmq/cmq/internal/admin/server"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cluster/clockcheck"
	"github.com/opencmq/cmq/internal/cluster/contact"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/cluster/settings"
	"github.com/opencmq/cmq/internal/delivery/push/service"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/internal/observe/monitor"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/site/lease"
)

// peerHandler implements transport.Handler for the node.
type peerHandler struct{ n *Node }

// startTransport starts to accept connections from other nodes. The node connects to its peers once it belongs to a cluster.
func (n *Node) startTransport() {
	if n.opt.Peer == nil {
		return
	}
	n.network.Listen(transport.Config{
		Handler: peerHandler{n}, OnDiscovery: n.member.ServeBootstrapRequest, OtherCluster: n.member.RecordCaller,
		TooOld: n.fail, LeftBehind: n.member.NotifyRecoveredWithoutNode, Removed: n.member.MarkRemoved,
	})
}

// ReloadCertificates makes the node read its certificates again.
func (n *Node) ReloadCertificates() { n.certs.Reload() }

// Receive implements transport.Handler.
func (p peerHandler) Receive(from api.NodeID, id api.SetID, m set.Message) {
	if h := p.n.sets.Get(id); h != nil {
		h.Host.Deliver(from, m)
	}
}

// Call implements transport.Handler. The first byte of a call selects the component. Any other first byte is a version of package route.
func (p peerHandler) Call(from api.NodeID, payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending {
	inBackground := func(serve func(request []byte) ([]byte, error)) api.Pending { // the connection must not wait
		return api.Background(func(context.Context) ([]byte, error) { return serve(payload[1:]) },
			func(response []byte, err error) { reply(response, err) })
	}
	switch {
	case len(payload) == 0:
	case payload[0] == hosting.TraceRequestTag:
		return inBackground(p.n.hosting.ExportTraces)
	case payload[0] == monitor.ReportTag:
		return inBackground(func(report []byte) ([]byte, error) { return nil, p.n.monitoring.ReceiveReport(from, report) })
	case payload[0] == monitor.HistoryRequestTag:
		return inBackground(p.n.monitoring.ExportHistory)
	case payload[0] == adminserver.PeerRequestTag:
		return p.n.servePeerAdmin(payload[1:], reply)
	case payload[0] == lease.ViewRequestTag:
		return p.n.site.Lease.HandleViewRequest(payload[1:], reply)
	case payload[0] == contact.ReportRequestTag:
		return p.n.contact.ServeReport(from, payload, reply)
	case payload[0] == contact.MetadataRequestTag:
		return inBackground(p.n.contact.ServeMetadata)
	case payload[0] == clockcheck.RequestTag:
		return p.n.clockCheck.Serve(reply)
	case payload[0] == settings.RequestTag:
		return inBackground(p.n.settings.HandleRequest)
	case payload[0] == service.AttemptsRequestTag:
		return inBackground(p.n.push.ServeAttempts)
	case payload[0] == formstore.RequestTag: // not in the background, so that a release cannot overtake its claim
		reply(p.n.forms.Serve(payload[1:]))
		return api.Answered{}
	case payload[0] == quota.ReportTag:
		return p.n.quotas.ReceiveReport(from, payload[1:], reply)
	}
	return p.n.router.Serve(from, payload, expires, reply)
}

// PeerUp implements transport.Handler.
func (p peerHandler) PeerUp(api.NodeID) { p.n.hosting.CampaignWherePreferred() }

// PeerDown implements transport.Handler.
func (p peerHandler) PeerDown(id api.NodeID) {
	for _, h := range p.n.sets.All() {
		h.Host.PeerDown(id)
	}
}
