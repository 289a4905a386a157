package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/access/adminapi"
)

// accessPage is who may do what in an account.
type accessPage struct {
	Accounts []adminapi.Account
	Account  string // number of the one that is shown
	Users    []adminapi.User
	Keys     []adminapi.Key
	Policies []adminapi.Policy
	Actions  []string

	Question adminapi.Question
	Answer   *adminapi.Answer // nil: nothing was asked
	Made     *adminapi.Key    // just now: its secret is shown once
	Bad      string
}

func (v *visit) access() { v.showAccess(&accessPage{}) }

func (v *visit) showAccess(data *accessPage) {
	v.Menu, v.Commands = "access", []string{"cmq user list", "cmq key list", "cmq policy list"}
	accounts, err := admin[adminapi.Accounts](v, http.MethodGet, adminapi.AccountsPath, nil)
	if err != nil {
		v.refuseAdmin(err)
		return
	}
	data.Accounts, data.Account = accounts.Accounts, v.r.FormValue("account")
	if !slices.ContainsFunc(data.Accounts, func(a adminapi.Account) bool { return a.Number == data.Account }) && len(data.Accounts) > 0 {
		data.Account = data.Accounts[0].Number
	}
	of := "?account=" + url.QueryEscape(data.Account)
	users, err := admin[adminapi.Users](v, http.MethodGet, adminapi.UsersPath+of, nil)
	if err == nil {
		data.Users = users.Users
		var policies adminapi.Policies
		policies, err = admin[adminapi.Policies](v, http.MethodGet, adminapi.PoliciesPath+of, nil)
		data.Policies = policies.Policies
	}
	if err == nil {
		var keys adminapi.Keys
		keys, err = admin[adminapi.Keys](v, http.MethodGet, adminapi.KeysPath, nil)
		data.Keys = slices.DeleteFunc(keys.Keys, func(k adminapi.Key) bool { return !k.Operator && k.Account != data.Account })
	}
	if err != nil {
		v.refuseAdmin(err)
		return
	}
	for a := access.CreateQueue; a < access.ActionEnd; a++ {
		data.Actions = append(data.Actions, a.String())
	}
	status := http.StatusOK
	if data.Bad != "" {
		status = http.StatusConflict
	}
	v.show(status, "access", v.t("menu.access"), data)
}

// changeAccess makes, switches or deletes users and keys, gives policies, or explains a right.
func (v *visit) changeAccess() {
	data, account := &accessPage{}, v.r.FormValue("account")
	what, do, _ := strings.Cut(v.r.FormValue("do"), " ")
	user, id := strings.TrimSpace(v.r.FormValue("user")), v.r.FormValue("id")
	var err error
	switch what {
	case "key":
		var key adminapi.Key
		change := &adminapi.KeyChange{Do: do, ID: id, Force: v.r.FormValue("confirm") == id && id != ""}
		if do == "create" {
			if change.Operator = user == "/operator"; !change.Operator {
				change.Account, change.User = account, user
			}
		}
		if key, err = admin[adminapi.Key](v, http.MethodPost, adminapi.KeysPath, change); err == nil && do == "create" {
			data.Made = &key
		}
	case "user":
		change := &adminapi.UserChange{Do: do, Account: account, User: user}
		if do == "grant" || do == "revoke" {
			change.Grant = adminapi.Grant{Policy: v.r.FormValue("policy"), Queue: strings.TrimSpace(v.r.FormValue("queue")), Topic: strings.TrimSpace(v.r.FormValue("topic"))}
		}
		_, err = admin[adminapi.User](v, http.MethodPost, adminapi.UsersPath, change)
	case "explain":
		data.Question = adminapi.Question{Account: account, User: user, Action: v.r.FormValue("action"), Resource: strings.TrimSpace(v.r.FormValue("resource"))}
		var answer adminapi.Answer
		if answer, err = admin[adminapi.Answer](v, http.MethodPost, adminapi.ExplainPath, &data.Question); err == nil {
			data.Answer = &answer
		}
	}
	if err != nil {
		data.Bad = err.Error()
	}
	if data.Bad != "" || data.Made != nil || data.Answer != nil {
		v.showAccess(data)
		return
	}
	v.leave(string(link("access", "account", account, "done", "access")))
}
