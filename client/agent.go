package client

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"
)

// Agent is one process of a delivery agent. It fetches the messages of subscriptions that name the agent in Push.Agent, and delivers
// them inside a network that the service cannot reach. The command cmq agent delivers to URLs; use this type to deliver in another
// way. All processes with the same agent name and account share the work.
//
//	a := c.Agent("plant")
//	all, err := a.Subscriptions(ctx, "") // repeat every few seconds: this is also the agent's heartbeat
//	messages, err := a.Receive(ctx, all.List[0].ID, client.ReceiveOptions{Wait: 20 * time.Second})
//	err = a.Delete(ctx, all.List[0].ID, messages[0].Handle) // after a successful delivery
//	err = a.ChangeVisibility(ctx, all.List[0].ID, messages[0].Handle, 20*time.Second) // after a failure: retry in 20 s
//
// A message that is neither deleted nor released is delivered again when its lock expires. Agents are an extension of cmq.
type Agent struct {
	c        *Client
	name     string
	instance string
	level    int // see WithLevel
}

// Agent returns a handle for one process of the named agent. It sends no request.
func (c *Client) Agent(name string) *Agent {
	return &Agent{c: c, name: name, instance: strconv.FormatUint(rand.Uint64()|1, 10)}
}

// WithLevel returns a handle for the same process that declares the feature level whose settings the program applies.
// The service withholds a subscription that uses later settings. Without WithLevel, it also withholds those with
// Push.Headers or Push.StandardWebhooks. It refuses an agent that declares a level below 9.
func (a *Agent) WithLevel(level int) *Agent {
	declared := *a
	declared.level = level
	return &declared
}

// AgentSubscription is a subscription as an agent sees it.
type AgentSubscription struct {
	Subscription
	ID         string
	Name       string
	Topic      string
	TopicOwner string // the account that owns the topic

	TopicRetention time.Duration

	// WebhookSalt is a part of the header webhook-id; see docs/reference/push.md. It may be empty, because a
	// subscription keeps the ids with which its Push.StandardWebhooks began.
	WebhookSalt string
}

// AgentSubscriptions lists the subscriptions of an agent.
type AgentSubscriptions struct {
	Version string              // changes whenever the list changes
	Changed bool                // Version differs from the version that the caller passed
	List    []AgentSubscription // set only if Changed
	Agents  int                 // number of connected processes of this agent, including this one; -1: unknown
}

// Subscriptions returns the subscriptions that name this agent. It also serves as a heartbeat: the service counts this process as
// connected for the next 15 s. known is the Version of the previous result, or empty.
func (a *Agent) Subscriptions(ctx context.Context, known string) (*AgentSubscriptions, error) {
	var w struct {
		Version string                   `json:"version"`
		Agents  *int                     `json:"agents"`
		List    *[]wireAgentSubscription `json:"subscriptionList"`
	}
	params := a.params(Param{"instance", a.instance}, Param{"version", known})
	if err := a.c.call(ctx, "ListSubscriptionByAgent", params, always, &w); err != nil {
		return nil, err
	}
	out := &AgentSubscriptions{Version: w.Version, Agents: -1}
	if w.Agents != nil {
		out.Agents = *w.Agents
	}
	if w.List != nil {
		out.Changed = true
		for _, s := range *w.List {
			out.List = append(out.List, AgentSubscription{
				s.Subscription, s.ID, s.Name, s.Topic, s.TopicOwner, s.Retention, s.Salt,
			})
		}
	}
	return out, nil
}

// wireAgentSubscription is a subscription in the response to ListSubscriptionByAgent.
type wireAgentSubscription struct {
	Subscription
	ID         string        `param:"subscriptionId"`
	Name       string        `param:"subscriptionName"`
	Topic      string        `param:"topicName"`
	TopicOwner string        `param:"topicOwner"`
	Retention  time.Duration `param:"msgRetentionSeconds"`
	Salt       string        `param:"webhookSalt"`
}

func (w *wireAgentSubscription) UnmarshalJSON(data []byte) error { return decodeTagged(data, w) }

// Leave tells the service that this process has stopped delivering.
func (a *Agent) Leave(ctx context.Context) error {
	return a.c.call(ctx, "ListSubscriptionByAgent", a.params(Param{"instance", a.instance}, Param{"leaving", "true"}), always, nil)
}

// PublishedMessage is a topic's message as it is received from one subscription.
type PublishedMessage struct {
	ID           string
	Handle       string // receipt handle of this delivery, needed for Delete and ChangeVisibility
	Body         []byte
	Published    time.Time // by the service's clock, like NextVisible
	NextVisible  time.Time // when the lock expires
	DequeueCount int       // number of receives so far, including this one; also the number of the attempt
	Tags         []string
	RoutingKey   string
	Headers      Headers
	GroupID      string // empty if the message was published without a group id

	// See Message for these fields.
	DedupID       string
	Priority      Priority
	Attributes    MessageAttributes
	System        SystemAttributes
	Sender        string
	UUID          string
	TopicSequence string

	FirstAttempt time.Time
	// Uncounted is the part of the time since Published that does not count towards the retention and the retries:
	// pauses, waits behind a replay, and the time before a redrive.
	Uncounted time.Duration
}

// wirePublished is a message in the response to ReceiveSubscriptionMessage.
type wirePublished PublishedMessage

func (w *wirePublished) UnmarshalJSON(data []byte) error {
	var rest struct {
		Published  int64    `json:"publishTimeMs"`
		Visible    int64    `json:"nextVisibleTimeMs"`
		First      int64    `json:"firstDequeueTimeMs"`
		Uncounted  int64    `json:"uncountedMs"`
		Tags       []string `json:"msgTag"`
		RoutingKey string   `json:"routingKey"`
	}
	m, err := decodeMessage(data, &rest)
	*w = wirePublished{
		m.ID, m.Handle, []byte(m.Body), time.UnixMilli(rest.Published), time.UnixMilli(rest.Visible), m.DequeueCount, rest.Tags, rest.RoutingKey,
		m.Headers, m.GroupID, m.DedupID, m.Priority, m.Attributes, m.System, m.Sender, m.UUID, m.TopicSequence, time.Time{},
		time.Duration(rest.Uncounted) * time.Millisecond,
	}
	if rest.First != 0 {
		w.FirstAttempt = time.UnixMilli(rest.First)
	}
	return err
}

// Receive receives 1 to o.Max messages of a subscription and locks them for o.Visibility, or for 30 s by default. If there is no
// message, it waits up to o.Wait and then returns ErrNoMessage.
//
// ErrNotSubscribed means that the subscription does not, or no longer, name this agent. ErrTooMany means that the subscription
// delivers in order and the previous message is still locked.
func (a *Agent) Receive(ctx context.Context, subscriptionID string, o ReceiveOptions) ([]PublishedMessage, error) {
	wait := time.Duration(wholeSeconds(max(o.Wait, 0))) * time.Second
	params := a.params(Param{"subscriptionId", subscriptionID}, Param{"numOfMsg", strconv.Itoa(max(o.Max, 1))},
		Param{"pollingWaitSeconds", strconv.Itoa(int(wait / time.Second))})
	if o.Visibility > 0 {
		params = append(params, Param{"visibilityTimeout", strconv.Itoa(int(wholeSeconds(o.Visibility)))})
	}
	var w struct {
		List []wirePublished `json:"msgInfoList"`
	}
	if err := a.c.callFor(ctx, "ReceiveSubscriptionMessage", params, wait, onlyUnsent, &w); err != nil {
		return nil, err
	}
	messages := make([]PublishedMessage, len(w.List))
	for i, m := range w.List {
		messages[i] = PublishedMessage(m)
	}
	return messages, nil
}

// Delete acknowledges a delivery and removes the message from the subscription. ErrHandleInvalid means that the lock had expired or
// the message was already deleted.
func (a *Agent) Delete(ctx context.Context, subscriptionID, handle string) error {
	return a.Finish(ctx, subscriptionID, handle, nil)
}

// PushResult is the result of one delivery attempt. It is recorded in the message's trace.
type PushResult struct {
	Delivered bool
	Answer    string // the endpoint's response, or why there was none; the service keeps 200 bytes

	CircuitOpen bool // the attempt failed, and the agent's circuit breaker for the subscription is open

	Concurrency int           // how many attempts the agent now runs at once for the subscription; 0: not reported
	Throttled   time.Duration // for how long the agent begins no attempt, because the endpoint has answered 429
	Slowdown    string        // why the agent holds messages back; see PushStatus.Slowdown
}

func (r *PushResult) appendTo(params []Param) []Param {
	if r == nil {
		return params
	}
	if r.CircuitOpen {
		params = append(params, Param{"circuitOpen", "true"})
	}
	if r.Concurrency > 0 {
		params = append(params, Param{"currentConcurrency", strconv.Itoa(r.Concurrency)})
	}
	if r.Throttled > 0 {
		params = append(params, Param{"throttleSeconds", seconds(r.Throttled)})
	}
	if r.Slowdown != "" {
		params = append(params, Param{"slowdown", r.Slowdown})
	}
	return append(params, Param{"delivered", strconv.FormatBool(r.Delivered)}, Param{"answer", r.Answer})
}

// Finish is like Delete, and also reports the result of the last attempt. result may be nil.
func (a *Agent) Finish(ctx context.Context, subscriptionID, handle string, result *PushResult) error {
	params := a.params(Param{"subscriptionId", subscriptionID}, Param{"receiptHandle", handle})
	return a.c.call(ctx, "DeleteSubscriptionMessage", result.appendTo(params), onlyUnsent, nil)
}

// ChangeVisibility makes the lock of a message expire d from now, in whole milliseconds and at most a day; 0 unlocks the message at
// once. If the message has been received as often as the subscription's retry strategy allows, it goes to the dead-letter queue
// instead, if there is one.
func (a *Agent) ChangeVisibility(ctx context.Context, subscriptionID, handle string, d time.Duration) error {
	return a.Retry(ctx, subscriptionID, handle, d, nil)
}

// Retry is like ChangeVisibility, and also reports the result of the attempt. result may be nil.
func (a *Agent) Retry(ctx context.Context, subscriptionID, handle string, d time.Duration, result *PushResult) error {
	params := a.params(Param{"subscriptionId", subscriptionID}, Param{"receiptHandle", handle},
		Param{"visibilityTimeoutMs", strconv.FormatInt(d.Milliseconds(), 10)})
	return a.c.call(ctx, "ChangeSubscriptionMessageVisibility", result.appendTo(params), onlyUnsent, nil)
}

// RecordResponse stores the beginning of an endpoint's error response, for Topic.Deliveries. Call it before Retry or
// Finish, with a text that has no credentials. The service keeps 256 bytes. A service that keeps no responses yet locks
// the message for another 30 s instead.
func (a *Agent) RecordResponse(ctx context.Context, subscriptionID, handle, text string) error {
	params := a.params(Param{"subscriptionId", subscriptionID}, Param{"receiptHandle", handle},
		Param{"visibilityTimeoutMs", "30000"}, Param{"response", text})
	return a.c.call(ctx, "ChangeSubscriptionMessageVisibility", params, onlyUnsent, nil)
}

// HurryRetries makes all waiting retries of a subscription due now. An agent calls it when it has seen a new URL.
func (a *Agent) HurryRetries(ctx context.Context, subscriptionID string) error {
	params := a.params(Param{"subscriptionId", subscriptionID}, Param{"allRetries", "true"})
	return a.c.call(ctx, "ChangeSubscriptionMessageVisibility", params, always, nil)
}

// Release returns a message that the agent has not tried to deliver. The message can be received again at once, and this receive
// does not count as an attempt.
func (a *Agent) Release(ctx context.Context, subscriptionID, handle string) error {
	params := a.params(Param{"subscriptionId", subscriptionID}, Param{"receiptHandle", handle},
		Param{"visibilityTimeoutMs", "0"}, Param{"uncounted", "true"})
	return a.c.call(ctx, "ChangeSubscriptionMessageVisibility", params, onlyUnsent, nil)
}

func (a *Agent) params(more ...Param) []Param {
	params := []Param{{"agent", a.name}}
	if a.level > 0 {
		params = append(params, Param{"agentLevel", strconv.Itoa(a.level)})
	}
	return append(params, more...)
}
