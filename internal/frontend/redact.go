package frontend

import (
	"encoding/json"
	"regexp"

	"github.com/opencmq/cmq/internal/api"
)

// Responses contain no credentials, and no names of queues that the caller may not see. The functions here remove both. They change only
// copies, because the originals may belong to the metadata.

// canSeeQueueName reports whether a response about another resource may name this queue of the target's account. The permission
// SendMessage is enough, so a caller that may choose a queue as a destination always reads back the name that it wrote.
func (g *Guard) canSeeQueueName(t *Target, queue string) bool {
	return g.isAllowed(t.caller, ListQueue, queue, "") || g.isAllowed(t.caller, GetQueueAttributes, queue, "") || g.isAllowed(t.caller, SendMessage, queue, "")
}

// canSeeSource is like canSeeQueueName for the source of a dead letter, which is a queue or a subscription.
func (g *Guard) canSeeSource(t *Target, s api.TraceLocation) bool {
	if s.Topic == "" {
		return g.canSeeQueueName(t, s.Queue)
	}
	return g.isAllowed(t.caller, ListSubscriptionByTopic, s.Topic, s.Subscription) || g.isAllowed(t.caller, GetSubscriptionAttributes, s.Topic, s.Subscription)
}

// nameOrID returns the name of a queue, or its id if the caller may not see the name. An empty name would mean "no queue" to a client that
// writes the settings back.
func (g *Guard) nameOrID(t *Target, name string, id api.QueueID) string {
	if name == "" || g.canSeeQueueName(t, name) {
		return name
	}
	return id.String()
}

func (g *Guard) redactQueue(t *Target, q *api.Queue) *api.Queue {
	if q == nil {
		return nil
	}
	q = new(*q)
	if t.isForeign() {
		q.DeadLetterName, q.Attributes.SQS.Stored, q.Attributes.SQS.Tags = "", "", ""
	}
	if awaited := &q.Attributes.SQS.Awaited; awaited.Queue != "" && (t.isForeign() || !g.canSeeQueueName(t, awaited.Queue)) {
		*awaited = api.AwaitedDeadLetter{}
	}
	q.DeadLetterName = g.nameOrID(t, q.DeadLetterName, q.Attributes.DeadLetter.Queue)
	if t.action == GetQueueAttributes {
		q.Attributes.SQS.Stored = g.redactStored(t, q.Attributes.SQS.Stored)
	}
	return q
}

var (
	jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// queueReference matches the ARN, the URL or the path of a queue. The name may have wildcards.
	queueReference = regexp.MustCompile(`(?i)(arn:[^:]*:sqs:[^:]*:[^:]*:|/[0-9]{12}/)([\w.*?-]+)`)
)

// redactStored masks the names of hidden queues in attributes that are JSON texts, such as Policy and RedriveAllowPolicy. It is for the
// actions that show these attributes. Other actions compare or edit them, and need the stored text.
func (g *Guard) redactStored(t *Target, stored api.TextMap) api.TextMap {
	if stored == "" || t.caller.Principal.Root() {
		return stored
	}
	maskReference := func(reference string) string {
		parts := queueReference.FindStringSubmatch(reference)
		if parts[2] == "*" || g.canSeeQueueName(t, parts[2]) {
			return reference
		}
		return parts[1] + api.Mask
	}
	maskString := func(literal string) string { // decodes it, because escapes could hide a name
		var text string
		if json.Unmarshal([]byte(literal), &text) != nil {
			return literal
		}
		if masked := queueReference.ReplaceAllStringFunc(text, maskReference); masked != text {
			return string(api.Payload(masked))
		}
		return literal
	}
	attributes := stored.Map()
	for name, value := range attributes {
		attributes[name] = jsonString.ReplaceAllStringFunc(value, maskString)
	}
	return api.NewTextMap(attributes)
}

// redactTopic removes the policy and the tags of a topic that another account shares, and masks hidden queues in the policy of any other.
func (g *Guard) redactTopic(t *Target, topic *api.Topic) *api.Topic {
	if topic == nil {
		return nil
	}
	topic = new(*topic)
	if t.isForeign() {
		topic.SNS.Stored, topic.SNS.Tags = "", ""
	}
	if t.action == GetTopicAttributes {
		topic.SNS.Stored = g.redactStored(t, topic.SNS.Stored)
	}
	return topic
}

// canSeePath reports whether a response may have the path and the query of the URL of a subscription of the target's
// topic. Whoever knows them can often post to the endpoint.
func (g *Guard) canSeePath(t *Target, subscription string) bool {
	return g.isAllowed(t.caller, Subscribe, t.localName, subscription) ||
		g.isAllowed(t.caller, SetSubscriptionAttributes, t.localName, subscription)
}

// requestLine matches the first line of an HTTP request with a path or a query, in api.DeliveryTestResult.Sent.
var requestLine = regexp.MustCompile(`\APOST /\S+ HTTP/1\.1\n`)

// redactTest hides the path in the result of a test delivery, which may be nil.
func (g *Guard) redactTest(t *Target, result *api.DeliveryTestResult) *api.DeliveryTestResult {
	if result == nil || g.canSeePath(t, t.subscription) {
		return result
	}
	result = new(*result)
	result.Sent = requestLine.ReplaceAllLiteralString(result.Sent, "POST /"+api.Mask+" HTTP/1.1\n")
	return result
}

// redactSubscription masks the credentials of a subscription; the result shows only which secrets are set. If another account
// has created it, it removes its dead-letter queue. The subscription must not be hidden; see Target.isHidden.
// The secret UUID is removed unless the caller may unsubscribe anyway.
func (g *Guard) redactSubscription(t *Target, s *api.Subscription) *api.Subscription {
	if s == nil {
		return nil
	}
	s = new(*s)
	own := s.Account() == t.caller.Principal.Account()
	switch account := t.caller.Principal.Account(); {
	case s.Account() == account && t.isForeign():
		s.Owner, s.Endpoint = account, s.QueueName() // as the subscriber has given it
		if !g.canSeeQueueName(t, s.Endpoint) {
			s.Endpoint = api.Mask
		}
	case s.Account() != account && !t.isForeign(): // the ARN has the subscriber's name of the topic
		s.SNS.SNSIdentity, s.SNS.Stored, s.Push.DeadLetterName = api.SNSIdentity{}, "", ""
	case s.Protocol == api.ProtocolQueue && !g.canSeeQueueName(t, s.Endpoint):
		s.Endpoint = api.Mask // the queue need not exist, so there may be no id
	case s.Protocol.SupportsAgents() && !g.canSeePath(t, s.Name):
		s.Endpoint = api.HidePath(s.Endpoint)
	default:
		s.Endpoint = api.MaskURL(s.Endpoint)
	}
	s.Push.ReplaceSecrets(func(string) string { return api.Mask })
	if s.SNS.Confirmation.Token != "" {
		s.SNS.Confirmation.Token = api.Mask
	}
	if s.SNS.UUID != "" && !g.isAllowed(t.caller, Unsubscribe, t.localName, s.Name) {
		s.SNS.UUID = ""
	}
	if name := s.Push.AwaitedDeadLetter; name != "" && (!own || !g.canSeeQueueName(t, name)) {
		s.Push.AwaitedDeadLetter = ""
	}
	s.Push.DeadLetterName = g.nameOrID(t, s.Push.DeadLetterName, s.Push.DeadLetter)
	return s
}

func (g *Guard) redactOrder(t *Target, o *api.JobSpec) {
	o.Target, o.Source = g.nameOrID(t, o.Target, o.To), g.nameOrID(t, o.Source, o.From)
}

// redactingJob wraps the callback of an api.Job, whose reply may describe a job that another user has started.
func (g *Guard) redactingJob(t Target, done func(*api.Reply, error)) func(*api.Reply, error) {
	return func(reply *api.Reply, err error) {
		if err != nil {
			done(reply, err)
			return
		}
		job, err := api.ReadPayload[api.JobStatus](reply.Payload)
		if err != nil {
			done(nil, err)
			return
		}
		g.redactOrder(&t, &job.Spec)
		done(&api.Reply{Payload: api.Payload(job)}, nil)
	}
}

// redactAgentSubscriptions selects the subscriptions that an agent gets. This is the only response with credentials, because the
// agent needs them to deliver. Reading credentials requires the permission ListSubscriptionByAgent. For a subscription without
// credentials, the permission to receive from it is enough.
//
// If the caller may receive from a subscription but may not read its credentials, the whole request is refused. Omitting the
// subscription would stop its deliveries without any error.
func (g *Guard) redactAgentSubscriptions(t *Target, all []api.AgentSubscription) (list []api.AgentSubscription, err error) {
	for _, subscription := range all {
		topic, s := subscription.Topic.Name, *subscription.Subscription
		switch {
		case g.isAllowed(t.caller, ListSubscriptionByAgent, topic, s.Name):
		case !g.isAllowed(t.caller, ReceiveSubscriptionMessage, topic, s.Name), g.explicitlyDenied(t.caller, ListSubscriptionByAgent, topic, s.Name):
			continue
		case len(s.Push.Secrets()) > 0 || api.HasCredentials(s.Endpoint):
			denied := g.denied(t.caller, ListSubscriptionByAgent, topic, s.Name)
			if denied != nil {
				return nil, api.ErrDenied("subscription %s has credentials, and user %s may not read them; if this is an agent's user, allow it with: "+
					"cmq user grant %[2]s consumer --topic %s --account %s", denied.Name, t.caller.Principal.User(), topic, t.owner)
			}
		}
		s.Push.DeadLetterName = g.nameOrID(t, s.Push.DeadLetterName, s.Push.DeadLetter)
		list = append(list, api.AgentSubscription{Topic: subscription.Topic, Subscription: &s})
	}
	return list, nil
}
