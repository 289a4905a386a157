package cli

import (
	"context"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/output"
)

// fetchForCompletion reads from the admin API, with the credentials that cmd would use after the flags typed so far. If the request
// fails, it returns the zero value.
func fetchForCompletion[R any](a completions, cmd *cobra.Command, endpoint adminapi.Get[R], query url.Values) (response R) {
	o := a.OperatorOf(cmd)
	if o == nil {
		return response
	}
	ctx, stop := context.WithTimeout(context.Background(), a.completionTimeout())
	defer stop()
	cmd.SetContext(ctx)
	stderr := a.Stderr
	defer func() { a.Stderr = stderr }()
	a.CurrentCmd, a.Stderr = cmd, io.Discard
	a.UseOperatorLogin(cmd)
	response, _ = app.Get(ctx, o, endpoint, query)
	return response
}

// typedValue returns the value of a flag, or "" if cmd does not have the flag.
func typedValue(cmd *cobra.Command, flag string) string {
	if f := cmd.Flag(flag); f != nil {
		return f.Value.String()
	}
	return ""
}

// adminCompleter returns the completer for a kind of object that the admin API lists, or nil for another kind.
func (a completions) adminCompleter(cmd *cobra.Command, kind string) completer {
	inAccount := func(flag string) url.Values { return url.Values{"account": {typedValue(cmd, flag)}} }
	users := func(flag string) []string {
		list := fetchForCompletion(a, cmd, adminapi.ListUsers, inAccount(flag))
		return output.Map(list.Users, func(u adminapi.User) string { return u.Name })
	}
	alarms := func() adminapi.Alarms {
		return fetchForCompletion(a, cmd, adminapi.ListAlarms, url.Values{"owner": {typedValue(cmd, "owner")}})
	}
	names := map[string]func() []string{
		"ACCOUNT": func() []string {
			list := fetchForCompletion(a, cmd, adminapi.ListAccounts, nil)
			return output.Map(list.Accounts, func(x adminapi.Account) string { return x.Name })
		},
		"USER": func() []string { return users("account") },
		"TRUSTED_USER": func() []string {
			if typedValue(cmd, "from-account") != "" {
				return users("from-account")
			}
			return users("account")
		},
		"POLICY": func() []string {
			list := fetchForCompletion(a, cmd, adminapi.ListPolicies, inAccount("account"))
			return output.Map(list.Policies, func(p adminapi.Policy) string { return p.Name })
		},
		"KEY": func() []string {
			list := fetchForCompletion(a, cmd, adminapi.ListKeys, nil)
			return output.Map(list.Keys, func(k adminapi.Key) string { return k.ID })
		},
		"TRUST_RULE": func() []string {
			list := fetchForCompletion(a, cmd, adminapi.ListTrustRules, nil)
			return output.Map(list.Rules, func(r adminapi.TrustRule) string { return r.ID })
		},
		"NODE": func() []string {
			list := fetchForCompletion(a, cmd, adminapi.ListNodes, nil)
			return output.Map(list.Nodes, func(n adminapi.Member) string { return fmt.Sprint(n.Node) })
		},
		"RULE": func() []string {
			return output.Map(alarms().Rules, func(r adminapi.AlarmRule) string { return r.Name })
		},
		"CHANNEL": func() []string {
			return output.Map(alarms().Channels, func(c api.AlarmChannel) string { return c.Name })
		},
		"ALARM": func() []string {
			return output.Map(alarms().Active, func(x api.Alarm) string { return fmt.Sprint(x.ID) })
		},
		"SILENCE": func() []string {
			return output.Map(alarms().Silences, func(s api.Silence) string { return fmt.Sprint(s.ID) })
		},
	}[kind]
	if names == nil {
		return nil
	}
	return func([]string, string) []string { return names() }
}
