package node

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/drift"
)

// An issuer counts as removed, which ends its credentials, only when no node of either site lists it. A single node may
// lack it for other reasons: a new configuration is being rolled out, or each site lists its own Kubernetes cluster.

// otherIssuersInterval is about the time for which credentials outlast the removal of their issuer from the last node.
const otherIssuersInterval = time.Second

// watchOtherIssuers tells the key store which issuers the other nodes list. It asks them only while an enabled trust rule
// names an issuer that this node lacks.
func (n *Node) watchOtherIssuers(ctx context.Context) {
	own := n.opt.issuerNames()
	lacksIssuer := func(rule *api.AccessKey) bool {
		return rule.Enabled && rule.Trust.Issuer != "" && !slices.Contains(own, rule.Trust.Issuer)
	}
	here, there := issuersByNode{}, issuersByNode{}
	publish := func() { n.keys.SetOtherIssuers(slices.Concat(here.names(), there.names())) }
	for ctx.Err() == nil {
		changed := n.metadataCache.Changed()
		if !slices.ContainsFunc(n.meta.Table().TrustRules(), lacksIssuer) {
			clear(here)
			clear(there)
			publish()
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		here.update(n.settings.Collect(ctx))
		publish() // the other site may be slow
		site, err := n.site.Health.OtherSiteSettings(ctx)
		if err == nil {
			there.update(site)
			publish()
		}
		_ = clock.Sleep(ctx, n.clock, otherIssuersInterval) // the loop tests ctx
	}
}

// issuersByNode has the names of the issuers that the nodes of one site have last reported.
type issuersByNode map[api.NodeID][]string

// update keeps the entries of unreachable nodes, so that an outage ends no credentials.
func (m issuersByNode) update(site drift.Site) {
	maps.DeleteFunc(m, func(id api.NodeID, _ []string) bool { return !slices.Contains(site.Unchecked, id) })
	for _, node := range site.Nodes {
		for _, s := range node.Settings {
			var issuers []struct{ Name string }
			if s.Name == "auth.issuers" {
				_ = json.Unmarshal([]byte("["+s.Value+"]"), &issuers) // an unreadable value lists no issuer
			}
			for _, issuer := range issuers {
				m[node.ID] = append(m[node.ID], issuer.Name)
			}
		}
	}
}

func (m issuersByNode) names() []string { return slices.Concat(slices.Collect(maps.Values(m))...) }
