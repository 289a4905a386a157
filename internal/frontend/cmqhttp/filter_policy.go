package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/frontend"
)

// checkFilterPolicy parses the filter policy in the settings of a subscription.
func (c *call) checkFilterPolicy(s *api.SubscriptionSettings) error {
	if s.FilterPolicy == nil {
		return nil
	}
	// A change without a scope keeps the stored scope, which only the metadata can check. The scope of bodies allows more.
	policy := api.FilterPolicy{Text: *s.FilterPolicy, OnBody: c.Action != frontend.Subscribe}
	if s.FilterOnBody != nil {
		policy.OnBody = *s.FilterOnBody
	}
	return c.withPolicyResources(len(policy.Text), func() error {
		if _, refusal := filterpolicy.ParseNew(policy); refusal != nil {
			return refusal
		}
		return nil
	})
}

// withPolicyResources runs work, which parses a filter policy and perhaps a message with this many bytes together, when a processor and
// memory are available.
func (c *call) withPolicyResources(bytes int, work func() error) error {
	memory := filterpolicy.MemoryFor(bytes)
	return c.server.port.Gate.Run(&c.Call, memory, func() error {
		if !c.Reserve(memory) {
			return frontend.ErrNoRequestMemory
		}
		return work()
	})
}

// confirmFilterPolicy tells the client that the server has not ignored its policy, as servers without filter policies do.
func (c *call) confirmFilterPolicy(s *api.SubscriptionSettings) {
	c.flagIfSet("filterPolicyAccepted", s.FilterPolicy != nil && *s.FilterPolicy != "")
}

// testFilterPolicy applies a policy to a sample message. It reads nothing from the cluster, so it needs no permission.
func (c *call) testFilterPolicy(context.Context) error {
	text, err := c.required("filterPolicy")
	if err != nil {
		return err
	}
	scope := new(api.SubscriptionSettings).Table().Find("filterPolicyScope")
	if err := c.readSettings(api.SettingTable{*scope}); err != nil {
		return err
	}
	return c.withPolicyResources(c.size(), func() error {
		return c.explainPolicy(api.FilterPolicy{Text: string(text), OnBody: scope.IsOn()})
	})
}

func (c *call) explainPolicy(source api.FilterPolicy) error {
	policy, refusal := filterpolicy.ParseNew(source)
	if refusal != nil {
		return refusal
	}
	message, err := c.sampleMessage()
	if err != nil {
		return err
	}
	reason := policy.Explain(message)
	c.envelope(nil)
	c.flag("matches", reason == "")
	c.text("reason", reason)
	return nil
}

func (c *call) sampleMessage() (*filterpolicy.Message, error) {
	body, err := c.find("msgBody")
	if err == nil && len(body) > 0 {
		err = frontend.CheckBody(&c.server.config.Limits, body)
	}
	if err != nil {
		return nil, err
	}
	attributes, err := c.find("msgAttributes")
	if err != nil {
		return nil, err
	}
	message, refusal := filterpolicy.SampleMessage(attributes, body)
	if refusal != nil {
		return nil, refusal
	}
	return message, nil
}
