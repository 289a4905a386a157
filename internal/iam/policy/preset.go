package policy

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
)

// Preset is a built-in policy that every account has. It is defined in code and not stored, so that a later release can fix it.
type Preset struct {
	Name string
	Help string // what it allows

	classes []Class  // the classes of actions that it allows
	also    []string // single actions that it allows in addition
	onTopic []Class  // additional classes when it is granted for named topics
	fixed   []string // the action and resource patterns of a preset with a published name; such a preset cannot be scoped
}

// AccountAdmin is the preset that makes a user an administrator of its account. No statement of a policy gives that permission, and the
// root user does not have it, so a key gets it only by an explicit grant.
const AccountAdmin = "account-admin"

// Subscriber is the preset with which another account can subscribe to a shared topic.
const Subscriber = "subscriber"

// Sender is the preset for keys that are kept in other people's systems. A user is a sender if it has this preset, and
// no other preset or policy allows it anything. Only a sender's key works in a plain POST, and it cannot assume a role.
const Sender = "sender"

// IsLaterPreset reports whether a release has added the preset when accounts could already have a policy of that name.
func IsLaterPreset(name string) bool {
	return name == AccountAdmin || name == Subscriber || name == Sender
}

var presets = []Preset{
	{Name: "consumer", Help: "receive and delete messages, view settings, and read agents' whole URLs; " +
		"with --topic also their passwords, tokens and headers",
		classes: []Class{View, Receive}, onTopic: []Class{Credentials}},
	{Name: "producer", Help: "send and publish messages, and view settings", classes: []Class{View, Send}},
	{Name: Subscriber, Help: "create, change and delete subscriptions, and view settings", classes: []Class{View},
		also: []string{"Subscribe", "SetSubscriptionAttributes", "ClearSubscriptionFilterTags", "Unsubscribe"}},
	{Name: "manager", Help: "everything", classes: []Class{View, Send, Receive, Manage}},
	{Name: "viewer", Help: "view settings and message counts, but not messages", classes: []Class{View}},
	{Name: AccountAdmin, Help: "all actions; also manage the account's users, keys, policies, shares and alarms, and read its usage and audit log",
		classes: []Class{View, Send, Receive, Manage}},

	{Name: "QCloudCmqQueueFullAccess", Help: "all actions on queues", fixed: []string{"cmqqueue:*", "*"}},
	{Name: "QCloudCmqTopicFullAccess", Help: "all actions on topics", fixed: []string{"cmqtopic:*", "*"}},
	{Name: "QCloudCmqQueueCreaterFullAccess", Help: "all actions on queues that the user created", fixed: []string{"cmqqueue:*", "qcs::cmqqueue:::queueName/uin/${uin}/*"}},
	{Name: "QCloudCmqTopicCreaterFullAccess", Help: "all actions on topics that the user created", fixed: []string{"cmqtopic:*", "qcs::cmqtopic:::topicName/uin/${uin}/*"}},
	{Name: "QCloudTDMQFullAccess", Help: "everything", fixed: []string{"tdmq:*", "*"}},
	{Name: "QCloudTDMQReadOnlyAccess", Help: "view settings and message counts, but not messages", classes: []Class{View}, fixed: []string{"", "*"}},

	{Name: Sender, Help: "only send and publish messages; the key for a plain POST must have nothing else",
		also: []string{"SendMessage", "BatchSendMessage", "PublishMessage", "BatchPublishMessage"}},
}

// Presets returns all presets. A new one comes last, so that the others keep their places in lists.
func Presets() []Preset { return slices.Clone(presets) }

// PresetNamed returns the preset with this name, or nil.
func PresetNamed(name string) *Preset {
	for i := range presets {
		if presets[i].Name == name {
			return &presets[i]
		}
	}
	return nil
}

// Allows reports whether the action is in one of the preset's classes, or among its single actions.
func (p *Preset) Allows(a Action) bool {
	return slices.Contains(p.classes, a.Class()) || slices.Contains(p.also, a.String())
}

// ShareAllows reports whether an accepted share has a preset that allows the action. A subscriber may also redrive and
// delete its own failed messages, which count towards its quota. The front end refuses it the rest of that action.
func ShareAllows(x *api.Sharing, a Action) bool {
	if a.String() == "SetSubscriptionMessageState" && x.AllowsSubscribing() {
		return true
	}
	for name := range strings.SplitSeq(x.Preset, ",") {
		if p := PresetNamed(name); p != nil && p.Allows(a) {
			return !x.IsOffer()
		}
	}
	return false
}

// CanBeScoped reports whether the preset can be limited to some queues and topics.
func (p *Preset) CanBeScoped() bool { return p.fixed == nil && p.Name != AccountAdmin }

// Scope limits a preset to the queues and topics that match name patterns, in which '*' matches any text. If both fields are empty,
// the preset covers everything. If only one is set, the preset covers no resource of the other kind.
type Scope struct{ Queue, Topic string }

// Text returns the preset's document for a scope.
func (p *Preset) Text(in Scope) (string, error) {
	type part struct {
		Effect   string   `json:"effect"`
		Action   []string `json:"action"`
		Resource []string `json:"resource"`
	}
	var parts []part
	add := func(kind Kind, resource string) {
		parts = append(parts, part{"allow", p.actions(kind, in), []string{resource}})
	}
	switch {
	case in != (Scope{}) && !p.CanBeScoped():
		return "", api.Errorf("%s cannot be limited to some queues or topics; use consumer, producer, manager or viewer for that", p.Name)
	case in == (Scope{}):
		resource := "*"
		if p.fixed != nil {
			resource = p.fixed[1]
		}
		add(Queue|Topic|Subscription, resource)
	}
	for _, s := range []struct {
		description, name, resource string
		kind                        Kind
	}{
		{"queue", in.Queue, "qcs::cmqqueue:::queueName/uin/*/", Queue},
		{"topic", in.Topic, "qcs::cmqtopic:::topicName/uin/*/", Topic | Subscription},
	} {
		if s.name == "" {
			continue
		}
		if !isName(strings.ToLower(s.name)) {
			return "", fmt.Errorf("no %s can have the name %s; write a name, or a prefix followed by *, as in orders-*", s.description, quote(s.name))
		}
		add(s.kind, s.resource+s.name)
	}
	text, err := json.Marshal(struct {
		Version   string `json:"version"`
		Statement []part `json:"statement"`
	}{"2.0", parts})
	return string(text), err
}

// actions returns the names of the actions that the preset allows on resources of the given kinds.
func (p *Preset) actions(kind Kind, in Scope) (names []string) {
	if p.classes == nil && p.also == nil {
		return p.fixed[:1]
	}
	classes := p.classes
	if in.Topic != "" {
		classes = slices.Concat(classes, p.onTopic)
	}
	for a := Action(1); int(a) < len(actionTable); a++ {
		if actionTable[a].kind&kind != 0 && (p.Allows(a) || slices.Contains(classes, actionTable[a].class)) {
			names = append(names, a.Qualified())
		}
	}
	return names
}
