package monitor

import (
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
)

// Rules and their alarms belong to the cluster or to an account: see api.OwnedName. In this file, the empty owner is the cluster.

// RulesOf returns the stored and the built-in rules of an owner, sorted by name.
func RulesOf(table *meta.Table, owner string) []*api.AlarmRule {
	if owner == "" {
		return alarm.Rules(table.AlarmRules(), table.Sites(), table.Level())
	}
	return alarm.AccountRules(owner, table.AlarmRulesOf(owner), table.Level())
}

// evaluatedRules returns the rules of the cluster, and of each enabled account that has a rule or a channel.
func evaluatedRules(table *meta.Table) []*api.AlarmRule {
	rules := RulesOf(table, "")
	for _, owner := range table.AlarmOwners() {
		if a := table.Account(owner); a != nil && a.Enabled {
			rules = append(rules, RulesOf(table, owner)...)
		}
	}
	return rules
}

// VisibleTo returns a function that reports whether an owner sees an alarm. Every owner sees the alarms of its own rules. An account also
// sees the cluster's alarms about its resources, except for built-in rules of which its own copies are evaluated.
func VisibleTo(table *meta.Table, owner string) func(*api.Alarm) bool {
	var copies []*api.AlarmRule
	if owner != "" && slices.Contains(table.AlarmOwners(), owner) {
		copies = alarm.AccountRules(owner, nil, table.Level())
	}
	return func(a *api.Alarm) bool {
		if of := api.OwnerOfName(a.Rule); of != "" || owner == "" {
			return of == owner
		}
		return a.Account == owner && alarm.Find(copies, api.OwnedName(owner, a.Rule)) == nil
	}
}

// ShownTo returns a copy of an alarm for an owner that sees it. The copy has plain names of rules and channels, and the name of the
// account. An account does not get the cluster's channels, the key id or address of an operator who acknowledged the alarm, or the
// operator's comment on an alarm of the cluster's rules.
func ShownTo(table *meta.Table, owner string, stored *api.Alarm) api.Alarm {
	a := *stored
	a.Rule, a.Channels, a.AccountName = api.PlainName(a.Rule), api.PlainNames(a.Channels), table.AccountName(a.Account)
	if s := subscriptionOf(table, a.Subject); s != nil {
		a.Destination = s.Destination()
	}
	if api.OwnerOfName(stored.Rule) != owner {
		a.Channels = nil
		if AcknowledgedByOperator(stored) {
			a.Comment = ""
		}
	}
	a.AcknowledgedBy = ActorShownTo(owner, a.AcknowledgedBy)
	return a
}

// ActorShownTo returns api.Alarm.AcknowledgedBy or api.Silence.By for an owner. An account gets api.Operators instead of the key id or
// the address of an operator.
func ActorShownTo(owner, actor string) string {
	if owner != "" && actor != "" && !isUserOfAccount(actor) {
		return api.Operators
	}
	return actor
}

// isUserOfAccount reports whether an actor has the form ACCOUNT/USER.
func isUserOfAccount(actor string) bool { return strings.Contains(actor, "/") }

// AcknowledgedByOperator reports whether the last acknowledgement is an operator's.
func AcknowledgedByOperator(a *api.Alarm) bool {
	return !a.Acknowledged.IsZero() && !isUserOfAccount(a.AcknowledgedBy)
}
