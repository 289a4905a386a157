package http1

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// head is the parsed request line and headers of a request:
//
//	method SP target SP HTTP/1.1 CRLF
//	name ":" value CRLF …
//	CRLF
//
// Its slices point into the parsed text.
type head struct {
	method      string
	path, query []byte
	host        []byte
	headers     Headers
	size        int64 // of the body, or the constant chunked
	http10      bool  // the request uses HTTP/1.0
	closes      bool  // the client wants no further request on this connection
	expects     bool  // the client waits for "100 Continue" before it sends the body
	encoded     bool  // the body has a Content-Encoding
	browser     bool  // a GET of / without a query that accepts text/html

	forwardedFor []byte // see Request.ForwardedFor; a copy if there are several headers
}

// chunked is the size of a body that comes in chunks.
const chunked = -1

// errFallback means that net/http must handle the request.
var errFallback = errors.New("not a plain request")

// refusal is the error response to a request that is malformed, or that a proxy could parse differently.
type refusal struct{ status, reason string }

func (r refusal) Error() string { return r.status + ": " + r.reason }

func badRequest(reason string) error { return refusal{"400 Bad Request", reason} }

var (
	errTLS              = badRequest("this port speaks HTTP, not HTTPS")
	errNoHTTP           = badRequest("this is not an HTTP request")
	errBareLine         = badRequest("a line does not end with CR LF")
	errFolded           = badRequest("a header continues on a second line, which is not supported")
	errLengthAndChunked = badRequest("the request has both Content-Length and Transfer-Encoding")
	errChunkedHTTP10    = badRequest("HTTP/1.0 does not support Transfer-Encoding")
	errChunkSize        = badRequest("the size of a chunk in the request body is malformed")
	errChunkEnd         = badRequest("a chunk of the request body is longer than its declared size")
	errTrailer          = badRequest("a trailer after the last chunk is malformed")
	errTrailers         = badRequest("the trailers after the last chunk are too long")

	errProxyHeader = badRequest("this node does not accept a PROXY protocol header here; see the settings proxy.protocol and proxy.trusted")
	errRequestLine = badRequest("the first line is not METHOD /path HTTP/1.1")
	errEscape      = badRequest("a % in the path is not followed by two hexadecimal digits")
	errHeader      = badRequest("a header does not begin with its name and a colon, without spaces")
	errValue       = badRequest("there is a control character in a header")
	errNoHost      = badRequest("there is no Host header")
	errHosts       = badRequest("there are several Host headers")
	errHost        = badRequest("the Host header is malformed")
	errLength      = badRequest("Content-Length is not a plain number")
	errLengths     = badRequest("there are two Content-Lengths, and they differ")

	errExpect  error = refusal{"417 Expectation Failed", "the Expect header may only be 100-continue"}
	errCoding  error = refusal{"501 Not Implemented", "Transfer-Encoding may only be chunked, and may appear only once"}
	errVersion error = refusal{"505 HTTP Version Not Supported", "this port speaks HTTP/1.1"}
)

func errLongHead(limit int) error {
	return refusal{"431 Request Header Fields Too Large", fmt.Sprintf("the request line and headers have more than %d bytes", limit)}
}

func errLateHead(limit time.Duration) error {
	return refusal{"408 Request Timeout", "the request line and headers did not arrive within " + limit.String()}
}

// checkFirstBytes refuses bytes that cannot be the start of a request. It does not wait for a complete head, because the sender may
// be waiting for a reply to just these bytes.
func checkFirstBytes(b []byte) error {
	switch {
	case bytes.HasPrefix(b, []byte("PROXY TCP")), bytes.HasPrefix(b, []byte("\x00\r\nQUIT\n")): // version 2, after its two empty lines
		return errProxyHeader
	case len(b) == 0 || classes[b[0]]&token != 0 || b[0] == '\r' && (len(b) == 1 || b[1] == '\n'):
		return nil
	case b[0] == '\n':
		return errBareLine
	case b[0] == 0x16: // a TLS handshake
		return errTLS
	}
	return errNoHTTP
}

// endOfHead returns the length of the head at the start of b, or 0 if the head is incomplete. The first from bytes have already been
// searched. It accepts lines without CR, so that such a client gets an error from parse instead of a timeout.
func endOfHead(b []byte, from int) int {
	for i := max(0, from-2); ; {
		next := bytes.IndexByte(b[i:], '\n')
		if next < 0 {
			return 0
		}
		i += next + 1
		switch rest := b[i:]; {
		case len(rest) > 0 && rest[0] == '\n':
			return i + 1
		case len(rest) > 1 && rest[0] == '\r' && rest[1] == '\n':
			return i + 2
		}
	}
}

// parse parses a complete head. Errors about ambiguous framing take precedence over all other errors.
func (h *head) parse(b []byte) error {
	*h = head{}
	line, rest, err := cutLine(b)
	if err != nil {
		return err
	}
	h.headers = rest
	firstErr := h.requestLine(line)
	fallback := firstErr == errFallback
	if fallback {
		firstErr = nil
	}
	var hosts, lengths, codings int
	for {
		if line, rest, err = cutLine(rest); err != nil {
			return err
		}
		if len(line) == 0 {
			break
		}
		if line[0] == ' ' || line[0] == '\t' {
			return errFolded
		}
		colon := bytes.IndexByte(line, ':')
		if colon <= 0 || !all(line[:colon], token) {
			firstErr = cmp.Or(firstErr, errHeader)
			continue
		}
		value := bytes.Trim(line[colon+1:], " \t")
		if !all(value, text) {
			firstErr = cmp.Or(firstErr, errValue)
			continue
		}
		switch name := line[:colon]; len(name) {
		case len("Host"):
			if equalFold(name, "host") {
				hosts++
				h.host = value
			}
		case len("Expect"):
			if equalFold(name, "expect") {
				if equalFold(value, "100-continue") {
					h.expects = true
				} else if len(value) > 0 {
					firstErr = cmp.Or(firstErr, errExpect)
				}
			} else if len(h.path) == 1 && len(h.query) == 0 && h.method == "GET" && equalFold(name, "accept") {
				h.browser = bytes.Contains(value, []byte("text/html"))
			}
		case len("X-TC-Action"): // the handlers of API 3.0 take their headers from net/http
			fallback = fallback || equalFold(name, "x-tc-action")
		case len("Connection"):
			if equalFold(name, "connection") {
				h.connection(value)
			}
		case len("Content-Length"):
			if equalFold(name, "content-length") {
				n, ok := parseContentLength(value)
				if !ok {
					firstErr = cmp.Or(firstErr, errLength)
				} else if lengths > 0 && n != h.size {
					firstErr = cmp.Or(firstErr, errLengths)
				}
				lengths++
				h.size = n
			}
		case len("X-Forwarded-For"):
			if equalFold(name, "x-forwarded-for") {
				h.addForwardedFor(value)
			}
		case len("Content-Encoding"):
			h.encoded = h.encoded || equalFold(name, "content-encoding") && Compressed(string(value))
		case len("Transfer-Encoding"):
			if equalFold(name, "transfer-encoding") {
				codings++
				if codings > 1 || !equalFold(value, "chunked") {
					firstErr = cmp.Or(firstErr, errCoding)
				}
			}
		}
	}
	switch {
	case codings > 0 && lengths > 0:
		return errLengthAndChunked
	case codings > 0 && h.http10:
		return errChunkedHTTP10
	case firstErr != nil:
		return firstErr
	case hosts > 1:
		return errHosts
	case hosts == 0 && !h.http10:
		return errNoHost
	case !all(h.host, hostname):
		return errHost
	case fallback:
		return errFallback
	case codings > 0:
		h.size = chunked
	case lengths == 0:
		h.size = 0
	}
	h.expects = h.expects && !h.http10 && h.size != 0
	return nil
}

func (h *head) addForwardedFor(value []byte) {
	if len(h.forwardedFor) == 0 {
		h.forwardedFor = slices.Clip(value) // so that appending to it cannot overwrite the request
		return
	}
	h.forwardedFor = append(append(h.forwardedFor, ','), value...)
}

// forPages reports whether the request's path begins with the given prefix, or the request is a browser's GET of "/". It returns
// false for an empty prefix.
func (h *head) forPages(below string) bool {
	return below != "" && h.browser || h.isBelow(below)
}

// isBelow reports whether the request's path begins with a prefix that is not empty.
func (h *head) isBelow(prefix string) bool {
	return prefix != "" && len(h.path) >= len(prefix) && string(h.path[:len(prefix)]) == prefix
}

// Compressed reports whether a Content-Encoding value names an encoding other than identity.
func Compressed(encoding string) bool {
	return encoding != "" && !strings.EqualFold(encoding, "identity")
}

// requestLine parses the first line. It returns errFallback for any valid line other than a GET or POST of a path.
func (h *head) requestLine(line []byte) error {
	method, target, _ := bytes.Cut(line, []byte(" "))
	end := bytes.LastIndexByte(target, ' ')
	if end < 1 || !all(method, token) || !all(target[:end], visible) {
		return errRequestLine
	}
	version := target[end+1:]
	target = target[:end]
	fallback := false
	switch {
	case string(version) == "HTTP/1.1":
	case string(version) == "HTTP/1.0":
		h.http10, h.closes = true, true
	case len(version) != len("HTTP/1.1") || string(version[:5]) != "HTTP/" || version[6] != '.':
		return errRequestLine
	case version[5] != '1':
		return errVersion
	default:
		fallback = true
	}
	switch string(method) {
	case "GET":
		h.method = "GET"
	case "POST":
		h.method = "POST"
	default:
		fallback = true
	}
	if fallback || target[0] != '/' {
		return errFallback
	}
	h.path = target
	if i := bytes.IndexByte(target, '?'); i >= 0 {
		h.path, h.query = target[:i:i], target[i+1:]
	}
	return checkEscapes(h.path)
}

// checkEscapes refuses a path in which '%' is not followed by two hexadecimal digits.
func checkEscapes(path []byte) error {
	for {
		i := bytes.IndexByte(path, '%')
		if i < 0 {
			return nil
		}
		path = path[i+1:]
		if len(path) < 2 || !all(path[:2], hex) {
			return errEscape
		}
	}
}

// connection parses the options of a Connection header. For HTTP/1.0, the last of "close" and "keep-alive" wins.
func (h *head) connection(value []byte) {
	for len(value) > 0 {
		var option []byte
		option, value, _ = bytes.Cut(value, []byte(","))
		option = bytes.Trim(option, " \t")
		switch {
		case equalFold(option, "close"):
			h.closes = true
		case h.http10 && equalFold(option, "keep-alive"):
			h.closes = false
		}
	}
}

// parseContentLength accepts only digits, and at most 18 of them, so that the value cannot overflow.
func parseContentLength(value []byte) (n int64, ok bool) {
	if len(value) == 0 || len(value) > 18 {
		return 0, false
	}
	for _, c := range value {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	return n, true
}

// cutLine splits off the first line. It refuses a line that does not end with CRLF, because such a line is ambiguous.
func cutLine(b []byte) (line, rest []byte, err error) {
	i := bytes.IndexByte(b, '\n')
	if i < 1 || b[i-1] != '\r' {
		return nil, nil, errBareLine
	}
	return b[:i-1], b[i+1:], nil
}

// equalFold compares b with a lower-case text, ignoring the case of b.
func equalFold(b []byte, lower string) bool {
	if len(b) != len(lower) {
		return false
	}
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != lower[i] {
			return false
		}
	}
	return true
}

// class is a set of bytes. Each class is one bit in the table classes.
type class uint8

const (
	token    class = 1 << iota // of a method or the name of a header
	text                       // of the value of a header
	visible                    // of a target
	hostname                   // of a Host header
	hex
)

var classes = makeClasses()

func makeClasses() (t [256]class) {
	for i := range t {
		c := byte(i)
		letter := 'a' <= c|0x20 && c|0x20 <= 'z'
		digit := '0' <= c && c <= '9'
		if letter || digit || bytes.IndexByte([]byte("!#$%&'*+-.^_`|~"), c) >= 0 {
			t[i] |= token
		}
		if c >= ' ' && c != 0x7f || c == '\t' {
			t[i] |= text
		}
		if c > ' ' && c != 0x7f {
			t[i] |= visible
		}
		if letter || digit || bytes.IndexByte([]byte("!$%&'()*+,-.:;=[]_~"), c) >= 0 {
			t[i] |= hostname
		}
		if digit || letter && c|0x20 <= 'f' {
			t[i] |= hex
		}
	}
	return t
}

// all reports whether every byte is of the class.
func all(b []byte, of class) bool {
	for _, c := range b {
		if classes[c]&of == 0 {
			return false
		}
	}
	return true
}
