package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/client/internal/wire"
)

// The service's limits on the headers of a message.
const (
	maxHeaders     = 16
	maxHeaderName  = 64
	maxHeaderBytes = 4 << 10
)

// WithPropagation carries a trace context, or other values of a context, from senders to handlers in the headers of
// messages. The Client calls inject with the context of each send or publish and an empty map, and adds the entries
// to the message's headers. A Consumer calls extract with the headers of each message that has any, their names in
// lower case, and derives the handler's context from the result. Either function may be nil.
//
// A message's own headers and attributes take precedence. An entry is left out if it is not a valid header or exceeds
// the limits in SendOptions. The folder examples/opentelemetry connects OpenTelemetry.
func WithPropagation(
	inject func(ctx context.Context, headers map[string]string),
	extract func(ctx context.Context, headers map[string]string) context.Context,
) Option {
	return func(c *Client) error {
		if inject == nil && extract == nil {
			return errors.New("WithPropagation needs a function that injects or extracts headers")
		}
		c.propagation = propagation{inject, extract}
		return nil
	}
}

// propagation has the functions of WithPropagation.
type propagation struct {
	inject  func(context.Context, map[string]string)
	extract func(context.Context, map[string]string) context.Context
}

// injected returns the headers for the messages that are sent with ctx.
func (p propagation) injected(ctx context.Context) map[string]string {
	if p.inject == nil {
		return nil
	}
	headers := make(map[string]string)
	p.inject(ctx, headers)
	return headers
}

// addToMessage adds the headers for ctx to a message that a Producer accepts.
func (p propagation) addToMessage(ctx context.Context, f *wire.SentFields) {
	if more := p.injected(ctx); len(more) > 0 {
		f[wire.Headers] = mergeHeaders(f[wire.Headers], f[wire.Attributes], more)
	}
}

// addToRequest adds the headers for ctx to the messages of a request. Those of a Producer have theirs already.
func (p propagation) addToRequest(ctx context.Context, o *sendOptions) {
	if o.ofProducer {
		return
	}
	more := p.injected(ctx)
	if len(more) == 0 {
		return
	}
	headers, attributes := o.fields[wire.Headers], o.fields[wire.Attributes]
	merged := make([]string, max(len(headers), len(attributes), 1))
	for i := range merged {
		merged[i] = cmp.Or(mergeHeaders(valueFor(headers, i), valueFor(attributes, i), more), "{}")
	}
	o.fields[wire.Headers] = merged
}

// valueFor returns the value of message i, from a list with no value, one for all messages, or one for each.
func valueFor(list []string, i int) string {
	if len(list) == 0 {
		return ""
	}
	return list[min(i, len(list)-1)]
}

// mergeHeaders returns the headers of a message with the entries of more that fit. It tries short entries first, so
// that a large baggage does not displace the trace. The message's attributes count as headers, as in the service.
func mergeHeaders(headers, attributes string, more map[string]string) string {
	merged := make(map[string]string)
	maps.Copy(merged, Headers(headers).All())
	sizes := make(map[string]int) // by name in lower case
	for _, a := range MessageAttributes(attributes).All() {
		sizes[strings.ToLower(a.Name)] = len(a.Name) + len(a.Text)
	}
	for name, value := range merged {
		sizes[strings.ToLower(name)] = len(name) + len(value)
	}
	_, hasOwnTrace := sizes["traceparent"]
	total := 0
	for _, size := range sizes {
		total += size
	}
	size := func(name string) int { return len(name) + len(more[name]) }
	shorter := func(a, b string) int { return cmp.Or(size(a)-size(b), strings.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(more), shorter) {
		_, taken := sizes[strings.ToLower(name)]
		taken = taken || (hasOwnTrace && strings.EqualFold(name, "tracestate")) // it belongs to another trace
		fits := len(sizes) < maxHeaders && total+size(name) <= maxHeaderBytes
		if !taken && fits && isValidHeader(name, more[name]) {
			merged[name] = more[name]
			sizes[strings.ToLower(name)] = size(name)
			total += size(name)
		}
	}
	if len(merged) == 0 {
		return headers
	}
	return jsonText(merged)
}

func isValidHeader(name, value string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	isControl := func(r rune) bool { return r < ' ' || r == 0x7f }
	validName := name != "" && len(name) <= maxHeaderName && strings.Trim(name, allowed) == ""
	return validName && utf8.ValidString(value) && !strings.ContainsFunc(value, isControl)
}

// extracted returns ctx with the values that a message's headers carry.
func (p propagation) extracted(ctx context.Context, h Headers) context.Context {
	if p.extract == nil || h == "" {
		return ctx
	}
	headers := make(map[string]string)
	for name, value := range h.All() {
		headers[strings.ToLower(name)] = value
	}
	return p.extract(ctx, headers)
}
