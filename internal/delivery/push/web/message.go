package web

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push"
)

// userAgent is the User-Agent of the original CMQ service.
const userAgent = "Qcloud Notification Service Agent"

// Endpoints delivers to subscriptions with the protocol http.
//
//	POST /cgi HTTP/1.1
//	Host: test.com
//	User-Agent: Qcloud Notification Service Agent
//	Content-Length: 5
//	Content-Type: text/plain            application/json for JSON, if the subscription has a WebhookSalt
//	x-cmq-message-id: 6942316962
//	x-cmq-message-tag: a, b             omitted if there are no tags
//	x-cmq-group-id: order-4711          omitted if the message has no group id
//	x-cmq-message-headers: {"a":"b"}    omitted if there are no headers; see messageHeaders for long ones
//	traceparent, tracestate             if the message's headers include them
//	x-cmq-push-…                        if the subscription has a secret, see Sign
//	webhook-…                           if the subscription has StandardWebhooks, see signStandard
//	x-cmq-request-id: 2394928734
//
//	the body; format JSON wraps it in an object; format CLOUDEVENTS adds headers, see cloudEvent
//
// The formats of SNS have other headers, see snsHeaders.
type Endpoints struct{ client *Client }

// NewEndpoints returns the target.
func NewEndpoints(c *Client) *Endpoints { return &Endpoints{client: c} }

// Deliver implements push.Target.
func (e *Endpoints) Deliver(ctx context.Context, d *push.Delivery) error {
	err := e.client.Do(ctx, request(d, time.Now()))
	if d.SNS != nil {
		markFinalStatus(err)
	}
	return err
}

// request builds the request of one attempt. Header names are lower case, as in the original CMQ service.
func request(d *push.Delivery, now time.Time) *Request {
	h := headers(d)
	body := d.Message.Body
	switch d.Subscription.Format {
	case api.FormatJSON:
		body = object(d)
	case api.FormatCloudEvents:
		cloudEvent(h, d)
	case api.FormatSNS, api.FormatSNSRaw:
		h = snsHeaders(d)
	}
	return signedRequest(d, h, body, now)
}

// signedRequest adds the subscription's own headers and its signatures to h, and returns the request.
func signedRequest(d *push.Delivery, h http.Header, body []byte, now time.Time) *Request {
	settings := &d.Subscription.Push
	r := &Request{
		Endpoint: d.Subscription.Endpoint, CA: settings.CA, Header: h, Body: body,
		Record: d.Record, Status: &d.Status, Extra: d.Extra,
	}
	r.Secrets = func() []string { return secretsOf(d.Subscription, h) }
	if settings.StandardWebhooks && settings.WebhookSalt != 0 && contentType(body) == jsonType {
		h["Content-Type"] = []string{jsonType}
	}
	for name, value := range settings.Headers.All() {
		h[name] = []string{value}
		if api.IsHiddenHeader(name) {
			r.Hidden = append(r.Hidden, name)
		}
	}
	if settings.Secret != "" {
		Sign(h, settings.Secret, now, body)
	}
	if settings.StandardWebhooks {
		signStandard(h, settings.Secret, webhookID(d), now, body)
	}
	return r
}

// headers returns the headers that every delivery has.
func headers(d *push.Delivery) http.Header {
	h := http.Header{
		"User-Agent":       {userAgent},
		"Content-Type":     {"text/plain"},
		"x-cmq-request-id": {strconv.FormatUint(d.Request, 10)},
		"x-cmq-message-id": {d.Message.ID.String()},
	}
	if tags := d.Tags(); len(tags) > 0 {
		h["x-cmq-message-tag"] = []string{clean(strings.Join(tags, ", "))}
	}
	if group := d.GroupID(); group != "" {
		h["x-cmq-group-id"] = []string{group}
	}
	AddMessageHeaders(h, d.Message.Attributes)
	return h
}

// AddMessageHeaders adds the HTTP headers that carry a message's own headers and its trace context.
func AddMessageHeaders(h http.Header, attributes api.PackedAttributes) {
	if name, value := messageHeaders(attributes); value != "" {
		h[name] = []string{value}
	}
	if parent, state := attributes.TraceContext(); parent != "" {
		h["traceparent"] = []string{parent}
		if state != "" {
			h["tracestate"] = []string{state}
		}
	}
}

// clean replaces control characters, which a header must not contain.
func clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return '?'
		}
		return r
	}, s)
}

// object returns the JSON form of a message, with its members in the order of the original CMQ service. If the body is not valid
// UTF-8, msgBody has U+FFFD for the invalid bytes, and the additional member msgBodyBase64 has the exact body.
func object(d *push.Delivery) []byte {
	exact := binaryBody(d)
	fields := d.Message.Fields(0) // the object has no UUID
	return api.CompactJSON(struct {
		TopicOwner       json.RawMessage
		TopicName        string       `json:"topicName"`
		SubscriptionName string       `json:"subscriptionName"`
		MsgID            string       `json:"msgId"`
		MsgBody          string       `json:"msgBody"`
		PublishTime      int64        `json:"publishTime"`
		Exact            []byte       `json:"msgBodyBase64,omitempty"`
		Headers          api.JSONText `json:"msgHeaders,omitempty"`
		GroupID          string       `json:"groupId,omitempty"`
		Attributes       api.JSONText `json:"msgAttributes,omitempty"`
		System           api.JSONText `json:"msgSystemAttributes,omitempty"`
	}{number(d.Topic.Owner), d.Topic.Name, d.Subscription.Name, d.Message.ID.String(), string(d.Message.Body), d.Message.Enqueued.Unix(), exact,
		fields.Headers, fields.GroupID, fields.Attributes, fields.System})
}

// binaryBody returns the body if a JSON string cannot hold it, and nil otherwise.
func binaryBody(d *push.Delivery) []byte {
	if utf8.Valid(d.Message.Body) {
		return nil
	}
	return d.Message.Body
}

// number encodes an account as a JSON number if it is numeric, as accounts of the CMQ API are, and as a string otherwise.
func number(account string) json.RawMessage {
	if n, err := strconv.ParseUint(account, 10, 64); err == nil {
		return json.RawMessage(strconv.FormatUint(n, 10))
	}
	return api.Payload(account)
}

// cloudEvent adds the headers that make the request a CloudEvent 1.0 in the binary content mode of the HTTP binding. The body stays
// unchanged. Tags and the routing key are extension attributes.
func cloudEvent(h http.Header, d *push.Delivery) {
	h["Content-Type"] = []string{contentType(d.Message.Body)}
	set := func(name, value string) {
		if value != "" {
			h["ce-"+name] = []string{percent(value)}
		}
	}
	set("specversion", "1.0")
	set("id", d.Message.ID.String())
	set("source", "/accounts/"+d.Topic.Owner+"/topics/"+d.Topic.Name)
	set("type", "cmq.message.published")
	set("time", d.Message.Enqueued.UTC().Format(time.RFC3339))
	set("cmqsubscription", d.Subscription.Name)
	set("cmqtags", strings.Join(d.Tags(), ","))
	if p := d.Message.Publication; p != nil {
		set("cmqroutingkey", p.RoutingKey)
	}
}

const jsonType = "application/json"

// contentType guesses the content type of a body.
func contentType(body []byte) string {
	switch start := bytes.TrimLeft(body, " \t\r\n"); {
	case !utf8.Valid(body):
		return "application/octet-stream"
	case len(start) > 0 && (start[0] == '{' || start[0] == '[') && json.Valid(body):
		return jsonType
	}
	return "text/plain; charset=utf-8"
}

// percent encodes a header value as the CloudEvents HTTP binding requires. It percent-encodes the UTF-8 bytes of space, double
// quote, percent sign and all characters outside printable ASCII.
func percent(s string) string {
	const hex = "0123456789ABCDEF"
	var b strings.Builder
	for _, c := range []byte(strings.ToValidUTF8(s, "\ufffd")) {
		if c <= ' ' || c > '~' || c == '"' || c == '%' {
			b.Write([]byte{'%', hex[c>>4], hex[c&15]})
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
