package client

import (
	"context"
	"strconv"
	"time"
)

// Delivery is a finished attempt to push a message.
type Delivery struct {
	Time      time.Time     // of its end
	ID        string        // of the message; empty if the traces do not have it, or too far back
	Attempt   int           // from 1; 0 if it is not known, and Took is then 0 too
	Took      time.Duration // in whole milliseconds
	Delivered bool
	Answer    string // such as "status 200", "status 500" or "time-out"

	// Response has the first 256 bytes of an error response, as one line and without the subscription's credentials.
	// It is kept only from public addresses and agents, and returned only to users who may subscribe.
	Response string
}

// Values for DeliveryOptions.Outcome.
const (
	OutcomeDelivered = "delivered"
	OutcomeFailed    = "failed"
)

// DeliveryOptions selects deliveries. The zero value selects the newest 20.
type DeliveryOptions struct {
	Outcome  string // OutcomeDelivered, OutcomeFailed, or empty for both
	Max      int    // at most 1000
	Position string // DeliveryPage.Next of the previous page
}

// DeliveryPage is the result of Topic.Deliveries.
type DeliveryPage struct {
	Deliveries []Delivery // the newest first; there may be none even if Next is set
	Next       string     // where the older ones begin; empty if there are none
	Incomplete bool       // a part of the traces is missing or did not answer, so deliveries may be missing too
}

// Deliveries lists the recent attempts of a subscription that pushes. They are kept as long as traces are.
//
// It is an extension of cmq, and needs HTTP.
func (t *Topic) Deliveries(ctx context.Context, name string, o DeliveryOptions) (*DeliveryPage, error) {
	params := t.params(Param{"subscriptionName", name})
	if o.Outcome != "" {
		params = append(params, Param{"outcome", o.Outcome})
	}
	if o.Max != 0 {
		params = append(params, Param{"limit", strconv.Itoa(o.Max)})
	}
	if o.Position != "" {
		params = append(params, Param{"position", o.Position})
	}
	var out struct {
		List []struct {
			Time      int64  `json:"timeMs"`
			ID        string `json:"msgId"`
			Attempt   int    `json:"attempt"`
			Took      int64  `json:"tookMilliseconds"`
			Delivered bool   `json:"delivered"`
			Answer    string `json:"answer"`
			Response  string `json:"response"`
		} `json:"deliveryList"`
		Next       string `json:"nextPosition"`
		Incomplete bool   `json:"incomplete"`
	}
	if err := t.c.call(ctx, "ListSubscriptionDelivery", params, always, &out); err != nil {
		return nil, err
	}
	page := &DeliveryPage{Next: out.Next, Incomplete: out.Incomplete}
	for _, d := range out.List {
		page.Deliveries = append(page.Deliveries, Delivery{
			Time: time.UnixMilli(d.Time), ID: d.ID, Attempt: d.Attempt, Took: time.Duration(d.Took) * time.Millisecond,
			Delivered: d.Delivered, Answer: d.Answer, Response: d.Response,
		})
	}
	return page, nil
}

// Resend gives one subscription a message of the topic's history again, with its original ids. The subscription's
// filters must accept the message. It is delivered outside the order of its group, and holds back no other message, so
// a subscription that pushes one message at a time refuses it. Resend does not wait for the delivery.
//
// It is an extension of cmq, and needs HTTP and the permissions of RewindSubscription.
func (t *Topic) Resend(ctx context.Context, name, id string) error {
	params := t.params(Param{"subscriptionName", name}, Param{"msgId", id})
	return t.c.call(ctx, "RewindSubscription", params, onlyUnsent, nil)
}
