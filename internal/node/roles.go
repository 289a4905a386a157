package node

import (
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// buildRoles creates the components that issue temporary keys. They use real time, because issuers and clients do not follow the clock of a
// test server.
func (n *Node) buildRoles() {
	now := clock.Real()
	n.roles = &roles.Service{
		Issuers: oidc.New(n.opt.Issuers, now), Keys: n.keys.UnlessStale(n.contact.MetadataStale), Audit: &n.notes, Clock: now, Logger: n.log,
	}
}

func openTrustRules(table *meta.Table) (ids []string) {
	for _, rule := range table.TrustRules() {
		if table.Usable(rule) && roles.IsOpen(&rule.Trust) {
			ids = append(ids, rule.ID)
		}
	}
	return ids
}

func (o *Options) issuerNames() (names []string) {
	for _, issuer := range o.Issuers {
		names = append(names, issuer.Name)
	}
	return names
}

func (o *Options) ownIssuerNames() (names []string) {
	for _, issuer := range o.Issuers {
		if roles.IsOwnIssuer(issuer.URL) {
			names = append(names, issuer.Name)
		}
	}
	return names
}
