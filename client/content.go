package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Content is everything that a sender chooses for one message. SendOptions explains the fields.
type Content struct {
	Body       string
	Headers    map[string]string
	Attributes []MessageAttribute
	System     SystemAttributes
	MessageKeys

	// Delay is only for queues. Different delays in one request need cmq 0.10.0; other services store nothing.
	Delay time.Duration
}

// MessageAttributes is a JSON list of typed attributes, or empty.
type MessageAttributes string

// MessageAttribute is a typed attribute, as SQS and SNS have them. The type Binary has its value in Binary, and the others in Text.
type MessageAttribute struct {
	Name   string `json:"name"`
	Type   string `json:"type"` // String, Number or Binary, optionally followed by a period and a label
	Text   string `json:"value,omitempty"`
	Binary []byte `json:"valueBase64,omitempty"`
}

// All returns the attributes, sorted by name. It returns nil if a is empty or not valid.
func (a MessageAttributes) All() (list []MessageAttribute) {
	if a == "" || json.Unmarshal([]byte(a), &list) != nil {
		return nil
	}
	for i, one := range list {
		if len(one.Binary) > 0 && !strings.HasPrefix(one.Type, "Binary") { // the service may send a text in Base64
			list[i].Text, list[i].Binary = string(one.Binary), nil
		}
	}
	return list
}

// SystemAttributes are the attributes whose meaning SQS and SNS define.
type SystemAttributes struct {
	TraceHeader string `json:"AWSTraceHeader,omitempty"`   // at most 4 KiB
	Subject     string `json:"Subject,omitempty"`          // of a published message; at most 100 characters
	Structure   string `json:"MessageStructure,omitempty"` // "json" if the body is a JSON object with a text for each protocol
}

// ErrAttributesUnsupported means that the service has stored nothing, because it does not know Attributes and System. That is the case for
// services other than cmq.
var ErrAttributesUnsupported = errors.New(
	"nothing was stored, because the server does not support typed attributes and system attributes")

// Content returns the message as it was sent. Sending it again makes a copy that lacks nothing.
func (m *Message) Content() Content {
	c := Content{Body: m.Body, Attributes: m.Attributes.All(), System: m.System, MessageKeys: MessageKeys{m.GroupID, m.DedupID, m.Priority}}
	if c.Attributes == nil {
		c.Headers = m.Headers.All()
	}
	return c
}

// setFields is the one conversion from the wire to a received message.
func (m *Message) setFields(f *wire.Fields) {
	m.Headers, m.Attributes = Headers(f[wire.Headers]), MessageAttributes(f[wire.Attributes])
	m.GroupID, m.DedupID, m.Priority = f[wire.GroupID], f[wire.DedupID], Priority(f[wire.Priority])
	m.Sender, m.TopicSequence, m.UUID = f[wire.Sender], f[wire.TopicSequence], f[wire.UUID]
	if text := f[wire.SystemAttributes]; text != "" {
		var system SystemAttributes
		_ = json.Unmarshal([]byte(text), &system) // like Headers.All, a malformed text gives no values
		m.System = system
	}
}

// fields is the one conversion from a message to the wire.
func (c *Content) fields() (f wire.SentFields) {
	f[wire.GroupID], f[wire.DedupID], f[wire.Priority] = c.GroupID, c.DedupID, string(c.Priority)
	if len(c.Headers) > 0 {
		f[wire.Headers] = jsonText(c.Headers)
	}
	if len(c.Attributes) > 0 {
		f[wire.Attributes] = jsonText(exactAttributes(c.Attributes))
	}
	if c.System != (SystemAttributes{}) {
		f[wire.SystemAttributes] = jsonText(c.System)
	}
	return f
}

// exactAttributes moves a Text that is not UTF-8 to Binary. JSON would replace its invalid bytes; this way the service sees and judges them.
func exactAttributes(list []MessageAttribute) []MessageAttribute {
	list = slices.Clone(list)
	for i, a := range list {
		if len(a.Binary) == 0 && !utf8.ValidString(a.Text) {
			list[i].Text, list[i].Binary = "", []byte(a.Text)
		}
	}
	return list
}

func jsonText(v any) string {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) // texts and bytes always marshal
	return strings.TrimSpace(b.String())
}

// withDefaults returns the fields, with the defaults in place of those that are empty.
func withDefaults(f, defaults wire.SentFields) wire.SentFields {
	for i := range f {
		f[i] = cmp.Or(f[i], defaults[i])
	}
	return f
}

// listFields returns the fields of a request. each has an element for each message, or one for all.
func listFields(each []wire.SentFields) (lists wire.FieldLists) {
	for k := range lists {
		if !slices.ContainsFunc(each, func(f wire.SentFields) bool { return f[k] != "" }) {
			continue
		}
		lists[k] = make([]string, len(each))
		for i := range each {
			lists[k][i] = each[i][k]
			if k == wire.Headers {
				lists[k][i] = cmp.Or(each[i][k], "{}") // an empty text is no JSON object
			}
		}
		isKey := k >= wire.GroupID && k <= wire.Priority // keys stay lists, so that the service can check their number
		if !isKey && !slices.ContainsFunc(lists[k], func(value string) bool { return value != lists[k][0] }) {
			lists[k] = lists[k][:1]
		}
	}
	return lists
}

// requestFields returns the fields of a request. Those of a message take precedence over its keys, and these over the defaults.
func requestFields(defaults *Content, keys []MessageKeys, messages []Content) wire.FieldLists {
	common := defaults.fields()
	if len(keys)+len(messages) == 0 {
		return listFields([]wire.SentFields{common})
	}
	each := make([]wire.SentFields, max(len(keys), len(messages)))
	for i := range each {
		each[i] = common
		if i < len(keys) {
			each[i] = withDefaults((&Content{MessageKeys: keys[i]}).fields(), common)
		}
		if i < len(messages) {
			each[i] = withDefaults(messages[i].fields(), each[i])
		}
	}
	return listFields(each)
}

// SendResult is the result of a send or a publish.
type SendResult struct {
	IDs []string // one for each message; a duplicate has the id of its original

	// Duplicates counts the messages that were not stored, because the queue or topic remembers their deduplication
	// ids. After a repeat without a session, the original may be from the first attempt of the same call.
	Duplicates int
	// DuplicateIndexes has the indexes of these messages.
	DuplicateIndexes []int

	// UnmatchedIndexes has the indexes of the messages that no subscription wants; see PublishOptions.AllowUnmatched.
	UnmatchedIndexes []int
}

// SendMessages is BatchSendWith for 1 to MaxBatch messages that have their own attributes and keys. The empty fields of a message take
// their values from o. A single message needs only the permission SendMessage.
func (q *Queue) SendMessages(ctx context.Context, messages []Content, o SendOptions) (SendResult, error) {
	request := o.request(messages...)
	if len(messages) == 1 {
		return request.resultOfOne(q.send(ctx, messages[0].Body, request))
	}
	return request.resultOf(q.batchSend(ctx, bodiesOf(messages), request))
}

// SendNumberedMessages is SendMessages for a request of a session; see SendNumbered.
func (q *Queue) SendNumberedMessages(ctx context.Context, s Session, number uint64, messages []Content, o SendOptions) (SendResult, error) {
	return q.RepeatNumberedPart(ctx, s, number, messages, len(messages), o)
}

// RepeatNumberedPart repeats a request of a session that had count messages, with only the first of them. Use it if the
// service may refuse the whole request, as it may a wide one. If the whole request is stored, the result has all its
// ids. Otherwise only part is stored under this number, and the whole request can no longer be.
func (q *Queue) RepeatNumberedPart(
	ctx context.Context, s Session, number uint64, part []Content, count int, o SendOptions,
) (SendResult, error) {
	request := o.request(part...)
	request.session = &wire.Session{ID: s.ID, Epoch: s.Epoch, Number: number}
	request.wideCount = count
	return request.resultOf(q.batchSend(ctx, bodiesOf(part), request))
}

// PublishMessages is BatchPublish for messages that have their own attributes and keys. The empty fields of a message take their values from o.
func (t *Topic) PublishMessages(ctx context.Context, messages []Content, o PublishOptions) (SendResult, error) {
	if slices.ContainsFunc(messages, func(m Content) bool { return m.Delay > 0 }) {
		return SendResult{}, errDelayedPublish()
	}
	request := o.request(messages...)
	if len(messages) == 1 {
		return request.resultOfOne(t.publish(ctx, messages[0].Body, &o, request))
	}
	return request.resultOf(t.batchPublish(ctx, bodiesOf(messages), &o, request))
}

// errDelayedPublish returns the refusal of a delay for a topic, with the codes of ErrUnsupportedCombination.
func errDelayedPublish() error {
	return &Error{Code: 4000, Module: 11480, Reason: "unsupported", Action: "PublishMessage",
		Message: "a published message cannot have a Delay; give the subscribed queue a delay, or send to the queue"}
}

func bodiesOf(messages []Content) []string {
	bodies := make([]string, len(messages))
	for i := range messages {
		bodies[i] = messages[i].Body
	}
	return bodies
}

// confirmation is what the response to a send or a publish has beside the ids.
type confirmation struct {
	keysAccepted     bool // see ErrKeysIgnored
	duplicates       int
	duplicateIndexes []int
}

func (o *sendOptions) resultOf(ids []string, err error) (SendResult, error) {
	result := SendResult{IDs: ids, Duplicates: o.confirmed.duplicates, DuplicateIndexes: o.confirmed.duplicateIndexes}
	for i, id := range ids {
		if id == "" {
			result.UnmatchedIndexes = append(result.UnmatchedIndexes, i)
		}
	}
	return result, err
}

func (o *sendOptions) resultOfOne(id string, err error) (SendResult, error) {
	if id == "" && err != nil {
		return SendResult{}, err
	}
	return o.resultOf([]string{id}, err)
}

// conclude records the confirmation of a send or a publish, and returns its error. It detects a server that does not know some fields.
func (o *sendOptions) conclude(action string, confirmed confirmation, err error, bodies ...string) error {
	o.confirmed = confirmed
	o.wasWide = o.isWide(len(bodies))
	switch {
	case err == nil && !confirmed.keysAccepted && o.fields.HasKeys():
		return fmt.Errorf("%s: %w", action, ErrKeysIgnored)
	case err != nil && o.fields.HasAttributes() && foundNoBody(err) && len(bodies) > 0 && len(bodies) <= MaxBatch && !slices.Contains(bodies, ""):
		return fmt.Errorf("%w (its response: %w)", ErrAttributesUnsupported, err)
	}
	return err
}

// The module codes with which servers refuse a request that has no body.
const moduleEmptyBody, moduleBatchSize, moduleMissing = 10120, 10370, 10390

// foundNoBody reports whether the service has refused a request as if it had no body. Other services do not say which
// parameter is missing or has the wrong size.
func foundNoBody(err error) bool {
	var refused *Error
	if !errors.As(err, &refused) {
		return false
	}
	aboutParameter := refused.Module == moduleBatchSize || refused.Module == moduleMissing
	return refused.Module == moduleEmptyBody || (aboutParameter && refused.Reason == "")
}
