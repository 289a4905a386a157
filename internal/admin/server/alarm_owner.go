package server

import (
	"context"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

// alarmOwner is the cluster or the account whose alarm settings a request is about. Requests and responses have plain names, and the
// metadata has the names of api.OwnedName.
type alarmOwner struct {
	table  *meta.Table
	number string // of the account; empty for the cluster
}

// alarmOwnerOf returns the owner that a request names. The default is the caller's account, or the cluster for an operator.
func alarmOwnerOf(ctx context.Context, table *meta.Table, nameOrNumber string) (alarmOwner, error) {
	o, s := alarmOwner{table: table}, scopeOf(ctx)
	if err := requireTable(table); err != nil || s.isOperator() && nameOrNumber == "" {
		return o, err
	}
	a, err := s.account(table, nameOrNumber)
	if err != nil {
		return o, err
	}
	o.number = a.Number
	return o, nil
}

func (o alarmOwner) stored(name string) string { return api.OwnedName(o.number, name) }

func (o alarmOwner) rules() []*api.AlarmRule { return monitor.RulesOf(o.table, o.number) }

func (o alarmOwner) channels() []*api.AlarmChannel { return o.table.AlarmChannelsOf(o.number) }

// watchedAccount replaces the name of the account that a rule, a silence or a filter selects by its number. An account can select
// only itself. For the cluster, the empty string means all accounts.
func (o alarmOwner) watchedAccount(nameOrNumber *string) error {
	if o.number == "" && (*nameOrNumber == "" || *nameOrNumber == api.Operators) {
		return nil
	}
	account, err := scope(o.number).account(o.table, *nameOrNumber)
	if err == nil {
		*nameOrNumber = account.Number
	}
	return err
}

func (o alarmOwner) errTooMany(limit int, what string) error {
	owner := "a cluster"
	if o.number != "" {
		owner = "an account"
	}
	return adminapi.Errorf(adminapi.CodeConflict, "%s can have at most %d %s; remove one first", owner, limit, what)
}

func (o alarmOwner) requireRule(name string) error {
	return requireName("rule", name, o.rules(), func(r *api.AlarmRule) string { return r.Name })
}

func (o alarmOwner) requireChannel(name string) error {
	return requireName("channel", name, o.channels(), func(ch *api.AlarmChannel) string { return ch.Name })
}

func requireName[T any](what, name string, all []T, storedName func(T) string) error {
	var names []string
	for _, v := range all {
		names = append(names, api.PlainName(storedName(v)))
	}
	if slices.Contains(names, name) {
		return nil
	}
	return adminapi.Errorf(adminapi.CodeNotFound, "there is no %s %.80q%s; see: cmq alarm %[1]s list", what, name, nearest.Hint(name, names))
}
