package awscall

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awswire"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/roles"
)

// Config configures a Server. Port and Backend are required.
type Config struct {
	Port    *httpcall.Port
	Backend *frontend.Backend
	Limits  api.Limits  // default: api.DefaultLimits
	Clock   clock.Clock // default: the real clock

	// PublicURL is the scheme and host with which queue URLs and links begin. If it is empty, they begin as the request's URL did.
	PublicURL string

	// AccountNumbers maps the numbers of some accounts to their 12 digits in URLs and ARNs. Other accounts use their own numbers.
	AccountNumbers map[string]string

	// Emulator accepts any account number, and the unsigned requests and health checks of other emulators' users. It is for a Port
	// whose verifier has auth.Config.AnyKey.
	Emulator bool

	// Roles issues temporary credentials. If it is nil, the actions of STS for that are refused.
	Roles *roles.Service

	// Unavailable reports whether this node cannot serve any request while other nodes can. It may be nil.
	Unavailable func() bool

	// Encrypts reports whether the cluster encrypts its files. It may be nil.
	Encrypts func(ctx context.Context) bool
}

// Server is the front end for AWS clients. It implements httpcall.Protocol, and is safe for concurrent use.
type Server struct {
	config   Config
	services []*Service
	calls    sync.Pool // *Call
	buffers  sync.Pool // *buffers
}

// New creates a Server for the services and for STS. The first service reports the errors that occur before a request's service is known.
func New(config Config, services ...*Service) *Server {
	if config.Limits == (api.Limits{}) {
		config.Limits = api.DefaultLimits()
	}
	config.Clock = clock.OrReal(config.Clock)
	config.PublicURL = strings.TrimSuffix(config.PublicURL, "/")
	return &Server{config: config, services: append(slices.Clip(services), sts)}
}

// Limits of a request.
const (
	MaxParameters  = 1024
	MaxHeaderBytes = 16 << 10 // limits the work of checking a signature
)

// serviceOfFile returns the service that serves a file at the path, or nil.
func (s *Server) serviceOfFile(path string) *Service {
	for _, service := range s.services {
		if service.FilePrefix != "" && strings.HasPrefix(path, service.FilePrefix) {
			return service
		}
	}
	return nil
}

// MaxBody implements httpcall.Protocol. The limit is twice that of CMQ's API, because a JSON escape takes up to 6 bytes for one byte
// of a message, and URL encoding takes up to 3.
func (s *Server) MaxBody() int { return 2 * s.config.Limits.RequestBytes }

// Begin implements httpcall.Protocol.
func (s *Server) Begin(peer httpcall.Peer, r *http1.Request, first bool) http1.Call {
	c, found := s.calls.Get().(*Call)
	if !found {
		c = new(Call)
	}
	c.server, c.request, c.service = s, new(*r), s.services[0]
	c.Call.Begin(s.config.Port, peer, r.ForwardedFor)
	if proto := r.Headers.Last("x-forwarded-proto"); proto != nil && s.config.Port.Proxies.TerminatesTLS(peer.Conn(), string(proto)) {
		c.Caller.Plaintext = false
	}
	c.json = r.Headers.Get("x-amz-target") != nil
	c.acceptsJSON = !c.json && string(r.Headers.Get("accept")) == "application/json"
	c.Err = httpcall.ErrDeferred
	if first {
		c.begin()
	}
	return c
}

// serve does the checks in their order (see the package comment) and runs the action.
func (c *Call) serve() error {
	r := c.request
	size := len(r.Query) + len(r.Body)
	if c.server.isHealthCheck(r) {
		return c.serveHealth()
	}
	if err := c.checkRequest(); err != nil {
		return err
	}
	if service := c.server.serviceOfFile(r.Path); service != nil {
		return c.serveUnsigned(service, service.ServeFile)
	}
	gate := c.server.config.Port.Gate
	if err := gate.Run(&c.Call, size, c.authenticate); err != nil {
		return c.serveLink(err)
	}
	if err := gate.Run(&c.Call, size, c.parseBody); err != nil {
		return err
	}
	if c.scope.Service == "" {
		if link := c.inferScope(); link != nil {
			c.Caller.Principal, c.Action = nil, link.Actions[c.name].Permission
			return c.serveUnsigned(link, link.Actions[c.name].Run)
		}
	}
	err := c.findAction()
	c.Action = c.action.Permission
	if refused := c.Admit(size); refused != nil {
		return refused
	}
	if err != nil {
		return err
	}
	c.Caller.AWSService, c.Caller.AWSAction = c.service.Name, c.name
	return c.action.Run(c)
}

// parseBody adds the parameters in the body of a Query request. Decoding changes the body, so it must follow the check of the signature.
func (c *Call) parseBody() (err error) {
	if c.json || c.request.Method != http.MethodPost {
		return nil
	}
	c.params, err = httpcall.ParseForm(c.params, c.request.Body, "body", MaxParameters)
	if err != nil {
		return c.formError(err)
	}
	return nil
}

// serveLink handles a request that authenticate has refused with failure. If the request has no signature and names an action that
// needs none, serveLink runs the action. Otherwise it returns failure.
func (c *Call) serveLink(failure error) error {
	if e, is := errors.AsType[*auth.SigV4Error](failure); is && e.Cause == auth.SignatureMissing && !c.json && c.parseBody() == nil {
		c.name = c.parameter("Action")
		for _, service := range c.server.services {
			if action := service.Actions[c.name]; action.Unsigned {
				c.Action = action.Permission
				return c.serveUnsigned(service, action.Run)
			}
		}
		if strings.HasPrefix(c.name, "AssumeRoleWith") { // STS takes these without a signature, so asking for one would mislead
			c.service = sts
			return InvalidAction.With("This server does not implement %s. Use AssumeRoleWithWebIdentity.", awswire.Quote(c.name))
		}
	}
	if refusal, refused := errors.AsType[*api.Error](failure); refused {
		c.server.config.Port.Audit.RecordAuthFailure(c.Caller.RemoteAddr, "", refusal)
	}
	return failure
}

func (c *Call) serveUnsigned(service *Service, run func(*Call) error) error {
	c.service = service
	if err := c.AdmitUnsigned(len(c.request.Query) + len(c.request.Body)); err != nil {
		return err
	}
	return run(c)
}

// checkRequest refuses a request that could not be read, or that this node cannot serve.
func (c *Call) checkRequest() error {
	r, config := c.request, &c.server.config
	slow, isSlow := errors.AsType[http1.SlowBodyError](r.Err)
	switch {
	case r.Err == http1.ErrNoMemory:
		return frontend.ErrNoRequestMemory
	case isSlow:
		return requestTimeout.With("The body did not arrive in time: %v.", slow)
	case r.Err == http1.ErrTooLarge:
		return c.service.InvalidParameter.With("The request is larger than %d bytes.", c.server.MaxBody())
	case r.Err != nil:
		return c.service.InvalidParameter.With("The body of the request ended early.")
	case len(r.Headers) > MaxHeaderBytes:
		return c.service.InvalidParameter.With("The headers of the request have more than %d bytes.", MaxHeaderBytes)
	case r.Encoded && len(r.Body) > 0:
		return c.service.InvalidParameter.With("Compressed requests are not supported.")
	case r.Method != http.MethodGet && r.Method != http.MethodPost:
		return InvalidAction.With("The HTTP method must be GET or POST.")
	case config.Unavailable != nil && config.Unavailable():
		return api.ErrTryAnotherNode
	}
	return nil
}

// authenticate decodes the query and verifies the signature.
func (c *Call) authenticate() (err error) {
	r, port := c.request, c.server.config.Port
	c.params, err = httpcall.ParseForm(nil, r.Query, "query", MaxParameters)
	if err != nil {
		return c.formError(err)
	}
	b := c.server.takeBuffers()
	defer c.server.returnBuffers(b)
	for name, value := range r.Headers.All() {
		b.headers = append(b.headers, auth.Param{Name: name, Value: value})
	}
	c.Caller.Principal, c.scope, err = port.Verifier.VerifySigV4(&auth.SigV4Request{
		Method: r.Method, Host: r.Host, Path: r.Path, Query: c.params, Headers: b.headers, Body: r.Body,
	})
	return err
}

func (c *Call) formError(err error) error {
	if errors.Is(err, api.ErrParameters) {
		return c.service.InvalidParameter.With("The request has more than %d parameters.", MaxParameters)
	}
	return malformedQuery.With("The parameters are not correctly URL-encoded.")
}

// findAction determines the service and the action.
func (c *Call) findAction() error {
	at := slices.IndexFunc(c.server.services, func(s *Service) bool { return s.Name == c.scope.Service })
	if at < 0 {
		return InvalidAction.With("The request is signed for the service %s, which this server does not implement.", awswire.Quote(c.scope.Service))
	}
	service := c.server.services[at]
	if c.json {
		target := string(c.request.Headers.Get("x-amz-target"))
		name, found := strings.CutPrefix(target, service.TargetPrefix)
		if !found || service.TargetPrefix == "" {
			return InvalidAction.With("The service %s has no action %s in the JSON protocol.", service.Name, awswire.Quote(target))
		}
		c.name = name
	} else {
		c.name = c.parameter("Action")
	}
	c.service, c.action = service, service.Actions[c.name]
	switch {
	case c.name == "" && service.QueryOfSQS && !c.json:
		return unknownOperation.With("The request must contain the parameter Action.")
	case c.name == "":
		return missingAction.With("The request must contain the parameter Action.")
	case c.action.Run == nil:
		return InvalidAction.With("The action %s is not valid for this endpoint.", awswire.Quote(c.name))
	}
	return nil
}

// parameter returns the value of a parameter of the Query protocol, or "".
func (c *Call) parameter(name string) string {
	for _, p := range c.params {
		if string(p.Name) == name {
			return string(p.Value)
		}
	}
	return ""
}
