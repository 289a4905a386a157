package console

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend"
)

func (v *pageRequest) accountAlarms() (list []api.Alarm, err error) {
	err = v.authorizedCall(frontend.ListAlarm, "", func(ctx context.Context, all frontend.Target) error {
		list, err = v.config.Backend.Alarms(ctx, all)
		return err
	})
	return list, err
}

// activeAlarms returns the cluster's alarms and the alarm configuration to an operator, and those of the account to its
// administrator. Other users get only the alarms of their account.
func (v *pageRequest) activeAlarms(offset, limit int) (adminapi.Alarms, error) {
	if v.Manages {
		return adminapi.ListAlarms.Call(v.r.Context(), v.admin(), queryOf("offset", offset, "limit", limit))
	}
	list, err := v.accountAlarms()
	return adminapi.Alarms{Total: len(list), Active: firstOf(list[min(offset, len(list)):], limit)}, err
}

// alarmsPage holds the firing alarms and the alarm configuration.
type alarmsPage struct {
	adminapi.Alarms
	Paging
	Kinds []api.ChannelKind

	OfOperators map[uint64]bool // the IDs of the alarms of the operators' rules, if the user is no operator
}

// HasRule reports whether the user has a rule with this name.
func (p *alarmsPage) HasRule(name string) bool {
	return slices.ContainsFunc(p.Rules, func(r adminapi.AlarmRule) bool { return r.Name == name })
}

// alarmsOfOperators returns the IDs of the account's alarms that only an operator can silence.
func (v *pageRequest) alarmsOfOperators() map[uint64]bool {
	ids := map[uint64]bool{}
	if v.operator != nil {
		return ids
	}
	for _, a := range v.config.Monitor.ActiveAlarms() {
		if a.Account == v.Account && api.OwnerOfName(a.Rule) == "" {
			ids[a.ID] = true
		}
	}
	return ids
}

// Advice returns the advice text of a rule.
func (p *alarmsPage) Advice(rule string) string {
	if i := slices.IndexFunc(p.Rules, func(r adminapi.AlarmRule) bool { return r.Name == rule }); i >= 0 {
		return p.Rules[i].Advice
	}
	return ""
}

// PathOf returns the path of the page that shows the cause of an alarm, or "" if the user's keys give no access to that page.
func (v *pageRequest) PathOf(a api.Alarm) string {
	switch {
	case a.Metric == api.MetricKeyExpiresIn:
		return "access?account=" + a.Account
	case a.Scope == api.ScopeNode:
		return "cluster/node/" + a.Name
	case a.Scope == api.ScopeCluster:
		return "cluster"
	case a.Account != v.Account:
		return ""
	case a.Scope == api.ScopeSubscription && a.Metric == api.MetricFailed:
		return pagePath(a.Name) + "/failed-messages"
	case a.Scope == api.ScopeSubscription:
		return pagePath(a.Name)
	case a.Scope == api.ScopeAccount:
		return "queues"
	}
	return "queue/" + a.Name + map[api.Metric]string{api.MetricDead: "/dead-letters", api.MetricDeadHere: "/dead-letters", api.MetricUndecided: "/transactions"}[a.Metric]
}

func (v *pageRequest) alarms() error { return alarmSetup("alarms", "cmq alarm list")(v) }

// alarmSetup returns the handler of a page that shows one part of an alarmsPage.
func alarmSetup(name, command string) handler {
	return func(v *pageRequest) error {
		page := v.requestedPage()
		all, err := v.activeAlarms((page-1)*pageSize, pageSize)
		if err != nil {
			return err
		}
		v.Commands = []string{command}
		kinds := slices.DeleteFunc(slices.Clone(api.ChannelKinds), func(k api.ChannelKind) bool { return k == api.ChannelHeartbeat && v.operator == nil })
		data := &alarmsPage{all, newPaging(page, len(all.Active), all.Total), kinds, v.alarmsOfOperators()}
		return v.renderPage(name, v.t("menu.alarms"), data)
	}
}

func (v *pageRequest) alarmHistory() error {
	query := queryOf("rule", v.formValue("rule"), "before", v.formValue("before"), "limit", pageSize)
	events, err := adminapi.ListAlarmEvents.Call(v.r.Context(), v.admin(), query)
	if err != nil {
		return err
	}
	v.Commands = []string{"cmq alarm history" + formatFlags("rule", v.formValue("rule"))}
	return v.renderPage("alarm-history", v.t("menu.alarms"), events)
}

// changeAlarms applies a change, using the ID from the form if there is one, and redirects to the page next.
func (v *pageRequest) changeAlarms(change *adminapi.AlarmChange, done, next string) error {
	change.ID, _ = strconv.ParseUint(v.formValue("id"), 10, 64) // the admin handler rejects 0 if the change needs an ID
	result, err := adminapi.ChangeAlarms.Call(v.r.Context(), v.admin(), change)
	if err != nil {
		return err
	}
	v.warn(result.Warnings...)
	return v.redirectDone(done, next)
}

func (v *pageRequest) acknowledge() error {
	if !v.Manages {
		v.askToSignIn(v.t("signin.needsAdministrator"))
		return nil
	}
	return v.changeAlarms(&adminapi.AlarmChange{Do: adminapi.Acknowledge, Comment: v.formValue("comment")}, "acknowledged", "alarms")
}

func (v *pageRequest) changeSilence() error {
	if v.formValue("id") != "" {
		return v.changeAlarms(&adminapi.AlarmChange{Do: adminapi.Unsilence}, "access", "alarms/silences")
	}
	lasts, ok := parseLifetime(v.formValue("for"))
	if !ok {
		return v.localizedError("bad.span")
	}
	until := v.config.Clock.Now().Add(lasts)
	silence := api.Silence{Rule: v.formValue("rule"), Account: v.formValue("account"), Match: v.formValue("match"), Comment: v.formValue("comment"), Until: until}
	return v.changeAlarms(&adminapi.AlarmChange{Do: adminapi.Silence, Silence: silence}, "access", "alarms/silences")
}

// channelInUse names a rule that sends to the channel, or returns "".
func (v *pageRequest) channelInUse(name string) string {
	all, err := v.activeAlarms(0, 1)
	if err != nil { // the deletion checks this too
		return ""
	}
	for _, rule := range all.Rules {
		if slices.Contains(rule.Channels, name) {
			return v.t("channel.inUse", rule.Name)
		}
	}
	return ""
}

func (v *pageRequest) changeChannel() error {
	change, done := &adminapi.AlarmChange{Name: v.formValue("channel")}, "access"
	switch v.formValue("do") {
	case "test":
		change.Do, done = adminapi.TestChannel, "tested"
	case "delete":
		change.Do = adminapi.DeleteChannel
		c := v.deletion(change.Name, v.t("channel.deleteAbout"), "cmq alarm channel delete "+shellQuote(change.Name))
		c.Check = func() string { return v.channelInUse(change.Name) }
		if !v.confirmed(c) {
			return nil
		}
	default:
		return v.putChannel()
	}
	return v.changeAlarms(change, done, "alarms/channels")
}

// putChannel adds a channel, or replaces one after a review. A replacement keeps nothing, so that a secret never
// reaches an address for which it was not entered.
func (v *pageRequest) putChannel() error {
	channel := adminapi.NewChannel{
		Name: v.formValue("name"), Kind: api.ChannelKind(v.formValue("kind")),
		CriticalOnly: v.formValue("critical") != "",
		// A confirmation carries these only sealed.
		Address: normalizeText(v.typed.Get("address")), Secret: normalizeText(v.typed.Get("secret")),
	}
	all, err := v.activeAlarms(0, 1)
	if err != nil {
		return err
	}
	for _, old := range all.Channels {
		if old.Name != channel.Name {
			continue
		}
		v.r.PostForm.Del("address")
		v.r.PostForm.Del("secret")
		if !v.confirmed(v.channelReplacement(&channel, old.Target, all.Rules)) {
			return nil
		}
	}
	return v.changeAlarms(&adminapi.AlarmChange{Do: adminapi.PutChannel, Channel: channel}, "access", "alarms/channels")
}

func (v *pageRequest) channelReplacement(
	channel *adminapi.NewChannel, oldTarget string, rules []adminapi.AlarmRule,
) *confirmation {
	c := &confirmation{
		Title: v.t("title.replaceChannel", channel.Name), Button: v.t("channel.replace"),
		Says: []string{v.t("channel.replaceAbout", oldTarget)},
		Command: "cmq alarm channel set " + shellQuote(channel.Name) + " " + shellQuote(string(channel.Kind)) +
			" ADDRESS --critical-only=" + strconv.FormatBool(channel.CriticalOnly),
	}
	if channel.Secret == "" {
		c.Says = append(c.Says, v.t("channel.unsigned"))
		c.Command += " --signing-secret=''"
	} else {
		c.Command += " --signing-secret=SECRET"
	}
	var users []string
	for _, rule := range rules {
		if slices.Contains(rule.Channels, channel.Name) {
			users = append(users, rule.Name)
		}
	}
	if len(users) > 0 {
		c.Says = append(c.Says, v.t("channel.rules", strings.Join(users, ", ")))
	}
	return c
}
