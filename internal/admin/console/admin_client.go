package console

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
)

// requireOperatorKey guards the pages about the cluster. It asks the user to sign in with an operator's key.
func requireOperatorKey(do func(*pageRequest)) func(*pageRequest) {
	return func(v *pageRequest) {
		switch {
		case v.starting():
			v.showNotReady()
		case v.operator == nil:
			v.askToSignIn(v.t("signin.needsOperator"))
		default:
			do(v)
		}
	}
}

// requireAdministrator guards the pages that manage an account. They need an operator's key, or the key of an account administrator,
// whom the admin server limits to that account.
func requireAdministrator(do func(*pageRequest)) func(*pageRequest) {
	return requireAnyKey(func(v *pageRequest) {
		if v.Manages {
			do(v)
		} else {
			v.askToSignIn(v.AdministratorAdvice())
		}
	})
}

// AdministratorAdvice tells the user of an account's key how to become an administrator. A root user accepts no grants.
func (v *pageRequest) AdministratorAdvice() string {
	needs, account := v.t("signin.needsAdministrator")+" ", " --account "+v.Account
	if v.Root {
		commands := "cmq user create admin%[1]s && cmq user grant admin account-admin%[1]s && cmq key create admin%[1]s"
		return needs + v.t("signin.createAdministrator", fmt.Sprintf(commands, account))
	}
	user := cmp.Or(v.UserName(v.Account, v.User), v.User)
	return needs + v.t("signin.appointAdministrator", "cmq user grant "+shellQuote(user)+" account-admin"+account)
}

// admin returns a client for the node's admin server. It signs like a client on another machine: with the operator's key, or else with
// the account's key.
func (v *pageRequest) admin() *adminapi.Client { return v.adminAs(cmp.Or(v.operator, v.accountKey)) }

func (v *pageRequest) adminAs(key *api.AccessKey) *adminapi.Client {
	return &adminapi.Client{
		URL: "http://console", Credentials: adminapi.Credentials{ID: key.ID, Key: []byte(key.Secret)},
		Transport: adminapi.HandlerTransport(func(w http.ResponseWriter, r *http.Request) {
			r.RemoteAddr = v.r.RemoteAddr // for the audit log
			if r.Method != http.MethodGet {
				v.mayHaveChanged.Store(true)
			}
			v.config.Admin.ServeHTTP(w, r)
		}),
		// Only changes get warnings, so parallel read requests do not race on the list.
		OnResponse: func(_ string, warnings []string) { v.warn(warnings...) },
	}
}

// errNotFound returns the error for a name that is missing from a list of the admin server.
func (v *pageRequest) errNotFound(name string) error {
	return adminapi.Errorf(adminapi.CodeNotFound, "%s", v.t("error.missing", oneLine(name, 64)))
}
