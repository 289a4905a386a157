package client

import (
	"context"
	"errors"
)

// Values for Subscription.FilterPolicyScope.
const (
	ScopeAttributes = "MessageAttributes" // the policy applies to the headers, or to the attributes that an SNS client has published
	ScopeBody       = "MessageBody"       // the policy applies to the body, which must be a JSON object
)

// ErrFilterPolicyIgnored means that the service has created or changed a subscription, but without its FilterPolicy. The service is
// not cmq.
var ErrFilterPolicyIgnored = errors.New("the service does not support filter policies, and has stored the subscription without its policy; " +
	"the subscription now also receives messages that the policy would reject; " +
	"you can delete the subscription, which also deletes its undelivered messages")

// wirePolicyAccepted is part of the responses to Subscribe and SetSubscriptionAttributes.
type wirePolicyAccepted struct {
	Accepted bool `json:"filterPolicyAccepted"`
}

func (w wirePolicyAccepted) check(c *Client, s *Subscription) error {
	if s.FilterPolicy != nil && *s.FilterPolicy != "" && !w.Accepted && !c.dryRun { // the response to a dry run has no fields
		return ErrFilterPolicyIgnored
	}
	return nil
}

// FilterPolicyTest is a filter policy with a sample message.
type FilterPolicyTest struct {
	Policy string // JSON
	Scope  string // ScopeAttributes or ScopeBody; "": ScopeAttributes
	Body   string
	// Attributes is empty or a JSON object, such as {"store": "north", "price": 12.5, "tags": ["new"]}. A string stands for a header or
	// an attribute of type String, a number for the type Number, and an array for String.Array.
	Attributes string
}

// FilterPolicyResult is the result of Client.TestFilterPolicy.
type FilterPolicyResult struct {
	Matches bool   `json:"matches"`
	Reason  string `json:"reason"` // why the message does not match; the wording may change
}

// TestFilterPolicy reports whether a policy matches a sample message. Nothing is stored or published. It returns an error if the
// policy is not valid. An extension of cmq.
func (c *Client) TestFilterPolicy(ctx context.Context, t FilterPolicyTest) (FilterPolicyResult, error) {
	params := []Param{{"filterPolicy", t.Policy}, {"filterPolicyScope", t.Scope}, {"msgBody", t.Body}, {"msgAttributes", t.Attributes}}
	var out FilterPolicyResult
	err := c.call(ctx, "TestFilterPolicy", params, always, &out)
	return out, err
}
