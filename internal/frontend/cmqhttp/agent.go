package cmqhttp

import (
	"context"
	"fmt"
	"hash/fnv"
	"math"
	"strconv"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// This file has the actions for agents (docs/reference/cmq/agents.md). All of them are extensions.

// agentPresenceTTL is how long an agent counts as connected after it has listed its subscriptions. It is a few times the agent's
// polling interval.
const agentPresenceTTL = 15 * time.Second

// agent reads the required name of an agent.
func (c *call) agent() (string, error) { return c.name("agent", api.ErrParameterRange("agent")) }

// authorizeAgent authorizes the action for the agent on the subscription with this id. Id 0 stands for all subscriptions that name
// the agent.
func (c *call) authorizeAgent(agent string, id api.SubscriptionID) (frontend.Target, error) {
	by, err := c.callerWithPushResult()
	if err != nil {
		return frontend.Target{}, err
	}
	return c.backend().AuthorizeAgent(by, c.Action, agent, id)
}

// callerWithPushResult returns the caller, with the result of a delivery attempt if the request reports one.
func (c *call) callerWithPushResult() (*frontend.Caller, error) {
	if c.Action != frontend.DeleteSubscriptionMessage && c.Action != frontend.ChangeSubscriptionMessageVisibility {
		return &c.Caller, nil
	}
	taken, err := c.boolean("delivered")
	if err != nil || taken == nil {
		return &c.Caller, err
	}
	open, err := c.boolean("circuitOpen")
	if err != nil {
		return nil, err
	}
	pace, err := c.pace()
	if err != nil {
		return nil, err
	}
	answer, err := c.find("answer")
	by := c.Caller
	by.PushResult = &api.PushResult{Accepted: *taken, Answer: api.TruncateReason(string(truncateBody(answer, api.MaxPushAnswer)))}
	by.PushResult.CircuitOpen = !*taken && open != nil && *open
	by.PushResult.Pace = pace
	return &by, err
}

// pace reads the pace that an agent reports.
func (c *call) pace() (api.Pace, error) {
	concurrency, err := c.integerOr("currentConcurrency", api.Range{Max: math.MaxInt32}, 0)
	if err != nil {
		return api.Pace{}, err
	}
	throttled, err := c.integerOr("throttleSeconds", api.Range{Max: maxThrottleSeconds}, 0)
	if err != nil {
		return api.Pace{}, err
	}
	slowdown, err := c.find("slowdown")
	if err != nil {
		return api.Pace{}, err
	}
	pace := api.Pace{Concurrency: int(concurrency), Throttled: time.Duration(throttled) * time.Second}
	switch reason := string(slowdown); reason {
	case api.SlowedByRefusals, api.SlowedByErrors: // a reason of a later agent must not make its delete fail
		pace.Slowdown = reason
	}
	return pace, nil
}

// maxThrottleSeconds is far above the longest pause of an agent.
const maxThrottleSeconds = 3600

// listSubscriptionByAgent returns everything that an agent needs to deliver, including the signing secrets, which belong to the
// agent's own account. If the request carries the current version of the list, the response omits the list.
func (c *call) listSubscriptionByAgent(ctx context.Context) error {
	agent, err := c.agent()
	if err != nil {
		return err
	}
	all, err := c.authorizeAgent(agent, 0)
	if err != nil {
		return err
	}
	presence, err := c.presence()
	if err != nil {
		return err
	}
	known, err := c.find("version")
	if err != nil {
		return err
	}
	list, connected, err := c.backend().AgentSubscriptions(ctx, all, presence)
	if err != nil {
		return err
	}
	c.envelope(nil)
	version := subscriptionsVersion(list)
	c.text("version", version)
	if connected >= 0 {
		c.number("agents", int64(connected))
	}
	if string(known) == version {
		return nil
	}
	writePush := c.pushWriter()
	for i := range jsonArray(c, "subscriptionList", list) {
		c.appendAgentSubscription(&list[i], writePush)
	}
	return nil
}

// presence reads which process of the agent sends the request, and whether that process is shutting down.
func (c *call) presence() (api.Presence, error) {
	text, err := c.required("instance")
	if err != nil {
		return api.Presence{}, err
	}
	member, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil || member == 0 {
		return api.Presence{}, api.ErrParameterRange("instance")
	}
	leaving, err := c.boolean("leaving")
	if err != nil {
		return api.Presence{}, err
	}
	if leaving != nil && *leaving {
		return api.Presence{Member: member}, nil
	}
	level, err := c.agentLevel()
	return api.Presence{Member: member, TTL: agentPresenceTTL, Level: level}, err
}

// agentLevel reads the latest feature level whose settings the agent applies, and refuses a level below the floor. An
// agent need not declare a level. It then has level 0, and gets only the subscriptions whose settings need none.
//
// Deletes and changes of visibility do not read the level, so that a refused agent can settle the messages that it holds.
func (c *call) agentLevel() (api.SharedLevel, error) {
	level, err := c.integerOr("agentLevel", api.Range{Max: math.MaxUint16}, 0)
	if err != nil {
		return 0, err
	}
	if level != 0 && level < api.FloorLevel {
		return 0, api.ErrUnsupported("the agent has feature level %d, but the cluster needs at least %d; "+
			"install release %s or newer of the agent", level, api.FloorLevel, api.Level(api.FloorLevel).Release())
	}
	return api.SharedLevel(level), nil
}

// subscriptionsVersion returns a hash that changes whenever the output of appendAgentSubscription changes.
func subscriptionsVersion(list []api.AgentSubscription) string {
	h := fnv.New64a()
	for _, s := range list {
		for _, n := range []uint64{uint64(s.Topic.ID), s.Topic.Version, uint64(s.Subscription.ID), s.Subscription.Version} {
			h.Write(strconv.AppendUint(nil, n, 36))
			h.Write([]byte{' '})
		}
		h.Write([]byte(s.Subscription.Push.DeadLetterName + "\n"))
	}
	return strconv.FormatUint(h.Sum64(), 36)
}

func (c *call) appendAgentSubscription(s *api.AgentSubscription, writePush func(api.PushAttributes)) {
	c.out = appendString(append(c.out, `{"subscriptionId":`...), s.Subscription.ID.String())
	c.text("subscriptionName", s.Subscription.Name)
	c.text("topicName", s.Topic.Name)
	c.text("topicOwner", s.Topic.Owner)
	c.number("msgRetentionSeconds", int64(s.Topic.MsgRetention/time.Second))
	c.text("protocol", string(s.Subscription.Protocol))
	c.text("endpoint", s.Subscription.Endpoint)
	c.text("notifyStrategy", string(s.Subscription.Strategy))
	c.text("notifyContentFormat", string(s.Subscription.Format))
	push := s.Subscription.Push
	if push.Secret != "" {
		c.text("pushSecret", push.Secret)
	}
	if push.WebhookSalt != 0 {
		c.text("webhookSalt", fmt.Sprintf("%016x", push.WebhookSalt))
	}
	push.Agent = "" // the agent knows its own name
	writePush(push)
	c.out = append(c.out, '}')
}

// subscriptionID reads the id of the subscription. Agents use ids, because a name may refer to another subscription by the time a
// receipt handle is used.
func (c *call) subscriptionID() (api.SubscriptionID, error) {
	text, err := c.required("subscriptionId")
	if err != nil {
		return 0, err
	}
	id, ok := api.ParseSubscriptionID(string(text))
	if !ok {
		return 0, api.ErrParameterRange("subscriptionId")
	}
	return id, nil
}

// agentSubscription reads the agent and the subscription id of a message request, and authorizes the request.
func (c *call) agentSubscription() (frontend.Target, error) {
	agent, err := c.agent()
	if err != nil {
		return frontend.Target{}, err
	}
	id, err := c.subscriptionID()
	if err != nil {
		return frontend.Target{}, err
	}
	return c.authorizeAgent(agent, id)
}

func (c *call) receiveSubscriptionMessage() error {
	subscription, err := c.agentSubscription()
	if err != nil {
		return err
	}
	level, err := c.agentLevel()
	if err != nil {
		return err
	}
	if err := c.backend().CheckAgentLevel(subscription, level); err != nil {
		return err
	}
	limits := &c.server.config.Limits
	limit, err := c.integerOr("numOfMsg", api.Range{Min: 1, Max: int64(limits.BatchEntries)}, 1)
	if err != nil {
		return err
	}
	return c.receive(subscription, int(limit), func(messages []api.Message) error {
		c.envelope(nil)
		c.key("msgInfoList")
		for i := range messages {
			c.out = append(c.out, "[,"[min(i, 1)])
			c.appendPublished(&messages[i])
		}
		c.out = append(c.out, ']')
		return c.send(true)
	})
}

// appendPublished writes a message of a topic, with its exact body and with times in milliseconds.
func (c *call) appendPublished(m *api.Message) {
	c.out = appendQuotedUint(append(c.out, `{"msgId":`...), uint64(m.ID))
	c.key("receiptHandle")
	c.out = appendQuotedUint(c.out, uint64(m.Handle))
	c.base64("msgBodyBase64", m.Body)
	c.number("publishTimeMs", max(0, m.Enqueued.UnixMilli()))
	c.number("firstDequeueTimeMs", max(0, m.FirstDequeue.UnixMilli()))
	c.number("nextVisibleTimeMs", max(0, m.NextVisible.UnixMilli()))
	if m.Uncounted > 0 {
		c.number("uncountedMs", m.Uncounted.Milliseconds())
	}
	c.number("dequeueCount", int64(m.DequeueCount))
	if p := m.Publication; p != nil {
		c.texts("msgTag", p.Tags)
		c.text("routingKey", p.RoutingKey)
	}
	salt := c.backend().IDSalts().Of(m.ID)
	fields := m.Fields(salt)
	fields.UUID = m.UUID(salt) // the agent needs its salt for the webhook-id
	c.appendFieldList(&fields)
	c.out = append(c.out, '}')
}

func (c *call) deleteSubscriptionMessage() error {
	subscription, err := c.agentSubscription()
	if err != nil {
		return err
	}
	return c.onHandle(subscription, &api.Delete{})
}

// maxAgentLock is the longest lock that an agent may set for a retry. An endpoint may ask to defer a message for the rest of the day
// during which delivery is attempted.
const maxAgentLock = 24 * time.Hour

// changeSubscriptionMessageVisibility takes milliseconds, because retry delays are not whole seconds.
func (c *call) changeSubscriptionMessageVisibility() error {
	subscription, err := c.agentSubscription()
	if err != nil {
		return err
	}
	all, err := c.boolean("allRetries")
	if err != nil {
		return err
	}
	if all != nil && *all {
		return c.hurryForAgent(subscription)
	}
	const name = "visibilityTimeoutMs"
	lock, err := c.requiredInteger(name, api.Range{Min: 0, Max: maxAgentLock.Milliseconds()})
	if err != nil {
		return err
	}
	response, err := c.find("response")
	if err != nil {
		return err
	}
	if text := api.ResponseText(string(response)); text != "" && c.backend().KeepsResponses() {
		return c.onHandle(subscription, &api.ChangeVisibility{Failure: text})
	}
	req, err := c.visibilityCall(name, time.Duration(lock)*time.Millisecond)
	if err != nil {
		return err
	}
	return c.onHandle(subscription, req)
}
