package importer

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/nearest"
	"github.com/opencmq/cmq/internal/base/quantity"
)

// inputMessage is one message from the input, with its settings.
type inputMessage struct {
	line   int // the line on which the message begins, from 1; 0 if the input is not divided into lines
	body   string
	unread int64         // if the body is too large for every queue: the further bytes that were counted but not kept
	delay  time.Duration // only for a queue
	tags   []string      // only for a topic
	key    string        // the routing key; only for a topic

	hasDelay bool      // the input or a flag has given delay
	due      time.Time // of the delayed message that this one copies; zero if hasDelay is set

	id      string // the msgId of the message that this one copies, if any
	fields  api.MessageFields
	dedupID *string // if not nil, it is sent in place of fields.DedupID; see copySource

	state   api.RecordState
	warning string // about a value of the input that is not sent
}

// sameOptions reports whether two messages can share a request. A publish has the same tags and key for all its
// messages.
func (m *inputMessage) sameOptions(o *inputMessage) bool {
	return m.key == o.key && slices.Equal(m.tags, o.tags)
}

// check rejects a message that the service would reject. Otherwise the service could stop a file in the middle, after a part has
// been sent. limit is the maximum size of a message.
func (m *inputMessage) check(limit int, l *messageLimits) error {
	attributes, _ := m.fields.Pack() // normalize has validated them
	size := api.MessageSize([]byte(m.body), attributes)
	longest := time.Duration(l.MaxDelaySeconds) * time.Second
	isLong := func(tag string) bool { return utf8.RuneCountInString(tag) > l.MaxTagLength }
	isControl := func(r rune) bool { return r < ' ' || r == 0x7f }
	switch {
	case size > limit:
		return fmt.Errorf("has %d bytes, but --max-size allows only %d", size, limit)
	case m.delay > longest:
		return fmt.Errorf("delay: the maximum is %dd", longest/(24*time.Hour))
	case len(m.tags) > l.MaxTags:
		return fmt.Errorf("has %d tags; the maximum is %d", len(m.tags), l.MaxTags)
	case slices.ContainsFunc(m.tags, isLong):
		return fmt.Errorf("tag: %q is longer than %d characters", m.tags[slices.IndexFunc(m.tags, isLong)], l.MaxTagLength)
	case len(m.key) > l.MaxKeyLength || strings.Count(m.key, ".") > l.MaxKeyDots:
		return fmt.Errorf("routingKey: %q is longer than %d bytes, or has more than %d dots", m.key, l.MaxKeyLength, l.MaxKeyDots)
	case strings.ContainsFunc(m.key+strings.Join(m.tags, ""), isControl):
		return errors.New("a tag or routing key has control characters")
	}
	return nil
}

// size returns the bytes that the message adds to a request.
func (m *inputMessage) size() int {
	return len(m.body) + len(m.fields.Attributes) + len(m.fields.System)
}

func (m *inputMessage) keys() client.MessageKeys {
	return client.MessageKeys{GroupID: m.fields.GroupID, DedupID: m.fields.DedupID, Priority: client.Priority(m.fields.Priority)}
}

// delayedContentsOf is contentsOf for a request that is sent to a queue now.
func delayedContentsOf(some []inputMessage, now func() time.Time) []client.Content {
	all := contentsOf(some)
	for i := range all {
		all[i].Delay = some[i].delayAt(now)
	}
	return all
}

func contentsOf(some []inputMessage) []client.Content {
	all := make([]client.Content, len(some))
	for i := range some {
		m, c := &some[i], &all[i]
		*c = client.Content{
			Body: m.body, Headers: client.Headers(m.fields.Headers).All(), Attributes: client.MessageAttributes(m.fields.Attributes).All(), MessageKeys: m.keys(),
		}
		if m.fields.System != "" {
			_ = json.Unmarshal([]byte(m.fields.System), &c.System) // normalize has validated it
		}
		if m.dedupID != nil {
			c.DedupID = *m.dedupID
		}
	}
	return all
}

// normalize validates the fields, and gives the headers and the priority their one spelling. name is the first field that is not valid.
func normalize(fields *api.MessageFields) (name inputField, refusal *api.Error) {
	var checked api.MessageFields
	from, to := fields.List(), checked.List()
	for i, f := range from[:api.SentFields] {
		if *f.Value == "" {
			continue
		}
		*to[i].Value = *f.Value
		packed, refusal := checked.Pack()
		if refusal != nil {
			return inputField(f.Name), refusal
		}
		if inputField(f.Name) == headersField {
			*f.Value = string(packed.HeaderJSON())
		}
	}
	if fields.Priority == api.PriorityNormal.String() {
		fields.Priority = ""
	}
	return "", nil
}

// inputField identifies the part of a message that a JSON member or CSV column sets. A message for a queue has no tags, and a
// message for a topic has no delay.
type inputField string

const (
	bodyField       inputField = "msgBody"
	base64BodyField inputField = "msgBodyBase64"
	delayField      inputField = "delay"
	secondsField    inputField = "delaySeconds"
	tagField        inputField = "tag"
	keyField        inputField = "routingKey"
	headersField    inputField = "msgHeaders"
	groupField      inputField = "groupId"
	dedupField      inputField = "dedupId"
	priorityField   inputField = "priority"
	attributesField inputField = "msgAttributes"
	systemField     inputField = "msgSystemAttributes"
	idField         inputField = "msgId"
	stateField      inputField = "_state"
	ignoredField    inputField = "" // printed by cmq receive or cmq queue peek, but irrelevant for sending

	peekStateField   inputField = "state"
	nextVisibleField inputField = "nextVisible"
)

// inputFieldsByName maps the accepted member and column names to fields, together with the names of api.MessageFields: the names that
// cmq receive -o json prints, and common alternatives. Case, spaces, _ and - are ignored.
var inputFieldsByName = map[string]inputField{
	"msgbody": bodyField, "body": bodyField, "msgbodybase64": base64BodyField, "bodybase64": base64BodyField,
	"delay": delayField, "delayseconds": secondsField,
	"headers": headersField, "group": groupField, "messagegroupid": groupField, "messagededuplicationid": dedupField,
	"tag": tagField, "tags": tagField, "msgtag": tagField, "routingkey": keyField, "key": keyField,
	"msgid": idField, "receipthandle": ignoredField, "enqueued": ignoredField, "firstdequeue": ignoredField, "nextvisible": nextVisibleField,
	"dequeuecount": ignoredField, "state": peekStateField, "deadletterreason": ignoredField, "deadlettererror": ignoredField, "position": ignoredField,
	"failurereason":   ignoredField,
	"waitsforretry":   ignoredField,
	"publishedmsgid":  ignoredField,
	"originalqueueid": ignoredField, "originalqueuename": ignoredField, "originalenqueued": ignoredField, "originaldequeuecount": ignoredField,
	"originaldeadletterreason": ignoredField, "originaldeadlettererror": ignoredField, "originaltopicname": ignoredField, "originalsubscriptionname": ignoredField,
}

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

func normalName(name string) string { return strings.ToLower(separators.Replace(name)) }

// messageFieldsByName has the names of api.MessageFields. The fields that the service sets are ignored.
var messageFieldsByName = func() map[string]inputField {
	all := make(map[string]inputField)
	for i, f := range new(api.MessageFields).List() {
		all[normalName(f.Name)] = ignoredField
		if i < api.SentFields {
			all[normalName(f.Name)] = inputField(f.Name)
		}
	}
	return all
}()

// fieldOf returns the field for a member or column name. The error lists the valid names.
func fieldOf(name string, topic bool) (inputField, error) {
	if name == string(stateField) {
		return stateField, nil
	}
	normal := normalName(name)
	f, known := messageFieldsByName[normal]
	if !known {
		f, known = inputFieldsByName[normal]
	}
	switch {
	case known && topic && (f == delayField || f == secondsField):
		return f, fmt.Errorf("%q applies only to queues; messages of a topic cannot be delayed", name)
	case known && !topic && (f == tagField || f == keyField):
		return f, fmt.Errorf("%q applies only to topics; see: cmq topic publish", name)
	case known:
		return f, nil
	}
	all, fields := []string{string(bodyField), string(base64BodyField)}, new(api.MessageFields).List()
	for _, f := range fields[:api.SentFields] {
		all = append(all, f.Name)
	}
	if topic {
		all = append(all, string(tagField), string(keyField))
	} else {
		all = append(all, string(delayField), string(secondsField))
	}
	text := fmt.Sprintf("%q is not a known field; the fields are %s", name, strings.Join(all, ", "))
	if suggestion := nearest.Word(name, all); suggestion != "" {
		text += fmt.Sprintf("; did you mean %q?", suggestion)
	}
	return "", errors.New(text)
}

// fieldNames records the name under which the input has set each field.
type fieldNames map[inputField]string

// add records a name. It rejects a second name for a field that has only one value, because one of the values would be lost.
func (n fieldNames) add(name string, f inputField) error {
	what := f
	if f == secondsField {
		what = delayField
	}
	before, twice := n[what]
	n[what] = name
	if twice && !slices.Contains([]inputField{tagField, ignoredField, idField, peekStateField, nextVisibleField}, what) {
		return fmt.Errorf("%q and %q both set %s; keep only one of them", before, name, what)
	}
	return nil
}

// fieldValue is one value of one field of a message. A field may occur several times.
type fieldValue struct {
	field inputField
	text  string
}

// fill sets the fields of m from values. Other fields keep their defaults.
func (m *inputMessage) fill(values []fieldValue) error {
	has := make(map[inputField]bool)
	for _, v := range values {
		if v.text == "" && v.field != bodyField {
			continue // an empty cell in an optional column
		}
		if err := m.setField(v, has); err != nil {
			return err
		}
		has[v.field] = true
	}
	switch {
	case !has[bodyField] && !has[base64BodyField]:
		return errors.New("has no msgBody")
	case m.body == "":
		return errors.New("the message is empty")
	case len(m.body) > maxBody:
		return errLongLine
	}
	m.readDueTime(values)
	if has[attributesField] {
		m.mergeEdits(has[headersField])
	}
	if name, refusal := normalize(&m.fields); refusal != nil {
		return fmt.Errorf("%s: %s", name, refusal.Text)
	}
	return nil
}

// setField sets one field. has holds the fields that were set before.
func (m *inputMessage) setField(v fieldValue, has map[inputField]bool) (err error) {
	switch v.field {
	case bodyField:
		if !has[base64BodyField] { // the base64 body takes precedence, because invalid bytes were replaced in the text form
			m.body = v.text
		}
	case base64BodyField:
		var data []byte
		if data, err = base64.StdEncoding.DecodeString(v.text); err != nil {
			return fmt.Errorf("%s: %w", v.field, err)
		}
		m.body = string(data)
	case delayField, secondsField:
		if v.field == secondsField {
			v.text += "s"
		}
		m.hasDelay = true
		m.delay, err = quantity.ParseDuration(v.text)
		if err != nil || m.delay < 0 {
			return fmt.Errorf("%s: %w", v.field, cmp.Or(err, errors.New("it cannot be negative")))
		}
	case tagField:
		if !has[tagField] {
			m.tags = nil
		}
		m.tags = append(m.tags, v.text)
	case keyField:
		m.key = v.text
	case stateField:
		if stateFormat.MatchString(v.text) { // a script may keep its own data under this name
			m.state = api.RecordState(v.text)
		}
	case idField:
		if _, ok := api.ParseMsgID(v.text); ok { // a column of a foreign file may have this name
			m.id = v.text
		}
	default:
		for _, f := range m.fields.List() {
			if inputField(f.Name) == v.field {
				*f.Value = v.text
			}
		}
	}
	return nil
}
