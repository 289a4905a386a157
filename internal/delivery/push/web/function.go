package web

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/delivery/push"
)

// Functions invokes functions over HTTP, such as those of OpenFaaS and Knative. The endpoint is the function's URL, and the
// request's body is the message's body. The metadata is in CloudEvents headers and in the usual delivery headers. The subscription's
// format is ignored. Any 2xx status, including 202 for an asynchronous invocation, means that the function has accepted the message.
type Functions struct{ client *Client }

// NewFunctions returns the target.
func NewFunctions(c *Client) *Functions { return &Functions{client: c} }

// Deliver implements push.Target.
func (f *Functions) Deliver(ctx context.Context, d *push.Delivery) error {
	h := headers(d)
	cloudEvent(h, d)
	if secret := d.Subscription.Push.Secret; secret != "" {
		Sign(h, secret, time.Now(), d.Message.Body)
	}
	return f.client.Do(ctx, &Request{
		Endpoint: d.Subscription.Endpoint, CA: d.Subscription.Push.CA, Header: h, Body: d.Message.Body,
		Record: d.Record, Status: &d.Status, Extra: d.Extra,
	})
}
