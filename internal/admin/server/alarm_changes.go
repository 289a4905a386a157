package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

func (h *monitoringHandlers) changeAlarms(ctx context.Context, c *adminapi.AlarmChange) (shown adminapi.Alarms, err error) {
	o, err := alarmOwnerOf(ctx, h.Meta.Table(), c.Owner)
	if err != nil {
		return shown, err
	}
	if c.Do == adminapi.TestChannel {
		return h.alarmsToAdmin(o, 0, defaultAlarmPageSize, nil), h.testChannel(ctx, o, c.Name)
	}
	command, err := h.alarmCommand(o, c)
	if err != nil {
		return shown, err
	}
	err = h.Meta.Change(ctx, command)
	if errors.Is(err, api.ErrParameters) {
		err = adminapi.Errorf(adminapi.CodeConflict, "another request changed the alarm settings at the same time; check them, and retry if your change is still needed")
	}
	shown = h.alarmsToAdmin(alarmOwner{h.Meta.Table(), o.number}, 0, defaultAlarmPageSize, nil)
	shown.Warnings = alarmWarnings(o, command)
	return shown, err
}

// alarmWarnings returns the reasons why a valid change currently has no effect.
func alarmWarnings(o alarmOwner, command meta.AlarmCommand) (list []string) {
	table := o.table
	switch c := command.(type) {
	case *meta.PutAlarmRule:
		if c.Rule.Disabled {
			return nil
		}
		if !monitor.AnySubject(table, func(s *api.Subject) bool { return alarm.Covers(&c.Rule, s) }) {
			list = append(list, "the rule matches nothing that exists now; check its account and name patterns")
		}
		if len(o.channels()) > 0 && len(monitor.ChannelsOf(table, &c.Rule)) == 0 {
			list = append(list, fmt.Sprintf("no channel receives the rule's %s alarms; see: cmq alarm channel list", c.Rule.Severity))
		}
	case *meta.PutSilence:
		r := alarm.Find(o.rules(), c.Silence.Rule)
		if !monitor.AnySubject(table, func(s *api.Subject) bool {
			return alarm.Selects(c.Silence.Account, c.Silence.Match, s) && (r == nil || alarm.Covers(r, s))
		}) {
			list = append(list, "the silence matches nothing that exists now; check its rule, account and name patterns")
		}
		if missesOperatorsAlarms(o, &c.Silence) {
			list = append(list, "the silence does not apply to the operators' rules; ask an operator to silence those")
		}
	}
	return list
}

// missesOperatorsAlarms reports whether an account's silence seems to select alarms that the operators' rules raise.
func missesOperatorsAlarms(o alarmOwner, s *api.Silence) bool {
	if o.number == "" {
		return false
	}
	if !slices.Contains(o.table.AlarmOwners(), o.number) { // all of the account's alarms are of that kind
		return true
	}
	rule := api.PlainName(s.Rule)
	return slices.ContainsFunc(monitor.ActiveOf(o.table, o.number), func(a *api.Alarm) bool {
		named := rule == "" || rule == a.Rule
		return api.OwnerOfName(a.Rule) == "" && named && alarm.Selects(s.Account, s.Match, &a.Subject)
	})
}

// alarmCommand validates a change and converts it to a metadata command. Validating here lets the errors give advice.
func (h *monitoringHandlers) alarmCommand(o alarmOwner, c *adminapi.AlarmChange) (meta.AlarmCommand, error) {
	switch c.Do {
	case adminapi.PutRule:
		return putRule(o, c.Rule)
	case adminapi.DeleteRule:
		if alarm.IsBuiltIn(c.Name) && alarm.Find(o.table.AlarmRulesOf(o.number), o.stored(c.Name)) == nil {
			return nil, adminapi.Errorf(adminapi.CodeConflict, "rule %s is built in and cannot be deleted; to disable it: cmq alarm rule set %[1]s --disabled",
				c.Name)
		}
		return &meta.DeleteAlarmRule{Name: o.stored(c.Name)}, o.requireRule(c.Name)
	case adminapi.PutChannel:
		return h.putChannel(o, &c.Channel)
	case adminapi.DeleteChannel:
		if err := o.requireChannel(c.Name); err != nil {
			return nil, err
		}
		if r := o.table.RuleWithChannel(o.stored(c.Name)); r != nil {
			return nil, adminapi.Errorf(adminapi.CodeConflict, "rule %s sends to channel %s, so the channel cannot be deleted; "+
				"change the rule first", api.PlainName(r.Name), c.Name)
		}
		return &meta.DeleteAlarmChannel{Name: o.stored(c.Name)}, nil
	case adminapi.Silence:
		return h.putSilence(o, c.Silence)
	case adminapi.Unsilence:
		if !slices.ContainsFunc(o.table.SilencesOf(o.number, h.Clock.Now()), func(s *api.Silence) bool { return s.ID == c.ID }) {
			return nil, adminapi.Errorf(adminapi.CodeNotFound, "silence %d does not exist or has ended; see: cmq alarm silences", c.ID)
		}
		return &meta.DeleteSilence{ID: c.ID}, nil
	case adminapi.Acknowledge:
		switch a := o.table.Alarm(c.ID); {
		case a == nil || !monitor.VisibleTo(o.table, o.number)(a):
			return nil, adminapi.Errorf(adminapi.CodeNotFound, "alarm %d is not active; see: cmq alarm list", c.ID)
		case api.OwnerOfName(a.Rule) != o.number && monitor.AcknowledgedByOperator(a):
			return nil, adminapi.Errorf(adminapi.CodeConflict, "an operator has already acknowledged alarm %d", c.ID)
		}
		return &meta.AcknowledgeAlarm{ID: c.ID, Comment: c.Comment}, badRequest(alarm.CheckText("comment", c.Comment))
	}
	return nil, errUnknownAction(c.Do, "alarms", "put-rule, delete-rule, put-channel, delete-channel, test-channel, silence, "+
		"unsilence and acknowledge")
}

func putRule(o alarmOwner, r api.AlarmRule) (meta.AlarmCommand, error) {
	r.Severity = cmp.Or(r.Severity, api.Warning)
	if o.number != "" && (slices.Contains(r.Scopes, api.ScopeNode) || slices.Contains(r.Scopes, api.ScopeCluster)) {
		return nil, errOnlyOperators("watch nodes or the cluster; the rule of an account has the scopes queue, subscription and account")
	}
	if err := cmp.Or(badRequest(alarm.CheckRule(&r)), o.watchedAccount(&r.Account)); err != nil {
		return nil, err
	}
	if !r.Metric.AvailableAt(o.table.Level()) {
		return nil, requireLevel(o.table, r.Metric.Since(), "a rule for the metric "+r.Metric.String()+" needs feature level %d")
	}
	for i, name := range r.Channels {
		if err := o.requireChannel(name); err != nil {
			return nil, err
		}
		r.Channels[i] = o.stored(name)
		if o.table.AlarmChannel(r.Channels[i]).Kind == api.ChannelHeartbeat {
			return nil, badRequest(api.Errorf("channel %s is a heartbeat channel, which receives no alarms", name))
		}
	}
	r.Name = o.stored(r.Name)
	if stored, limit := o.table.AlarmRulesOf(o.number), api.AlarmLimitsOf(o.number).Rules; alarm.Find(stored, r.Name) == nil && len(stored) >= limit {
		return nil, o.errTooMany(limit, "rules")
	}
	return &meta.PutAlarmRule{Rule: r}, nil
}

func (h *monitoringHandlers) putSilence(o alarmOwner, s api.Silence) (meta.AlarmCommand, error) {
	err := cmp.Or(badRequest(alarm.CheckSilence(&s, h.Clock.Now())), o.watchedAccount(&s.Account))
	if s.Rule != "" {
		err = cmp.Or(err, o.requireRule(s.Rule))
	}
	if limit := api.AlarmLimitsOf(o.number).Silences; len(o.table.SilencesOf(o.number, h.Clock.Now())) >= limit {
		err = cmp.Or(err, o.errTooMany(limit, "silences"))
	}
	s.Rule, s.By, s.AccountName = o.stored(s.Rule), "", ""
	return &meta.PutSilence{Silence: s}, err
}
