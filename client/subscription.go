package client

import (
	"context"
	"strconv"
	"time"
)

// Values for the fields of a Subscription.
const (
	ToQueue    = "queue"    // Protocol: Endpoint is the name of a queue
	ToHTTP     = "http"     // Protocol: Endpoint is a URL, http:// or https://
	ToFunction = "function" // Protocol: Endpoint is the URL of a function. An extension of cmq

	BackoffRetry     = "BACKOFF_RETRY"           // NotifyStrategy: three more attempts, 19 to 29 s apart
	ExponentialRetry = "EXPONENTIAL_DECAY_RETRY" // NotifyStrategy: 1, 2, 4 … up to 512 s apart, for a day

	FormatJSON        = "JSON"        // NotifyContentFormat: the body in a JSON object that describes the message
	FormatSimplified  = "SIMPLIFIED"  // NotifyContentFormat: only the body; always used for a queue
	FormatCloudEvents = "CLOUDEVENTS" // NotifyContentFormat: CloudEvents 1.0, with the body unchanged. An extension of cmq

	// Only a subscription that an Amazon SNS client has created has one of these formats, and it cannot get another.
	FormatSNS    = "SNS"     // NotifyContentFormat: the JSON envelope of SNS
	FormatSNSRaw = "SNS_RAW" // NotifyContentFormat: the raw message delivery of SNS
)

// Values for SubscriptionAttributes.Confirmation.
const (
	Confirmed           = "confirmed"
	PendingConfirmation = "pending"      // the owner of the endpoint has not confirmed the subscription yet
	Unsubscribed        = "unsubscribed" // the owner of the endpoint has used the link to unsubscribe
)

// Subscription says which messages of a topic are delivered, and where. In Subscribe, empty fields select the service's defaults.
type Subscription struct {
	Protocol            string   // ToQueue, ToHTTP …
	Endpoint            string   // at most 500 characters
	NotifyStrategy      string   // "": ExponentialRetry
	NotifyContentFormat string   // "": FormatJSON to HTTP, FormatSimplified to a queue
	FilterTags          []string // at most 5, each of at most 16 characters; none: every message
	BindingKeys         []string // at most 5; * matches one word, # any number of words. Required for a topic with ByKey

	// FilterHeaders are additional conditions on a message's headers: "name=value", or "name" for any value. The limits are 16
	// conditions and 1 KiB in total. If several values are given for one name, one of them must match. In SetSubscription, nil
	// leaves the conditions unchanged and an empty list removes them. An extension of cmq.
	FilterHeaders []string

	// FilterPolicy is an additional condition on a message's headers or on its JSON body, in the filter policy language of Amazon SNS,
	// such as {"price": [{"numeric": [">", 100]}]}. In SetSubscription, nil leaves the policy unchanged and "" removes it. An extension
	// of cmq; see also Client.TestFilterPolicy and ErrFilterPolicyIgnored.
	FilterPolicy      *string
	FilterPolicyScope string // ScopeAttributes or ScopeBody; "": ScopeAttributes

	Push PushSettings
}

// PushSettings are cmq's extensions to a subscription. SetSubscription leaves a nil field unchanged. Subscribe gives it the
// service's default, which behaves like the published CMQ service. When a subscription is read, only the fields that differ from the
// default are set.
type PushSettings struct {
	Secret      *string // 16 to 256 bytes that sign each delivery, see VerifyPush; "": unsigned. It cannot be read back
	Rate        *int    // maximum deliveries per second, up to 100,000; 0: unlimited
	Concurrency *int    // maximum concurrent deliveries, up to 1000; 0: the service's default
	Ordered     *bool   // one delivery at a time, in order of publishing; a failing delivery blocks the later ones
	Paused      *bool   // nothing is delivered, messages wait until their retention ends
	DeadLetter  *string // queue of the same account for messages that exhaust their retries; "": they are dropped
	CA          *string // PEM certificates, the only ones trusted for an https endpoint; "": the service's default
	Agent       *string // name of the agent that delivers the messages, see Agent; "": the service delivers them

	// FIFO delivers the messages of each group one at a time, in order of publishing; a failing delivery blocks only its own group.
	// It can be chosen only in Subscribe.
	FIFO *bool
	// MaxInFlightPerGroup limits the messages of each group that are being delivered or await a retry; 0: unlimited.
	MaxInFlightPerGroup *int
}

// SubscriptionAttributes holds the settings and the state of a subscription.
type SubscriptionAttributes struct {
	Subscription
	MsgCount int64 // messages still to be delivered
	Signed   bool  // there is a Push.Secret
	Agents   *int  // number of connected processes of Push.Agent; nil if no agent is set or the number is unknown
	Created  time.Time
	Modified time.Time

	// Confirmation is empty unless an SNS client has created the subscription. Such a subscription gets messages only while it is Confirmed.
	Confirmation string

	Status   PushStatus
	Discards *Discards // nil if the subscription has discarded no message
}

// PushStatus describes the latest attempts to deliver to a subscription's endpoint. A time is zero if no such attempt is known.
type PushStatus struct {
	LastSuccess  time.Time
	LastFailure  time.Time
	LastError    string    // such as "status 503" or "time-out"
	Failures     int64     // failed attempts since the last success
	FailingSince time.Time // the first of these attempts
	CircuitOpen  bool      // new messages wait, and only retries and occasional probes are attempted
	Blocked      bool      // the service's own configuration prevented the last attempt; messages wait and use no attempts
}

// SubscriptionInfo is one entry in a list of subscriptions.
type SubscriptionInfo struct {
	ID       string `json:"subscriptionId"`
	Name     string `json:"subscriptionName"`
	Protocol string `json:"protocol"`
	Endpoint string `json:"endpoint"`

	// These fields need ListOptions.WithLoad.
	MsgCount         *int64  `json:"msgCount,omitempty"` // undelivered messages; nil if the load is not known
	ArrivedPerSecond float64 `json:"arrivedPerSecond,omitempty"`
	Failing          bool    `json:"failing,omitempty"`        // the last attempt to deliver to the endpoint has failed
	Discarded        int64   `json:"discardedTotal,omitempty"` // the sum of Discards.ByReason
}

// SubscriptionList is one page of a list.
type SubscriptionList struct {
	Total         int                `json:"totalCount"` // subscriptions that match, on all pages
	Subscriptions []SubscriptionInfo `json:"subscriptionList"`
}

// Subscribe creates a subscription and returns its id. The name must be unique within the topic; otherwise the error is
// ErrSubscribed. ErrEndpoint means that the service does not deliver to this URL, for example because it is in the service's own
// network.
func (t *Topic) Subscribe(ctx context.Context, name string, s Subscription) (string, error) {
	params := t.params(Param{"subscriptionName", name}, Param{"protocol", s.Protocol}, Param{"endpoint", s.Endpoint})
	var out struct {
		ID string `json:"subscriptionId"`
		wirePolicyAccepted
	}
	if err := t.c.callWithSettings(ctx, "Subscribe", s.params(params), onlyUnsent, &out); err != nil {
		return out.ID, err
	}
	return out.ID, out.check(t.c, &s)
}

// params appends the parameters that both Subscribe and SetSubscription accept.
func (s *Subscription) params(p []Param) []Param {
	if s.NotifyStrategy != "" {
		p = append(p, Param{"notifyStrategy", s.NotifyStrategy})
	}
	if s.NotifyContentFormat != "" {
		p = append(p, Param{"notifyContentFormat", s.NotifyContentFormat})
	}
	if s.FilterHeaders != nil && len(s.FilterHeaders) == 0 {
		p = append(p, Param{"filterHeader.1", ""})
	}
	p = withList(withList(withList(p, "filterTag", s.FilterTags), "bindingKey", s.BindingKeys), "filterHeader", s.FilterHeaders)
	p = withText(p, "filterPolicy", s.FilterPolicy)
	if s.FilterPolicyScope != "" {
		p = append(p, Param{"filterPolicyScope", s.FilterPolicyScope})
	}
	return s.Push.params(p)
}

func (s *PushSettings) params(p []Param) []Param {
	p = withText(p, "pushSecret", s.Secret)
	p = withNumber(p, "rateLimit", s.Rate)
	p = withNumber(p, "concurrency", s.Concurrency)
	p = withSwitch(p, "ordered", s.Ordered)
	p = withSwitch(p, "fifo", s.FIFO)
	p = withNumber(p, "maxInFlightPerGroup", s.MaxInFlightPerGroup)
	p = withSwitch(p, "paused", s.Paused)
	p = withText(p, "deadLetterQueueName", s.DeadLetter)
	p = withText(p, "ca", s.CA)
	return withText(p, "agent", s.Agent)
}

func withText(p []Param, name string, value *string) []Param {
	if value != nil {
		p = append(p, Param{name, *value})
	}
	return p
}

func withNumber(p []Param, name string, value *int) []Param {
	if value != nil {
		p = append(p, Param{name, strconv.Itoa(*value)})
	}
	return p
}

func withSwitch(p []Param, name string, value *bool) []Param {
	if value != nil {
		p = append(p, Param{name, strconv.FormatBool(*value)})
	}
	return p
}

// SubscriptionTest is the result of Topic.Test.
type SubscriptionTest struct {
	Taken  bool          // the endpoint accepted the message
	Reason string        // why it was not accepted: "refused", "unresolved", "unreachable", "certificate", "time-out", "status" …
	Status int           // HTTP status of the response; 0: there was no response
	Took   time.Duration // in whole milliseconds
	Sent   string        // the request that was sent, without credentials; empty: nothing was sent
	Advice string        // what to do if the message was not accepted
}

// testTimeout is how much longer than the usual timeout Topic.Test may take.
const testTimeout = 20 * time.Second

// Test delivers a message to the endpoint of the named subscription at once, and returns the result. If body is empty, the service
// sends a text that identifies the message as a test. Nothing is stored or retried. If the endpoint rejects the message, that is
// reported in the result and not as an error. For a subscription that delivers to a queue, Test checks that the queue exists.
// ErrFrequency means that there are too many tests at the moment. An extension of cmq.
func (t *Topic) Test(ctx context.Context, name, body string) (*SubscriptionTest, error) {
	params := t.params(Param{"subscriptionName", name})
	if body != "" {
		params = append(params, Param{"msgBody", body})
	}
	var w struct {
		Taken            bool   `json:"taken"`
		Reason           string `json:"reason"`
		Status           int    `json:"status"`
		TookMilliseconds int64  `json:"tookMilliseconds"`
		Sent             string `json:"sent"`
		Advice           string `json:"advice"`
	}
	if err := t.c.callFor(ctx, "TestSubscription", params, testTimeout, onlyUnsent, &w); err != nil {
		return nil, err
	}
	return &SubscriptionTest{Taken: w.Taken, Reason: w.Reason, Status: w.Status, Took: time.Duration(w.TookMilliseconds) * time.Millisecond, Sent: w.Sent, Advice: w.Advice}, nil
}

// Unsubscribe removes a subscription and drops its undelivered messages. It returns ErrNotSubscribed if there is no such
// subscription.
func (t *Topic) Unsubscribe(ctx context.Context, name string) error {
	return t.c.call(ctx, "Unsubscribe", t.params(Param{"subscriptionName", name}), onlyUnsent, nil)
}

// Subscriptions returns one page of the topic's subscriptions. o.Limit may be up to 100.
func (t *Topic) Subscriptions(ctx context.Context, o ListOptions) (SubscriptionList, error) {
	var out SubscriptionList
	err := t.c.call(ctx, "ListSubscriptionByTopic", o.params(t.params()), always, &out)
	return out, err
}

// Subscription returns the attributes of one subscription, or ErrNotSubscribed if there is no such subscription.
func (t *Topic) Subscription(ctx context.Context, name string) (*SubscriptionAttributes, error) {
	var w struct {
		MsgCount            int64    `json:"msgCount"`
		Protocol            string   `json:"protocol"`
		Endpoint            string   `json:"endpoint"`
		NotifyStrategy      string   `json:"notifyStrategy"`
		NotifyContentFormat string   `json:"notifyContentFormat"`
		CreateTime          int64    `json:"createTime"`
		LastModifyTime      int64    `json:"lastModifyTime"`
		FilterTag           []string `json:"filterTag"`
		BindingKey          []string `json:"bindingKey"`
		FilterHeader        []string `json:"filterHeader"`
		FilterPolicy        *string  `json:"filterPolicy"`
		FilterPolicyScope   string   `json:"filterPolicyScope"`
		Confirmation        string   `json:"confirmation"`
		PushSigned          bool     `json:"pushSigned"`
		RateLimit           *int     `json:"rateLimit"`
		Concurrency         *int     `json:"concurrency"`
		Ordered             *bool    `json:"ordered"`
		FIFO                *bool    `json:"fifo"`
		MaxInFlightPerGroup *int     `json:"maxInFlightPerGroup"`
		Paused              *bool    `json:"paused"`
		DeadLetterQueueName *string  `json:"deadLetterQueueName"`
		CA                  *string  `json:"ca"`
		Agent               *string  `json:"agent"`
		Agents              *int     `json:"agents"`
		LastSuccessTime     int64    `json:"lastSuccessTime"`
		LastErrorTime       int64    `json:"lastErrorTime"`
		LastError           string   `json:"lastError"`
		ConsecutiveFailures int64    `json:"consecutiveFailures"`
		FailingSince        int64    `json:"failingSince"`
		CircuitOpen         bool     `json:"circuitOpen"`
		Blocked             bool     `json:"blocked"`
		wireDiscards
	}
	if err := t.c.call(ctx, "GetSubscriptionAttributes", t.params(Param{"subscriptionName", name}), always, &w); err != nil {
		return nil, err
	}
	return &SubscriptionAttributes{
		Subscription: Subscription{Protocol: w.Protocol, Endpoint: w.Endpoint, NotifyStrategy: w.NotifyStrategy, NotifyContentFormat: w.NotifyContentFormat,
			FilterTags: w.FilterTag, BindingKeys: w.BindingKey, FilterHeaders: w.FilterHeader, FilterPolicy: w.FilterPolicy, FilterPolicyScope: w.FilterPolicyScope,
			Push: PushSettings{Rate: w.RateLimit, Concurrency: w.Concurrency, Ordered: w.Ordered, Paused: w.Paused, DeadLetter: w.DeadLetterQueueName, CA: w.CA, Agent: w.Agent,
				FIFO: w.FIFO, MaxInFlightPerGroup: w.MaxInFlightPerGroup}},
		MsgCount: w.MsgCount, Signed: w.PushSigned, Agents: w.Agents, Confirmation: w.Confirmation,
		Status: PushStatus{LastSuccess: unixOrZero(w.LastSuccessTime), LastFailure: unixOrZero(w.LastErrorTime), LastError: w.LastError,
			Failures: w.ConsecutiveFailures, FailingSince: unixOrZero(w.FailingSince), CircuitOpen: w.CircuitOpen, Blocked: w.Blocked},
		Discards: w.discards(),
		Created:  time.Unix(w.CreateTime, 0), Modified: time.Unix(w.LastModifyTime, 0)}, nil
}

// SetSubscription changes the fields of s that are not empty, and the fields of s.Push that are not nil. Protocol and Endpoint
// cannot be changed and are ignored. A list replaces the old list. To remove all tags, use ClearFilterTags.
func (t *Topic) SetSubscription(ctx context.Context, name string, s Subscription) error {
	var out wirePolicyAccepted
	if err := t.c.callWithSettings(ctx, "SetSubscriptionAttributes", s.params(t.params(Param{"subscriptionName", name})), idempotent, &out); err != nil {
		return err
	}
	return out.check(t.c, &s)
}

// ClearFilterTags removes all filter tags of a subscription, which then gets every message.
func (t *Topic) ClearFilterTags(ctx context.Context, name string) error {
	return t.c.call(ctx, "ClearSubscriptionFilterTags", t.params(Param{"subscriptionName", name}), idempotent, nil)
}
