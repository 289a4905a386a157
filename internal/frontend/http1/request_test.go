package http1

import (
	"bufio"
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// textConn is a connection whose peer sends a text in fragments, and nothing more.
type textConn struct {
	net.Conn
	text         []byte
	fragmentSize int
}

func (s *textConn) Read(b []byte) (int, error) {
	if len(s.text) == 0 {
		return 0, io.EOF
	}
	n := copy(b, s.text[:min(len(s.text), s.fragmentSize)])
	s.text = s.text[n:]
	return n, nil
}

func (s *textConn) Write(b []byte) (int, error)      { return len(b), nil }
func (s *textConn) SetReadDeadline(time.Time) error  { return nil }
func (s *textConn) SetWriteDeadline(time.Time) error { return nil }

const testMaxHead, testMaxBody = 8 << 10, 100 << 10

func testConfig() Config {
	return Config{
		MaxHead: testMaxHead, MaxBody: testMaxBody,
		Reserve: func(net.Conn, int64) Reservation { return &counted{total: new(int64)} }, MaxUnreserved: 16 << 10,
		HeadTimeout: time.Second, IdleTimeout: time.Minute, ShutdownTimeout: time.Second,
		Enter: func(net.Conn) net.Conn { return nil }, Leave: func(net.Conn) {}, Logger: slog.New(slog.DiscardHandler),
	}
}

// readFirst reads the first request of a text that arrives in fragments, and returns how many bytes of the text are left.
func readFirst(text string, fragmentSize int) (r *Request, left int, err error) {
	s := &textConn{text: []byte(text), fragmentSize: fragmentSize}
	c := &Conn{server: NewServer(testConfig()), net: s, connState: new(connState), parkDeadline: time.Now().Add(time.Minute)}
	r, err = c.nextRequest(true)
	return r, len(s.text) + c.end - c.pos, err
}

// requests lists requests and their expected errors. This package handles the requests without an error itself.
var requests = []struct {
	name, text string
	err        error
}{
	{"get", "GET /?a=b HTTP/1.1\r\nHost: h\r\n\r\n", nil},
	{"post", "POST /v2/index.php HTTP/1.1\r\nhost:h:80\r\nCONTENT-LENGTH:  3 \r\n\r\na=b", nil},
	{"next one behind it", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\na=bGET / HTTP/1.1\r\n", nil},
	{"next one behind chunks", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: Chunked\r\n\r\n1\r\na\r\n02;x=\"y\"\r\n=b\r\n0\r\n\r\nGET / HTTP/1.1\r\n", nil},
	{"no body", "POST / HTTP/1.1\r\nHost: h\r\n\r\n", nil},
	{"body of a get", "GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\na=b", nil},
	{"same length twice", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nContent-Length: 3\r\n\r\na=b", nil},
	{"permission", "POST / HTTP/1.1\r\nHost: h\r\nExpect: 100-Continue\r\nContent-Length: 3\r\n\r\na=b", nil},
	{"no compression", "POST / HTTP/1.1\r\nHost: h\r\nContent-Encoding: Identity\r\nContent-Encoding:\r\n\r\n", nil},
	{"compression", "POST / HTTP/1.1\r\nHost: h\r\nContent-Encoding: identity\r\nContent-Encoding: gzip\r\n\r\n", nil},
	{"no wish", "POST / HTTP/1.1\r\nHost: h\r\nExpect:\r\n\r\n", nil},
	{"old", "POST /a?b? HTTP/1.0\r\nContent-Length: 1\r\n\r\na", nil},
	{"odd but plain path", "GET //a/%41%2f/../#x\xff?%zz HTTP/1.1\r\nHost:\r\nX-Empty:\r\n\r\n", nil},
	{"large", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 70000\r\n\r\n" + strings.Repeat("x", 70000), nil},
	{"large in chunks", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n11170\r\n" + strings.Repeat("x", 70000) + "\r\n0\r\n\r\n", nil},
	{"chunk size with blanks", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1 \r\na\r\n0\t \r\n\r\n", nil},
	{"chunk size with a blank and an extension", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1 ; x = y\r\na\r\n0\r\n\r\n", nil},
	{"chunk size of 16 digits", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0000000000000001\r\na\r\n0000000000000000\r\n\r\n", nil},
	{"long extension", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1;" + strings.Repeat("x", 3000) + "\r\na\r\n0\r\n\r\n", nil},
	{"trailers", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nX: y\r\nContent-MD5:\r\n\r\nGET / HTTP/1.1\r\n", nil},
	{"empty lines first", "\r\n\r\nGET / HTTP/1.1\r\nHost: h\r\n\r\n", nil},
	{"empty line behind it", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\na\r\n", nil},
	{"long header", "GET / HTTP/1.1\r\nHost: h\r\nX: " + strings.Repeat("x", 7000) + "\r\n\r\n", nil},

	{"length and chunks", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", errLengthAndChunked},
	{"chunks and length", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n0\r\n\r\n", errLengthAndChunked},
	{"both, and another method", "PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n0\r\n\r\n", errLengthAndChunked},
	{"chunks of old HTTP", "POST / HTTP/1.0\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", errChunkedHTTP10},
	{"folded header", "GET / HTTP/1.1\r\nHost: h\r\nX: a\r\n b\r\n\r\n", errFolded},
	{"line without CR", "GET / HTTP/1.1\r\nHost: h\nX: a\r\n\r\n", errBareLine},
	{"no line with CR", "GET / HTTP/1.1\nHost: h\n\n", errBareLine},
	{"end without CR", "GET / HTTP/1.1\r\nHost: h\r\n\n", errBareLine},
	{"negative chunk size", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\na\r\n0\r\n\r\n", errChunkSize},
	{"chunk size in C", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0x1\r\na\r\n0\r\n\r\n", errChunkSize},
	{"huge chunk size", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n10000000000000001\r\na\r\n0\r\n\r\n", errChunkSize},
	{"no chunk size", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n\r\na\r\n0\r\n\r\n", errChunkSize},
	{"chunk line without CR", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\na\r\n0\r\n\r\n", errBareLine},
	{"endless chunk line", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1;" + strings.Repeat("x", 5000), errChunkSize},
	{"chunk longer than it says", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nabc\r\n0\r\n\r\n", errChunkEnd},
	{"body larger than allowed", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n00000000fffffff\r\na", ErrTooLarge},
	{"huge chunk", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\na", ErrTooLarge},
	{"endless trailers", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n" + strings.Repeat("X: y\r\n", 2000), errTrailers},
	{"endless trailer", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: " + strings.Repeat("x", 9000), errTrailers},
	{"folded trailer", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: y\r\n z\r\n\r\n", errTrailer},
	{"request for a trailer", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nGET / HTTP/1.1\r\n\r\n", errTrailer},
	{"hello of TLS", "\x16\x03\x01", errTLS},
	{"hello of TLS later", "\r\n\x16", errTLS},
	{"no text", "\x00", errNoHTTP},
	{"CR alone", "\rG", errNoHTTP},
	{"LF alone", "\n", errBareLine},

	{"two lengths", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab", errLengths},
	{"list of lengths", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 1, 1\r\n\r\na", errLength},
	{"length with a sign", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: +1\r\n\r\na", errLength},
	{"empty length", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length:\r\n\r\na", errLength},
	{"huge length", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 18446744073709551617\r\n\r\na", errLength},
	{"chunked twice", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", errCoding},
	{"other coding", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", errCoding},
	{"nearly chunked", "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: \x0bchunked\r\n\r\n0\r\n\r\n", errValue},
	{"blank before the colon", "GET / HTTP/1.1\r\nHost : h\r\n\r\n", errHeader},
	{"length with a blank before the colon", "POST / HTTP/1.1\r\nHost: h\r\nContent-Length : 1\r\n\r\na", errHeader},
	{"header without a name", "GET / HTTP/1.1\r\nHost: h\r\n: x\r\n\r\n", errHeader},
	{"header without a colon", "GET / HTTP/1.1\r\nHost: h\r\nx\r\n\r\n", errHeader},
	{"CR in a header", "GET / HTTP/1.1\r\nHost: h\r\nX: a\rb\r\n\r\n", errValue},
	{"no host", "GET / HTTP/1.1\r\n\r\n", errNoHost},
	{"two hosts", "GET / HTTP/1.1\r\nHost: h\r\nHost: h\r\n\r\n", errHosts},
	{"host with a path", "GET / HTTP/1.1\r\nHost: h/x\r\n\r\n", errHost},
	{"old, without a host, by another method", "PUT / HTTP/1.0\r\n\r\n", errFallback},
	{"no version", "GET /\r\n\r\n", errRequestLine},
	{"other protocol", "GET / HTTPS/1.1\r\nHost: h\r\n\r\n", errRequestLine},
	{"other method", "PUT / HTTP/1.1\r\nHost: h\r\n\r\n", errFallback},
	{"method in lower case", "get / HTTP/1.1\r\nHost: h\r\n\r\n", errFallback},
	{"whole URL", "GET http://h/ HTTP/1.1\r\nHost: h\r\n\r\n", errFallback},
	{"blank in the path", "GET /a b HTTP/1.1\r\nHost: h\r\n\r\n", errRequestLine},
	{"two blanks", "GET  / HTTP/1.1\r\nHost: h\r\n\r\n", errRequestLine},
	{"wrong escape", "GET /%4 HTTP/1.1\r\nHost: h\r\n\r\n", errEscape},
	{"no path", "GET HTTP/1.1\r\nHost: h\r\n\r\n", errRequestLine},
	{"other version", "GET / HTTP/1.2\r\nHost: h\r\n\r\n", errFallback},
	{"HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", errVersion},
	{"another wish", "POST / HTTP/1.1\r\nHost: h\r\nExpect: more\r\nContent-Length: 1\r\n\r\na", errExpect},
	{"too long", "GET / HTTP/1.1\r\nHost: h\r\nX: " + strings.Repeat("x", 9000), errLongHead(testMaxHead)},
}

func TestRequests(t *testing.T) {
	for _, c := range requests {
		for _, fragmentSize := range []int{1 << 20, 1000, 7, 1} {
			if len(c.text) > 5000*fragmentSize {
				continue
			}
			r, _, err := readFirst(c.text, fragmentSize)
			if err == nil {
				err = r.Err
			}
			if err != c.err {
				t.Errorf("%s, in pieces of %d: %v, want %v", c.name, fragmentSize, err, c.err)
			}
		}
		agree(t, c.text, 777)
	}
}

// agree checks that net/http parses the same request from the text as this package, and leaves the same bytes unread. net/http may
// accept requests that this package refuses.
func agree(t *testing.T, text string, fragmentSize int) {
	t.Helper()
	r, left, err := readFirst(text, fragmentSize)
	if err != nil || r.Err != nil {
		return
	}
	for strings.HasPrefix(text, "\r\n") { // which net/http skips elsewhere
		text = text[2:]
	}
	all := strings.NewReader(text)
	in := bufio.NewReaderSize(all, 64<<10) // net/http needs the whole trailer in its buffer
	other, err := http.ReadRequest(in)
	if err != nil {
		t.Fatalf("net/http refuses %q: %v", text, err)
	}
	body, err := io.ReadAll(other.Body)
	if err != nil && strings.Contains(err.Error(), "invalid byte in chunk length") {
		return // a space between the size and an extension is valid, but net/http refuses it
	}
	if err != nil {
		t.Fatalf("net/http refuses the body of %q: %v", text, err)
	}
	target := r.Path
	if strings.Contains(other.RequestURI, "?") {
		target += "?" + string(r.Query)
	}
	if r.Method != other.Method || target != other.RequestURI || string(r.Query) != other.URL.RawQuery || r.Host != other.Host || r.Encoded != slices.ContainsFunc(other.Header["Content-Encoding"], Compressed) || !bytes.Equal(r.Body, body) {
		t.Errorf("%q:\n%+v\n%+v, body %q", text, r, other, body)
	}
	if rest := all.Len() + in.Buffered(); left != rest {
		t.Errorf("%q: %d bytes are left, net/http leaves %d", text, left, rest)
	}
}

// net/http must parse every request that this package accepts in the same way.
func FuzzRequest(f *testing.F) {
	for _, c := range requests {
		if len(c.text) < 1000 { // longer seeds only slow the fuzzer down
			f.Add(c.text, uint16(1000))
		}
	}
	f.Fuzz(func(t *testing.T, text string, fragmentSize uint16) { agree(t, text, 1+int(fragmentSize)) })
}
