package server

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/delivery/alarmpush"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

// Monitoring has what the handlers for alarms and history need.
type Monitoring struct {
	Monitor *monitor.Monitor
	Sender  *alarmpush.Sender

	// EncryptChannel returns the address and signing secret of a channel in the form in which the metadata stores them.
	EncryptChannel func(name, secret string) string
	// Destination decrypts the address and signing secret of a channel.
	Destination func(*api.AlarmChannel) (*notify.Destination, error)
}

type monitoringHandlers struct {
	*Node
	Monitoring
}

// defaultAlarmPageSize is the number of alarms or events that are listed if the request gives no limit.
const defaultAlarmPageSize = 100

// readCount parses a non-negative integer parameter into to. A missing parameter leaves to unchanged.
func readCount(query url.Values, name string, to *int) (err error) {
	if text := query.Get(name); text != "" {
		*to, err = strconv.Atoi(text)
		if err != nil || *to < 0 {
			return badRequest(fmt.Errorf("%s must be a number, 0 or more, not %.64q", name, text))
		}
	}
	return nil
}

func (h *monitoringHandlers) listAlarms(ctx context.Context, query url.Values) (none adminapi.Alarms, _ error) {
	offset, limit := 0, defaultAlarmPageSize
	o, err := alarmOwnerOf(ctx, h.Meta.Table(), query.Get("owner"))
	if err := cmp.Or(err, readCount(query, "offset", &offset), readCount(query, "limit", &limit)); err != nil {
		return none, err
	}
	rule, account, severity := query.Get("rule"), query.Get("account"), api.Severity(query.Get("severity"))
	err = o.watchedAccount(&account)
	if rule != "" && o.number == "" { // an account also sees alarms of the cluster's rules, whose names it cannot list
		err = cmp.Or(err, o.requireRule(rule))
	}
	if severity != "" {
		err = cmp.Or(err, badRequest(alarm.CheckSeverity(severity)))
	}
	if err != nil {
		return none, err
	}
	return h.alarmsToAdmin(o, offset, limit, func(a *api.Alarm) bool {
		return rule != "" && api.PlainName(a.Rule) != rule || severity != "" && a.Severity != severity || !alarm.Selects(account, query.Get("match"), &a.Subject)
	}), nil
}

func (h *monitoringHandlers) alarmsToAdmin(o alarmOwner, offset, limit int, omit func(*api.Alarm) bool) adminapi.Alarms {
	active, stored, count := monitor.ActiveOf(o.table, o.number), o.table.AlarmRulesOf(o.number), map[string]int{}
	for _, a := range active {
		count[api.PlainName(a.Rule)]++
	}
	if omit != nil {
		active = slices.DeleteFunc(active, omit)
	}
	out := adminapi.Alarms{
		Total: len(active), LeftOut: h.Monitor.LeftOut(o.number),
		Channels: []api.AlarmChannel{}, Silences: []api.Silence{},
	}
	page := active[min(offset, len(active)):]
	out.Active = h.Monitor.Listed(o.table, o.number, page[:min(limit, len(page))])
	for _, r := range o.rules() {
		shown := adminapi.AlarmRule{AlarmRule: *r, AccountName: o.table.AccountName(r.Account)}
		shown.Name, shown.Channels = api.PlainName(r.Name), api.PlainNames(r.Channels)
		shown.BuiltIn, shown.Firing = alarm.IsBuiltIn(shown.Name), count[shown.Name]
		shown.Changed = shown.BuiltIn && slices.Contains(stored, r)
		out.Rules = append(out.Rules, shown)
	}
	for _, ch := range o.channels() {
		shown := *ch
		shown.Name = api.PlainName(ch.Name)
		out.Channels = append(out.Channels, shown)
	}
	for _, s := range o.table.SilencesOf(o.number, h.Clock.Now()) {
		shown := *s
		shown.Rule, shown.AccountName = api.PlainName(s.Rule), o.table.AccountName(s.Account)
		shown.By = monitor.ActorShownTo(o.number, s.By)
		out.Silences = append(out.Silences, shown)
	}
	return out
}

func (h *monitoringHandlers) listAlarmEvents(ctx context.Context, query url.Values) (none adminapi.AlarmEvents, _ error) {
	rule, before, limit := query.Get("rule"), 0, defaultAlarmPageSize
	o, err := alarmOwnerOf(ctx, h.Meta.Table(), query.Get("owner"))
	if err := cmp.Or(err, readCount(query, "before", &before), readCount(query, "limit", &limit)); err != nil {
		return none, err
	}
	out, visible := adminapi.AlarmEvents{Events: []api.AlarmEvent{}}, monitor.VisibleTo(o.table, o.number)
	for e := range o.table.AlarmEvents(0, uint64(cmp.Or(before, math.MaxInt)-1)) {
		if rule != "" && api.PlainName(e.Alarm.Rule) != rule || !visible(&e.Alarm) {
			continue
		}
		out.More = len(out.Events) == limit
		if out.More {
			break
		}
		shown := *e
		shown.Alarm = monitor.ShownTo(o.table, o.number, &e.Alarm)
		out.Events = append(out.Events, shown)
	}
	return out, nil
}
