package frontend

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// AWSRules lets the other front ends set what AWS clients can set, by the rules of the front ends for SQS and SNS. Each function for
// attributes validates the stored attributes in the settings, and adds their effects. The client gets the text of its error.
type AWSRules struct {
	QueueAttributes        func(s *api.QueueSettings) error
	TopicAttributes        func(s *api.TopicSettings, fifo bool) error
	SubscriptionAttributes func(s *api.SubscriptionSettings, changed *api.Subscription) error
	// Identity returns the identity of a new subscription. host is the address to which the caller has sent the request.
	Identity func(caller *Caller, host, region, topic string) *api.SNSIdentity
}

var errWithoutAWS = api.ErrUnsupported("this server does not support the settings of SQS and SNS")

// Limits of AWS for tags, in characters.
const (
	maxTagKey   = 128
	maxTagValue = 256
)

// MaxRemovedKeys keeps the metadata command that removes tags or attributes small. A queue or a topic has far fewer of them.
const MaxRemovedKeys = 4 * api.MaxQueueTags

// ValidTagKey reports whether a queue or a topic can have a tag with this key.
func ValidTagKey(key string) bool {
	return key != "" && utf8.RuneCountInString(key) <= maxTagKey && awswire.ValidText(key) && !strings.HasPrefix(strings.ToLower(key), "aws:")
}

// TagProblem says what is wrong with the keys or values of a queue's or topic's tags, or returns "".
func TagProblem(tags map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		if !ValidTagKey(key) {
			return fmt.Sprintf("The tag key %s is invalid. It must have 1 to %d characters, and must not begin with aws:.", awswire.Quote(key), maxTagKey)
		}
		if utf8.RuneCountInString(tags[key]) > maxTagValue || !awswire.ValidText(tags[key]) {
			return fmt.Sprintf("The value of the tag %s must have at most %d characters, and no control characters.", awswire.Quote(key), maxTagValue)
		}
	}
	return ""
}

// SetRequestTags validates the setting tags, and gives the tags to the conditions of policies. It must be called before Authorize.
func (c *Caller) SetRequestTags(tags *api.Setting) error {
	change := *tags.Given.(**api.MapChange)
	if change == nil {
		return nil
	}
	added := change.Set.Map()
	if len(added) > api.MaxQueueTags || len(change.Remove) > MaxRemovedKeys {
		return tags.Refusal(fmt.Sprintf("a request can set %d tags and remove %d", api.MaxQueueTags, MaxRemovedKeys))
	}
	if problem := TagProblem(added); problem != "" {
		return tags.Refusal(problem)
	}
	change.Remove = slices.DeleteFunc(change.Remove, func(key string) bool { return !ValidTagKey(key) })
	c.RequestTags = change.Set
	return nil
}

// readAWSAttributes runs one of the AWSRules if the change has stored attributes.
func (b *Backend) readAWSAttributes(table api.SettingTable, rule func() error) error {
	row := table.Find("awsAttributes")
	switch {
	case !row.IsGiven():
		return nil
	case b.AWS.Identity == nil:
		return errWithoutAWS
	}
	if err := rule(); err != nil {
		return row.Refusal(err.Error())
	}
	return nil
}

// CompleteQueue validates the setting awsAttributes, and adds its effects to s.
func (b *Backend) CompleteQueue(s *api.QueueSettings) error {
	return b.readAWSAttributes(s.Table(), func() error { return b.AWS.QueueAttributes(s) })
}

// CompleteTopic is CompleteQueue for a topic.
func (b *Backend) CompleteTopic(t Target, s *api.TopicSettings) error {
	return b.readAWSAttributes(s.Table(), func() error {
		// A topic that is unknown at this node may just have been created as a FIFO topic.
		known := b.KnownTopic(t)
		fifo := known == nil && t.action != CreateTopic || known != nil && known.Groups.FIFO || s.Groups.FIFO != nil && *s.Groups.FIFO
		return b.AWS.TopicAttributes(s, fifo)
	})
}

// CompleteSubscription is CompleteQueue for a subscription. A new subscription with a format of SNS also gets its identity and its
// confirmation. table is the table from which s was read, and host is the address to which the caller has sent the request.
func (b *Backend) CompleteSubscription(ctx context.Context, t Target, s *api.SubscriptionSettings, table api.SettingTable, host string) (err error) {
	changed := new(api.Subscription)
	if t.action != Subscribe && s.SNS.Stored != nil {
		changed, err = b.FindSubscription(ctx, t) // redacted, or a refusal would confirm the guess of a hidden name
		if err != nil {
			return err
		}
	}
	s.Apply(changed, 0)
	changed.Push.DeadLetterName = *cmp.Or(s.DeadLetter, &changed.Push.DeadLetterName)
	if name := changed.Push.AwaitedDeadLetter; name != "" {
		if s.DeadLetter != nil && *s.DeadLetter != "" {
			return table.Find("awaitedDeadLetterQueueName").Refusal("a subscription has only one dead-letter queue")
		}
		changed.Push.DeadLetterName = name
	}
	for _, row := range table.In(api.MetadataSection) {
		if row.IsGiven() && !changed.Format.OfSNS() && (t.action == Subscribe || !row.Fixed) {
			return row.Refusal("it needs the format SNS or SNS_RAW")
		}
	}
	err = b.readAWSAttributes(table, func() error { return b.AWS.SubscriptionAttributes(s, changed) })
	if err != nil || t.action != Subscribe || !changed.Format.OfSNS() {
		return err
	}
	return b.addEnvelope(ctx, t, s, table, host)
}

// addEnvelope gives a new subscription what a Subscribe of SNS would give it.
func (b *Backend) addEnvelope(ctx context.Context, t Target, s *api.SubscriptionSettings, table api.SettingTable, host string) error {
	protocol := *s.Protocol
	switch {
	case b.AWS.Identity == nil:
		return errWithoutAWS
	case protocol == api.ProtocolFunction || s.Agent != nil && *s.Agent != "":
		return api.ErrUnsupported("a subscription with the format SNS or SNS_RAW cannot deliver to a function or through an agent")
	}
	// SNS clients identify a subscription by its endpoint. A second one would deliver each message twice.
	same, _ := findSubscription(ctx, b.unguardedFor(&t), t.owner, t.name, "", func(o *api.Subscription) bool {
		return o.Format.OfSNS() && o.Protocol == protocol && o.Endpoint == *t.storedEndpoint(s.Endpoint) && (protocol != api.ProtocolMail || o.Format == *s.Format)
	})
	if same != nil && api.FoldName(same.Name) != api.FoldName(t.subscription) { // a retry gets ErrSubscriptionExists
		return api.ErrUnsupported("the topic already has a subscription with a format of SNS for this endpoint")
	}
	topic := t.localName
	if known := b.KnownTopic(t); known != nil && !t.isForeign() {
		topic = known.Name // SNS clients compare ARNs with case
	}
	s.SNS.Identity = b.AWS.Identity(t.caller, host, cmp.Or(table.Find("region").GivenText(), api.DefaultRegion), topic)
	state := table.Find("confirmation")
	switch {
	case protocol == api.ProtocolHTTP || protocol == api.ProtocolMail:
		name := cmp.Or(state.GivenText(), api.ConfirmationNames[api.PendingConfirmation])
		s.SNS.Confirmation = NewConfirmation(api.ConfirmationState(slices.Index(api.ConfirmationNames[:], name)))
		s.SNS.Confirmation.Authenticated = table.Find("authenticateOnUnsubscribe").IsOn()
	case state.IsGiven() && state.GivenText() != api.ConfirmationNames[api.Confirmed]:
		return state.Refusal("only a URL or a mail address confirms its subscription")
	case table.Find("authenticateOnUnsubscribe").IsOn():
		return table.Find("authenticateOnUnsubscribe").Refusal("only a URL or a mail address confirms its subscription")
	case protocol == api.ProtocolQueue:
		stored := map[string]string{"Endpoint": s.SNS.Identity.QueueARN(*s.Endpoint)}
		if s.SNS.Stored != nil {
			maps.Copy(stored, s.SNS.Stored.Set.Map())
		}
		s.SNS.Stored = &api.MapChange{Set: api.NewTextMap(stored)}
	}
	return nil
}

// StartDeduplication gives the default window to a queue whose name ends with api.FIFOSuffix, and that an earlier release has created
// without one. It accepts a target of any action, because the caller chooses nothing.
func (b *Backend) StartDeduplication(ctx context.Context, t Target) (*api.Queue, error) {
	q, err := b.unguardedFor(&t).FindQueue(ctx, t.owner, t.name)
	if err == nil && q.Attributes.Dedup.Window == 0 {
		settings := api.QueueSettings{Shards: len(q.Shards)}
		settings.KeepDeduplication(q.Name, true)
		q, err = b.unguarded.SetQueueAttributes(t.caller.withActor(ctx), t.owner, t.name, settings)
	}
	return b.redactQueue(&t, q), err
}
