package api

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Limits on the alarm data that the cluster stores.
const (
	MaxAlarmRules    = 200
	MaxAlarmChannels = 32
	MaxSilences      = 200
	MaxAlarms        = 20_000 // firing at once; alarms of accounts, nodes and the cluster may exceed it
	MaxAlarmEvents   = 20_000 // the newest are kept
)

// Limits on the alarm data that accounts own. It does not count toward the limits above, so accounts cannot displace the operators' data.
const (
	MaxAccountAlarmRules    = 50 // this and the next three limits apply to each account
	MaxAccountAlarmChannels = 5
	MaxAccountSilences      = 20
	MaxAccountAlarms        = 200 // firing at once

	MaxAlarmsOfAllAccounts = 10_000
)

// AlarmLimits are the numbers of rules, channels and silences that an owner may have.
type AlarmLimits struct{ Rules, Channels, Silences int }

// AlarmLimitsOf returns the limits of an account, or of the cluster if owner is empty.
func AlarmLimitsOf(owner string) AlarmLimits {
	if owner == "" {
		return AlarmLimits{MaxAlarmRules, MaxAlarmChannels, MaxSilences}
	}
	return AlarmLimits{MaxAccountAlarmRules, MaxAccountAlarmChannels, MaxAccountSilences}
}

// OwnedName returns the name under which a rule or a channel of an account is stored: "ACCOUNT/NAME". The cluster's own rules and
// channels have an empty owner and a plain name, which cannot contain a slash. An alarm or a silence belongs to the owner of its rule;
// a silence for all rules of an account has the rule "ACCOUNT/".
func OwnedName(owner, name string) string {
	if owner == "" {
		return name
	}
	return owner + "/" + name
}

// OwnerOfName returns the owner in a result of OwnedName.
func OwnerOfName(stored string) string { return stored[:max(strings.IndexByte(stored, '/'), 0)] }

// PlainName returns a result of OwnedName without the owner.
func PlainName(stored string) string { return stored[strings.IndexByte(stored, '/')+1:] }

// PlainNames applies PlainName to each name.
func PlainNames(stored []string) (names []string) {
	for _, name := range stored {
		names = append(names, PlainName(name))
	}
	return names
}

// Severity is how urgent an alarm is.
type Severity string

// The severities.
const (
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// AlarmRule raises an alarm for each subject whose metric stays beyond a threshold.
type AlarmRule struct {
	Name    string  `json:"name"`
	Scopes  []Scope `json:"scopes"`
	Account string  `json:"account,omitempty"` // only subjects of the account with this number
	Match   string  `json:"match,omitempty"`   // only subjects whose name matches; * matches any text, commas separate patterns
	Except  string  `json:"except,omitempty"`  // excludes subjects whose name matches

	Metric     Metric  `json:"metric"`
	Below      bool    `json:"below,omitempty"` // it fires below the threshold instead of above
	Threshold  float64 `json:"threshold"`       // in the metric's unit
	ForSeconds int64   `json:"forSeconds"`      // how long the value must stay beyond the threshold
	// The alarm clears when the value has been at Clear, or better, for ClearForSeconds. If Clear is nil, Threshold is used.
	Clear           *float64 `json:"clear,omitempty"`
	ClearForSeconds int64    `json:"clearForSeconds"`

	Severity Severity `json:"severity"`
	Channels []string `json:"channels,omitempty"` // empty: all channels
	Advice   string   `json:"advice,omitempty"`   // what to do; sent with the alarm
	Disabled bool     `json:"disabled,omitempty"`
}

// Condition returns a short form of the rule, such as "oldest > 1h for 5m".
func (r *AlarmRule) Condition() string {
	sign := ">"
	if r.Below {
		sign = "<"
	}
	text := fmt.Sprintf("%s %s %s", r.Metric, sign, r.Metric.Info().Unit.Format(r.Threshold))
	if r.ForSeconds > 0 {
		text += " for " + UnitSeconds.Format(float64(r.ForSeconds))
	}
	return text
}

// Alarm is a rule that fires for one subject.
type Alarm struct {
	ID   uint64 `json:"id"` // number of the event that raised it; shown as 0 to accounts
	Rule string `json:"rule"`
	Subject
	Severity Severity  `json:"severity"`
	Metric   Metric    `json:"metric"`
	Value    float64   `json:"value"` // when it fired
	Since    time.Time `json:"since"`
	// Threshold and Below are copied from the rule when the alarm fires.
	Threshold float64 `json:"threshold"`
	Below     bool    `json:"below,omitempty"`
	// Channels are the channels that the rule named when the alarm was sent, so that the same channels are notified when it clears.
	// Empty means all channels.
	Channels []string `json:"channels,omitempty"`
	// Silenced is set if the alarm fired during a silence, so no channel has been notified. They are notified if it outlasts the
	// silence.
	Silenced bool `json:"silenced,omitempty"`

	Acknowledged   time.Time `json:"acknowledged,omitzero"`
	AcknowledgedBy string    `json:"acknowledgedBy,omitempty"` // an operator key's id, an address, or ACCOUNT/USER by name
	Comment        string    `json:"comment,omitempty"`        // of the acknowledgement

	AccountName string `json:"accountName,omitempty"` // of Subject.Account, even if it was deleted; not stored, but set in a copy
	Destination string `json:"destination,omitempty"` // see Subscription.Destination; set like AccountName

	// CurrentValue is the metric's value in the newest sample. It is set only in lists of active alarms, and only if the value is known.
	CurrentValue *float64 `json:"currentValue,omitempty"`
	// SilencedUntil is the end of the last silence that covers the alarm now, whether that began before or after the
	// alarm fired. It is set only in lists of active alarms.
	SilencedUntil time.Time `json:"silencedUntil,omitzero"`
}

// SubjectName describes the subject, with the name of its account if that is known.
func (a *Alarm) SubjectName() string {
	named := a.Subject
	if a.AccountName != "" && (a.Account != FirstAccount || a.Scope == ScopeAccount) {
		named.Account = a.AccountName
	}
	return WithDestination(named.String(), a.Destination)
}

// Summary says in one line what is wrong.
func (a *Alarm) Summary() string {
	info, side := a.Metric.Info(), "above"
	if a.Below {
		side = "below"
	}
	return fmt.Sprintf("%s: %s: %s, %s %s", a.SubjectName(), info.Help, info.Unit.Format(a.Value), side, info.Unit.Format(a.Threshold))
}

// AlarmChange is the kind of an AlarmEvent.
type AlarmChange string

// The changes.
const (
	AlarmFired        AlarmChange = "fired"
	AlarmUnsilenced   AlarmChange = "unsilenced" // it has outlasted its silence
	AlarmAcknowledged AlarmChange = "acknowledged"
	AlarmCleared      AlarmChange = "cleared"
)

// ClearReason is why an alarm has cleared.
type ClearReason string

// The reasons.
const (
	ClearRecovered      ClearReason = "recovered"
	ClearExpired        ClearReason = "time ran out" // messages or a key have expired, unless they were removed after the last sample
	ClearSubjectDeleted ClearReason = "subject deleted"
	ClearRuleDeleted    ClearReason = "rule deleted"
	ClearRuleDisabled   ClearReason = "rule disabled"
	ClearRuleChanged    ClearReason = "rule changed"
)

// AlarmClearing names an alarm to clear, and the reason.
type AlarmClearing struct {
	ID     uint64
	Reason ClearReason
}

// AlarmEvent is an entry in the history of alarms.
type AlarmEvent struct {
	Number uint64      `json:"number"` // counts from 1
	Time   time.Time   `json:"time"`
	Change AlarmChange `json:"change"`
	Reason ClearReason `json:"reason,omitempty"`
	Alarm  Alarm       `json:"alarm"` // after the change
}

// Silence keeps new alarms from being sent for a while. Empty fields match everything.
type Silence struct {
	ID      uint64    `json:"id"`
	Rule    string    `json:"rule,omitempty"`
	Account string    `json:"account,omitempty"`
	Match   string    `json:"match,omitempty"` // as in AlarmRule
	Until   time.Time `json:"until"`
	By      string    `json:"by,omitempty"` // as Alarm.AcknowledgedBy
	Comment string    `json:"comment,omitempty"`

	AccountName string `json:"accountName,omitempty"` // of Account; not stored, but set in a copy
}

// ChannelKind is the format in which a channel receives alarms.
type ChannelKind string

// The kinds of channels.
const (
	ChannelWebhook   ChannelKind = "webhook"
	ChannelMail      ChannelKind = "mail"
	ChannelSlack     ChannelKind = "slack"
	ChannelWeCom     ChannelKind = "wecom"
	ChannelDingTalk  ChannelKind = "dingtalk"
	ChannelLark      ChannelKind = "lark"
	ChannelHeartbeat ChannelKind = "heartbeat" // receives no alarms, but a request every minute while alarming works
)

// ChannelKinds lists them all.
var ChannelKinds = []ChannelKind{ChannelWebhook, ChannelMail, ChannelSlack, ChannelWeCom, ChannelDingTalk, ChannelLark, ChannelHeartbeat}

// AlarmChannel is a destination for alarm notifications.
type AlarmChannel struct {
	Name         string      `json:"name"`
	Kind         ChannelKind `json:"kind"`
	Target       string      `json:"target"` // the mail address, or the URL's host: the rest of a URL is often a token
	CriticalOnly bool        `json:"criticalOnly,omitempty"`
	LastSent     time.Time   `json:"lastSent,omitzero"`
	Failure      string      `json:"failure,omitempty"` // why it cannot be reached; empty if the last attempt succeeded

	Secret string `json:"-"` // the address, a newline and the signing secret; may be encrypted
	// Sent and Claimed are event numbers. The events up to Sent have been handled. The events after Sent, up to Claimed, are in the
	// notification that is being sent.
	Sent, Claimed uint64 `json:"-"`
	Missed        uint64 `json:"-"` // events that the channel rejected; the next notification reports their number
}

// Accepts reports whether the channel receives alarms of this severity from a rule that lists the channels in named.
func (ch *AlarmChannel) Accepts(severity Severity, named []string) bool {
	return ch.Kind != ChannelHeartbeat && (!ch.CriticalOnly || severity == Critical) && (len(named) == 0 || slices.Contains(named, ch.Name))
}
