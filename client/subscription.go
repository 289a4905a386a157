package client

import (
	"context"
	"time"
)

// Values for the fields of a Subscription.
const (
	ToQueue    = "queue"    // Protocol: Endpoint is the name of a queue
	ToHTTP     = "http"     // Protocol: Endpoint is a URL, http:// or https://
	ToFunction = "function" // Protocol: Endpoint is the URL of a function. An extension of cmq
	ToMail     = "mail"     // Protocol: Endpoint is an e-mail address. An extension of cmq
	ToSMS      = "sms"      // Protocol: Endpoint is a phone number. An extension of cmq

	BackoffRetry     = "BACKOFF_RETRY"           // NotifyStrategy: three more attempts, 19 to 29 s apart
	ExponentialRetry = "EXPONENTIAL_DECAY_RETRY" // NotifyStrategy: 1, 2, 4 … up to 512 s apart, for a day

	FormatJSON        = "JSON"        // NotifyContentFormat: the body in a JSON object that describes the message
	FormatSimplified  = "SIMPLIFIED"  // NotifyContentFormat: only the body; always used for a queue
	FormatCloudEvents = "CLOUDEVENTS" // NotifyContentFormat: CloudEvents 1.0, with the body unchanged. An extension of cmq
	FormatSCF         = "SCF"         // NotifyContentFormat, for ToFunction: Tencent's event with Records[0].CMQ. An extension of cmq

	// A subscription gets one of these formats at its creation, as those of Amazon SNS clients do. Later it can only switch between them.
	FormatSNS    = "SNS"     // NotifyContentFormat: the JSON envelope of SNS
	FormatSNSRaw = "SNS_RAW" // NotifyContentFormat: the raw message delivery of SNS
)

// Values for SubscriptionAttributes.Confirmation.
const (
	Confirmed           = "confirmed"
	PendingConfirmation = "pending"      // the owner of the endpoint has not confirmed the subscription yet
	Unsubscribed        = "unsubscribed" // the owner of the endpoint has used the link to unsubscribe
)

// Values for PushSettings.Pacing.
const (
	AdaptivePacing = "adaptive" // failures of the endpoint lower the concurrency, and may pause all messages
	FixedPacing    = "fixed"    // the concurrency is constant, and only an open circuit pauses other messages
)

// Values for PushStatus.Slowdown. Later releases may add others.
const (
	SlowedByRefusals = "refusals" // status 429 or 503 pauses all messages
	SlowedByErrors   = "errors"   // failures have lowered the concurrency
)

// Subscription says which messages of a topic are delivered, and where. In Subscribe, empty fields select the service's defaults.
type Subscription struct {
	Protocol            string   `param:"protocol"`            // ToQueue, ToHTTP …
	Endpoint            string   `param:"endpoint"`            // at most 500 characters
	NotifyStrategy      string   `param:"notifyStrategy"`      // "": ExponentialRetry
	NotifyContentFormat string   `param:"notifyContentFormat"` // "": FormatJSON to HTTP, FormatSimplified to a queue
	FilterTags          []string `param:"filterTag"`           // at most 5, each of at most 16 characters; none: every message
	BindingKeys         []string `param:"bindingKey"`          // at most 5; * matches one word, # any number of words. Required for a topic with ByKey

	// FilterHeaders are additional conditions on a message's headers: "name=value", or "name" for any value. The limits are 16
	// conditions and 1 KiB in total. If several values are given for one name, one of them must match. In SetSubscription, nil
	// leaves the conditions unchanged and an empty list removes them. An extension of cmq.
	FilterHeaders []string `param:"filterHeader"`

	// FilterPolicy is an additional condition on a message's headers or on its JSON body, in the filter policy language of Amazon SNS,
	// such as {"price": [{"numeric": [">", 100]}]}. In SetSubscription, nil leaves the policy unchanged and "" removes it. An extension
	// of cmq; see also Client.TestFilterPolicy and ErrFilterPolicyIgnored.
	FilterPolicy      *string `param:"filterPolicy"`
	FilterPolicyScope string  `param:"filterPolicyScope"` // ScopeAttributes or ScopeBody; "": ScopeAttributes

	Push PushSettings
	SNS  SNSSettings

	// NewEndpoint is only for SetSubscription. It replaces the URL, and the undelivered messages go to the new one. For
	// another scheme, host or port, the same call must set or remove Push.Secret and each hidden value of Push.Headers.
	// The caller needs the permission to subscribe. An extension of cmq.
	NewEndpoint string `param:"newEndpoint,confirmed"`

	// From is only for Subscribe. The subscription first gets the messages that were published since then, as after
	// Topic.RewindSubscription. An extension of cmq.
	From time.Time `param:"startConsumeTime,confirmed"`
}

// SNSSettings are for a subscription with FormatSNS or FormatSNSRaw. Only AWSAttributes can be changed later.
type SNSSettings struct {
	// Confirmation is for a URL or a mail address. With PendingConfirmation, which is the default, the endpoint is asked to confirm.
	Confirmation              string   `param:"confirmation"`
	AuthenticateOnUnsubscribe *bool    `param:"authenticateOnUnsubscribe"` // the link in the messages cannot unsubscribe
	Region                    string   `param:"region"`                    // in the ARNs; "": us-east-1
	AWSAttributes             *Entries `param:"awsAttributes,confirmed"`   // the attributes of SNS that have no setting of their own, such as DeliveryPolicy
}

// PushSettings are cmq's extensions to a subscription. SetSubscription leaves a nil field unchanged. Subscribe gives it the
// service's default, which behaves like the published CMQ service. When a subscription is read, only the fields that differ from the
// default are set.
type PushSettings struct {
	Secret      *string `param:"pushSecret"`          // 16 to 256 bytes that sign each delivery, see VerifyPush; "": unsigned. It cannot be read back
	Rate        *int    `param:"rateLimit"`           // maximum deliveries per second, up to 100,000; 0: unlimited
	Concurrency *int    `param:"concurrency"`         // maximum concurrent deliveries, up to 1000; 0: the service's default
	Ordered     *bool   `param:"ordered"`             // one delivery at a time, in order of publishing; a failing delivery blocks the later ones
	Paused      *bool   `param:"paused"`              // no deliveries; in the topic's account, the retention stops
	DeadLetter  *string `param:"deadLetterQueueName"` // queue of the same account for messages that exhaust their retries; "": see StateFailed
	CA          *string `param:"ca"`                  // PEM certificates, the only ones trusted for an https endpoint; "": the service's default
	Agent       *string `param:"agent"`               // name of the agent that delivers the messages, see Agent; "": the service delivers them

	// FIFO delivers the messages of each group one at a time, in order of publishing; a failing delivery blocks only its own group.
	// It can be chosen only in Subscribe.
	FIFO *bool `param:"fifo,checked"`
	// MaxInFlightPerGroup limits the messages of each group that are being delivered or await a retry; 0: unlimited.
	MaxInFlightPerGroup *int `param:"maxInFlightPerGroup,checked"`
	// AwaitedDeadLetter replaces DeadLetter by a queue that need not exist, and has no effect until that queue is created.
	AwaitedDeadLetter *string `param:"awaitedDeadLetterQueueName,confirmed"`
	// QueueDelay is for ToQueue. It gives each message the queue's Settings.Delay, counted from its arrival in the queue.
	// It is on by default. FormatSNS and FormatSNSRaw cannot turn it off.
	QueueDelay *bool `param:"queueDelay,confirmed"`

	// Headers are added to each HTTP request, such as Authorization or Content-Type. All values but the content type are
	// read back as "***". Setting that value keeps the stored one.
	Headers *Entries `param:"pushHeaders,confirmed"`
	// StandardWebhooks also signs each delivery by the Standard Webhooks specification. Secret must then be "whsec_" and
	// 24 to 64 bytes in base64.
	StandardWebhooks *bool `param:"standardWebhooks,confirmed"`

	// Pacing is AdaptivePacing, which is the default, or FixedPacing for an endpoint whose errors do not mean overload.
	// The fixed concurrency is Concurrency, or 16 if that is 0.
	Pacing *string `param:"pacing,confirmed"`
}

// SubscriptionAttributes holds the settings and the state of a subscription.
type SubscriptionAttributes struct {
	Subscription
	MsgCount int64     `param:"msgCount"`   // messages still to be delivered
	Signed   bool      `param:"pushSigned"` // there is a Push.Secret
	Agents   *int      `param:"agents"`     // connected processes of Push.Agent that can deliver it; nil if no agent is set or the number is unknown
	Created  time.Time `param:"createTime"`
	Modified time.Time `param:"lastModifyTime"`

	// Confirmation is empty unless the subscription has a format of SNS. Such a subscription gets messages only while it is Confirmed.
	Confirmation string `param:"confirmation"`

	Status   PushStatus
	Discards *Discards // nil if the subscription has discarded no message

	FailedMessages int64 `param:"failedMsgNum"`   // messages in StateFailed; MsgCount does not include them
	Filtered       int64 `param:"filteredMsgNum"` // published messages that the filters did not accept
	// AwaitedDeadLetter is the name of a deleted dead-letter queue. The subscription uses it again when it is created.
	AwaitedDeadLetter string `param:"awaitedDeadLetterQueueName"`

	Replay Replay
}

// PushStatus describes the latest attempts to deliver to a subscription's endpoint. A time is zero if no such attempt is known.
type PushStatus struct {
	LastSuccess  time.Time `param:"lastSuccessTime"`
	LastFailure  time.Time `param:"lastErrorTime"`
	LastError    string    `param:"lastError"`           // such as "status 503" or "time-out"
	Failures     int64     `param:"consecutiveFailures"` // failed attempts since the last success
	FailingSince time.Time `param:"failingSince"`        // the first of these attempts
	CircuitOpen  bool      `param:"circuitOpen"`         // new messages wait, and only retries and occasional probes are attempted
	Blocked      bool      `param:"blocked"`             // the service's own configuration prevented the last attempt; messages wait and use no attempts

	Concurrency    int       `param:"currentConcurrency"` // attempts that may run at once, as of the last one; 0: not known
	ThrottledUntil time.Time `param:"throttleEndTime"`    // the end of the current pause after status 429
	Oldest         time.Time `param:"oldestMsgTime"`      // when the oldest undelivered message was published

	// Slowdown says why AdaptivePacing holds messages back, such as SlowedByErrors. It is empty if no message is ready.
	Slowdown string `param:"slowdown"`
}

// SubscriptionInfo is one entry in a list of subscriptions.
type SubscriptionInfo struct {
	ID       string `json:"subscriptionId"`
	Name     string `json:"subscriptionName"`
	Protocol string `json:"protocol"`
	Endpoint string `json:"endpoint"`

	// Problems says why messages do not reach the subscriber, such as "paused,queue-missing". It needs
	// ListOptions.WithLoad. Later releases may add names.
	Problems string `json:"problems,omitempty"`

	// These fields need ListOptions.WithLoad.
	MsgCount         *int64  `json:"msgCount,omitempty"` // undelivered messages; nil if the load is not known
	ArrivedPerSecond float64 `json:"arrivedPerSecond,omitempty"`
	Failing          bool    `json:"failing,omitempty"`        // it cannot deliver, or has failed or just lost messages
	Discarded        int64   `json:"discardedTotal,omitempty"` // the sum of Discards.ByReason
	FailedMessages   int64   `json:"failedMsgNum,omitempty"`   // messages in StateFailed
	Filtered         int64   `json:"filteredMsgNum,omitempty"` // published messages that the filters did not accept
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
	out, err := t.c.storeSettings(ctx, "Subscribe", t.params(Param{"subscriptionName", name}), s, onlyUnsent)
	if err != nil {
		return out.SubscriptionID, err
	}
	return out.SubscriptionID, out.check(t.c, &s)
}

// SubscriptionTest is the result of Topic.Test.
type SubscriptionTest struct {
	Taken  bool          // the endpoint accepted the message
	Reason string        // why it was not accepted: "refused", "unresolved", "unreachable", "certificate", "time-out", "status" …
	Status int           // HTTP status of the response; 0: there was no response
	Took   time.Duration // in whole milliseconds
	Sent   string        // the request that was sent, without credentials; empty: nothing was sent
	Advice string        // what to do if the message was not accepted

	Response         string // as in Delivery
	ResponseWithheld bool   // the error response had a body, but came from a private address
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
		Response         string `json:"response"`
		ResponseWithheld bool   `json:"responseWithheld"`
	}
	if err := t.c.callFor(ctx, "TestSubscription", params, testTimeout, onlyUnsent, &w); err != nil {
		return nil, err
	}
	return &SubscriptionTest{
		Taken: w.Taken, Reason: w.Reason, Status: w.Status, Took: time.Duration(w.TookMilliseconds) * time.Millisecond,
		Sent: w.Sent, Advice: w.Advice, Response: w.Response, ResponseWithheld: w.ResponseWithheld,
	}, nil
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
	var a SubscriptionAttributes
	compound, err := t.c.readAttributes(ctx, "GetSubscriptionAttributes", t.params(Param{"subscriptionName", name}), &a)
	if err != nil {
		return nil, err
	}
	a.Discards = compound.discards()
	return &a, nil
}

// SetSubscription changes the fields of s that are not empty, and the fields of s.Push that are not nil. Protocol and Endpoint
// must be empty or as stored; see NewEndpoint. A list replaces the old list. To remove all tags, use ClearFilterTags.
func (t *Topic) SetSubscription(ctx context.Context, name string, s Subscription) error {
	s.SNS = SNSSettings{AWSAttributes: s.SNS.AWSAttributes}
	out, err := t.c.storeSettings(ctx, "SetSubscriptionAttributes", t.params(Param{"subscriptionName", name}), s, idempotent)
	if err != nil {
		return err
	}
	return out.check(t.c, &s)
}

// ClearFilterTags removes all filter tags of a subscription, which then gets every message.
func (t *Topic) ClearFilterTags(ctx context.Context, name string) error {
	return t.c.call(ctx, "ClearSubscriptionFilterTags", t.params(Param{"subscriptionName", name}), idempotent, nil)
}
