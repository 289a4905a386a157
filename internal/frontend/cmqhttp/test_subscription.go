package cmqhttp

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/internal/frontend"
)

// testSubscription delivers a test message and responds with the result. The action succeeds even if the endpoint rejects the
// message, and takes as long as the endpoint does.
func (c *call) testSubscription() error {
	subscription, err := c.subscription()
	if err != nil {
		return err
	}
	body, err := c.find("msgBody")
	if err != nil {
		return err
	}
	if body != nil {
		err = frontend.CheckBody(&c.server.config.Limits, body)
	} else {
		text := fmt.Sprintf("This is a test of subscription %s of topic %s. It was not published to the topic.", subscription.Subscription(), subscription.Name())
		body = c.backend().TestMessage(context.Background(), subscription, text)
	}
	if err != nil {
		return err
	}
	t, err := c.backend().TestSubscription(context.Background(), subscription, body)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.flag("taken", t.Accepted)
	c.text("reason", t.Reason)
	c.number("status", int64(t.Status))
	c.number("tookMilliseconds", t.Took.Milliseconds())
	c.text("sent", t.Sent)
	c.text("advice", t.Advice)
	if t.Response != "" {
		c.text("response", t.Response)
	}
	c.flagIfSet("responseWithheld", t.ResponseWithheld)
	return nil
}
