package route

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// TestSubscription delivers the body to the subscription's endpoint at once and returns the outcome. It uses the node that also
// delivers published messages, and stores nothing. For a subscription that delivers to a queue, it only checks that the queue
// exists. ErrFrequency means that the delivering node has reached its limit of tests.
func (r *Router) TestSubscription(ctx context.Context, owner, topic, name string, body []byte) (*api.DeliveryTestResult, error) {
	t, s, err := r.findSubscription(ctx, owner, topic, name)
	if err != nil {
		return nil, err
	}
	switch {
	case s.Protocol == api.ProtocolQueue:
		return r.queueTrial(s), nil
	case s.Push.Agent != "":
		return &api.DeliveryTestResult{Reason: "agent", Advice: "This subscription's messages are delivered by the agent " + s.Push.Agent +
			" in a private network, which the cluster cannot reach. To test the subscription, publish a message and check the agent's log."}, nil
	}
	reply, err := r.newRetrier(layout.OfTopic(t)).atTopic(ctx, api.Request{Shard: s.ID.Shard(), Call: &api.TestDelivery{Body: body}})
	if err != nil {
		return nil, err
	}
	trial, err := api.ReadPayload[api.DeliveryTestResult](reply.Payload)
	if err != nil {
		return nil, fmt.Errorf("the result of the test of subscription %s cannot be read: %w", s.Name, err)
	}
	return &trial, nil
}

// queueTrial checks that the subscription's target queue exists.
func (r *Router) queueTrial(s *api.Subscription) *api.DeliveryTestResult {
	if r.cfg.Meta.Table().Queue(s.Queue()) != nil {
		return &api.DeliveryTestResult{Accepted: true}
	}
	until := "Until then, published messages wait in the subscription."
	if s.Format.OfSNS() && !s.Push.Paused && !r.cfg.Meta.Table().Sites().Linked() { // see destination.Finder
		until = "Until then, published messages are dead-lettered or fail; cmq subscription redrive delivers failed messages."
	}
	return &api.DeliveryTestResult{Reason: "no queue", Advice: "The subscription's queue does not exist. Create the queue. " + until}
}
