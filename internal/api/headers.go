package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Headers are name-value pairs that a sender attaches to a message beside its body. They are stored as one ASCII-only JSON object,
// sorted by name, or as no bytes if the message has no headers. Only front ends, filters and searches parse them.
// A message of an SQS client has MessageAttributes instead, so code that shows headers must call HeaderJSON or HeaderMap.

// Limits on headers.
const (
	MaxHeaders     = 16
	MaxHeaderName  = 64      // bytes
	MaxHeaderBytes = 4 << 10 // sum of all names and values of a message

	// maxHeaderText limits the JSON text of the headers. An escape has six bytes, and the rest is for punctuation and white space.
	maxHeaderText = 8 * MaxHeaderBytes
)

// ReadHeaders validates a client's JSON object and returns it in the stored form. The result does not share memory with text.
func ReadHeaders(text []byte) ([]byte, *Error) {
	var all map[string]string
	if len(text) > maxHeaderText || json.Unmarshal(text, &all) != nil || all == nil || len(all) > MaxHeaders {
		return nil, ErrHeaders
	}
	if len(all) == 0 {
		return nil, nil
	}
	size, names := 0, make(map[string]bool, len(all))
	for name, value := range all {
		small := strings.ToLower(name)
		size += len(name) + len(value)
		if size > MaxHeaderBytes || !validHeader(name) || names[small] || strings.ContainsFunc(value, isControl) {
			return nil, ErrHeaders
		}
		names[small] = true
	}
	return ASCII(Payload(all)), nil
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// validHeader reports whether every protocol can carry a header with this name.
func validHeader(name string) bool {
	return name != "" && len(name) <= MaxHeaderName && !strings.ContainsFunc(name, func(r rune) bool {
		return r != '-' && r != '_' && r != '.' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	})
}

// ASCII returns equivalent JSON in which all non-ASCII characters are escaped.
func ASCII(text []byte) []byte {
	if !bytes.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return text
	}
	var out []byte
	for _, r := range string(text) {
		switch high, low := utf16.EncodeRune(r); {
		case r < utf8.RuneSelf:
			out = append(out, byte(r))
		case r > 0xffff:
			out = fmt.Appendf(out, `\u%04x\u%04x`, high, low)
		default:
			out = fmt.Appendf(out, `\u%04x`, r)
		}
	}
	return out
}

// HeaderMap decodes stored headers, or returns the MessageAttributes that are valid as headers. It returns nil if there are none.
func HeaderMap(headers []byte) (all map[string]string) {
	if HasAttributes(headers) {
		attributes := DecodeAttributes(headers)
		return attributes.asHeaders()
	}
	if len(headers) > 0 && json.Unmarshal(headers, &all) != nil {
		return nil // not possible for headers from ReadHeaders
	}
	return all
}

// HeadersByLowerName is HeaderMap with the names in lower case, for many lookups. Valid names are ASCII, and differ in more than case.
func HeadersByLowerName(headers []byte) map[string]string {
	all := HeaderMap(headers)
	lowered := make(map[string]string, len(all))
	for name, value := range all {
		lowered[strings.ToLower(name)] = value
	}
	return lowered
}

// HeaderOf finds a header by name, ignoring case.
func HeaderOf(all map[string]string, name string) (text string, there bool) {
	for n, text := range all {
		if strings.EqualFold(n, name) {
			return text, true
		}
	}
	return "", false
}

// TraceContext returns the W3C Trace Context headers traceparent and tracestate, or empty strings if the message has none.
func TraceContext(headers []byte) (parent, state string) {
	if !containsIgnoreCase(headers, []byte("traceparent")) { // avoids parsing for most messages
		return "", ""
	}
	all := HeaderMap(headers)
	parent, _ = HeaderOf(all, "traceparent")
	state, _ = HeaderOf(all, "tracestate")
	return parent, state
}

// Limits on the header filter of a subscription.
const (
	MaxHeaderFilters     = 16
	MaxHeaderFilterBytes = 1 << 10 // for the whole filter; every node stores each subscription in its metadata
)

// CheckHeaderFilter validates a header filter. The item "name=text" requires a header with this value, and "name" requires only that
// the header exists. A message must match every name in the filter. If a name has several values, one match is enough.
func CheckHeaderFilter(filter []string) *Error {
	size := 0
	for _, want := range filter {
		name, text, _ := strings.Cut(want, "=")
		size += len(want)
		if !validHeader(name) || !utf8.ValidString(text) || strings.ContainsFunc(text, isControl) {
			return ErrHeaderFilter
		}
	}
	if len(filter) > MaxHeaderFilters || size > MaxHeaderFilterBytes {
		return ErrHeaderFilter
	}
	return nil
}

// HeadersIn returns the headers of the messages in a call: an empty list, or one item for each message.
func HeadersIn(call Call) [][]byte {
	switch c := call.(type) {
	case *Send:
		return c.Headers
	case *Prepare:
		return c.Headers
	case *Publish:
		return c.Headers
	case *Transfer:
		return c.Headers
	case *Spread:
		return c.Headers
	}
	return nil
}

// HeadersOf lists the headers of messages in the form that calls use. It returns nil if no message has headers.
func HeadersOf(messages []Message) (list [][]byte) {
	for i := range messages {
		if len(messages[i].Headers) > 0 && list == nil {
			list = make([][]byte, len(messages))
		}
		if list != nil {
			list[i] = messages[i].Headers
		}
	}
	return list
}
