package mail

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push"
)

// snsSubject returns the subject of a mail for an SNS subscription.
func snsSubject(d *push.Delivery) string {
	switch d.SNS.Type {
	case notification.SubscriptionConfirmation:
		return "Confirm your subscription to " + d.Topic.Name
	case notification.UnsubscribeConfirmation:
		return "You have unsubscribed from " + d.Topic.Name
	}
	return cmp.Or(d.SNS.Subject, d.Topic.Name)
}

// snsText returns the text of a mail for an SNS subscription. The protocol email-json gets the envelope. The protocol email is read by
// people, so its mails explain their links.
func snsText(d *push.Delivery) string {
	topic := d.Subscription.SNS.TopicARN
	switch {
	case d.Subscription.Format == api.FormatSNS:
		return string(d.SNS.Body)
	case d.SNS.Type == notification.SubscriptionConfirmation:
		return "This address was subscribed to the topic " + topic + ".\n\nTo confirm the subscription, open this link within two days:\n" +
			d.SNS.Link + "\n\nIf you do not want the topic's messages, ignore this mail.\n"
	case d.SNS.Type == notification.UnsubscribeConfirmation:
		return "This address was unsubscribed from the topic " + topic + ".\n\nTo restore the subscription, open this link within two days:\n" +
			d.SNS.Link + "\n"
	}
	return string(d.SNS.Body) + "\n\n--\nTo unsubscribe from this topic, open this link:\n" + d.SNS.Link + "\n"
}
