// Package sms implements a push.Target that delivers messages as text messages, through an HTTP gateway that the operator
// configures. Every gateway has its own request format, so the request is a template.
package sms

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/delivery/push/web"
)

// Gateway is the template of the request. In URL and Body, {to} stands for the telephone number, {text} for the message's body and
// {id} for its id. The values are escaped for their context: URL-encoded in a URL or a form, as string content in JSON, with
// entities in XML, and unchanged in plain text.
type Gateway struct {
	URL           string
	Body          string // empty: the request is a GET without a body
	ContentType   string // of Body
	Authorization string // value of the Authorization header; empty: none
}

// Target calls one gateway.
type Target struct {
	gateway Gateway
	escape  func(string) string // of values in the body
	client  *web.Client
}

// New returns a Target. The client must be allowed to reach the gateway.
func New(g Gateway, c *web.Client) (*Target, error) {
	if !strings.Contains(g.URL+g.Body, "{to}") || !strings.Contains(g.URL+g.Body, "{text}") {
		return nil, errors.New("the URL or the body of requests to the SMS gateway must contain the placeholders {to} and {text}")
	}
	host, _, _ := strings.Cut(g.URL, "?")
	if strings.Contains(host, "{to}@") {
		return nil, errors.New("the URL of the SMS gateway has {to} before its host; put the placeholder in the path, the query or the body")
	}
	if err := c.Check(fill(g.URL, url.QueryEscape, "1", "x", "1")); err != nil {
		return nil, fmt.Errorf("SMS gateway: %w", err)
	}
	t := &Target{gateway: g, client: c}
	if g.Body != "" {
		var err error
		t.escape, err = escapeFor(g.ContentType)
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

// Deliver implements push.Target. The endpoint is a telephone number: digits with an optional leading plus sign.
func (t *Target) Deliver(ctx context.Context, d *push.Delivery) error {
	to := d.Subscription.Endpoint
	if digits := strings.TrimPrefix(to, "+"); len(digits) < 3 || len(digits) > 20 || strings.ContainsFunc(digits, func(r rune) bool { return r < '0' || r > '9' }) {
		return &push.Failure{Reason: push.Invalid, Err: errors.New("the endpoint is not a telephone number")}
	}
	text, id := strings.ToValidUTF8(string(d.Message.Body), "\ufffd"), d.Message.ID.String()
	r := &web.Request{Endpoint: fill(t.gateway.URL, url.QueryEscape, to, text, id), Header: http.Header{}}
	if t.gateway.Body == "" {
		r.Method = http.MethodGet
	} else {
		r.Body = []byte(fill(t.gateway.Body, t.escape, to, text, id))
		r.Header.Set("Content-Type", t.gateway.ContentType)
	}
	if t.gateway.Authorization != "" {
		r.Header.Set("Authorization", t.gateway.Authorization)
	}
	if d.Record != nil {
		d.Record.Sent = "text message to " + to + ", through the gateway of the operator"
	}
	err := t.client.Do(ctx, r)
	if f, failed := errors.AsType[*push.Failure](err); failed {
		f.OfRelay = isGatewayUnusable(f)
	}
	return err
}

// isGatewayUnusable reports whether the gateway could not be reached, or has refused the operator's credentials. Other failures may be
// caused by the message, or may have occurred after the gateway sent it.
func isGatewayUnusable(f *push.Failure) bool {
	if op, ok := errors.AsType[*net.OpError](f); ok && op.Op == "dial" {
		return true
	}
	return f.Reason == push.Unresolved || f.Reason == push.Certificate || f.Status == http.StatusUnauthorized
}

// escapeFor returns the function that escapes values in a body of this content type. It rejects unknown types, because without
// escaping, a message's text could inject parts of the request, such as another number.
func escapeFor(contentType string) (func(string) string, error) {
	kind, _, err := mime.ParseMediaType(contentType)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the content type %q of requests to the SMS gateway is invalid: %w", contentType, err)
	case kind == "application/json" || kind == "text/json" || strings.HasSuffix(kind, "+json"):
		return inJSON, nil
	case kind == "application/xml" || kind == "text/xml" || strings.HasSuffix(kind, "+xml"):
		return inXML, nil
	case kind == "application/x-www-form-urlencoded":
		return url.QueryEscape, nil
	case kind == "text/plain":
		return func(s string) string { return s }, nil
	}
	return nil, fmt.Errorf("the content type %q is not supported for requests to the SMS gateway; use JSON, XML, "+
		"application/x-www-form-urlencoded or text/plain", contentType)
}

// inXML escapes s for use in an XML element or attribute.
func inXML(s string) string {
	var b strings.Builder
	if err := xml.EscapeText(&b, []byte(s)); err != nil {
		panic("BUG: a string has no XML form: " + err.Error())
	}
	return b.String()
}

// inJSON escapes s for use between the quotes of a JSON string.
func inJSON(s string) string {
	quoted := api.Payload(s)
	return string(quoted[1 : len(quoted)-1])
}

// fill replaces the placeholders in one pass, so placeholders inside the values are not expanded.
func fill(template string, escape func(string) string, to, text, id string) string {
	return strings.NewReplacer("{to}", escape(to), "{text}", escape(text), "{id}", escape(id)).Replace(template)
}
