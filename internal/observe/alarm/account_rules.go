package alarm

import (
	"cmp"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// An account has its own rules, channels and silences, which never affect those of the cluster: see api.OwnedName. It also gets its own
// copies of the built-in rules, which it can change or silence while the operators are still notified.

// AccountRules returns, sorted by name, the stored rules of an account and its copies of the built-in rules that they do not override.
func AccountRules(account string, stored []*api.AlarmRule, level api.ClusterLevel) []*api.AlarmRule {
	all := slices.Clone(stored)
	for _, r := range availableAt(level, builtIn()) {
		r.Name, r.Account = api.OwnedName(account, r.Name), account
		if !slices.Contains(r.Scopes, api.ScopeNode) && !slices.Contains(r.Scopes, api.ScopeCluster) && Find(stored, r.Name) == nil {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b *api.AlarmRule) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// alarmCounts counts the active alarms by the owner of their rule.
type alarmCounts struct {
	byOwner    map[string]int
	ofAccounts int
}

func (c *alarmCounts) add(rule string) {
	if c.byOwner == nil {
		c.byOwner = map[string]int{}
	}
	owner := api.OwnerOfName(rule)
	c.byOwner[owner]++
	if owner != "" {
		c.ofAccounts++
	}
}

// full reports whether a limit prevents another alarm of the rule.
func (c *alarmCounts) full(rule string, scope api.Scope) bool {
	if owner := api.OwnerOfName(rule); owner != "" {
		return c.byOwner[owner] >= api.MaxAccountAlarms || c.ofAccounts >= api.MaxAlarmsOfAllAccounts
	}
	return c.byOwner[""] >= api.MaxAlarms && (scope == api.ScopeQueue || scope == api.ScopeSubscription)
}
