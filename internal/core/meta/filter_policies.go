package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Limits of the total size of filter policies. Every node keeps all policies in memory, and every snapshot of the metadata contains
// them. With only the limits of SNS on their number, a single account could store 2.5 GiB.
const (
	maxFilterPolicyBytesPerTopic   = 2 << 20
	maxFilterPolicyBytesPerAccount = 16 << 20
)

// filterPolicyUsage is the number and the total size of some filter policies.
type filterPolicyUsage struct{ count, bytes int }

// with returns the usage after adding (sign 1) or removing (sign -1) a policy.
func (u filterPolicyUsage) with(p api.FilterPolicy, sign int) filterPolicyUsage {
	if p.Text == "" {
		return u
	}
	return filterPolicyUsage{u.count + sign, u.bytes + sign*len(p.Text)}
}

// countFilterPolicy adds (sign 1) or removes (sign -1) the subscription's policy in the usage of its account.
func (t *tables) countFilterPolicy(sub *api.Subscription, sign int) {
	usage, _ := sortedmap.Get(t.filterPolicies, sub.Owner)
	usage = usage.with(sub.Policy, sign)
	if usage.count == 0 {
		sortedmap.Delete(t.filterPolicies, sub.Owner)
	} else {
		sortedmap.Set(t.filterPolicies, sub.Owner, usage)
	}
}

// checkFilterPolicy checks that a subscription of the topic may replace the policy old with p.
func (s *State) checkFilterPolicy(topic *api.Topic, old, p api.FilterPolicy) *api.Error {
	if p == old {
		return nil
	}
	if _, err := filterpolicy.Parse(p); err != nil {
		return err
	}
	if len(p.Text) <= len(old.Text) { // always allowed, because merging the changes of two sites can exceed the limits
		return nil
	}
	ofTopic := filterPolicyUsage{}
	for _, sub := range valuesByKey(s.subscribed, topic.ID, s.subscriptions) {
		ofTopic = ofTopic.with(sub.Policy, 1)
	}
	if err := ofTopic.with(old, -1).with(p, 1).check("a topic", api.MaxFilterPoliciesPerTopic, maxFilterPolicyBytesPerTopic); err != nil {
		return err
	}
	ofAccount, _ := sortedmap.Get(s.filterPolicies, topic.Owner)
	return ofAccount.with(old, -1).with(p, 1).check("an account", api.MaxFilterPoliciesPerAccount, maxFilterPolicyBytesPerAccount)
}

// check refuses a usage that exceeds the limits of scope, which is "a topic" or "an account".
func (u filterPolicyUsage) check(scope string, maxCount, maxBytes int) *api.Error {
	switch {
	case u.count > maxCount:
		return api.ErrFilterPolicyLimit("%s can have at most %d filter policies", api.Fixed(scope), maxCount)
	case u.bytes > maxBytes:
		return api.ErrFilterPolicyLimit("the filter policies of %s can have at most %d bytes together, and would have %d", api.Fixed(scope), maxBytes, u.bytes)
	}
	return nil
}

// CheckFilterPolicyCost refuses a command whose filter policy is too long to be decoded, or too costly to be parsed. It is called before
// the command is proposed. Proposing a policy that is too long would fail with ErrFormat, which gives the client no reason.
func CheckFilterPolicyCost(c Command) *api.Error {
	var text *string
	switch c := c.(type) {
	case *Subscribe:
		text = c.Settings.FilterPolicy
	case *SetSubscription:
		text = c.Settings.FilterPolicy
	}
	if text == nil {
		return nil
	}
	return filterpolicy.CheckCost(*text)
}
