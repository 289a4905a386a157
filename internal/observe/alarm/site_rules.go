package alarm

import "github.com/opencmq/cmq/internal/api"

// siteRules returns the built-in rules that are enabled while the cluster is linked to another site. "site-alone" is the released
// name of the rule for degraded queues.
func siteRules() []*api.AlarmRule {
	rules := []*api.AlarmRule{{
		Name: "site-link-down", Metric: api.MetricSiteSilent, Threshold: 30, Severity: api.Critical,
		Advice: "See cmq site status. If the other site is lost, fail over with cmq site switch --force.",
	}, {
		Name: "site-behind", Metric: api.MetricSiteBehind, Threshold: 10, Severity: api.Warning,
		Advice: "A forced failover would lose the changes that are not replicated yet. Check the link, site.rate and the other site's disks.",
	}, {
		Name: "site-alone", Metric: api.MetricSiteDegraded, Severity: api.Critical,
		Advice: "Synchronous queues are degraded: only this site stores new messages. List them with cmq site status --queues. Restore the link.",
	}, {
		Name: "site-stalled", Metric: api.MetricSiteStalled, Severity: api.Critical,
		Advice: "Synchronous queues refuse requests. Restore the link or, if the other site is gone, run cmq site standalone.",
	}, {
		Name: "site-seeding", Metric: api.MetricSiteSeeding, ForSeconds: 10, Severity: api.Warning,
		Advice: "Some mirrors at the other site are out of date until seeding (the full copy to that site) ends. Follow the progress with cmq site status --queues.",
	}, {
		Name: "site-ownerless", Metric: api.MetricSiteOwnerless, ForSeconds: 5, Severity: api.Critical,
		Advice: "A switchover has stopped halfway. Restore the link or, if the other site is lost, run cmq site switch --force.",
	}, {
		Name: "site-fenced", Metric: api.MetricSiteFenced, ForSeconds: 10, Severity: api.Critical,
		Advice: "See why with cmq site status. Restore the link or the witness or, if the other site is gone, run cmq site standalone.",
	}, {
		Name: "site-witness", Metric: api.MetricWitnessDown, ForSeconds: 30, Severity: api.Warning,
		Advice: "Start cmq witness, or set another witness with cmq site witness. Without a witness, this site stops serving if the link fails.",
	}, {
		Name: "site-unreported", Metric: api.MetricSiteUnreported, ForSeconds: 10, Severity: api.Warning,
		Advice: "Queues have no mirror until their reconciliation report is complete. If it waits for disk space, " +
			"run the consumers or add space at the new site, or settle its entries with cmq site reconcile.",
	}, {
		Name: "site-uncertain", Metric: api.MetricSiteUncertain, ForSeconds: day, Severity: api.Warning,
		Advice: "Review and resolve the entries in the reconciliation report of the last forced failover with cmq site reconcile.",
	}}
	for _, r := range rules {
		r.Scopes, r.ClearForSeconds = []api.Scope{api.ScopeCluster}, minute
	}
	return rules
}
