package api

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// TopicID is the number of one incarnation of a topic. It is drawn from the same counter as QueueID, so that the shard
// ids made of either never clash.
type TopicID uint64

// String returns the form used in API responses: "topic-" and eight or more base-36 digits.
func (t TopicID) String() string {
	return fmt.Sprintf("topic-%08s", strconv.FormatUint(uint64(t), 36))
}

// Shard returns the id that addresses the topic on its set, for example in a Publish. This shard stores no messages; they are in the
// shards of the subscriptions.
func (t TopicID) Shard() ShardID { return QueueID(t).Shard(0) }

// SubscriptionID is the number of one incarnation of a subscription, drawn from the same counter as QueueID.
type SubscriptionID uint64

// String returns the form used in API responses: "subsc-" and eight or more base-36 digits.
func (s SubscriptionID) String() string {
	return fmt.Sprintf("subsc-%08s", strconv.FormatUint(uint64(s), 36))
}

// ParseSubscriptionID is the inverse of String.
func ParseSubscriptionID(text string) (SubscriptionID, bool) {
	digits, ok := strings.CutPrefix(text, "subsc-")
	n, err := strconv.ParseUint(digits, 36, 64)
	return SubscriptionID(n), ok && err == nil && n != 0 && SubscriptionID(n).String() == text
}

// Shard is the internal queue of the subscription. It lives on the set of its topic.
func (s SubscriptionID) Shard() ShardID { return QueueID(s).Shard(0) }

// FilterType says how a topic selects the subscriptions for a message. The numbers are those of the API.
type FilterType int

// The filters of topics (docs/reference/cmq/topics.md).
const (
	FilterTags FilterType = 1 // tags of the message against tags of the subscription
	FilterKeys FilterType = 2 // routing key of the message against binding keys of the subscription
)

// DefaultTopicRetention is the retention of a topic whose logged command has none; see SafeTopicRetention.
const DefaultTopicRetention = 86400 * time.Second

// Topic is one topic as the controller knows it. Values are immutable once published.
type Topic struct {
	ID           TopicID
	Name         string // as spelled at creation; compared without case, among topics only
	Owner        string // account
	Creator      string // as for a Queue
	Set          SetID  // the set that holds the topic and its subscriptions
	Placed       Placement
	Filter       FilterType
	MaxMsgSize   int // bytes
	MsgRetention time.Duration
	Rewind       time.Duration `json:",omitempty"` // how long the history keeps a message; 0: there is none
	// HistorySince is when the window, as long as it was at each moment, began to keep every message that it may still have,
	// in Unix milliseconds. It is 0 only if the topic has never had a window.
	HistorySince int64 `json:",omitempty"`
	Trace        bool
	Site         SitePolicy // also applies to its subscriptions
	Groups       TopicGroups
	Dedup        TopicDedup `json:",omitzero"`
	SNS          SNSTopic
	Version      uint64 // grows with every change of an attribute
	Created      time.Time
	Modified     time.Time

	SharedBy     string // as for a Queue
	SharedPreset string `json:",omitempty"` // the Sharing.Preset, wherever SharedBy is set
}

// TopicSettings are the attributes that a client passes when it creates or changes a topic. A nil field was not given: it gets the
// default at creation, and is unchanged later.
type TopicSettings struct {
	MaxMsgSize          *int64 // bytes
	MsgRetentionSeconds *int64
	RewindSeconds       *int64
	DedupWindowSeconds  *int64      `json:",omitempty"`
	Filter              *FilterType // at creation only
	Trace               *bool
	SiteMode            *SiteMode // as for a queue
	Groups              TopicGroupSettings
	SNS                 SNSTopicSettings
}

// Protocol says how a subscription delivers.
type Protocol string

// The protocols. The API compares them without case; they are kept as written here.
const (
	ProtocolHTTP     Protocol = "http"     // Endpoint is a URL, http:// or https://
	ProtocolQueue    Protocol = "queue"    // Endpoint is the name of a queue of the same account
	ProtocolMail     Protocol = "mail"     // a cmq extension: Endpoint is an e-mail address
	ProtocolSMS      Protocol = "sms"      // a cmq extension: Endpoint is a telephone number
	ProtocolFunction Protocol = "function" // a cmq extension: Endpoint is the URL of a function
)

// SupportsAgents reports whether an agent can deliver with the protocol, which is true for protocols with URLs. Queues are inside
// the cluster, and a message that an agent sent back to one could loop. Mail and SMS use servers that the cluster's operator
// configures.
func (p Protocol) SupportsAgents() bool { return p == ProtocolHTTP || p == ProtocolFunction }

// Strategy says when a failed delivery is tried again (docs/guides/push.md).
type Strategy string

// The strategies of the API.
const (
	BackoffRetry     Strategy = "BACKOFF_RETRY"
	ExponentialRetry Strategy = "EXPONENTIAL_DECAY_RETRY"
)

// Format is the format of a delivered message.
type Format string

// The formats. CloudEvents is a cmq extension.
const (
	FormatJSON        Format = "JSON"
	FormatSimplified  Format = "SIMPLIFIED"
	FormatCloudEvents Format = "CLOUDEVENTS" // version 1.0, HTTP binary content mode

	// FormatSCF is the event with which a CMQ topic triggers a Serverless Cloud Function of Tencent. It needs
	// ProtocolFunction.
	FormatSCF Format = "SCF"

	// These two need a subscription with an SNSIdentity.
	FormatSNS    Format = "SNS"     // the JSON envelope of Amazon SNS
	FormatSNSRaw Format = "SNS_RAW" // the message itself, with the HTTP headers of Amazon SNS
)

// Subscription is one subscription of a topic. Values are immutable once published.
type Subscription struct {
	ID       SubscriptionID
	Topic    TopicID
	Name     string // unique within the topic, compared without case
	Owner    string // account
	Protocol Protocol
	Endpoint string
	Strategy Strategy
	Format   Format
	Tags     []string     // for FilterTags; none: every message
	Keys     []string     // for FilterKeys
	Headers  []string     // an additional filter on headers; see CheckHeaderFilter
	Policy   FilterPolicy // an additional filter on attributes or on the body
	Push     PushAttributes
	SNS      SNSSubscription
	Version  uint64 // grows with every change
	Created  time.Time
	Modified time.Time

	// DuplicateOf is set if each site created a subscription with this name and endpoint while the sites were apart. Both
	// stay, because each may hold messages, but this one skips the new messages that the other takes.
	DuplicateOf SubscriptionID `json:",omitempty"`
}

// ByAgent reports whether the subscription is delivered by an agent, and not by the cluster.
func (s *Subscription) ByAgent() bool { return s.Push.Agent != "" }

// Destination describes the endpoint of a subscription that an SNS client has created, because the generated name says nothing to a
// reader. It is empty for other subscriptions. Of a URL it has only the scheme and host: the rest may be a secret.
func (s *Subscription) Destination() string {
	switch {
	case !s.Format.OfSNS():
		return ""
	case s.Protocol == ProtocolQueue:
		return "queue " + s.Endpoint
	case s.Protocol == ProtocolMail || s.Protocol == ProtocolSMS:
		return s.Endpoint
	}
	u, err := url.Parse(s.Endpoint)
	if err != nil || u.Host == "" { // a URL with credentials is stored encrypted
		return "a URL with credentials"
	}
	return u.Scheme + "://" + u.Host
}

// WithDestination returns the name of a subscription, followed by its Subscription.Destination if it has one.
func WithDestination(name, destination string) string {
	if destination == "" {
		return name
	}
	return name + " (to " + destination + ")"
}

// AgentSubscription is a subscription that an agent delivers, with its topic.
type AgentSubscription struct {
	Topic        *Topic
	Subscription *Subscription
}

// AgentGroup returns the AgentHeartbeat.Group that all processes of one agent share.
func AgentGroup(owner, agent string) string { return owner + "/" + FoldName(agent) }

// Presence is the heartbeat that an agent sends whenever it fetches its subscriptions.
type Presence struct {
	Member uint64        // chosen at random by each process; not 0
	TTL    time.Duration // how long it counts as connected; 0: it disconnects
	Level  SharedLevel   // the latest level whose settings it applies
}

// Subscriber has the settings that the replicated state of a subscription's shard needs.
type Subscriber struct {
	Topic  ShardID // as TopicID.Shard returns it
	Filter FilterType
	Tags   []string
	Keys   []string
	// For Headers, see CheckHeaderFilter.
	Headers []string
	Policy  FilterPolicy
	// Inactive is set while the subscription is not confirmed. It then matches no message.
	Inactive bool
	// Forward is set if the subscription delivers to a queue. Its messages cannot be received. As soon as they are stored, TransferList
	// returns them with transfer numbers, so that each arrives once.
	Forward bool
	// DuplicateOf is Subscription.DuplicateOf.
	DuplicateOf SubscriptionID `json:",omitempty"`
}

// Publication has the attributes of a published message by which a topic selects subscriptions.
type Publication struct {
	Tags       []string // at most 5
	RoutingKey string
}

// IsEmpty reports whether there is no tag and no routing key. p may be nil.
func (p *Publication) IsEmpty() bool { return p == nil || len(p.Tags)+len(p.RoutingKey) == 0 }
