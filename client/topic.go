package client

import (
	"context"
	"strconv"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Topic is a handle for one topic. A published message goes to all subscriptions whose filters match. Getting a handle sends no
// request and does not create the topic.
type Topic struct {
	c    *Client
	name string
}

// Topic returns a handle for the topic with this name.
func (c *Client) Topic(name string) *Topic { return &Topic{c: c, name: name} }

// Name returns the name of the topic.
func (t *Topic) Name() string { return t.name }

// Client returns the client that the topic uses.
func (t *Topic) Client() *Client { return t.c }

// Filter says how a topic matches messages to subscriptions. It cannot be changed after the topic is created.
type Filter int

// The filters of topics.
const (
	ByTags Filter = 1 // a subscription's FilterTags against the Tags of a message
	ByKey  Filter = 2 // a subscription's BindingKeys against the RoutingKey of a message
)

// TopicSettings are the attributes of a topic that can be set. In CreateTopic, zero values select the service's defaults; in
// SetAttributes, they change nothing.
type TopicSettings struct {
	MaxMsgSize int `param:"maxMsgSize"` // bytes, 1024 to 1 MiB; default 256 KiB
	// MsgRetention is 1 minute to 15 days, rounded up to whole seconds; default 4 days. It is an extension of cmq.
	MsgRetention time.Duration `param:"msgRetentionSeconds"`
	Filter       Filter        `param:"filterType"` // default ByTags; cannot be changed later
	Site         SiteMode      `param:"sitePolicy"` // default SiteAsync

	// FIFO makes a topic that keeps the order within each message group, needs deduplication ids, and delivers only
	// to queues.
	// It can be chosen only in CreateTopic. This field and the next two are extensions of cmq. A service without them changes nothing, and
	// the call fails: see Unsupported.
	FIFO           *bool `param:"fifo,checked"`
	DedupByContent *bool `param:"dedupByContent,checked"` // a FIFO topic uses the SHA-256 of the body for a message without a DedupID
	DedupPerGroup  *bool `param:"dedupPerGroup,checked"`  // for a FIFO topic, equal deduplication ids in different groups are not duplicates

	Trace *bool `param:"trace"` // stored, without an effect

	// The remaining settings are extensions of cmq. AWSAttributes are the attributes of SNS that have no setting of their own, such as
	// Policy. AWSRules accepts what only AWS clients can otherwise create, which is their names; it is not stored.
	Tags          *Entries `param:"tags,confirmed"`
	AWSAttributes *Entries `param:"awsAttributes,confirmed"`
	AWSRules      *bool    `param:"awsRules"`

	// Rewind is how long the topic keeps every published message for Topic.RewindSubscription, up to 15 days. A shorter
	// time deletes the older messages, and 0 all of them. With it, a publish succeeds even if no subscription matches.
	Rewind *time.Duration `param:"rewindSeconds,confirmed"`

	// DedupWindow is how long the topic remembers a PublishOptions.DedupID, up to 24 hours; with 0, it refuses ids. The
	// default is 5 minutes. Only after it was set can SNS clients give ids in a topic that is not FIFO.
	DedupWindow *time.Duration `param:"dedupWindowSeconds,confirmed"`
}

// TopicAttributes holds the settings and the message count of a topic.
type TopicAttributes struct {
	MaxMsgSize   int           `param:"maxMsgSize"`          // bytes
	MsgRetention time.Duration `param:"msgRetentionSeconds"` // a message expires this long after it was published, whether delivered or not
	Filter       Filter        `param:"filterType"`
	Site         SiteMode      `param:"sitePolicy"` // 0: the service has only one site and does not report it
	MsgCount     int64         `param:"msgCount"`   // messages not delivered to all subscriptions yet
	Created      time.Time     `param:"createTime"`
	Modified     time.Time     `param:"lastModifyTime"`

	FIFO           bool `param:"fifo"`
	DedupByContent bool `param:"dedupByContent"`
	DedupPerGroup  bool `param:"dedupPerGroup"`

	DedupWindow *time.Duration `param:"dedupWindowSeconds"` // nil: it was never set, and 5 minutes apply
	// UsesIdempotencyKey is set if the header Idempotency-Key of a plain POST is a deduplication id. In a standard
	// topic from before release 0.10, that needs a DedupWindow.
	UsesIdempotencyKey bool `param:"usesIdempotencyKey"`

	Trace         bool     `param:"trace"`
	Tags          *Entries `param:"tags"`          // nil: none
	AWSAttributes *Entries `param:"awsAttributes"` // nil: none

	Rewind       time.Duration `param:"rewindSeconds"`
	RewindMsgNum int64         `param:"rewindMsgNum"`        // messages in the rewind window
	OldestRewind time.Time     `param:"oldestRewindMsgTime"` // the publish time of the first of them
	// RewindComplete is the time before which messages may be missing, because the window was shorter then, or off. It
	// is zero if the topic has had its window from the start.
	RewindComplete time.Time `param:"rewindCompleteTime"`
}

// TopicInfo is one entry in a list of topics.
type TopicInfo struct {
	ID   string `json:"topicId"`
	Name string `json:"topicName"`
	// SharedBy is the name of the account that owns the topic and shares it with this account. It is empty for the account's own topics.
	SharedBy string `json:"sharedBy,omitempty"`
	// SharedPreset has the presets of that share, such as "producer,subscriber".
	SharedPreset string `json:"sharedPreset,omitempty"`

	// These fields need ListOptions.WithLoad. A message counts once for each subscription that gets it.
	MsgCount             *int64  `json:"msgCount,omitempty"` // undelivered messages; nil if the load is not known
	ArrivedPerSecond     float64 `json:"arrivedPerSecond,omitempty"`
	Subscriptions        int     `json:"subscriptionNum,omitempty"`
	FailingSubscriptions int     `json:"failingSubscriptionNum,omitempty"` // see SubscriptionInfo.Failing
	FailedMessages       int64   `json:"failedMsgNum,omitempty"`           // messages in StateFailed
	Problems             string  `json:"problems,omitempty"`               // see SubscriptionInfo.Problems
}

// TopicList is one page of a list.
type TopicList struct {
	Total  int         `json:"totalCount"` // topics that match, on all pages
	Topics []TopicInfo `json:"topicList"`
}

// CreateTopic creates a topic and returns its id. It returns ErrTopicExists if a topic with this name exists. Topics are managed
// over HTTP.
func (c *Client) CreateTopic(ctx context.Context, name string, s TopicSettings) (string, error) {
	out, err := c.storeSettings(ctx, "CreateTopic", []Param{{"topicName", name}}, s, onlyUnsent)
	return out.TopicID, err
}

// ListTopics returns one page of the account's topics.
func (c *Client) ListTopics(ctx context.Context, o ListOptions) (TopicList, error) {
	var out TopicList
	err := c.call(ctx, "ListTopic", o.params(nil), always, &out)
	return out, err
}

// DeleteTopic deletes a topic. It returns ErrTopicInUse if the topic still has subscriptions.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	return c.call(ctx, "DeleteTopic", []Param{{"topicName", name}}, onlyUnsent, nil)
}

// Attributes reads the topic's settings and counters.
func (t *Topic) Attributes(ctx context.Context) (*TopicAttributes, error) {
	var a TopicAttributes
	compound, err := t.c.readAttributes(ctx, "GetTopicAttributes", t.params(), &a)
	if err != nil {
		return nil, err
	}
	a.Site = compound.mode()
	return &a, nil
}

// SetMaxMsgSize changes the maximum size of a message, from 1024 bytes to 1 MiB.
func (t *Topic) SetMaxMsgSize(ctx context.Context, bytes int) error {
	return t.c.call(ctx, "SetTopicAttributes", t.params(Param{"maxMsgSize", strconv.Itoa(bytes)}), idempotent, nil)
}

// SetAttributes changes the fields of s that are not zero. Filter must be zero or as stored.
func (t *Topic) SetAttributes(ctx context.Context, s TopicSettings) error {
	_, err := t.c.storeSettings(ctx, "SetTopicAttributes", t.params(), s, idempotent)
	return err
}

// Route returns the TCP addresses ("host:port") for this topic.
func (t *Topic) Route(ctx context.Context) ([]string, error) {
	var out struct {
		Addr []string `json:"addr"`
	}
	err := t.c.call(ctx, "QueryTopicRoute", t.params(), always, &out)
	return out.Addr, err
}

func (t *Topic) params(more ...Param) []Param {
	return append([]Param{{"topicName", t.name}}, more...)
}

// PublishOptions holds the values that subscriptions are matched against. A topic with the filter ByTags ignores RoutingKey, and a
// topic with ByKey ignores Tags.
type PublishOptions struct {
	Tags       []string // at most 5, each of at most 16 characters
	RoutingKey string   // at most 64 bytes and 15 dots, as in "order.paid.eu"

	// AllowUnmatched lets a publish succeed for the messages that no subscription's filters accept. They are not
	// stored, and their ids are empty. It needs a confirmed subscription. A service without this extension ignores it,
	// and rejects the whole request with ErrNoMatch.
	AllowUnmatched bool

	// See SendOptions for these fields. Within the topic's DedupWindow, a publish that repeats a DedupID of the same
	// account returns the id of the first message, and reaches no subscription.
	Headers    map[string]string
	Attributes []MessageAttribute
	System     SystemAttributes
	GroupID    string
	DedupID    string
	Priority   Priority
	Keys       []MessageKeys
}

// defaults returns the fields that apply to all messages.
func (o *PublishOptions) defaults() *Content {
	return &Content{"", o.Headers, o.Attributes, o.System, MessageKeys{o.GroupID, o.DedupID, o.Priority}, 0}
}

func (o *PublishOptions) request(messages ...Content) *sendOptions {
	request := &sendOptions{fields: requestFields(o.defaults(), o.Keys, messages)}
	if o.DedupID != "" && repeatsInGroup(&request.fields, o.DedupID) {
		request.fields[wire.DedupID] = []string{o.DedupID} // the service refuses one id for several messages
	}
	return request
}

// repeatsInGroup reports whether two messages of one group have this deduplication id.
func repeatsInGroup(fields *wire.FieldLists, id string) bool {
	seen := make(map[string]bool)
	for i, own := range fields[wire.DedupID] {
		var group string
		if groups := fields[wire.GroupID]; len(groups) > 0 {
			group = groups[i]
		}
		if own == id && seen[group] {
			return true
		}
		seen[group] = seen[group] || own == id
	}
	return false
}

func (o *PublishOptions) params(p []Param) []Param {
	p = withList(p, "msgTag", o.Tags)
	if o.RoutingKey != "" {
		p = append(p, Param{"routingKey", o.RoutingKey})
	}
	if o.AllowUnmatched {
		p = append(p, Param{"allowUnmatched", "true"})
	}
	return p
}

// unmatchedID is the id with which the service reports a message for PublishOptions.AllowUnmatched.
const unmatchedID = "0"

// Publish stores one message for all matching subscriptions and returns its id.
//
// The service rejects it with ErrTopicNotExist, with ErrNobody if the topic has no subscription, or with ErrNoMatch if no
// subscription matches. The message is then not stored. A topic with TopicSettings.Rewind accepts it in both cases. A
// publish survives the failure of a node as Queue.Send does.
func (t *Topic) Publish(ctx context.Context, body string, o PublishOptions) (string, error) {
	return t.publish(ctx, body, &o, o.request())
}

func (t *Topic) publish(ctx context.Context, body string, o *PublishOptions, with *sendOptions) (string, error) {
	ctx, op := t.c.observe(ctx, OpSend, t.name, 1)
	t.c.propagation.addToRequest(ctx, with)
	id, err := sendRepeating(ctx, t.c, destination{t.name, true}, with, func() (string, error) {
		return t.c.carrier.publish(ctx, t.name, body, o, with)
	})
	if id == unmatchedID {
		id = ""
	}
	op.endMessage(ctx, id, err)
	return id, err
}

// BatchPublish atomically stores 1 to MaxBatch messages with the same tags or routing key, and returns their ids in the same order.
func (t *Topic) BatchPublish(ctx context.Context, bodies []string, o PublishOptions) ([]string, error) {
	return t.batchPublish(ctx, bodies, &o, o.request())
}

func (t *Topic) batchPublish(ctx context.Context, bodies []string, o *PublishOptions, with *sendOptions) ([]string, error) {
	ctx, op := t.c.observe(ctx, OpSend, t.name, len(bodies))
	t.c.propagation.addToRequest(ctx, with)
	ids, err := sendRepeating(ctx, t.c, destination{t.name, true}, with, func() ([]string, error) {
		return t.c.carrier.batchPublish(ctx, t.name, bodies, o, with)
	})
	for i := range ids {
		if ids[i] == unmatchedID {
			ids[i] = ""
		}
	}
	op.end(ctx, err)
	return ids, err
}
