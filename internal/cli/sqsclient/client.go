package sqsclient

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/interrupt"
	"github.com/opencmq/cmq/internal/frontend/awswire"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

const (
	jsonType = "application/x-amz-json-1.0"

	requestTimeout   = 30 * time.Second
	retryPeriod      = time.Minute // outlasts a change of leader and most throttling
	firstRetryPause  = 100 * time.Millisecond
	maxRetryPause    = 5 * time.Second
	maxResponseBytes = 64 << 20 // ten messages of 1 MiB, in which JSON escapes every character
)

// Config says where a client connects and how it signs.
type Config struct {
	Name      string   // how errors name the service, such as "the source"
	Endpoints []string // at least one, as scheme://host[:port]; after a temporary failure the client uses the next
	Region    string

	Credentials awscredentials.Provider // nil: requests are not signed
	Transport   http.RoundTripper
}

// Client is safe for concurrent use.
type Client struct {
	config   Config
	failures atomic.Uint64 // selects the endpoint
	reached  atomic.Bool   // an endpoint has responded at least once
}

// New returns a client. It does not connect.
func New(config Config) *Client { return &Client{config: config} }

// Endpoints returns the configured endpoints.
func (c *Client) Endpoints() []string { return c.config.Endpoints }

// call performs an action of SQS, with retries.
func (c *Client) call(ctx context.Context, action string, input, result any) error {
	return c.retry(ctx, action, func(endpoint string) error { return c.callOnce(ctx, endpoint, action, input, result) })
}

func (c *Client) callOnce(ctx context.Context, endpoint, action string, input, result any) error {
	header := http.Header{"Content-Type": {jsonType}, "X-Amz-Target": {"AmazonSQS." + action}}
	body, contentType, err := c.post(ctx, endpoint, "sqs", header, awswire.EncodeJSON(input))
	if err != nil {
		return err
	}
	// Without the check of the type, the JSON of another service would be decoded as an empty result.
	if !strings.HasPrefix(contentType, jsonType) || decodeJSON(body, result) != nil {
		return unexpectedResponse(endpoint, "sqs", body)
	}
	return nil
}

// decodeJSON tries the server's decoder first, which is faster for messages, but refuses long lists and accepts an empty body.
func decodeJSON(body []byte, result any) error {
	if len(body) > 0 && awswire.DecodeJSON(body, result) == nil {
		return nil
	}
	return json.Unmarshal(body, result)
}

// queryVersions has the API versions of the services that have only the Query protocol.
var queryVersions = map[string]string{"sns": "2010-03-31", "sts": "2011-06-15"}

// query performs an action in the Query protocol, with retries. It decodes the element ACTIONResult of the response into result.
func (c *Client) query(ctx context.Context, service, action string, form url.Values, result any) error {
	return c.retry(ctx, action, func(endpoint string) error { return c.queryOnce(ctx, endpoint, service, action, form, result) })
}

func (c *Client) queryOnce(ctx context.Context, endpoint, service, action string, form url.Values, result any) error {
	form.Set("Action", action)
	form.Set("Version", queryVersions[service])
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	body, _, err := c.post(ctx, endpoint, service, header, []byte(form.Encode()))
	if err != nil {
		return err
	}
	decoder := xml.NewDecoder(bytes.NewReader(body))
	for {
		token, err := decoder.Token()
		if err != nil {
			return unexpectedResponse(endpoint, service, body)
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == action+"Result" {
			return decoder.DecodeElement(result, &start)
		}
	}
}

// endpoint returns the endpoint for the next request.
func (c *Client) endpoint() string {
	return c.config.Endpoints[c.failures.Load()%uint64(len(c.config.Endpoints))]
}

// retry calls attempt until it succeeds, fails permanently, or has failed for retryPeriod. If no endpoint has ever responded, it tries
// each only once, so that a wrong address is reported at once.
func (c *Client) retry(ctx context.Context, action string, attempt func(endpoint string) error) error {
	endpoints := c.config.Endpoints
	deadline := time.Now().Add(retryPeriod)
	for attempts := 1; ; attempts++ {
		failures := c.failures.Load()
		err := attempt(c.endpoint())
		if err == nil {
			return nil
		}
		neverReached := !c.reached.Load() && attempts >= len(endpoints)
		if !IsTemporary(err) || neverReached || time.Now().After(deadline) {
			return fmt.Errorf("%s at %s: %w", action, c.config.Name, err)
		}
		c.failures.CompareAndSwap(failures, failures+1) // concurrent failures at one endpoint count once
		if err := interrupt.Sleep(ctx, backoff.Jitter(backoff.After(attempts, firstRetryPause, maxRetryPause))); err != nil {
			return fmt.Errorf("%s at %s: %w", action, c.config.Name, err)
		}
	}
}

// post sends one request, and returns the response if its status is 200.
func (c *Client) post(ctx context.Context, endpoint, service string, header http.Header, payload []byte) (body []byte, contentType string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint+"/", bytes.NewReader(payload))
	if err != nil {
		return nil, "", err
	}
	request.Header = header
	if c.config.Credentials != nil {
		err = c.config.Credentials.Sign(request, payload, auth.Scope{Region: c.config.Region, Service: service})
	}
	if missing, ok := errors.AsType[*client.CredentialsError](err); ok && missing.Permanent || exit.Code(err) == exit.Usage {
		return nil, "", err
	}
	if err != nil {
		return nil, "", exit.UnreachableError{Err: fmt.Errorf("cannot renew the credentials: %w", err)}
	}
	request.Header.Set("User-Agent", adminapi.UserAgent) // tells a node which receipt handles this program can decode
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := c.config.Transport.RoundTrip(request.WithContext(ctx))
	if err == nil {
		defer response.Body.Close()
		c.reached.Store(true)
		buffer := bytes.NewBuffer(make([]byte, 0, min(max(response.ContentLength, 0), maxResponseBytes)+bytes.MinRead))
		_, err = buffer.ReadFrom(io.LimitReader(response.Body, maxResponseBytes))
		body = buffer.Bytes()
	}
	if err != nil {
		return nil, "", exit.UnreachableError{Err: fmt.Errorf("no response from %s: %w", endpoint, err)}
	}
	if response.StatusCode != http.StatusOK {
		return nil, "", parseError(response.StatusCode, body)
	}
	return body, response.Header.Get("Content-Type"), nil
}
