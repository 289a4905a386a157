package cmqhttp

import (
	"bytes"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
)

// dryRunPrefix before the name of an action requests a dry run. It is part of the name and not a parameter,
// because a server without dry runs would ignore an unknown parameter and execute the action.
const dryRunPrefix = "Check"

// CountLimits holds the maximum numbers of queues and topics per account, and of subscriptions per topic.
type CountLimits struct {
	Queues, Topics, Subscriptions int
	Messages, StoredMessages      int64 // the account's quota of messages, or 0 if it has none, and how much of that it uses
}

// serveDryRun answers CheckLimits, and actions such as CheckSubscribe, which check parameters and permissions as the action itself does and change
// nothing. It refuses every other name as unknown.
func (c *call) serveDryRun(name []byte, first bool) error {
	rest, isCheck := bytes.CutPrefix(name, []byte(dryRunPrefix))
	if isCheck && string(rest) == "Limits" {
		c.countLimits()
		return nil
	}
	action, known := frontend.ParseAction(rest)
	if !isCheck || !known || !action.HasDryRun() {
		return api.ErrAction(string(name))
	}
	c.Action, c.dryRun = action, true
	c.Caller.Audit = nil // nothing is attempted, so a missing permission does not belong in the audit log
	if !first {
		return httpcall.ErrDeferred
	}
	return c.run()
}

func (c *call) countLimits() {
	config := &c.server.config
	limits := CountLimits{Queues: config.Limits.QueuesPerOwner, Topics: config.Limits.TopicsPerOwner, Subscriptions: config.Limits.SubscriptionsPerTopic}
	if config.CountLimits != nil {
		limits = config.CountLimits(c.Caller.Principal.Account())
	}
	c.envelope(nil)
	c.number("maxQueues", int64(limits.Queues))
	c.number("maxTopics", int64(limits.Topics))
	c.number("maxSubscriptions", int64(limits.Subscriptions))
	c.number("maxDelaySeconds", config.Limits.DelaySeconds.Max)
	c.number("maxTags", int64(config.Limits.Tags))
	c.number("maxTagLength", int64(config.Limits.TagLength))
	c.number("maxKeyLength", int64(config.Limits.KeyLength))
	c.number("maxKeyDots", int64(config.Limits.KeyDots))
	if limits.Messages > 0 {
		c.number("maxMessages", limits.Messages)
		c.number("storedMessages", limits.StoredMessages)
	}
	c.number("featureLevel", int64(c.backend().SharedLevel()))
}
