package route

import (
	"fmt"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
)

// checkFilterLimits refuses a publish if a body policy of the topic cannot be applied to one of its messages. The topic's set would
// treat that as a mismatch, and the subscription would miss the message without an error.
func checkFilterLimits(table Table, t *api.Topic, publish *api.Publish) error {
	for i, body := range publish.Bodies {
		if len(body) > t.MaxMsgSize || !filterpolicy.MayExceedLimits(body) { // unpublishable refuses a body that is too long
			continue
		}
		var headers []byte
		if i < len(publish.Headers) {
			headers = publish.Headers[i]
		}
		message := filterpolicy.NewMessage(headers, body)
		for _, s := range table.Subscriptions(t.ID) {
			if !s.Policy.OnBody || s.SNS.Confirmation.State != api.Confirmed {
				continue
			}
			policy, invalid := filterpolicy.Parse(s.Policy)
			if invalid != nil {
				continue
			}
			if err := policy.CheckLimits(message); err != nil {
				return api.ErrUnsupported(fmt.Sprintf("a filter policy of the topic cannot be applied to the body of message %d: %v", i+1, err))
			}
		}
	}
	return nil
}
