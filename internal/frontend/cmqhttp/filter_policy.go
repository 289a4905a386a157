package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/frontend"
)

// The values of filterPolicyScope, which are those of Amazon SNS.
const (
	scopeAttributes = "MessageAttributes"
	scopeBody       = "MessageBody"
)

// filterOnBody reads filterPolicyScope. It returns nil if the parameter is missing or empty.
func (c *call) filterOnBody() (*bool, error) {
	scope, err := enumParam(c, "filterPolicyScope", api.ErrParameterRange("filterPolicyScope"), scopeAttributes, scopeBody)
	if scope == nil {
		return nil, err
	}
	return new(*scope == scopeBody), nil
}

// filterPolicySettings reads a subscription's filter policy and its scope. An empty policy removes the policy.
func (c *call) filterPolicySettings(s *api.SubscriptionSettings) error {
	text, err := c.find("filterPolicy")
	if err != nil {
		return err
	}
	onBody, err := c.filterOnBody()
	if err != nil {
		return err
	}
	if c.Action == frontend.Subscribe { // default values are dropped, so that they need no feature level
		onBody = onlyIfTrue(onBody)
		if len(text) == 0 {
			text = nil
		}
	}
	s.FilterOnBody = onBody
	if text == nil {
		return nil
	}
	s.FilterPolicy = new(string(text))
	// A change without a scope keeps the stored scope, which only the metadata can check. The scope of bodies allows more.
	policy := api.FilterPolicy{Text: *s.FilterPolicy, OnBody: c.Action != frontend.Subscribe}
	if onBody != nil {
		policy.OnBody = *onBody
	}
	return c.withPolicyResources(len(text), func() error {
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
			return api.ErrThrottled
		}
		return work()
	})
}

// onlyIfTrue returns nil in place of false.
func onlyIfTrue(given *bool) *bool {
	if given == nil || !*given {
		return nil
	}
	return given
}

// confirmFilterPolicy tells the client that the server has not ignored its policy, as servers without filter policies do.
func (c *call) confirmFilterPolicy(s *api.SubscriptionSettings) {
	c.flagIfSet("filterPolicyAccepted", s.FilterPolicy != nil && *s.FilterPolicy != "")
}

// filterPolicy writes a subscription's filter policy and its scope, unless both have their defaults.
func (c *call) filterPolicy(p api.FilterPolicy) {
	if p.Text != "" {
		c.text("filterPolicy", p.Text)
	}
	switch {
	case p.OnBody:
		c.text("filterPolicyScope", scopeBody)
	case p.Text != "":
		c.text("filterPolicyScope", scopeAttributes)
	}
}

// testFilterPolicy applies a policy to a sample message. It reads nothing from the cluster, so it needs no permission.
func (c *call) testFilterPolicy(context.Context) error {
	text, err := c.required("filterPolicy")
	if err != nil {
		return err
	}
	onBody, err := c.filterOnBody()
	if err != nil {
		return err
	}
	return c.withPolicyResources(c.size(), func() error {
		return c.explainPolicy(api.FilterPolicy{Text: string(text), OnBody: onBody != nil && *onBody})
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
