package cmqhttp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/httpcall"
	"github.com/opencmq/cmq/internal/frontend/proxy"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/quota"
)

// Config configures a Server. Backend and Keys are required. The comments on the other fields give their defaults.
type Config struct {
	Backend *frontend.Backend
	Keys    auth.Keys
	Limits  api.Limits       // default: api.DefaultLimits
	Clock   func() time.Time // checks request timestamps only; default: time.Now
	Logger  *slog.Logger     // default: slog.Default

	ClockCheck auth.ClockCheck // may be nil

	NodeClock clock.Clock // for quotas and the expiry of access keys; default: the real clock

	Protocols []api.Protocol // allowed for subscriptions; default: queue, http and function

	// Endpoint returns an error if the URL itself shows that this server would never deliver to it. Nil allows every URL. It is not
	// called for subscriptions of agents, which deliver in another network.
	Endpoint func(url string) error

	Hosts      []string      // additional host names that clients may sign, see auth.Config.Aliases
	Window     time.Duration // allowed clock skew, see auth.Config.Window; 0 disables the check
	AppIDOwner string        // see auth.Config.AppIDOwner
	AnyKey     string        // see auth.Config.AnyKey

	Proxies proxy.Trusted // the proxies whose X-Forwarded-For headers are trusted

	PublicURL string // see awscall.Config.PublicURL

	// Unavailable reports whether this node cannot serve any request while other nodes can. All requests are then refused.
	Unavailable func() bool
	// Ready reports whether a load balancer should send clients here. The default is the negation of Unavailable.
	Ready func() bool

	// OtherSite returns the linked site, or the zero value if there is none. It may be nil.
	OtherSite func() api.Site

	// CountLimits returns how many queues, topics and subscriptions an account may have. If it is nil, the values in Limits apply.
	CountLimits func(account string) CountLimits

	Quotas    *quota.Limiter      // shared with other front ends; default: no quotas
	Polls     *frontend.Polls     // shared with other front ends; default: 100,000 open polls
	Producers *frontend.Producers // provides the addresses of producers of prepared messages; may be nil

	Gate   *httpcall.Gate   // see httpcall.Config
	Memory *frontend.Memory // shared with other front ends; default: its own, for NodeMemory

	CallTimeout   time.Duration // for Backend calls other than polls; default: 8 s, because clients give up after 10 s
	NodeMemory    int64         // see frontend.ReplyLimits
	MaxConns      int           // at this limit, new connections evict others, see httpcall.Config; default: 20,000
	MaxConnsPerIP int           // default: MaxConns
	MaxWide       int           // messages of a wide send or publish; default and maximum: Limits.ReceiveEntries

	Audit    *frontend.AuditBuffer   // nil disables auditing
	Requests *frontend.RequestCounts // may be nil

	// Pages serves the web pages below PagesPath, which begins and ends with a slash. A browser that requests "/" is redirected
	// there. An empty PagesPath disables the pages. RemoteAddr of their requests is the client's address, also behind a trusted
	// proxy.
	Pages     http.Handler
	PagesPath string

	// Admin serves the requests below AdminPath, in the same way as Pages. It is the part of the admin API that accounts may use.
	Admin     http.Handler
	AdminPath string
}

// Server is the HTTP front end. It is safe for concurrent use.
type Server struct {
	config      Config
	port        *httpcall.Port
	others      []httpcall.Protocol
	plain       PlainPost                    // may be nil
	calls       sync.Pool                    // *call
	scratchPool sync.Pool                    // *scratch
	httpServer  atomic.Pointer[http1.Server] // nil until NewHTTPServer is called
}

// Recheck ends the polls whose access keys or permissions are no longer valid. The node calls it when keys may have changed.
func (s *Server) Recheck() {
	s.port.Verifier.Recheck()
	if httpServer := s.httpServer.Load(); httpServer != nil {
		httpServer.Wake()
	}
}

// Port returns the state that other protocols on the same port share with this server.
func (s *Server) Port() *httpcall.Port { return s.port }

// AddProtocol passes the requests that p accepts to p. It must be called before the server gets its first request.
func (s *Server) AddProtocol(p httpcall.Protocol) { s.others = append(s.others, p) }

// Conns returns the number of open connections of the servers that NewHTTPServer created, excluding evicted connections.
func (s *Server) Conns() int { return s.port.Conns() }

// Used lists the access keys that were used since the last call.
func (s *Server) Used() []string { return s.port.Verifier.Used() }

// New creates a Server.
func New(config Config) *Server {
	if config.Limits == (api.Limits{}) {
		config.Limits = api.DefaultLimits()
	}
	if config.Logger == nil {
		config.Logger = slog.Default()
	}
	nodeClock := clock.OrReal(config.NodeClock)
	if config.Quotas == nil {
		config.Quotas = quota.NewLimiter(nodeClock)
	}
	if config.Polls == nil {
		config.Polls = frontend.NewPolls(100_000)
	}
	if config.Unavailable == nil {
		config.Unavailable = func() bool { return false }
	}
	if config.Ready == nil {
		config.Ready = func() bool { return !config.Unavailable() }
	}
	if config.Protocols == nil {
		config.Protocols = []api.Protocol{api.ProtocolQueue, api.ProtocolHTTP, api.ProtocolFunction}
	}
	config.PublicURL = strings.TrimSuffix(config.PublicURL, "/")
	config.CallTimeout = cmp.Or(config.CallTimeout, 8*time.Second)
	if config.Memory == nil {
		config.Memory = frontend.NewMemory(config.NodeMemory)
	}
	config.MaxConns = cmp.Or(config.MaxConns, frontend.DefaultMaxConns)
	config.MaxConnsPerIP = cmp.Or(config.MaxConnsPerIP, config.MaxConns)
	config.MaxWide = cmp.Or(config.MaxWide, config.Limits.ReceiveEntries)
	verifier := auth.NewVerifier(auth.Config{
		Keys: config.Keys, Window: config.Window, Clock: config.Clock, NodeClock: config.NodeClock, Aliases: config.Hosts, AppIDOwner: config.AppIDOwner,
		AnyKey: config.AnyKey, ClockCheck: config.ClockCheck,
	})
	return &Server{config: config, port: httpcall.NewPort(httpcall.Config{
		Verifier: verifier, Quotas: config.Quotas, Polls: config.Polls, Audit: config.Audit, Requests: config.Requests,
		Proxies: config.Proxies, Clock: nodeClock, Logger: config.Logger, Gate: config.Gate,
		CallTimeout: config.CallTimeout, MaxPollWait: time.Duration(config.Limits.PollingWaitSeconds.Max) * time.Second,
		Replies: frontend.ReplyLimits{NodeMemory: config.NodeMemory, MaxMessage: config.Limits.MaxMsgSize.Max},
		Memory:  config.Memory, MaxConns: config.MaxConns, MaxConnsPerIP: config.MaxConnsPerIP,
	})}
}

// Begin implements http1.Handler.
func (s *Server) Begin(conn *http1.Conn, r *http1.Request, first bool) http1.Call {
	return s.begin(httpcall.HTTP1Peer{HTTP1: conn}, r, first, nil)
}

// begin starts a request. api3 is not nil if the request is signed in its headers as API 3.0 does it.
func (s *Server) begin(peer httpcall.Peer, r *http1.Request, first bool, api3 *api3Call) http1.Call {
	if s.plain != nil && s.plain.Accepts(r) {
		return s.plain.Begin(peer, r, first)
	}
	for _, other := range s.others {
		if api3 == nil && other.Accepts(r) {
			return other.Begin(peer, r, first)
		}
	}
	if len(r.Body) > s.config.Limits.RequestBytes { // the head alone looked like a request of another protocol
		r.Body, r.Err = nil, http1.ErrTooLarge
	}
	isStray := api3 == nil && postsNoAction(r) // before c.begin, which decodes the parameters in place
	if s.plain != nil && isStray && isDocument(r.Body) {
		return s.plain.Refuse(peer, r) // even if a link in the document has the parameters of a signature
	}
	c := s.newCall(peer, r)
	c.api3 = api3
	c.foreignPage = s.config.AnyKey != "" && auth.FromForeignPage(r.Host, r.Headers.Get)
	if r.Err == http1.ErrNoMemory { // the parameters are in the body
		c.fromSDK = bytes.HasPrefix(r.Headers.Get("user-agent"), []byte(sdkPrefix))
	}
	c.begin(bodyRefusal(r.Err), first)
	if s.plain != nil && !c.isRecognized(r) && (isStray || c.postsUnknownAction(r) || s.plain.Explains(r)) {
		c.release()
		return s.plain.Refuse(peer, r)
	}
	return c
}

// maxBodyOf returns the size limit for the body of a request, of which only the head has been read.
func (s *Server) maxBodyOf(head *http1.Request) int {
	for _, other := range s.others {
		if other.Accepts(head) {
			return other.MaxBody()
		}
	}
	return s.config.Limits.RequestBytes
}

// bodyRefusal converts an error from reading the request body to an API error.
func bodyRefusal(err error) error {
	var late http1.SlowBodyError
	switch {
	case err == nil:
		return nil
	case err == http1.ErrNoMemory:
		return frontend.ErrNoRequestMemory
	case errors.As(err, &late):
		return api.ErrBodyTimeout(late.Error())
	}
	return api.ErrUnparsable("body")
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	peer, request, free := s.port.ReadRequest(w, r, s.maxBodyOf)
	defer free()
	var api3 *api3Call
	if action := r.Header.Get("X-TC-Action"); action != "" {
		api3 = &api3Call{action: action, version: r.Header.Get("X-TC-Version"), client: r.Header.Get("X-TC-RequestClient"), header: r.Header}
	}
	s.begin(peer, request, true, api3).Finish()
}

// serve does the checks in their order (see the package comment) and runs the action.
func (c *call) serve(first bool) error {
	if c.encoded && len(c.body) > 0 {
		return api.ErrUnparsable("body") // no client compresses requests, and the signature covers the plain parameters
	}
	if c.api3 == nil && isReadinessCheck(c.path, c.query, c.body) {
		if !c.server.config.Ready() {
			return api.ErrTryAnotherNode
		}
		c.envelope(nil)
		return nil
	}
	if c.server.config.Unavailable() {
		return api.ErrTryAnotherNode
	}
	if c.method != http.MethodGet && c.method != http.MethodPost {
		return api.ErrMethod(c.method)
	}
	if c.api3 != nil {
		return c.serveHeaderSigned()
	}
	if err := c.server.port.Gate.Run(&c.Call, c.size(), c.authenticate); err != nil {
		return err
	}
	name, _ := auth.Find(c.params, "Action")
	known := false
	if c.api3 == nil {
		c.Action, known = frontend.ParseAction(name)
	}
	if err := c.admit(); err != nil {
		return err
	}
	if c.api3 != nil {
		return c.serveApi3(c.params)
	}
	if !known {
		return c.serveDryRun(name, first)
	}
	if !first && !httpcall.CanPipeline(c.Action) {
		return httpcall.ErrDeferred
	}
	return c.run()
}

// authenticate parses a request whose signature is in its parameters, and verifies the signature.
func (c *call) authenticate() error {
	if err := c.parse(); err != nil {
		return err
	}
	c.parsed = true
	c.detectApi3()
	if name, _ := auth.Find(c.params, "Action"); len(name) == 0 {
		return api.ErrNoAction
	}
	signed := c.signed
	if signed == nil {
		signed = c.params
	}
	var refusal *api.Error
	c.Caller.Principal, refusal = c.server.port.Verifier.Verify(&auth.Request{Method: c.method, Host: c.host, Path: c.path, Params: signed, ForeignPage: c.foreignPage})
	if refusal != nil {
		c.server.config.Audit.RecordAuthFailure(c.Caller.RemoteAddr, "", refusal)
		return refusal
	}
	return nil
}

// parse fills c.params, sorted and without duplicates.
func (c *call) parse() error {
	max := c.server.config.Limits.Parameters
	var err error
	if c.method == http.MethodPost {
		err = c.parseBody()
		if err != nil {
			return err
		}
	}
	if len(c.query) > 0 {
		c.params, err = httpcall.ParseForm(c.params, c.query, "uri", max)
		if err != nil {
			return err
		}
	}
	auth.Sort(c.params)
	c.trimNames()
	if text, given := auth.Find(c.params, "clientRequestId"); given {
		c.clientID, err = strconv.ParseUint(string(text), 10, 64)
		c.hasClientID = err == nil
	}
	program, _ := auth.Find(c.params, "RequestClient")
	if len(c.params) == 0 { // the SDK's probe, whose response needs wideHeader
		program = c.headers.Get("user-agent")
	}
	c.fromSDK = bytes.HasPrefix(program, []byte(sdkPrefix))
	return refuseDuplicates(c.params)
}

// run calls the action's handler, which leaves the response in c.out or returns an error.
func (c *call) run() error {
	if handle := messageActions[c.Action]; handle != nil {
		return handle(c)
	}
	// The context does not depend on the connection, because a client that has closed its sending half may still wait for the
	// response.
	ctx, cancel := context.WithTimeout(context.Background(), c.server.port.CallTimeout)
	defer cancel()
	err := managementActions[c.Action](c, ctx)
	if err == nil && c.dryRun {
		c.envelope(nil) // replaces the action's response, whose ids and attributes are not real
	}
	if err == nil && c.api3 == nil && len(c.accepted) > 0 {
		c.texts("acceptedSettings", c.accepted)
	}
	return err
}

func (c *call) backend() *frontend.Backend {
	if c.dryRun {
		return c.server.config.Backend.DryRun()
	}
	return c.server.config.Backend
}

// onTarget builds the handler of an action that takes only the names which read authorizes, and returns no fields.
func onTarget(read func(*call) (frontend.Target, error), do func(*frontend.Backend, context.Context, frontend.Target) error) func(*call, context.Context) error {
	return func(c *call, ctx context.Context) error {
		target, err := read(c)
		if err != nil {
			return err
		}
		if err := do(c.backend(), ctx, target); err != nil {
			return err
		}
		c.envelope(nil)
		return nil
	}
}

// refuse builds the error response for err, and logs failures that are the server's fault.
func (c *call) refuse(err error) {
	c.RecordRefusal(c.backend(), err)
	if c.api3 != nil && c.api3.recordFailure(err, c.ID) {
		return
	}
	refusal, internal := frontend.Refusal(c.Action, err)
	refusal = frontend.RefusalForName(c.lastName, c.Advise(c.backend(), refusal))
	if internal && !c.ClientClosed() {
		c.LogFailure(err)
	}
	c.envelope(refusal)
	c.unavailable = refusal.Unavailable()
}
