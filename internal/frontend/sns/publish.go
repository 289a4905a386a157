package sns

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// maxMessageSize is the default limit for a message with its attributes, and for a batch.
const maxMessageSize = api.SafeTopicMsgSize

var attributeRules = awscall.AttributeRules{Invalid: invalidAttribute, OwnPrefix: "AWS.SNS."}

// messageInput is a message in Publish or in an entry of PublishBatch.
type messageInput struct {
	Message         string
	Subject         *string
	Structure       string                            `query:"MessageStructure"`
	Attributes      map[string]awscall.AttributeValue `query:"MessageAttributes.entry,Name,Value"`
	GroupID         *string                           `query:"MessageGroupId"`
	DeduplicationID *string                           `query:"MessageDeduplicationId"`
}

func (in *messageInput) size() int { return len(in.Message) + awscall.AttributeSize(in.Attributes) }

func (in *messageInput) lacksDeduplicationID(t *api.Topic) bool {
	return t.Groups.FIFO && !t.Groups.DedupByContent && in.DeduplicationID == nil
}

// hasUnwantedDeduplicationID applies the rule of AWS for standard topics, unless the owner has set a window.
func (in *messageInput) hasUnwantedDeduplicationID(t *api.Topic) bool {
	return in.DeduplicationID != nil && !t.AsksForDedupIDs()
}

// checkForm does the checks whose failure refuses a whole batch. It does not parse a message that checkValues refuses for its size.
func (in *messageInput) checkForm(t *api.Topic) error {
	if in.size() > t.MaxMsgSize {
		return nil
	}
	for _, name := range awscall.AttributeNames(in.Attributes) {
		if in.Attributes[name].DataType == "" {
			return missing("DataType for the message attribute " + awswire.Quote(name))
		}
		if err := attributeRules.Check(name, in.Attributes[name]); err != nil {
			return err
		}
	}
	switch {
	case t.Groups.FIFO && in.GroupID == nil:
		return invalid("MessageGroupId", "A message for a FIFO topic must have a MessageGroupId.")
	case in.lacksDeduplicationID(t):
		return invalid("MessageDeduplicationId", "The message must have a MessageDeduplicationId, because the topic does not have ContentBasedDeduplication.")
	case in.Structure == api.JSONStructure && !notification.HasDefaultText([]byte(in.Message)):
		return invalid("Message Structure", `With MessageStructure json, the message must be a JSON object that has a string under the key "default".`)
	}
	return nil
}

// checkValues does the checks whose failure refuses only one entry of a batch.
func (in *messageInput) checkValues(t *api.Topic) error {
	switch {
	case in.Message == "":
		return invalidParameter.With("Invalid parameter: Empty message")
	case in.size() > t.MaxMsgSize:
		return &api.SizeError{Size: in.size(), Limit: t.MaxMsgSize, Destination: api.Phrasef("topic %s", t.Name)}
	case !utf8.ValidString(in.Message):
		return invalid("Message", "The message must be UTF-8 text.")
	case in.Subject != nil && !api.ValidSubject(*in.Subject):
		return invalid("Subject", "A subject must have 1 to %d characters, and no line breaks or other control characters.", api.MaxSubject)
	case in.hasUnwantedDeduplicationID(t):
		return invalid("MessageDeduplicationId", "Only a message for a FIFO topic can have a MessageDeduplicationId. "+
			"To allow it in this topic, run: cmq topic set %s --dedup-window 5m", t.Name)
	}
	return cmp.Or(checkKey("MessageGroupId", in.GroupID), checkKey("MessageDeduplicationId", in.DeduplicationID))
}

func checkKey(parameter string, value *string) error {
	if value != nil && !api.ValidKey(*value) {
		return invalid(parameter, "The id must have 1 to %d ASCII letters, digits or punctuation marks.", api.MaxKeyLength)
	}
	return nil
}

// addTo adds a valid message to the call that publishes it. As in SNS, any MessageStructure but json is ignored.
func (in *messageInput) addTo(publish *api.Publish, c call) {
	stored := api.MessageAttributes{
		Typed: awscall.TypedAttributes(in.Attributes), Sender: c.Caller.Principal.User(),
		Subject: orEmpty(in.Subject), TraceHeader: c.TraceHeader(),
		GroupID: orEmpty(in.GroupID), DedupID: orEmpty(in.DeduplicationID),
	}
	stored.Copy = api.SharedCopy
	if in.Structure == api.JSONStructure {
		stored.Structure = api.JSONStructure
	}
	publish.Add(api.Content{Body: []byte(in.Message), MessageAttributes: stored})
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// topicForMessages authorizes publishing, and looks the topic up in the node's copy of the metadata. That copy may lag behind, so it is
// brought up to date before the request is refused because of a setting.
func (c call) topicForMessages(parameter, arn string, messages ...*messageInput) (*topic, error) {
	a, err := parseTopicARN(parameter, arn)
	if err != nil {
		return nil, err
	}
	t, err := c.authorize(a, "")
	if err != nil {
		return nil, err
	}
	t.Topic = c.Backend().KnownTopic(t.target)
	refused := func(m *messageInput) bool {
		return m.lacksDeduplicationID(t.Topic) || m.hasUnwantedDeduplicationID(t.Topic) || m.size() > t.MaxMsgSize
	}
	if c.hasName(t, t.Topic) && !slices.ContainsFunc(messages, refused) {
		return t, nil
	}
	ctx, cancel := c.Context()
	defer cancel()
	return t, c.load(ctx, t)
}

type publishResult struct {
	MessageID      string `query:"MessageId"`
	SequenceNumber string `json:",omitempty"`
}

// resultOf returns the result for the i-th message of a publish. Only a FIFO topic returns numbers.
func (c call) resultOf(reply *api.Reply, i int) publishResult {
	result := publishResult{MessageID: reply.IDs[i].TopicUUID(c.Backend().IDSalts().Of(reply.IDs[i]))}
	if i < len(reply.Sequences) {
		result.SequenceNumber = notification.SequenceNumber(reply.Sequences[i])
	}
	return result
}

type publishInput struct {
	topicInput
	TargetARN   string `query:"TargetArn"`
	PhoneNumber string
	messageInput
}

func (c call) publish(in *publishInput) error {
	parameter, arn := "TopicArn", in.TopicARN
	switch {
	case in.PhoneNumber != "":
		return invalid("PhoneNumber", "cmq does not support publishing to a phone number. Publish to a topic instead.")
	case strings.Contains(in.TargetARN, ":endpoint/"):
		return invalid("TargetArn", "cmq does not support mobile push. Publish to a topic instead.")
	case arn == "" && in.TargetARN != "":
		parameter, arn = "TargetArn", in.TargetARN
	}
	t, err := c.topicForMessages(parameter, arn, &in.messageInput)
	if err != nil {
		return err
	}
	if err := cmp.Or(in.checkForm(t.Topic), in.checkValues(t.Topic)); err != nil {
		return err
	}
	publish := &api.Publish{AllowUnmatched: true, Unordered: true}
	in.addTo(publish, c)
	return c.Start(c.Backend(), t.target, publish, func(reply *api.Reply) error {
		c.Result = new(c.resultOf(reply, 0))
		return nil
	})
}
