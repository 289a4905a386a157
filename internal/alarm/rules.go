// Package alarm decides which alarms fire and clear. It is pure: rules, measurements and the time go in, changes come out. The alarms
// themselves are replicated in core/meta, package monitor drives the evaluation, and package notify sends the outcome.
package alarm

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/cmq"
)

const (
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
)

// builtIn are the rules that are on from the start. They are not stored, so a release can improve those that nobody has changed.
func builtIn() []*cmq.AlarmRule {
	queues, backlogs, nodes := []cmq.Scope{cmq.ScopeQueue}, []cmq.Scope{cmq.ScopeQueue, cmq.ScopeSubscription}, []cmq.Scope{cmq.ScopeNode}
	return []*cmq.AlarmRule{{
		Name: "dead-letters", Scopes: queues, Metric: cmq.MetricDeadHere, ClearForSeconds: minute, Severity: cmq.Warning,
		Advice: "See why they died with cmq queue peek, and put them back with cmq queue redrive.",
	}, {
		Name: "old-messages", Scopes: backlogs, Metric: cmq.MetricOldest, Threshold: hour, ForSeconds: minute,
		Clear: new(30.0 * minute), ClearForSeconds: minute, Severity: cmq.Warning,
		Advice: "Check that the consumers or the endpoint are running and keeping up.",
	}, {
		Name: "messages-expiring", Scopes: backlogs, Metric: cmq.MetricExpiresIn, Below: true, Threshold: day, ClearForSeconds: minute, Severity: cmq.Critical,
		Advice: "Consume or move the messages, or raise the retention. Otherwise they are lost.",
	}, {
		Name: "undecided-transactions", Scopes: queues, Metric: cmq.MetricUndecided, ClearForSeconds: minute, Severity: cmq.Warning,
		Advice: "List them with cmq queue undecided, and settle them with cmq queue decide.",
	}, {
		Name: "disk-filling", Scopes: nodes, Metric: cmq.MetricDiskFullIn, Below: true, Threshold: day, ForSeconds: minute,
		Clear: new(2.0 * day), ClearForSeconds: minute, Severity: cmq.Critical,
		Advice: "Find the growing backlog with cmq top, or add disk space. Full disks refuse sends.",
	}, {
		Name: "replica-missing", Scopes: nodes, Metric: cmq.MetricReplicasMissing, ForSeconds: minute, ClearForSeconds: minute, Severity: cmq.Critical,
		Advice: "See cmq cluster status. Stop no other node until this one is back or replaced.",
	}, {
		Name: "key-expiring", Scopes: []cmq.Scope{cmq.ScopeAccount}, Metric: cmq.MetricKeyExpiresIn, Below: true, Threshold: 7 * day, Severity: cmq.Warning,
		Advice: "Find the key with cmq key list, give its users a new one, and delete it.",
	}, {
		Name: "certificate-expiring", Scopes: nodes, Metric: cmq.MetricCertificateExpiresIn, Below: true, Threshold: 14 * day,
		ClearForSeconds: minute, Severity: cmq.Warning,
		Advice: "Replace the certificate's files. The node reads them again without a restart.",
	}}
}

// IsBuiltIn reports whether a rule of this name comes with the program.
func IsBuiltIn(name string) bool {
	return Find(builtIn(), name) != nil || Find(siteRules(), name) != nil
}

// Rules lists by name the stored rules and the built-in ones that they do not replace; those about two sites if the cluster is linked.
func Rules(stored []*cmq.AlarmRule, sites *cmq.Sites) []*cmq.AlarmRule {
	all := builtIn()
	if sites.Linked() {
		all = append(all, siteRules()...)
	}
	all = append(slices.DeleteFunc(all, func(r *cmq.AlarmRule) bool { return Find(stored, r.Name) != nil }), stored...)
	slices.SortFunc(all, func(a, b *cmq.AlarmRule) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Find gives the rule with the name; nil: there is none.
func Find(rules []*cmq.AlarmRule, name string) *cmq.AlarmRule {
	if i := slices.IndexFunc(rules, func(r *cmq.AlarmRule) bool { return r.Name == name }); i >= 0 {
		return rules[i]
	}
	return nil
}
