package api

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"regexp"
	"slices"
	"strings"
)

// PushAttributes are the subscription settings that the published service does not have. The zero value gives the published
// behaviour.
type PushAttributes struct {
	Secret      string  // signs each HTTP delivery with HMAC-SHA256; empty: not signed
	Rate        int     // maximum deliveries per second; 0: no limit
	Concurrency int     // maximum concurrent deliveries; 0: the server's default
	Ordered     bool    // deliver one at a time, in publish order; a failing delivery blocks later ones
	Paused      bool    // nothing is delivered; see Subscription.PauseStopsRetention
	DeadLetter  QueueID // the queue for messages that have exhausted their retries; 0: they get StateFailed
	CA          string  // the only PEM certificates that are trusted for this https endpoint; empty: the system's
	Agent       string  // name of the agent that delivers from within its own network; empty: the server does

	// FIFO delivers the messages of each group one at a time, in publish order; a failing delivery blocks only its own group. It is
	// chosen when the subscription is created.
	FIFO bool
	// MaxInFlightPerGroup limits the messages of each group that are being delivered or await a retry; 0: no limit.
	MaxInFlightPerGroup int

	// AwaitedDeadLetter is the name of a dead-letter queue that an SQS client has deleted. A queue that is created with
	// this name becomes DeadLetter. It is empty if DeadLetter is set.
	AwaitedDeadLetter string `json:",omitempty"`

	// QueueDelay gives each message the delay of the queue that gets it; see Subscription.UsesQueueDelay. It needs
	// ProtocolQueue.
	QueueDelay bool `json:",omitempty"`

	// Headers are added to each HTTP request. The names are canonical. Each value but the content type is a secret; see
	// ReplaceSecrets.
	Headers TextMap `json:",omitempty"`
	// StandardWebhooks adds the signature of the Standard Webhooks specification; see StandardWebhooksKey.
	StandardWebhooks bool `json:",omitempty"`
	// WebhookSalt is part of each webhook-id, so that no other cluster repeats the ids. With a salt, a JSON body also
	// has JSON's content type. It is no setting: the metadata sets it when StandardWebhooks is first turned on, and
	// never changes it, because the retries of a message must keep their id. Below level 8 it set none.
	WebhookSalt uint64 `json:",omitempty"`

	// FixedPacing keeps the concurrency constant, and lets only an open circuit pause other messages.
	FixedPacing bool `json:",omitempty"`

	// ReplayFrom is the publish time, in Unix milliseconds, from which the subscription replayed the topic's history when it
	// was created; 0: it did not. It is no setting, and never changes.
	ReplayFrom int64 `json:",omitempty"`

	// DeadLetterName is the name of DeadLetter. The code that reads a subscription for a front end sets it in a copy.
	DeadLetterName string
	// Agents is the number of connected agents with the name Agent that have AgentLevel, or negative if that is
	// unknown. It is set in a copy, like DeadLetterName.
	Agents int
	// Status is set in a copy, like DeadLetterName.
	Status PushStatus `json:"-"`
}

// Tagged lists the attributes from level 7 on. A line here puts an attribute into the metadata, and into the records
// for the other site.
func (a *PushAttributes) Tagged(t *Tags) {
	if Tag(t, 1, TagOnly, &a.Headers) {
		t.Form.Text((*string)(&a.Headers))
	}
	t.Flag(2, TagOnly, &a.StandardWebhooks)
	t.Flag(3, TagOnly, &a.FixedPacing)
	TagUint(t, 4, TagOnly, &a.WebhookSalt)
	TagInt(t, 5, TagOnly, &a.ReplayFrom)
}

// TaggedLevel returns the level that the tagged attributes need, or 0 if all of them are zero.
func (a *PushAttributes) TaggedLevel() SharedLevel {
	var t Tags
	a.Tagged(&t)
	return t.Level
}

// AgentLevel returns the level that an agent must declare to get the subscription, or 0. Any other agent would ignore
// tagged attributes. Without FixedPacing or WebhookSalt it still sends valid requests, so those need no level.
func (a *PushAttributes) AgentLevel() SharedLevel {
	level := aboveFloor(a.TaggedLevel())
	if a.Headers != "" || a.StandardWebhooks {
		level = max(level, agentLevelOfWebhooks)
	}
	return level
}

// SubscriptionSettings are the attributes that a client passes when it creates or changes a subscription. A nil field was not given.
type SubscriptionSettings struct {
	Protocol    *Protocol // needed when subscribing, cannot be changed later
	Endpoint    *string   // needed when subscribing
	Strategy    *Strategy
	Format      *Format
	Tags        *[]string
	Keys        *[]string
	Headers     *[]string
	Secret      *string
	Rate        *int64
	Concurrency *int64
	Ordered     *bool
	Paused      *bool
	DeadLetter  *string // name of a queue of the same account; "": none
	CA          *string
	Agent       *string

	FIFO                *bool // cannot be changed later
	MaxInFlightPerGroup *int64

	FilterPolicy *string // FilterPolicy.Text; "": none
	FilterOnBody *bool   // FilterPolicy.OnBody
	SNS          SNSSubscriptionSettings

	// AwaitedDeadLetter is like DeadLetter, but the subscription awaits a queue that is missing or that it cannot use.
	// "" only ends the wait.
	AwaitedDeadLetter *string

	QueueDelay *bool

	NewEndpoint      *string // replaces the URL of an existing subscription
	PushHeaders      *MapChange
	StandardWebhooks *bool
	FixedPacing      *bool

	ReplayFrom *int64 // only when subscribing; see PushAttributes

	If *SubscriptionCondition // for changing a subscription; it is ignored when subscribing
	// IfVersion makes a change fail with ErrTopicChanged unless the subscription has this Version. The metadata cannot
	// read encrypted values, so a front end checks the rules about them, and names the version that it has checked.
	IfVersion *uint64
}

// SubscriptionTable returns the settings of a subscription, for the change s and the subscription p. The protocol and the first
// endpoint are not settings.
func SubscriptionTable(s *SubscriptionSettings, p *Subscription, l *Limits) SettingTable {
	return slices.Concat(
		filterSettings(s, p), deliverySettings(s, &p.Push, l), AddedSubscriptionSettings(s, p, l), envelopeSettings(s, p))
}

// AddedSubscriptionSettings returns the rows of SubscriptionTable that the metadata encodes by their position in this
// list. So a new row must be added at the end. Its default must be zero, because older data has no value for it.
func AddedSubscriptionSettings(s *SubscriptionSettings, p *Subscription, l *Limits) SettingTable {
	return SettingTable{
		{
			Name: "newEndpoint", Flag: "url", Type: TextSetting, Given: &s.NewEndpoint, Value: &p.Endpoint,
			Section: EndpointSection, Confirmed: true,
			Check: func(url string) *Error {
				if len(url) > l.EndpointLength {
					return ErrParameterRange("newEndpoint")
				}
				return nil
			},
			Usage: "new URL of an existing subscription, up to 500 bytes, which gets the waiting messages; for another " +
				"scheme, host or port, also give or remove the push secret and each hidden header",
		},
		{
			Name: "pushHeaders", Flag: "push-header", Type: MapSetting, Given: &s.PushHeaders, Value: &p.Push.Headers,
			Section: DeliverySection, Confirmed: true,
			Usage: "HTTP header of each push, such as Authorization, up to 16; only the value of Content-Type can be " +
				"read back",
		},
		{
			Name: "standardWebhooks", Flag: "standard-webhooks", Type: SwitchSetting, Given: &s.StandardWebhooks,
			Value: &p.Push.StandardWebhooks, Section: DeliverySection, Confirmed: true,
			Usage: "also sign pushes by the Standard Webhooks specification; the push secret must be whsec_ and 24 to " +
				"64 bytes in base64",
		},
		{
			Name: "pacing", Flag: "pacing", Type: TextSetting, Given: &s.FixedPacing, Value: &p.Push.FixedPacing,
			Choices: []Choice{{"adaptive", "adaptive"}, {"fixed", "fixed"}},
			Section: DeliverySection, Confirmed: true,
			Usage: "adaptive slows all pushes down when the endpoint fails; fixed, for an endpoint whose errors do not " +
				"mean overload, keeps the concurrency (16 unless it is set) and pauses only while the circuit is open",
		},
	}
}

// Added returns AddedSubscriptionSettings for the change, without attributes and ranges.
func (s *SubscriptionSettings) Added() SettingTable {
	return AddedSubscriptionSettings(s, new(Subscription), new(Limits))
}

// Table returns the table of the change, without attributes and ranges.
func (s *SubscriptionSettings) Table() SettingTable {
	return SubscriptionTable(s, new(Subscription), new(Limits))
}

// RequiredLevel returns the lowest feature level that has the given settings, or 0 if FloorLevel has them.
func (s *SubscriptionSettings) RequiredLevel() SharedLevel { return s.Table().RequiredLevel() }

// CheckProtocol refuses the settings that need another protocol than the subscription has.
func (s *SubscriptionSettings) CheckProtocol(p Protocol) *Error {
	switch {
	case s.QueueDelay != nil && *s.QueueDelay && p != ProtocolQueue:
		return ErrUnsupported("only a subscription that delivers to a queue can use the queue's delay")
	case s.Format != nil && *s.Format == FormatSCF && p != ProtocolFunction:
		return ErrUnsupported("only a subscription that calls a function can have the format SCF")
	case s.NewEndpoint != nil && !p.SupportsAgents():
		return ErrUnsupported("only a subscription that delivers to a URL can get another endpoint")
	}
	return nil
}

// Apply copies the given settings to p. deadLetter is the id of the queue that s.DeadLetter names, and is ignored if s.DeadLetter is
// nil. It does not apply s.SNS. A queue receives plain bodies, whichever of CMQ's formats was requested, because the official clients
// request JSON with every protocol.
func (s *SubscriptionSettings) Apply(p *Subscription, deadLetter QueueID) {
	set(&p.Protocol, s.Protocol)
	set(&p.Endpoint, s.Endpoint)
	if s.DeadLetter != nil {
		p.Push.DeadLetter, p.Push.AwaitedDeadLetter = deadLetter, ""
	}
	SubscriptionTable(s, p, new(Limits)).Apply()
	_ = s.PushHeaders.applyTo(&p.Push.Headers) // fails only for MapChange.Expect, which no front end sets
	if p.Push.AwaitedDeadLetter != "" {
		p.Push.DeadLetter = 0
	}
	if p.Protocol == ProtocolQueue && !p.Format.OfSNS() {
		p.Format = FormatSimplified
	}
}

func filterSettings(s *SubscriptionSettings, p *Subscription) SettingTable {
	return SettingTable{
		{
			Name: "filterTag", Flag: "tag", Type: ListSetting, Given: &s.Tags, Value: &p.Tags, Section: FilterSection, Published: true,
			Usage: "if the topic filters by tags: deliver messages with this tag, up to 16 characters; repeat the flag for up to 5 tags",
		},
		{
			Name: "bindingKey", Flag: "key", Type: ListSetting, Given: &s.Keys, Value: &p.Keys, Section: FilterSection, Published: true,
			Usage: "if the topic filters by keys: deliver messages whose routing key matches this binding key, which has up to 64 " +
				"bytes of words separated by dots; * matches one word, and # any number of words; repeat the flag for up to 5 keys",
		},
		{
			Name: "filterHeader", Flag: "filter-header", Type: ListSetting, Given: &s.Headers, Value: &p.Headers, Section: FilterSection,
			Usage: "deliver only messages with this header: `NAME=TEXT`, or NAME for any value; repeat the flag for " +
				"up to 16 filters: every name must match, with any one of its values; an empty value removes all filters",
		},
		{
			Name: "filterPolicy", Flag: "filter-policy", Type: TextSetting, Given: &s.FilterPolicy, Value: &p.Policy.Text,
			Section: FilterSection,
			Usage:   "deliver only messages that match this filter policy, which is `JSON` in the language of Amazon SNS; an empty value removes it",
		},
		{
			Name: "filterPolicyScope", Flag: "filter-policy-scope", Type: TextSetting, Given: &s.FilterOnBody, Value: &p.Policy.OnBody,
			Choices: []Choice{{"MessageAttributes", "attributes"}, {"MessageBody", "body"}}, Section: FilterSection,
			Usage: "the part of a message to which the filter policy applies: attributes (the headers, or the attributes of SNS) or body (a JSON object)",
		},
		{
			Name: "notifyStrategy", Flag: "strategy", Type: TextSetting, Given: &s.Strategy, Value: &p.Strategy, Published: true,
			Choices: []Choice{{string(ExponentialRetry), "exponential"}, {string(BackoffRetry), "backoff"}}, Invalid: ErrStrategy,
			Usage: "when a failed delivery is retried: backoff (3 times, 19s to 29s apart) or exponential (1s, 2s, 4s … 512s apart, for a day)",
		},
		{
			Name: "notifyContentFormat", Flag: "format", Type: TextSetting, Given: &s.Format, Value: &p.Format, Published: true, Invalid: ErrFormat,
			Choices: []Choice{
				{string(FormatJSON), "json"}, {string(FormatSimplified), "simplified"}, {string(FormatCloudEvents), "cloudevents"},
				{string(FormatSNS), "sns"}, {string(FormatSNSRaw), "sns-raw"}, {string(FormatSCF), "scf"},
			},
			Usage: "format of pushes to a URL: json, simplified (only the body, as a queue gets it) or cloudevents; " +
				"or sns (the envelope of Amazon SNS) or sns-raw, which can later be changed only into each other; " +
				"or, for a function, scf (Tencent's CMQ event)",
		},
		{
			Name: "queueDelay", Flag: "queue-delay", Type: SwitchSetting, Given: &s.QueueDelay, Value: &p.Push.QueueDelay,
			Confirmed: true,
			Usage: "give messages the delay of the subscribed queue; on in a new subscription, " +
				"and always with the formats sns and sns-raw",
		},
	}
}

func deliverySettings(s *SubscriptionSettings, a *PushAttributes, l *Limits) SettingTable {
	check := func(refusal *Error, valid func(string) bool) func(string) *Error {
		return func(text string) *Error {
			if valid(text) {
				return nil
			}
			return refusal
		}
	}
	table := SettingTable{
		{
			Name: "pushSecret", Flag: "push-secret", Type: TextSetting, Given: &s.Secret, Value: &a.Secret, Secret: true,
			Check: check(ErrParameterRange("pushSecret"), func(text string) bool { return l.PushSecret.Contains(int64(len(text))) }),
			Usage: "secret of 16 to 256 bytes with which each push is signed; an empty value removes it",
		},
		{
			Name: "rateLimit", Flag: "rate", Given: &s.Rate, Value: &a.Rate, Range: l.PushRate,
			Usage: "maximum deliveries per second, up to 100000; 0 means no limit",
		},
		{
			Name: "concurrency", Flag: "concurrency", Given: &s.Concurrency, Value: &a.Concurrency, Range: l.PushConcurrency,
			Usage: "maximum concurrent deliveries, up to 1000; 0 uses the server's default",
		},
		{
			Name: "ordered", Flag: "ordered", Type: SwitchSetting, Given: &s.Ordered, Value: &a.Ordered,
			Usage: "deliver one message at a time, in order of publishing; a failing message blocks the later ones",
		},
		{
			Name: "fifo", Flag: "fifo", Type: SwitchSetting, Given: &s.FIFO, Value: &a.FIFO, Fixed: true,
			Usage: "push the messages of each group one at a time, in order of publishing; a failing message blocks only its own group; " +
				"cannot be changed later",
		},
		{
			Name: "maxInFlightPerGroup", Flag: "max-in-flight-per-group", Given: &s.MaxInFlightPerGroup, Value: &a.MaxInFlightPerGroup,
			Range: l.MaxInFlightPerGroup,
			Usage: "maximum messages of one group that are being pushed or wait for a retry; 0 means no limit",
		},
		{
			Name: "paused", Flag: "paused", Type: SwitchSetting, Given: &s.Paused, Value: &a.Paused,
			Usage: "deliver nothing until the subscription is resumed",
		},
		{
			Name: "deadLetterQueueName", Flag: "dead-letter", Type: TextSetting, Given: &s.DeadLetter, Check: check(ErrQueueName, ValidQueueName[string]),
			Value: new(a.DeadLetterName), // a copy, because the subscription stores the queue's id
			Usage: "dead-letter queue for messages whose retries are exhausted; if empty, the subscription keeps them as failed messages",
		},
		{
			Name: "ca", Flag: "ca", Type: TextSetting, Given: &s.CA, Value: &a.CA,
			Check: check(ErrParameterRange("ca"), func(text string) bool { return len(text) <= l.CALength && onlyCertificates([]byte(text)) }),
			Usage: "the only CA certificates to trust for an https URL, in PEM format, up to 16 KiB; an empty value removes them",
		},
		{
			Name: "agent", Flag: "agent", Type: TextSetting, Given: &s.Agent, Value: &a.Agent, Check: check(ErrParameterRange("agent"), ValidName[string]),
			Usage: "name of the agent (see: cmq agent) that delivers to a URL in its own network, up to 64 letters, digits, - and _; if empty, " +
				"the cluster delivers",
		},
	}
	for i := range table {
		table[i].Section = DeliverySection
	}
	return append(table, Setting{ // not in DeliverySection, because agents and the console's forms do not need it
		Name: "awaitedDeadLetterQueueName", Flag: "awaited-dead-letter", Type: TextSetting, Given: &s.AwaitedDeadLetter,
		Value: &a.AwaitedDeadLetter, Check: check(ErrQueueName, ValidQueueName[string]), Confirmed: true,
		Usage: "dead-letter queue that need not exist; it has no effect until it is created",
	})
}

// onlyCertificates reports whether text contains only PEM certificates. This keeps a private key from being stored where other users
// can read it.
func onlyCertificates(text []byte) bool {
	for len(text) > 0 {
		block, rest := pem.Decode(text)
		if block == nil || block.Type != "CERTIFICATE" {
			return false
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return false
		}
		text = bytes.TrimSpace(rest)
	}
	return true
}

// ConfirmationNames has the name of each ConfirmationState in the API.
var ConfirmationNames = [...]string{Confirmed: "confirmed", PendingConfirmation: "pending", Unsubscribed: "unsubscribed"}

var regionName = regexp.MustCompile(`^[\w.-]{1,64}$`)

// envelopeSettings returns the rows that only a subscription with a format of SNS has. The fixed ones are no fields of the change:
// frontend.Backend.CompleteSubscription makes an SNSIdentity and a Confirmation of them.
func envelopeSettings(s *SubscriptionSettings, p *Subscription) SettingTable {
	var state string
	if p.Format.OfSNS() {
		state = ConfirmationNames[p.SNS.Confirmation.State]
	}
	var states []Choice
	for _, name := range ConfirmationNames {
		states = append(states, Choice{name, name})
	}
	checkRegion := func(text string) *Error {
		if regionName.MatchString(text) {
			return nil
		}
		return ErrParameterRange("region")
	}
	return SettingTable{
		{
			Name: "confirmation", Flag: "confirmation", Type: TextSetting, Given: new(*string), Value: &state, Choices: states,
			Section: MetadataSection, Fixed: true,
			Usage: "for a new subscription of a URL or a mail address with the format sns or sns-raw: pending (the default) asks the endpoint to " +
				"confirm it; confirmed and unsubscribed copy the state of another subscription",
		},
		{
			Name: "authenticateOnUnsubscribe", Flag: "authenticate-on-unsubscribe", Type: SwitchSetting, Given: new(*bool),
			Value: new(p.SNS.Confirmation.Authenticated), Section: MetadataSection, Fixed: true,
			Usage: "for a new subscription that is confirmed: the link in its messages cannot unsubscribe",
		},
		{
			Name: "region", Flag: "region", Type: TextSetting, Given: new(*string), Value: new(p.SNS.Region()), Check: checkRegion,
			Section: MetadataSection, Fixed: true,
			Usage: "for a new subscription with the format sns or sns-raw: the region in its ARNs; if empty, " + DefaultRegion,
		},
		awsAttributesSetting(&s.SNS.Stored, new(p.currentStored()), "attribute of a subscription with the format sns or sns-raw, such as DeliveryPolicy"),
	}
}

// DefaultRegion is the region in the ARNs of a subscription for which the client has named none.
const DefaultRegion = "us-east-1"

// Region returns the region in TopicARN, or "".
func (i *SNSIdentity) Region() string {
	if parts := strings.Split(i.TopicARN, ":"); len(parts) > 3 {
		return parts[3]
	}
	return ""
}

// QueueARN returns the ARN of a queue in the region and the account of TopicARN.
func (i *SNSIdentity) QueueARN(name string) string {
	return strings.Replace(i.TopicARN[:strings.LastIndexByte(i.TopicARN, ':')+1], ":sns:", ":sqs:", 1) + name
}

// currentStored returns SNS.Stored without the ARNs that add nothing, or that name another queue than the settings show. The queue may
// have been replaced since, or the caller may not see its name. It omits ReplayPolicy too, which is no setting.
func (s *Subscription) currentStored() TextMap {
	stored := s.SNS.Stored.Map()
	delete(stored, ReplayPolicyAttribute)
	if arn := stored["Endpoint"]; arn == s.SNS.QueueARN(s.Endpoint) || !strings.HasSuffix(arn, ":"+s.Endpoint) {
		delete(stored, "Endpoint")
	}
	if !strings.Contains(stored["RedrivePolicy"], ":"+cmp.Or(s.Push.DeadLetterName, s.Push.AwaitedDeadLetter)+`"`) {
		delete(stored, "RedrivePolicy")
	}
	return NewTextMap(stored)
}
