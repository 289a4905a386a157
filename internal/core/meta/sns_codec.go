package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// This file has the encodings of the fields that need featureSNS. A topic, a subscription or a command contains them only if one
// of them is used, so that all other values are encoded as in the earlier releases.

func snsTopic(f *form, t *api.Topic) {
	history := t.HasHistoryShard() // from featureReplay on
	f.BoolWithFlag(&t.Groups.FIFO, &history)
	if history {
		signed(f, &t.Rewind)
		signed(f, &t.HistorySince)
		if t.Rewind < 0 || t.HistorySince <= 0 {
			f.fail("invalid rewind window of a topic")
		}
	}
	dedup := t.Dedup != api.TopicDedup{} // from api.FeatureTopicDedup on
	f.BoolWithFlag(&t.Groups.DedupByContent, &dedup)
	if dedup {
		topicDedup(f, &t.Dedup)
	}
	f.Bool(&t.Groups.DedupPerGroup)
	textMap(f, &t.SNS.Tags)
	textMap(f, &t.SNS.Stored)
	f.Bool(&t.SNS.RequireTLS)
	f.Bool(&t.SNS.SignWithSHA256)
	topicDeliveryPolicy(f, &t.SNS.Delivery)
}

func topicDedup(f *form, d *api.TopicDedup) {
	o := f.options(1)
	o.flag(&d.SinceCreation)
	o.flag(&d.WindowSet)
	o.failIfEmptyOrUnknown("deduplication setting of a topic")
	if d.WindowSet {
		signed(f, &d.Window)
	}
	if d.Window < 0 {
		f.fail("invalid deduplication window of a topic")
	}
}

func snsSubscription(f *form, s *api.Subscription) {
	filterPolicyText(f, &s.Policy.Text)
	o := f.options(1)
	o.flag(&s.Policy.OnBody)
	level5 := o.present(hasLevel5Fields(s))
	o.flag(&s.Push.QueueDelay)
	tagged := o.present(s.Push.TaggedLevel() != 0)
	o.failIfUnknown("field of a subscription")
	if level5 {
		text(f, &s.Push.AwaitedDeadLetter)
		unsigned(f, &s.DuplicateOf)
	}
	snsIdentity(f, &s.SNS.SNSIdentity)
	confirmation(f, &s.SNS.Confirmation)
	deliveryPolicy(f, &s.SNS.Delivery)
	textMap(f, &s.SNS.Stored)
	if tagged {
		t := api.BeginTags(&f.Form)
		s.Push.Tagged(&t)
		t.End()
	}
}

func hasLevel5Fields(s *api.Subscription) bool {
	return s.Push.AwaitedDeadLetter != "" || s.DuplicateOf != 0
}

func filterPolicyText(f *form, v *string) { longText(f, v, api.MaxFilterPolicyBytes) }

func snsIdentity(f *form, i *api.SNSIdentity) {
	names(f, &i.UUID, &i.TopicARN, &i.BaseURL, &i.Principal)
}

func confirmation(f *form, c *api.Confirmation) {
	unsigned(f, &c.State)
	text(f, &c.Token)
	f.Bool(&c.Authenticated)
	signed(f, &c.Since)
	if c.State > api.Unsubscribed {
		f.fail("unknown state of a confirmation")
	}
}

func subscriptionCondition(f *form, c *api.SubscriptionCondition) {
	unsigned(f, &c.ID)
	if codec.Optional(&f.Form, &c.Confirmation) {
		confirmation(f, c.Confirmation)
	}
}

func topicDeliveryPolicy(f *form, p *api.TopicDeliveryPolicy) {
	deliveryPolicy(f, &p.Default)
	f.Bool(&p.DisableOverrides)
}

func deliveryPolicy(f *form, p *api.DeliveryPolicy) {
	r := &p.Retry
	for _, count := range []*int{&r.Retries, &r.NoDelayRetries, &r.MinDelayRetries, &r.MaxDelayRetries} {
		intField(f, count)
	}
	signed(f, &r.MinDelay)
	signed(f, &r.MaxDelay)
	unsigned(f, &r.Curve)
	intField(f, &p.Rate)
	text(f, &p.ContentType)
	if r.Curve > api.ExponentialBackoff {
		f.fail("unknown backoff function")
	}
}

// hasSNSTopicSettings reports whether one of the settings that need featureSNS is given.
func hasSNSTopicSettings(s *api.TopicSettings) bool {
	return s.Groups != api.TopicGroupSettings{} || s.SNS != api.SNSTopicSettings{}
}

func snsTopicSettings(f *form, s *api.TopicSettings) {
	o := f.options(2)
	option(&o, &s.Groups.FIFO, boolean)
	option(&o, &s.Groups.DedupByContent, boolean)
	option(&o, &s.Groups.DedupPerGroup, boolean)
	option(&o, &s.SNS.Tags, mapChange)
	option(&o, &s.SNS.Stored, mapChange)
	option(&o, &s.SNS.RequireTLS, boolean)
	option(&o, &s.SNS.SignWithSHA256, boolean)
	option(&o, &s.SNS.Delivery, topicDeliveryPolicy)
	o.failIfEmptyOrUnknown("SNS setting of a topic")
}

// hasSNSSubscriptionSettings reports whether one of the settings that need featureSNS is given.
func hasSNSSubscriptionSettings(s *api.SubscriptionSettings) bool {
	return s.FilterPolicy != nil || s.FilterOnBody != nil || s.SNS != api.SNSSubscriptionSettings{} || s.If != nil ||
		s.AwaitedDeadLetter != nil
}

func snsSubscriptionSettings(f *form, s *api.SubscriptionSettings) {
	o := f.options(1)
	option(&o, &s.FilterPolicy, filterPolicyText)
	option(&o, &s.FilterOnBody, boolean)
	option(&o, &s.SNS.Identity, snsIdentity)
	option(&o, &s.SNS.Confirmation, confirmation)
	option(&o, &s.SNS.Delivery, deliveryPolicy)
	option(&o, &s.SNS.Stored, mapChange)
	option(&o, &s.If, subscriptionCondition)
	option(&o, &s.AwaitedDeadLetter, text)
	o.failIfEmptyOrUnknown("SNS setting of a subscription")
}
