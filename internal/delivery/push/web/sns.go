package web

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push"
)

// Header values of Amazon SNS.
const (
	snsUserAgent   = "Amazon Simple Notification Service Agent"
	snsContentType = "text/plain; charset=UTF-8"
)

// snsHeaders returns the headers of a delivery in a format of SNS. The subscription's ARN is secret, so an endpoint that has not
// confirmed does not get it.
func snsHeaders(d *push.Delivery) http.Header {
	s := d.Subscription
	h := http.Header{
		"User-Agent":             {snsUserAgent},
		"Content-Type":           {cmp.Or(s.EffectiveDeliveryPolicy(d.Topic).ContentType, snsContentType)},
		"x-amz-sns-message-type": {string(d.SNS.Type)},
		"x-amz-sns-message-id":   {d.SNS.MessageID},
		"x-amz-sns-topic-arn":    {s.SNS.TopicARN},
	}
	if d.SNS.Type != notification.SubscriptionConfirmation {
		h["x-amz-sns-subscription-arn"] = []string{s.SNS.ARN()}
	}
	if d.SNS.Type == notification.Notification && s.Format == api.FormatSNSRaw {
		h["x-amz-sns-rawdelivery"] = []string{"true"}
	}
	return h
}

// markFinalStatus applies the rule of SNS to a failed delivery: of all statuses, only 429 and 5xx are retried.
func markFinalStatus(err error) {
	if f, ok := errors.AsType[*push.Failure](err); ok && f.Reason == push.Answered {
		f.Final = f.Status != http.StatusTooManyRequests && f.Status < http.StatusInternalServerError
	}
}
