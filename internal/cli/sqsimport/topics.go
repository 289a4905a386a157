package sqsimport

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/cli/sqsclient"
)

// topic is one topic of an import.
type topic struct {
	TopicReport
	definition
	arn           string // at the source
	subscriptions []*subscription
}

// subscription is a subscription that cmq can have.
type subscription struct {
	SubscriptionReport
	definition
	endpoint string // at the destination
	queue    string // the name of the queue, if the endpoint is one
}

// confirmedProtocols are the protocols whose endpoints must confirm a new subscription.
var confirmedProtocols = []string{"http", "https", "email", "email-json"}

// readTopics adds the topics that the selection matches by name, and those that feed a selected queue.
func (p *Plan) readTopics(ctx context.Context) error {
	if p.config.SourceTopics == nil {
		return nil
	}
	arns, err := p.config.SourceTopics.ListTopics(ctx)
	if err != nil && !p.config.RequireTopics && ctx.Err() == nil { // the source may have only SQS, and the key may be one for SQS
		p.leaveAllTopics(err)
		return nil
	}
	if err != nil {
		return err
	}
	slices.Sort(arns)
	for _, arn := range arns {
		if err := p.readTopic(ctx, arn); err != nil {
			return err
		}
	}
	return nil
}

// leaveAllTopics reports that ListTopics has failed. That makes the import incomplete if topics are selected and the source may have some.
// Any other refusal comes from a source without SNS.
func (p *Plan) leaveAllTopics(err error) {
	p.leave("topic", "*", fmt.Sprintf("topics and subscriptions cannot be read, so none is copied (%v)", err))
	if len(p.config.Names) == 0 && (sqsclient.IsDenied(err) || sqsclient.IsTemporary(err)) {
		const problem = "the topics cannot be listed; allow the key sns:ListTopics, name the endpoint of SNS with --sns-from, or give --skip-topics"
		p.topics = append(p.topics, &topic{Name: p.config.Prefix + "*", Definition: Skipped, Error: problem})
	}
}

// ownQueue returns the name of a subscription's queue, or "" unless that is in the topic's account and region. cmq as a source accepts
// several ARNs for one topic, and a subscription keeps the one with which it was created.
func ownQueue(s sqsclient.Subscription, topicARN string) string {
	prefix, name := splitARN(s.Endpoint)
	prefix = topicPrefix(prefix)
	if s.Protocol == "sqs" && (strings.HasPrefix(topicARN, prefix) || strings.HasPrefix(s.ARN, prefix)) {
		return name
	}
	return ""
}

func (p *Plan) readTopic(ctx context.Context, arn string) error {
	_, name := splitARN(arn)
	matches := len(p.config.Names) == 0 && strings.HasPrefix(name, p.config.Prefix)
	listed, err := p.config.SourceTopics.Subscriptions(ctx, arn)
	feeds := slices.ContainsFunc(listed, func(s sqsclient.Subscription) bool {
		q := p.byName[ownQueue(s, arn)]
		return q != nil && q.selected
	})
	switch {
	case !matches && sqsclient.IsDenied(err):
		p.leave("topic", name, "the key may not list its subscriptions, so it is unknown whether it feeds a selected queue")
		return nil
	case !matches && err == nil && !feeds:
		return nil
	}
	t := &topic{Name: name, Definition: Missing, arn: arn}
	p.topics = append(p.topics, t)
	if err == nil {
		err = p.readTopicDefinition(ctx, t)
	}
	if err := skip(&t.Definition, &t.Error, err); err != nil {
		return err
	}
	for _, s := range listed {
		if err := p.readSubscription(ctx, t, s); err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) readTopicDefinition(ctx context.Context, t *topic) error {
	source := p.config.SourceTopics
	attributes, err := source.TopicAttributes(ctx, t.arn)
	if err != nil {
		return err
	}
	t.definition, err = p.translate(&topicKind, t.arn, attributes)
	if err != nil {
		return err
	}
	if source.HasDataProtectionPolicy(ctx, t.arn) {
		t.notef("cmq has no data protection policies, so it neither masks nor blocks messages")
	}
	if slices.Contains(p.config.Skip, tagsName) {
		return nil
	}
	return t.readTags(source.TopicTags(ctx, t.arn))
}

// displayEndpoint removes the parts of a URL that may be secret.
func displayEndpoint(s sqsclient.Subscription) string {
	if !strings.HasPrefix(s.Protocol, "http") {
		return s.Endpoint
	}
	u, err := url.Parse(s.Endpoint)
	if err != nil {
		return "(invalid URL)"
	}
	return u.Scheme + "://" + u.Host + u.EscapedPath()
}

// obstacle says why cmq cannot have a subscription, or returns "". queue is the result of ownQueue.
func obstacle(s sqsclient.Subscription, queue string) string {
	switch {
	case s.Protocol != "sqs" && s.Protocol != "sms" && !slices.Contains(confirmedProtocols, s.Protocol):
		return "cmq does not deliver with the protocol " + s.Protocol + "; subscribe a queue or an HTTP endpoint in its place"
	case !strings.HasPrefix(s.ARN, "arn:"):
		return "it is not confirmed at the source"
	case s.Protocol == "sqs" && queue == "":
		return "its queue is in another account or region"
	case strings.Contains(s.Endpoint, "***"):
		return "the source hides the credentials in its URL; subscribe the endpoint yourself"
	}
	return ""
}

func (p *Plan) readSubscription(ctx context.Context, t *topic, listed sqsclient.Subscription) error {
	s := &subscription{
		Topic: t.Name, Protocol: listed.Protocol, Endpoint: displayEndpoint(listed), Definition: Missing,
		endpoint: listed.Endpoint, queue: ownQueue(listed, t.arn),
	}
	if reason := obstacle(listed, s.queue); reason != "" {
		p.leave("subscription", s.Name(), reason)
		return nil
	}
	if s.queue != "" {
		s.Endpoint, s.endpoint = s.queue, p.arnPrefix+s.queue
	}
	var err error
	if s.queue != "" && p.byName[s.queue] == nil { // an earlier import may have copied it
		_, err = p.config.Destination.QueueURL(ctx, s.queue)
	}
	if sqsclient.IsQueueMissing(err) {
		p.leave("subscription", s.Name(), "its queue is not part of this import and not in cmq, so it gets nothing that is published to cmq")
		return nil
	}
	t.subscriptions = append(t.subscriptions, s)
	if err == nil {
		err = p.readSubscriptionDefinition(ctx, t, s, listed.ARN)
	}
	return skip(&s.Definition, &s.Error, err)
}

func (p *Plan) readSubscriptionDefinition(ctx context.Context, t *topic, s *subscription, arn string) error {
	attributes, err := p.config.SourceTopics.SubscriptionAttributes(ctx, arn)
	if err != nil {
		return err
	}
	s.definition, err = p.translate(&subscriptionKind, t.arn, attributes)
	if err != nil || s.deadLetterQueue == "" {
		return err
	}
	return p.addDeadLetterQueue(ctx, s.deadLetterQueue)
}

func (p *Plan) destinationARN(t *topic) string { return topicPrefix(p.arnPrefix) + t.Name }

// compareTopic looks for a topic and its subscriptions at the destination. It returns how many subscriptions the topic has there.
func (p *Plan) compareTopic(ctx context.Context, t *topic) (subscriptions int, err error) {
	destination, arn := p.config.Destination, p.destinationARN(t)
	attributes, err := destination.TopicAttributes(ctx, arn)
	if refusal, ok := errors.AsType[*sqsclient.Error](err); ok && refusal.Code == "NotFound" {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	tags, err := destination.TopicTags(ctx, arn)
	if err != nil {
		return 0, err
	}
	if err := p.compare(&t.definition, attributes, tags); err != nil {
		return 0, err
	}
	t.Definition = Exists
	existing, err := destination.Subscriptions(ctx, arn)
	for _, s := range t.subscriptions {
		i := slices.IndexFunc(existing, s.is)
		if i < 0 || s.Definition == Skipped {
			continue
		}
		s.Definition = Exists
		if err := skip(&s.Definition, &s.Error, p.compareSubscription(ctx, s, existing[i].ARN)); err != nil {
			return 0, err
		}
	}
	if err == nil && p.config.Follow {
		p.leaveDeletedSubscriptions(t)
	}
	return len(existing), err
}

// leaveDeletedSubscriptions keeps a relay from adding subscriptions to an existing topic, except those of new queues.
func (p *Plan) leaveDeletedSubscriptions(t *topic) {
	var kept []*subscription
	for _, s := range t.subscriptions {
		q := p.byName[s.queue]
		if s.Definition != Missing || (q != nil && q.destination.url == "") {
			kept = append(kept, s)
			continue
		}
		p.leave("subscription", s.Name(), "it may have been deleted in cmq; to create it, run the import with --definitions-only")
	}
	t.subscriptions = kept
}

// is reports whether a subscription of the destination has the endpoint of s. The ARN of a queue may have any region there.
func (s *subscription) is(listed sqsclient.Subscription) bool {
	_, queue := splitARN(listed.Endpoint)
	return listed.Protocol == s.Protocol && listed.ARN != "Deleted" && (listed.Endpoint == s.endpoint || s.queue != "" && queue == s.queue)
}

const awaitsConfirmation = "it gets no messages from cmq until its endpoint confirms the subscription again"

func (p *Plan) compareSubscription(ctx context.Context, s *subscription, arn string) error {
	if !strings.HasPrefix(arn, "arn:") {
		s.notef(awaitsConfirmation)
		return nil
	}
	attributes, err := p.config.Destination.SubscriptionAttributes(ctx, arn)
	if err != nil {
		return err
	}
	return p.compare(&s.definition, attributes, nil)
}

// checkParts returns an error if the topic or a queue of a subscription cannot be imported.
func (p *Plan) checkParts(t *topic, s *subscription) error {
	if t.Definition == Skipped {
		return errors.New("its topic cannot be imported")
	}
	if q := p.byName[s.queue]; q != nil && q.Definition == Skipped {
		return errors.New("its queue cannot be imported")
	}
	return p.checkDeadLetterQueue(s.deadLetterQueue)
}

// createTopic creates a topic and its subscriptions, as far as they are missing.
func (p *Plan) createTopic(ctx context.Context, t *topic) error {
	destination := p.config.Destination
	if t.Definition == Missing {
		t.Definition = Created
		err := t.create(func(attributes, tags map[string]string) error {
			return destination.CreateTopic(ctx, t.Name, attributes, tags)
		})
		if err := skip(&t.Definition, &t.Error, err); err != nil {
			return err
		}
	}
	for _, s := range t.subscriptions {
		if s.Definition != Missing {
			continue
		}
		s.Definition = Created
		err := p.checkParts(t, s)
		if err == nil {
			err = destination.Subscribe(ctx, p.destinationARN(t), s.Protocol, s.endpoint, s.attributes)
		}
		if err := skip(&s.Definition, &s.Error, err); err != nil {
			return err
		}
	}
	return nil
}
