package meta

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
)

// topic encodes or decodes a topic. The byte of Trace also says whether the fields of featureSNS follow.
func topic(f *form, t *api.Topic) {
	unsigned(f, &t.ID)
	text(f, &t.Name)
	text(f, &t.Owner)
	setID(f, &t.Set)
	intField(f, &t.Filter)
	intField(f, &t.MaxMsgSize)
	signed(f, &t.MsgRetention)
	sns := t.Groups != api.TopicGroups{} || t.SNS != api.SNSTopic{} || t.HasHistoryShard() ||
		t.Dedup != api.TopicDedup{}
	f.BoolWithFlag(&t.Trace, &sns)
	if sns {
		snsTopic(f, t)
	}
	unsigned(f, &t.Version)
	timestamp(f, &t.Created)
	timestamp(f, &t.Modified)
}

func subscription(f *form, s *api.Subscription) {
	unsigned(f, &s.ID)
	unsigned(f, &s.Topic)
	text(f, &s.Name)
	text(f, &s.Owner)
	text(f, &s.Protocol)
	text(f, &s.Endpoint)
	text(f, &s.Strategy)
	text(f, &s.Format)
	texts(f, &s.Tags)
	texts(f, &s.Keys)
	more := len(s.Headers) > 0
	later := hasLevel5Fields(s) || s.Push.QueueDelay || s.Push.TaggedLevel() != 0
	sns := s.Policy != api.FilterPolicy{} || s.SNS != api.SNSSubscription{} || later
	push(f, &s.Push, &more, &sns)
	unsigned(f, &s.Version)
	timestamp(f, &s.Created)
	timestamp(f, &s.Modified)
	if more {
		texts(f, &s.Headers)
	}
	if sns {
		snsSubscription(f, s)
	}
}

// push encodes or decodes the push attributes. more says whether the subscription has fields that release 0.1.0 did not know. It is
// stored in a bit that was unused in that release. The byte of Paused says in the same way whether the settings for groups follow,
// and the byte of FIFO stores sns, which says whether the subscription has fields of featureSNS.
func push(f *form, a *api.PushAttributes, more, sns *bool) {
	text(f, &a.Secret)
	intField(f, &a.Rate)
	intField(f, &a.Concurrency)
	f.BoolWithFlag(&a.Ordered, more)
	grouped := a.GroupPolicy() != api.GroupPolicy{} || *sns
	f.BoolWithFlag(&a.Paused, &grouped)
	unsigned(f, &a.DeadLetter)
	longText(f, &a.CA, maxCertificates)
	text(f, &a.Agent)
	if grouped {
		f.BoolWithFlag(&a.FIFO, sns)
		intField(f, &a.MaxInFlightPerGroup)
	}
}

// topicVersion is the version of the encoding that EncodeTopic writes. Snapshots do not use it.
const topicVersion = 1

// EncodeTopic encodes a topic for replies to other nodes, together with one of its subscriptions if sub is not nil.
//
//	+-------------+---------------------+-----------------+----------------------------+
//	| version (1) | fields of the topic | 1 if sub != nil | fields of the subscription |
//	+-------------+---------------------+-----------------+----------------------------+
func EncodeTopic(t *api.Topic, sub *api.Subscription) []byte {
	f := newWriteForm([]byte{topicVersion})
	topicAndSubscription(f, t, &sub)
	return f.Out
}

// DecodeTopic reads what EncodeTopic wrote. Errors wrap ErrFormat.
func DecodeTopic(data []byte) (t *api.Topic, sub *api.Subscription, err error) {
	f, t := newReadForm(data), new(api.Topic)
	if err := f.version("topic", topicVersion); err != nil {
		return nil, nil, err
	}
	topicAndSubscription(f, t, &sub)
	return t, sub, f.end()
}

func topicAndSubscription(f *form, t *api.Topic, sub **api.Subscription) {
	topic(f, t)
	if codec.Optional(&f.Form, sub) {
		subscription(f, *sub)
	}
	if f.Writes && (t.Placed != api.Placement{} || t.Site != api.SitePolicy{}) || !f.Writes && f.Len() > 0 { // release 0.1.0 cannot read these fields, so they are omitted when zero
		placement(f, &t.Placed)
		sitePolicy(f, &t.Site)
	}
}
