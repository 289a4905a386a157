package adminapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/httpclient"
)

const (
	// DefaultTimeout is longer than the time that a node waits for its replica sets.
	DefaultTimeout = 15 * time.Second
	// maxResponseBytes limits a response that is kept in memory. The state of a node with thousands of sets has some megabytes.
	maxResponseBytes = 64 << 20
)

// UserAgent is the User-Agent of a Client's requests. It names the program's feature level, so that a node of a later release can omit values
// that this program cannot decode.
var UserAgent = fmt.Sprintf(UserAgentFormat, api.NewestLevel)

// UserAgentFormat is the form of UserAgent. It never changes, because nodes of other releases parse it.
const UserAgentFormat = "cmq (feature level %d)"

// Client calls the admin API of one node. The methods Call and Stream of the endpoints take it:
//
//	keys, err := adminapi.ListKeys.Call(ctx, client, nil)
//
// They fail with *Error, *UnreachableError, *NotAdminError or the error of the context. A Client is safe for concurrent use, and may be copied.
type Client struct {
	URL         string            // as ParseURL returns it, or a client address followed by ClientPrefix
	Credentials Credentials       // the zero value leaves requests unsigned
	Timeout     time.Duration     // for each request, in real time; 0: only the context limits it
	Transport   http.RoundTripper // nil: a new connection for each request, without a proxy

	// IgnoreRedirects makes a redirect an error. A node sets it, so that no other server can send it to an arbitrary host.
	IgnoreRedirects bool

	// OnResponse, if not nil, is called for each response with its NodeHeader and its WarningHeader values.
	OnResponse func(node string, warnings []string)
}

// Credentials sign requests. They are an access key, or SecretID with the key that is derived from the cluster secret for SecretUse.
type Credentials struct {
	ID  string
	Key []byte
}

// NewClient returns a client with DefaultTimeout for an admin address. The address may lack http://.
func NewClient(address string) (*Client, error) {
	base, err := ParseURL(address)
	if err != nil {
		return nil, err
	}
	return &Client{URL: base, Timeout: DefaultTimeout}, nil
}

// ParseURL returns an admin address as SCHEME://HOST. The scheme is http unless it is given.
func ParseURL(address string) (string, error) {
	text := address
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Path != "" && u.Path != "/" {
		return "", fmt.Errorf("%q is not an admin address of the form http://HOST:PORT (setting admin.addr, by default http://127.0.0.1:7673)", address)
	}
	return u.Scheme + "://" + u.Host, nil
}

// UsesTLS reports whether an admin address demands TLS. A command that was given such an address must not continue at
// another one without TLS.
func UsesTLS(address string) bool { return strings.HasPrefix(strings.ToLower(address), "https://") }

// Via returns a client that reaches the node id through c's node. It serves only the endpoints with Route.Relayed. Calls fail with
// CodeRelayUnsupported if the node id is starting, and with CodeUpstreamFailed if it does not respond.
func (c *Client) Via(id api.NodeID) *Client {
	relayed := *c
	relayed.URL += strings.NewReplacer("{node}", fmt.Sprint(id), "/{path...}", "").Replace(Relay.Path)
	return &relayed
}

// ForTransfer returns a client whose Timeout limits the time without progress, and not the whole request.
func (c *Client) ForTransfer() *Client {
	if c.Timeout == 0 {
		return c
	}
	patient := *c
	patient.Transport = httpclient.IdleTransport{Next: c.transport(), Limit: c.Timeout}
	patient.Timeout = 0
	return &patient
}

func (c *Client) transport() http.RoundTripper {
	if c.Transport == nil {
		return httpclient.Direct()
	}
	return c.Transport
}

// Call sends the request, and returns the response. query may be nil. After a Route.NegativeResult it returns both the response and an error.
func (e Get[Response]) Call(ctx context.Context, c *Client, query url.Values) (Response, error) {
	return call[Response](ctx, c, &e.Route, query, nil)
}

// Stream sends the request, and copies the body of a successful response to w while it arrives. The body may
// have any size, so c.Timeout limits only the time without progress.
func (e Get[Response]) Stream(ctx context.Context, c *Client, query url.Values, w io.Writer) error {
	return c.ForTransfer().send(ctx, &e.Route, query, nil, func(response *http.Response) error {
		if response.StatusCode == http.StatusOK && response.Header.Get(NodeHeader) != "" {
			_, err := io.Copy(w, response.Body)
			return err
		}
		body, err := c.readBody(&e.Route, response)
		if err == nil {
			_, err = w.Write(body)
		}
		return err
	})
}

// Call sends the request, and returns the response. request is nil for the type None. After a Route.NegativeResult it returns both the
// response and an error.
func (e Post[Request, Response]) Call(ctx context.Context, c *Client, request *Request) (Response, error) {
	return e.CallWithQuery(ctx, c, nil, request)
}

// CallWithQuery is Call for an endpoint that also has query parameters.
func (e Post[Request, Response]) CallWithQuery(ctx context.Context, c *Client, query url.Values, request *Request) (response Response, err error) {
	var body []byte
	switch request := any(request).(type) {
	case *None:
	case *[]byte:
		body = *request
	default:
		body, err = json.Marshal(request)
		if err != nil {
			return response, err
		}
	}
	return call[Response](ctx, c, &e.Route, query, body)
}

func call[Response any](ctx context.Context, c *Client, route *Route, query url.Values, request []byte) (result Response, err error) {
	err = c.send(ctx, route, query, request, func(response *http.Response) error {
		body, err := c.readBody(route, response)
		if err != nil && (route.NegativeResult == "" || CodeOf(err) != route.NegativeResult) {
			return err
		}
		if raw, ok := any(&result).(*[]byte); ok {
			*raw = body
		} else if json.Unmarshal(body, &result) != nil {
			return &NotAdminError{URL: c.URL}
		}
		return err
	})
	return result, err
}

// send sends one request, and passes the response to read.
func (c *Client) send(ctx context.Context, route *Route, query url.Values, body []byte, read func(*http.Response) error) error {
	if c.Timeout == 0 {
		return c.exchange(ctx, route, query, body, read)
	}
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	err := c.exchange(limited, route, query, body, read)
	if ctx.Err() == nil && limited.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
		return &UnreachableError{URL: c.URL, Err: timeoutError{c.Timeout, route.Method != http.MethodGet}}
	}
	return err
}

// exchange is send without c.Timeout.
func (c *Client) exchange(
	ctx context.Context, route *Route, query url.Values, body []byte, read func(*http.Response) error,
) error {
	request, err := c.newRequest(ctx, route, query, body)
	if err != nil {
		return err
	}
	client := httpclient.New(c.transport(), 0)
	client.CheckRedirect = c.checkRedirect
	response, err := client.Do(request)
	if failure, ok := errors.AsType[*net.OpError](err); ok {
		return &UnreachableError{URL: c.URL, Err: failure}
	}
	switch {
	case httpclient.IsTimeout(err) && ctx.Err() == nil: // in the TLS handshake
		return &UnreachableError{URL: c.URL, Err: errors.Unwrap(err)}
	case err != nil && ctx.Err() == nil:
		return &NotAdminError{URL: c.URL, Err: err}
	case err != nil:
		return err
	}
	defer response.Body.Close()
	if c.OnResponse != nil {
		c.OnResponse(response.Header.Get(NodeHeader), response.Header.Values(WarningHeader))
	}
	return read(response)
}

// maxRedirects is the limit of net/http.
const maxRedirects = 10

// checkRedirect follows no redirect that would give up TLS.
func (c *Client) checkRedirect(next *http.Request, earlier []*http.Request) error {
	if c.IgnoreRedirects || len(earlier) >= maxRedirects || UsesTLS(c.URL) && next.URL.Scheme != "https" {
		return http.ErrUseLastResponse
	}
	return nil
}

func (c *Client) newRequest(ctx context.Context, route *Route, query url.Values, body []byte) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, route.Method, c.URL+route.Path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("User-Agent", UserAgent)
	if c.Credentials.ID == "" {
		request.URL.RawQuery = query.Encode()
		return request, nil
	}
	// A node accepts each signature only once, and two equal requests may be sent in the same millisecond. A random parameter makes their
	// signatures differ.
	unique := url.Values{"once": {strconv.FormatUint(rand.Uint64(), 16)}}
	maps.Copy(unique, query)
	request.URL.RawQuery = unique.Encode()
	Sign(request, body, c.Credentials.ID, c.Credentials.Key, time.Now())
	return request, nil
}

// readBody returns the body of a response. If the status is not 200, it also returns an *Error.
func (c *Client) readBody(route *Route, response *http.Response) ([]byte, error) {
	limit := int64(maxResponseBytes)
	if _, inProcess := c.Transport.(HandlerTransport); inProcess {
		limit = math.MaxInt64 - 1 // the response is in memory already
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	switch {
	case err != nil:
		return nil, err
	case int64(len(body)) > limit:
		return nil, fmt.Errorf("the response of %s%s has more than %s", c.URL, route.Path, Size(maxResponseBytes))
	case response.Header.Get(NodeHeader) == "" && isFrontendResponse(body):
		return nil, &NotAdminError{URL: c.URL}
	case response.StatusCode == http.StatusOK:
		return body, nil
	}
	failure := ParseError(response.StatusCode, response.Header, body)
	switch {
	case failure.Code == CodeUnknownEndpoint:
		failure.Message = c.URL + " does not know this request: it is not an admin address, or its node runs an older release; upgrade that node first"
	case response.Header.Get(CodeHeader) == "" && route.NegativeResult != "" && failure.Status == route.NegativeResult.Status():
		failure.Code = route.NegativeResult
	}
	return body, failure
}

// isFrontendResponse reports whether a response comes from the HTTP front end for clients, which rejects unknown requests with status 200.
func isFrontendResponse(body []byte) bool {
	var fields struct {
		Code      *int    `json:"code"`
		RequestID *string `json:"requestId"`
	}
	return json.Unmarshal(body, &fields) == nil && fields.Code != nil && fields.RequestID != nil
}

// HandlerTransport is a Client.Transport that calls a handler in the same process, and keeps its response in memory.
type HandlerTransport http.HandlerFunc

// RoundTrip implements http.RoundTripper.
func (serve HandlerTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	w := &responseBuffer{header: http.Header{}, status: http.StatusOK}
	serve(w, request.Clone(request.Context()))
	return &http.Response{StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.body), Request: request}, nil
}

// responseBuffer is an http.ResponseWriter that keeps the response in memory.
type responseBuffer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (r *responseBuffer) Header() http.Header         { return r.header }
func (r *responseBuffer) WriteHeader(status int)      { r.status = status }
func (r *responseBuffer) Write(b []byte) (int, error) { return r.body.Write(b) }
