package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

const defaultListedAttempts = 20

// listSubscriptionDelivery lists the recent attempts of a subscription. It is an extension.
func (c *call) listSubscriptionDelivery(ctx context.Context) error {
	subscription, err := c.subscription()
	if err != nil {
		return err
	}
	limit, err := c.integerOr("limit", api.Range{Min: 1, Max: api.MaxListedAttempts}, defaultListedAttempts)
	if err != nil {
		return err
	}
	outcome, err := c.find("outcome")
	if err != nil {
		return err
	}
	if !api.AttemptOutcome(outcome).Valid() {
		return api.ErrParameterRange("outcome")
	}
	position, err := c.find("position")
	if err != nil {
		return err
	}
	from, ok := api.ParseAttemptPosition(string(position))
	if !ok {
		return api.ErrParameterRange("position")
	}
	page, err := c.backend().ListAttempts(ctx, subscription, api.AttemptOutcome(outcome), from, int(limit))
	if err != nil {
		return err
	}
	c.envelope(nil)
	for _, a := range jsonArray(c, "deliveryList", page.Attempts) {
		c.pushAttempt(&a)
	}
	if next := page.Next.String(); next != "" {
		c.text("nextPosition", next)
	}
	c.flagIfSet("incomplete", page.Incomplete)
	return nil
}

func (c *call) pushAttempt(a *api.PushAttempt) {
	c.out = appendString(append(c.out, `{"answer":`...), a.Answer)
	c.number("timeMs", a.Time)
	c.flag("delivered", a.Accepted)
	if a.ID != 0 {
		c.text("msgId", a.ID.String())
	}
	if a.Number > 0 {
		c.number("attempt", int64(a.Number))
		c.number("tookMilliseconds", a.Took)
	}
	if a.Response != "" {
		c.text("response", a.Response)
	}
	c.out = append(c.out, '}')
}

// resendToSubscription is RewindSubscription with the parameter msgId.
func (c *call) resendToSubscription(ctx context.Context, subscription frontend.Target, text string) error {
	id, ok := api.ParseMsgID(text)
	if !ok || id == 0 {
		return api.ErrParameterRange("msgId")
	}
	if err := c.backend().IDSalts().CheckOrigin(text); err != nil {
		return err
	}
	return c.backend().ResendToSubscription(ctx, subscription, id)
}

// hurryForAgent is ChangeSubscriptionMessageVisibility with the parameter allRetries.
func (c *call) hurryForAgent(subscription frontend.Target) error {
	if err := c.backend().HurryForAgent(subscription); err != nil {
		return err
	}
	c.envelope(nil)
	return nil
}
