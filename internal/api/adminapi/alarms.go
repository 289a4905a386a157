package adminapi

import "github.com/opencmq/cmq/internal/api"

// Alarms has the active alarms and the alarm configuration.
type Alarms struct {
	Total    int                `json:"total"`              // active alarms, listed or not
	LeftOut  int                `json:"leftOut,omitempty"`  // further alarms that would fire without the limit api.MaxAlarms
	Active   []api.Alarm        `json:"active"`             // critical ones first, then the newest
	Rules    []AlarmRule        `json:"rules"`              // by name
	Channels []api.AlarmChannel `json:"channels"`           // by name
	Silences []api.Silence      `json:"silences"`           // in force, oldest first
	Warnings []string           `json:"warnings,omitempty"` // why the change may not have the intended effect
}

// AlarmRule is a rule and its state.
type AlarmRule struct {
	api.AlarmRule
	AccountName string `json:"accountName,omitempty"`
	BuiltIn     bool   `json:"builtIn,omitempty"`
	Changed     bool   `json:"changed,omitempty"` // it is built in, and has been adjusted
	Firing      int    `json:"firing"`
}

// AlarmEvents is a page of the history of alarms.
type AlarmEvents struct {
	Events []api.AlarmEvent `json:"events"` // newest first
	More   bool             `json:"more"`   // there are older ones
}

// The values of AlarmChange.Do, each with the fields that it uses.
const (
	PutRule       = "put-rule"       // Rule; replaces a rule of the same name
	DeleteRule    = "delete-rule"    // Name; a built-in rule goes back to its defaults
	PutChannel    = "put-channel"    // Channel; replaces a channel of the same name
	DeleteChannel = "delete-channel" // Name
	TestChannel   = "test-channel"   // Name
	Silence       = "silence"        // Silence, without ID and By
	Unsilence     = "unsilence"      // ID
	Acknowledge   = "acknowledge"    // ID, Comment
)

// AlarmChange is a request to change a rule, a channel, a silence or an alarm.
type AlarmChange struct {
	Do      string        `json:"do"`
	Owner   string        `json:"owner,omitempty"` // the account whose settings to change; empty: the caller's account, or the cluster for an operator
	Name    string        `json:"name,omitempty"`
	ID      uint64        `json:"id,omitempty"`
	Comment string        `json:"comment,omitempty"`
	Rule    api.AlarmRule `json:"rule,omitzero"`
	Channel NewChannel    `json:"channel,omitzero"`
	Silence api.Silence   `json:"silence,omitzero"`
}

// NewChannel is a channel with its secrets, which are never shown again.
type NewChannel struct {
	Name         string          `json:"name"`
	Kind         api.ChannelKind `json:"kind"`
	Address      string          `json:"address"`          // a URL, or one mail address
	Secret       string          `json:"secret,omitempty"` // signs requests of the kinds webhook, dingtalk and lark
	CriticalOnly bool            `json:"criticalOnly,omitempty"`

	// These keep a setting of the channel that is replaced. The secret is kept only if the kind stays the same.
	KeepSecret       bool `json:"keepSecret,omitempty"`
	KeepCriticalOnly bool `json:"keepCriticalOnly,omitempty"`
}

// Firing counts the active alarms of one rule. It names no queue, because reading State needs no authentication.
type Firing struct {
	Rule     string       `json:"rule"`
	Severity api.Severity `json:"severity"`
	Alarms   int          `json:"alarms"`
}
