package notification

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
)

// Type is the kind of an envelope.
type Type string

// The types.
const (
	Notification             Type = "Notification"             // a published message
	SubscriptionConfirmation Type = "SubscriptionConfirmation" // asks the endpoint to confirm a new subscription
	UnsubscribeConfirmation  Type = "UnsubscribeConfirmation"  // tells the endpoint how to undo an Unsubscribe that was not signed
)

// envelope has the members of all types, in the order in which AWS writes them.
type envelope struct {
	Type              Type
	MessageID         string `json:"MessageId"`
	SequenceNumber    string `json:",omitempty"`
	Token             string `json:",omitempty"`
	TopicARN          string `json:"TopicArn"`
	Subject           string `json:",omitempty"`
	Message           string
	SubscribeURL      string `json:",omitempty"`
	Timestamp         string
	SignatureVersion  string               `json:",omitempty"`
	Signature         string               `json:",omitempty"`
	SigningCertURL    string               `json:",omitempty"`
	UnsubscribeURL    string               `json:",omitempty"`
	MessageAttributes map[string]attribute `json:",omitempty"`
}

// attribute is a message attribute in an envelope. A binary value is in Base64.
type attribute struct{ Type, Value string }

// setMessage sets the members that the publisher has chosen.
func (e *envelope) setMessage(text []byte, attributes *api.MessageAttributes) {
	e.Subject, e.Message = attributes.Subject, string(text)
	e.MessageAttributes = make(map[string]attribute, len(attributes.Typed))
	for _, a := range attributes.Typed {
		e.MessageAttributes[a.Name] = attribute{a.Type, a.Text()}
	}
	if !utf8.Valid(text) {
		e.Message = base64.StdEncoding.EncodeToString(text)
		e.MessageAttributes[api.EncodingAttribute] = attribute{"String", "base64"}
	}
}

// Unwrap returns the text and the attributes of a published message, given its dead letter. The dead letter of a subscription
// that gets envelopes is the envelope, which must not be wrapped again. Unwrap returns any other body and its attributes unchanged.
func Unwrap(id api.MsgID, body []byte, stored api.PackedAttributes) ([]byte, api.PackedAttributes) {
	e := api.ParseEnvelope(body)
	if e == nil || e.MessageID != id.TopicUUID(api.SaltIn(e.MessageID)) {
		return body, stored
	}
	attributes := stored.Unpack()
	attributes.Subject = e.Subject
	attributes.AddMissing(e.Typed)
	return e.Message, attributes.Pack()
}

// Rewrap returns an envelope with another text, subject and attributes. body must be an envelope, which may come from AWS.
// Its other members keep their values and their order. That includes the signature: the topic has not published the new text,
// so it must not sign it.
func Rewrap(body, text []byte, attributes *api.MessageAttributes) ([]byte, error) {
	var e envelope
	e.setMessage(text, attributes)
	published := encodeJSON(struct {
		Subject           string `json:",omitempty"`
		Message           string
		MessageAttributes map[string]attribute `json:",omitempty"`
	}{e.Subject, e.Message, e.MessageAttributes})

	decoder := json.NewDecoder(bytes.NewReader(body))
	if _, err := decoder.Token(); err != nil {
		return nil, err
	}
	result := []byte("{")
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil {
			return nil, err
		}
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, err
		}
		switch strings.ToLower(fmt.Sprint(name)) { // api.ParseEnvelope ignores case too
		case "subject", "message", "messageattributes":
		default:
			result = fmt.Appendf(result, "%s:%s,", encodeJSON(name), value)
		}
	}
	return append(result, published[1:]...), nil
}

func (e *envelope) encode() []byte { return encodeJSON(e) }

// encodeJSON escapes all characters that SQS forbids in a body.
func encodeJSON(v any) []byte {
	text := api.CompactJSON(v)
	for _, forbidden := range [...]struct{ character, escape string }{{"\ufffe", `\ufffe`}, {"\uffff", `\uffff`}} {
		if bytes.Contains(text, []byte(forbidden.character)) {
			text = bytes.ReplaceAll(text, []byte(forbidden.character), []byte(forbidden.escape))
		}
	}
	return text
}

// SequenceNumber returns the form in which SNS clients see the number that a FIFO topic has given a message: 10^20 plus the number. All
// results have the same length, so they can be compared as texts.
func SequenceNumber(n uint64) string { return fmt.Sprintf("1%020d", n) }

func timestamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
