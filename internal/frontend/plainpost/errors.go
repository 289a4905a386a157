package plainpost

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// failure is an error as the client gets it. Its text must not repeat the secret.
type failure struct {
	status     int
	Reason     string `json:"reason"`
	Message    string `json:"message"`
	retryAfter time.Duration
}

func (f *failure) Error() string { return f.Message }

func newFailure(status int, reason, format string, args ...any) *failure {
	return &failure{status: status, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// headers returns the header lines that belong to the status.
func (f *failure) headers() string {
	switch f.status {
	case http.StatusUnauthorized: // some senders give their credentials only after this challenge
		return "WWW-Authenticate: Basic realm=\"cmq\"\r\n"
	case http.StatusMethodNotAllowed:
		return "Allow: POST\r\n"
	case http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusServiceUnavailable:
		return fmt.Sprintf("Retry-After: %d\r\n", int64((f.retryAfter+time.Second-1)/time.Second))
	}
	return ""
}

var (
	errPath = newFailure(http.StatusNotFound, "path",
		"nothing was stored: the path must be /queues/NAME/messages or /topics/NAME/messages; "+
			"see the POST URL in: cmq queue show NAME, or cmq topic show NAME")
	errMethod  = newFailure(http.StatusMethodNotAllowed, "method", "this URL accepts only POST")
	errBrowser = newFailure(http.StatusForbidden, "browser",
		"a web page cannot send messages: the request has the header Origin or Sec-Fetch-Site; send it from a server")
	errNeedsTLS = newFailure(http.StatusForbidden, "tls_required",
		"a plain POST needs https://; http:// works only from the node's own machine to localhost or a loopback address, "+
			"and not through a proxy or a container's published port; a proxy that terminates TLS must be in "+
			"proxy.trusted and send X-Forwarded-Proto: https; to try TLS, run: cmq dev --tls")
	errNoKey = newFailure(http.StatusUnauthorized, "no_key",
		"the request needs an access key: as Basic authentication, or in the header Authorization: Bearer ID:SECRET")
	errWrongKey = newFailure(http.StatusUnauthorized, "wrong_key", "the secret id or the secret key is wrong")
	errKeyInURL = errOption("the URL has the secret key, which belongs only in the header Authorization")

	errIncomplete = newFailure(http.StatusBadRequest, "body_incomplete", "the body ended early")
	errEncoded    = newFailure(http.StatusUnsupportedMediaType, "content_encoding",
		"the body is compressed; turn compression off, or add keep=Content-Encoding to the URL, "+
			"which stores the compressed body with that header")
)

// errNotSender names the new user after the queue or topic, so that the commands also work for a second one. Without the
// accountFlag, an operator would create the user in the first account.
func (c *call) errNotSender(accountFlag string) *failure {
	user := fmt.Sprintf("%.50s-hook", c.name) // the name of a user has at most 64 bytes
	return newFailure(http.StatusForbidden, "not_sender",
		"a plain POST needs the key of a user that has the preset sender and no other permissions; make one with: "+
			"cmq user create %[1]s%[2]s && cmq user grant %[1]s sender --%[3]s %[4]s%[2]s && cmq key create %[1]s%[2]s",
		strings.TrimLeft(user, "-"), accountFlag, c.kind(), c.name)
}

func errOption(format string, args ...any) *failure {
	return newFailure(http.StatusBadRequest, "parameter", format, args...)
}

func (c *call) errTooLarge(e *api.SizeError) *failure {
	details := strings.TrimPrefix(e.Wording().Text, api.ErrMsgSize.Text+": ")
	f := newFailure(http.StatusRequestEntityTooLarge, api.ErrMsgSize.Reason, "%s", details)
	if int64(e.Size) <= c.config.Limits.MaxMsgSize.Max {
		f.Message += fmt.Sprintf("; raise the limit with: cmq %s set %s --max-size SIZE", c.kind(), c.name)
	}
	return f
}

// plainTexts replace the published texts of CMQ's API, which name its parameters, or are hard to understand. The first
// match applies.
var plainTexts = []struct {
	of   *api.Error
	text string
}{
	{api.ErrQueueNotExist, "there is no such queue"},
	{api.ErrTopicNotExist, "there is no such topic"},
	{api.ErrPermission, "permission denied"},
	{api.ErrKeyExpired, "the key has expired"},
	{api.ErrTokenExpired, "the temporary key has expired"},
	{api.ErrKeyDisabled, "the key, its user or its account is disabled"},
	{api.ErrHeapFull, "the limit on stored messages is reached"},
	{api.ErrThrottled, "too many requests"},
	{api.ErrRoutingKey, "the topic filters by keys; add routing-key=KEY to the URL"},
	{api.ErrNoSubscription, "nothing was stored: the topic has no subscription"},
	{api.ErrNoMatch, "nothing was stored: no subscription's filter matches the message"},
	{api.ErrSendFailed, "the message may or may not have been stored"},
}

// textOf returns the text of an error of CMQ's API for a sender. It keeps the details after the published text.
func (c *call) textOf(refusal *api.Error) string {
	for _, plain := range plainTexts {
		details, found := strings.CutPrefix(refusal.Text, plain.of.Text)
		if !found || !refusal.Is(plain.of) {
			continue
		}
		if refusal.Is(api.ErrNoMatch) {
			details += c.noMatchAdvice()
		}
		return plain.text + details
	}
	if c.Action == frontend.PublishMessage && refusal.Is(api.ErrUnsupported("")) { // the rules of a FIFO topic
		return refusal.Text + "; give the group id as group=ID in the URL, and the deduplication id as Idempotency-Key"
	}
	return refusal.Text
}

// noMatchAdvice says why a message that no subscription took has not got status 200.
func (c *call) noMatchAdvice() string {
	if c.filtered == api.FilteredNever {
		return "; to get status 200 instead, put unmatched=accept in the URL (the topic needs a confirmed subscription)"
	}
	if c.filtered == api.FilteredIfConfirmed {
		return "; no subscription is confirmed"
	}
	return "; either a subscription is not confirmed, or every subscription needs a tag: add tag=TAG to the URL"
}

// kind returns "queue" or "topic".
func (c *call) kind() string {
	if c.Action == frontend.PublishMessage {
		return "topic"
	}
	return "queue"
}

// statusOf returns the status for a refusal without effect. An error that is not known to be permanent makes the sender
// repeat its request.
//
// A limit gets 429, although some senders repeat only after a 5xx. Some proxies avoid a node that has answered 503, so
// one full queue would take all nodes away from all clients.
func statusOf(refusal *api.Error) int {
	switch {
	case refusal.Unavailable(), refusal.Equal(api.ErrUpgradePending):
		return http.StatusServiceUnavailable
	case refusal.Is(api.ErrPermission):
		return http.StatusForbidden
	}
	switch refusal.Code {
	case api.ErrParameters.Code:
		return http.StatusBadRequest
	case api.ErrKeyDisabled.Code:
		return http.StatusUnauthorized
	case api.ErrQueueNotExist.Code:
		return http.StatusNotFound
	case api.ErrMsgSize.Code:
		return http.StatusRequestEntityTooLarge
	case api.ErrNoSubscription.Code:
		return http.StatusUnprocessableEntity
	case api.ErrThrottled.Code, api.ErrFrequency.Code, api.ErrHeapFull.Code, api.ErrTooMany.Code:
		return http.StatusTooManyRequests
	}
	return http.StatusServiceUnavailable
}
