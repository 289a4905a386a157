package node

import (
	"context"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// watchIssuers starts the checks of the issuers. An issuer is contacted only while an enabled trust rule names it.
func (n *Node) watchIssuers() {
	for _, issuer := range n.roles.Issuers.All() {
		inUse := func() bool {
			rules, _ := n.keys.Rules() // outdated rules are good enough
			return slices.ContainsFunc(rules, func(r api.AccessKey) bool { return r.Enabled && r.Trust.Issuer == issuer.Name })
		}
		n.run(func(ctx context.Context) { issuer.Watch(ctx, inUse, n.log) })
	}
}

func (n *Node) failingIssuers() (list []adminapi.FailingIssuer) {
	for _, issuer := range n.roles.Issuers.All() {
		if outage, err := issuer.Failure(); err != nil {
			list = append(list, adminapi.FailingIssuer{Name: issuer.Name, Seconds: int64(outage.Seconds()), Why: err.Error()})
		}
	}
	return list
}

// issuerOutages implements metrics.Sources.IssuerOutages.
func (n *Node) issuerOutages() map[string]time.Duration {
	outages := map[string]time.Duration{}
	for _, issuer := range n.roles.Issuers.All() {
		outages[issuer.Name], _ = issuer.Failure()
	}
	return outages
}
