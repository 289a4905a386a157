package console

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
)

// usersPage lists the users and keys of an account, and the operators' keys.
type usersPage struct {
	All      []adminapi.User // all users, for the selection lists
	Users    []adminapi.User
	Keys     []adminapi.Key
	Paging   // of the longer list
	Policies []adminapi.Policy
}

// Lifetime returns the validity period with which a key was created, and which its replacement gets. It is empty for a key that
// never expires.
func (*usersPage) Lifetime(k adminapi.Key) string {
	if k.Expires.IsZero() {
		return ""
	}
	return formatShortDuration(max(60, int64(k.Expires.Sub(k.Created).Round(time.Minute).Seconds())))
}

func (v *pageRequest) usersOf(account string) ([]adminapi.User, error) {
	all, err := adminapi.ListUsers.Call(v.r.Context(), v.admin(), queryOf("account", account))
	return all.Users, err
}

func (v *pageRequest) users(a *accessHead) error {
	users, noUsers := v.usersOf(a.Number)
	policies, noPolicies := v.policiesOf(a)
	keys, err := adminapi.ListKeys.Call(v.r.Context(), v.admin(), nil)
	if err = cmp.Or(noUsers, noPolicies, err); err != nil {
		return err
	}
	data := &usersPage{All: users, Policies: policies}
	var ofKeys Paging
	data.Keys, ofKeys = paged(v, slices.DeleteFunc(keys.Keys, func(k adminapi.Key) bool { return !k.Operator && k.Account != a.Number }))
	data.Users, data.Paging = paged(v, users)
	if ofKeys.Of > data.Of {
		data.Paging = ofKeys
	}
	v.Commands = []string{"cmq user list" + a.flag(), "cmq key list"}
	return v.renderPage("access", v.t("menu.access"), data)
}

func (v *pageRequest) changeUsers(a *accessHead) error {
	what, do, _ := strings.Cut(v.formValue("do"), " ")
	switch {
	case what == "colleague":
		return v.createUserWithKey(a)
	case what == "key" && do == "create":
		return v.createKey(a, v.formValue("user"))
	case what == "key":
		return v.changeKey(a, do)
	}
	change := &adminapi.UserChange{Do: do, Account: a.Number, User: v.formValue("user"), Guest: v.formValue("guest"), Grant: v.grant()}
	if do == "delete" || do == "disable" || do == "revoke" {
		c, err := v.userConfirmation(a, change)
		if err != nil || !v.confirmed(c) {
			return err
		}
	}
	return changeAccess(v, a, adminapi.ChangeUser, change, "access")
}

// userConfirmation returns the confirmation for deleting or disabling a user, or for revoking a grant.
func (v *pageRequest) userConfirmation(a *accessHead, change *adminapi.UserChange) (*confirmation, error) {
	users, err := v.usersOf(a.Number)
	i := slices.IndexFunc(users, func(u adminapi.User) bool {
		return strings.EqualFold(u.Name, change.User) || u.Number == change.User
	})
	if i < 0 {
		return nil, cmp.Or(err, v.errNotFound(change.User))
	}
	u, g := users[i], change.Grant
	c := v.deletion(u.Name, v.t("user.deleteAbout"), "cmq user "+change.Do+" "+shellQuote(u.Name))
	c.actsOn(u.Number)
	switch change.Do {
	case "disable":
		c.Title = v.t("title.disableUser", u.Name)
		c.Button = v.t("access.disable")
		c.Says = []string{v.t("user.disableAbout")}
	case "revoke":
		c.Title = v.t("title.revoke", u.Name)
		c.Button = v.t("access.revoke")
		c.Says = []string{v.t("user.revokeAbout", g.Describe())}
		c.Command += " " + shellQuote(g.Policy) + formatFlags("queue", g.Queue, "topic", g.Topic)
	}
	c.Command += a.flag()
	if u.Keys > 0 {
		c.destroys(loss{"keys", v.t("user.keys", u.Keys)})
	}
	rules, err := adminapi.ListTrustRules.Call(v.r.Context(), v.admin(), nil)
	if err != nil {
		return nil, err
	}
	for _, r := range rules.Rules {
		if r.UserNumber == u.Number {
			trusted := cmp.Or(r.Issuer, r.FromUser, r.FromAccount)
			c.destroys(loss{"trust:" + r.ID, v.t("userRule."+change.Do, r.ID, trusted)})
		}
	}
	if u.Number == v.User {
		c.Says = append(c.Says, v.t("user.own"))
	}
	return c, nil
}

// reviewKey says whose key is disabled or deleted. It returns why that is impossible, or "". Both fail for the last
// usable key of a root user.
func (v *pageRequest) reviewKey(c *confirmation, id string) string {
	visible, err := adminapi.ListKeys.Call(v.r.Context(), v.admin(), nil)
	if err != nil {
		return ""
	}
	i := slices.IndexFunc(visible.Keys, func(k adminapi.Key) bool { return k.ID == id })
	if i < 0 {
		return v.errorText(v.errNotFound(id))
	}
	isOtherOperatorKey := func(k adminapi.Key) bool {
		isCurrent := k.Expires.IsZero() || k.Expires.After(v.config.Clock.Now())
		return k.Operator && k.Enabled && isCurrent && k.ID != id
	}
	key := visible.Keys[i]
	c.subjectless = key.Operator
	switch {
	case !key.Operator:
		c.Says = append(c.Says, v.t("key.ofUser", cmp.Or(key.User, "root")))
	case slices.ContainsFunc(visible.Keys, isOtherOperatorKey):
		c.Says = append(c.Says, v.t("key.ofOperator"))
	default:
		c.Says = append(c.Says, v.t("key.ofOperator"), v.t("key.lastOperator"))
	}
	return v.refusalText(errorOf(v.config.CheckChange(&meta.DeleteKey{ID: id})))
}

func (v *pageRequest) grant() adminapi.Grant {
	return adminapi.Grant{Policy: v.formValue("policy"), Queue: v.formValue("queue"), Topic: v.formValue("topic")}
}

// createUserWithKey creates a user with one policy and a key. If a later step fails, it deletes the user, so that the form can be
// submitted again.
func (v *pageRequest) createUserWithKey(a *accessHead) error {
	name, g := v.formValue("user"), v.grant()
	user, err := adminapi.ChangeUser.Call(v.r.Context(), v.admin(), &adminapi.UserChange{Do: "create", Account: a.Number, User: name})
	if err != nil {
		return err
	}
	_, err = adminapi.ChangeUser.Call(v.r.Context(), v.admin(), &adminapi.UserChange{Do: "grant", Account: a.Number, User: user.Number, Grant: g})
	if err == nil {
		err = v.createKey(a, name, "cmq user create "+shellQuote(name)+a.flag(), "cmq user grant "+shellQuote(name)+" "+shellQuote(g.Policy)+formatFlags("queue", g.Queue, "topic", g.Topic)+a.flag())
	}
	if err != nil {
		_, undoErr := adminapi.ChangeUser.Call(v.r.Context(), v.admin(), &adminapi.UserChange{Do: "delete", Account: a.Number, User: user.Number})
		return errors.Join(err, undoErr)
	}
	return nil
}

// ManagesRootKeys reports whether the user may create and change the keys of an account's root user.
func (v *pageRequest) ManagesRootKeys(account string) bool {
	return v.operator != nil || account != api.FirstAccount
}

// createKey creates an access key for a user. An empty name means the root user. The name "/operator", which no user can have,
// creates an operator's key.
func (v *pageRequest) createKey(a *accessHead, user string, before ...string) error {
	change, command := &adminapi.KeyChange{Do: "create", Account: a.Number, User: user}, "cmq key create"+a.flag()
	if user == "/operator" {
		change, command = &adminapi.KeyChange{Do: "create", Operator: true}, "cmq key create --operator"
	} else if user != "" {
		command += " " + shellQuote(user)
	}
	if text := v.formValue("expires"); text != "" {
		lasts, ok := parseLifetime(text)
		if !ok {
			return v.localizedError("bad.span")
		}
		change.Expires, command = v.config.Clock.Now().Add(lasts), command+formatFlags("expires", text)
	}
	key, err := adminapi.ChangeKey.Call(v.r.Context(), v.admin(), change)
	if err != nil {
		return err
	}
	return v.showKey(&key, append(before, command)...)
}

// showKey shows a new key. It is the only page that contains a secret.
func (v *pageRequest) showKey(key *adminapi.Key, commands ...string) error {
	v.Commands = commands
	return v.renderPage("key", v.t("access.newKey"), key)
}

func (v *pageRequest) changeKey(a *accessHead, do string) error {
	id := v.formValue("id")
	c := v.deletion(id, v.t("key.refusedAbout"), "cmq key "+shellQuote(do)+" "+shellQuote(id))
	if do == "disable" {
		c.Title = v.t("title.disableKey", id)
		c.Button = v.t("access.disable")
	} else {
		c.Type = id
	}
	if v.isSessionKey(id) {
		c.Says = append(c.Says, v.t("key.own"))
	}
	c.Check = func() string { return v.reviewKey(c, id) }
	if do != "enable" && !v.confirmed(c) {
		return nil
	}
	return changeAccess(v, a, adminapi.ChangeKey, &adminapi.KeyChange{Do: do, ID: id, Force: do == "delete"}, "access")
}
