package sqs

import (
	"bytes"
	"errors"
	"net/http"
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awswire"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// Config configures a Server. Port and Backend are required.
type Config struct {
	Port    *httpcall.Port
	Backend *frontend.Backend
	Limits  api.Limits  // default: api.DefaultLimits
	Clock   clock.Clock // default: the real clock

	// PublicURL is the scheme and host with which queue URLs begin. If it is empty, they begin as the request's URL did.
	PublicURL string

	// AccountNumbers maps the numbers of some accounts to their 12 digits in URLs and ARNs. Other accounts use their own numbers.
	AccountNumbers map[string]string

	// Unavailable reports whether this node cannot serve any request while other nodes can. It may be nil.
	Unavailable func() bool
}

// Server is the SQS front end. It implements httpcall.Protocol, and is safe for concurrent use.
type Server struct {
	config  Config
	calls   sync.Pool // *call
	buffers sync.Pool // *buffers
}

// New creates a Server.
func New(config Config) *Server {
	if config.Limits == (api.Limits{}) {
		config.Limits = api.DefaultLimits()
	}
	config.Clock = clock.OrReal(config.Clock)
	config.PublicURL = strings.TrimSuffix(config.PublicURL, "/")
	return &Server{config: config}
}

const (
	targetPrefix   = "AmazonSQS." // of the header X-Amz-Target
	maxParameters  = 1024
	maxHeaderBytes = 16 << 10 // limits the work of checking a signature
)

// Accepts reports whether the request comes from a client of any AWS service. It also accepts requests that it will refuse, because an
// AWS client takes CMQ's error responses, which have status 200, for success.
func (s *Server) Accepts(r *http1.Request) bool {
	aws := r.Headers.Get("x-amz-target") != nil
	forms := [...][]byte{r.Query, r.Body}
	if aws && bytes.HasPrefix(bytes.TrimSpace(r.Body), []byte("{")) { // text in a JSON body is no parameter
		forms[1] = nil
	}
	for _, form := range forms {
		for n := 0; n < maxParameters && len(form) > 0; n++ {
			var pair []byte
			pair, form, _ = bytes.Cut(form, []byte("&"))
			switch name, value, _ := bytes.Cut(pair, []byte("=")); string(name) {
			case "SecretId":
				return false
			case "X-Amz-Algorithm", "AWSAccessKeyId":
				aws = true
			case "Version": // of SQS or SNS
				aws = aws || string(value) == "2012-11-05" || string(value) == "2010-03-31"
			}
		}
	}
	return aws || bytes.HasPrefix(r.Headers.Get("authorization"), []byte("AWS4-"))
}

// MaxBody implements httpcall.Protocol. The limit is twice that of CMQ's API, because a JSON escape takes up to 6 bytes for one byte
// of a message, and URL encoding takes up to 3.
func (s *Server) MaxBody() int { return 2 * s.config.Limits.RequestBytes }

// Begin implements httpcall.Protocol.
func (s *Server) Begin(peer httpcall.Peer, r *http1.Request, first bool) http1.Call {
	c, found := s.calls.Get().(*call)
	if !found {
		c = new(call)
	}
	c.server, c.request, c.namespace = s, new(*r), sqsNamespace
	c.Call.Begin(s.config.Port, peer, r.ForwardedFor)
	if proto := r.Headers.Get("x-forwarded-proto"); proto != nil && s.config.Port.Proxies.TerminatesTLS(peer.Conn(), string(proto)) {
		c.Caller.Plaintext = false
	}
	c.json = r.Headers.Get("x-amz-target") != nil
	c.Err = httpcall.ErrDeferred
	if first {
		c.begin()
	}
	return c
}

// serve does the checks in their order (see the package comment) and runs the action.
func (c *call) serve() error {
	r := c.request
	size := len(r.Query) + len(r.Body)
	if err := c.checkRequest(); err != nil {
		return err
	}
	if err := c.authenticate(); err != nil {
		return err
	}
	if !c.json && r.Method == http.MethodPost { // decoding changes the body, so it follows the check of the signature
		var err error
		c.params, err = httpcall.ParseForm(c.params, r.Body, "body", maxParameters)
		if err != nil {
			return formError(err)
		}
	}
	action, err := c.findAction()
	c.Action = action.permission
	if excess := c.Admit(size); excess != nil {
		return excess
	}
	if err != nil {
		return err
	}
	return action.run(c)
}

// checkRequest refuses a request that could not be read, or that this node cannot serve.
func (c *call) checkRequest() error {
	r, config := c.request, &c.server.config
	slow, isSlow := errors.AsType[http1.SlowBodyError](r.Err)
	switch {
	case r.Err == http1.ErrNoMemory:
		return throttled.with("The server is receiving too many large requests. Try again.")
	case isSlow:
		return requestTimeout.with("The body did not arrive in time: %v.", slow)
	case r.Err == http1.ErrTooLarge:
		return invalidParameter.with("The request is larger than %d bytes.", c.server.MaxBody())
	case r.Err != nil:
		return invalidParameter.with("The body of the request ended early.")
	case len(r.Headers) > maxHeaderBytes:
		return invalidParameter.with("The headers of the request have more than %d bytes.", maxHeaderBytes)
	case r.Encoded && len(r.Body) > 0:
		return invalidParameter.with("Compressed requests are not supported.")
	case r.Method != http.MethodGet && r.Method != http.MethodPost:
		return invalidAction.with("The HTTP method must be GET or POST.")
	case config.Unavailable != nil && config.Unavailable():
		return api.ErrTryAnotherNode
	}
	return nil
}

// authenticate decodes the query and verifies the signature.
func (c *call) authenticate() (err error) {
	r, port := c.request, c.server.config.Port
	c.params, err = httpcall.ParseForm(nil, r.Query, "query", maxParameters)
	if err != nil {
		return formError(err)
	}
	b := c.server.takeBuffers()
	defer c.server.returnBuffers(b)
	for name, value := range r.Headers.All() {
		b.headers = append(b.headers, auth.Param{Name: name, Value: value})
	}
	c.Caller.Principal, c.scope, err = port.Verifier.VerifySigV4(&auth.SigV4Request{
		Method: r.Method, Host: r.Host, Path: r.Path, Query: c.params, Headers: b.headers, Body: r.Body,
	})
	if refusal, refused := errors.AsType[*api.Error](err); refused {
		port.Audit.RecordAuthFailure(c.Caller.RemoteAddr, "", refusal)
	}
	return err
}

func formError(err error) error {
	if errors.Is(err, api.ErrParameters) {
		return invalidParameter.with("The request has more than %d parameters.", maxParameters)
	}
	return malformedQuery.with("The parameters are not correctly URL-encoded.")
}

// findAction determines the service and the action.
func (c *call) findAction() (action, error) {
	if c.json {
		target := string(c.request.Headers.Get("x-amz-target"))
		name, isSQS := strings.CutPrefix(target, targetPrefix)
		if !isSQS {
			return action{}, invalidAction.with("This server implements SQS, and has no action %s.", awswire.Quote(target))
		}
		c.name = name
	} else {
		c.name = c.parameter("Action")
	}
	var actions map[string]action
	switch service := c.scope.Service; {
	case service == "sqs":
		actions = sqsActions
	case service == "sts" && !c.json:
		actions, c.namespace = stsActions, stsNamespace
	default:
		return action{}, invalidAction.with("This server implements SQS, but the request is signed for the service %s.", awswire.Quote(service))
	}
	found, known := actions[c.name]
	switch {
	case c.name == "":
		return action{}, missingAction.with("The request must contain the parameter Action.")
	case !known:
		return action{}, invalidAction.with("The action %s is not valid for this endpoint.", awswire.Quote(c.name))
	}
	return found, nil
}

// parameter returns the value of a parameter of the Query protocol, or "".
func (c *call) parameter(name string) string {
	for _, p := range c.params {
		if string(p.Name) == name {
			return string(p.Value)
		}
	}
	return ""
}
