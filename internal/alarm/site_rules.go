package alarm

import "github.com/opencmq/cmq/internal/cmq"

// siteRules are built in too, and on while the cluster is linked with another one.
func siteRules() []*cmq.AlarmRule {
	rules := []*cmq.AlarmRule{{
		Name: "site-link-down", Metric: cmq.MetricSiteSilent, Threshold: 30, Severity: cmq.Critical,
		Advice: "See cmq site status. If the other site is lost, take over with cmq site switch --force.",
	}, {
		Name: "site-behind", Metric: cmq.MetricSiteBehind, Threshold: 10, Severity: cmq.Warning,
		Advice: "A forced switch would lose what the other site lacks. Check the link, site.rate and the disks there.",
	}, {
		Name: "site-alone", Metric: cmq.MetricSiteAlone, Severity: cmq.Critical,
		Advice: "Synchronous queues confirm what only this site has; cmq site status --queues names them. Restore the link.",
	}, {
		Name: "site-stalled", Metric: cmq.MetricSiteStalled, Severity: cmq.Critical,
		Advice: "Synchronous queues refuse requests. Restore the link or, if the other site is gone, run cmq site go-on.",
	}, {
		Name: "site-seeding", Metric: cmq.MetricSiteSeeding, ForSeconds: 10, Severity: cmq.Warning,
		Advice: "The other site has an old state of some queues until they are copied. Follow it with cmq site status --queues.",
	}, {
		Name: "site-ownerless", Metric: cmq.MetricSiteOwnerless, ForSeconds: 5, Severity: cmq.Critical,
		Advice: "A switch has stopped halfway. Restore the link or, if the other site is lost, run cmq site switch --force.",
	}, {
		Name: "site-fenced", Metric: cmq.MetricSiteFenced, ForSeconds: 10, Severity: cmq.Critical,
		Advice: "See why with cmq site status. Restore the link or the witness or, if the other site is gone, run cmq site go-on.",
	}, {
		Name: "site-witness", Metric: cmq.MetricWitnessDown, ForSeconds: 30, Severity: cmq.Warning,
		Advice: "Start cmq witness, or name another one with cmq site witness. Without it this site stops when the link fails.",
	}, {
		Name: "site-uncertain", Metric: cmq.MetricSiteUncertain, ForSeconds: day, Severity: cmq.Warning,
		Advice: "Settle the messages of the last forced switch with cmq site reconcile.",
	}}
	for _, r := range rules {
		r.Scopes, r.ClearForSeconds = []cmq.Scope{cmq.ScopeCluster}, minute
	}
	return rules
}
