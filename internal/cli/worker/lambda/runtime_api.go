package lambda

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// MaxPayloadBytes is Lambda's limit for an event and for a response.
const MaxPayloadBytes = 6 << 20

// reconnectTime is how long a runtime still counts as connected between its response and its next request.
const reconnectTime = 5 * time.Second

// errorTypeHeader marks a failure. A runtime sends it as a trailer if the handler fails after its response has begun.
const errorTypeHeader = "Lambda-Runtime-Function-Error-Type"

// ErrRuntimeGone means that the runtime disconnected before it got the event.
var ErrRuntimeGone = errors.New("the runtime disconnected before it got the event")

// API serves the Runtime API to any number of runtimes. It is safe for concurrent use.
type API struct {
	functionARN string
	onInitError func(error)

	waiting    chan *Runtime // unbuffered: each sender is a runtime that waits for an invocation
	running    sync.Map      // request id to *invocation, until Invoke returns
	active     atomic.Int64  // runtimes that wait or work
	lastActive atomic.Int64  // Unix nanoseconds at which active last decreased
}

// NewAPI returns an API that calls onInitError when a runtime reports that it cannot load its handler.
func NewAPI(functionARN string, onInitError func(error)) *API {
	return &API{functionARN: functionARN, onInitError: onInitError, waiting: make(chan *Runtime)}
}

// Process is the process behind a listener, if the caller has started it. The API cannot otherwise tell that a runtime has crashed,
// because a runtime may close its connection after each request.
type Process struct {
	Alive     context.Context // ends when the process has exited or is being terminated; the cause says why
	Terminate func()          // returns when the process has exited
	Invoked   atomic.Bool     // set by the API when the process gets an event
}

// Runtime is a runtime that waits for an invocation. Its holder calls Invoke at most once, and then Release.
type Runtime struct {
	api       *API
	process   *Process
	connected context.Context
	next      chan *invocation
	released  chan struct{}
}

type invocation struct {
	id       string
	event    []byte
	deadline time.Time
	result   chan result // has room for one result; later ones are dropped
}

type result struct {
	response []byte
	err      error
}

// Handler returns the routes for the runtimes of one process. process is nil if somebody else starts the runtimes.
func (a *API) Handler(process *Process) http.Handler {
	process = cmp.Or(process, &Process{Alive: context.Background(), Terminate: func() {}})
	const prefix = " /2018-06-01/runtime/"
	mux := http.NewServeMux()
	mux.HandleFunc("GET"+prefix+"invocation/next", func(w http.ResponseWriter, r *http.Request) { a.serveNext(w, r, process) })
	mux.HandleFunc("POST"+prefix+"invocation/{id}/response", func(w http.ResponseWriter, r *http.Request) {
		a.acceptResult(w, r.PathValue("id"), readResponse(r))
	})
	mux.HandleFunc("POST"+prefix+"invocation/{id}/error", func(w http.ResponseWriter, r *http.Request) {
		a.acceptResult(w, r.PathValue("id"), result{err: readError(r)})
	})
	mux.HandleFunc("POST"+prefix+"init/error", func(w http.ResponseWriter, r *http.Request) {
		a.onInitError(readError(r))
		accept(w)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if mayBeFromWebPage(r) {
			http.Error(w, "the Runtime API serves only runtimes that use a loopback address", http.StatusForbidden)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// mayBeFromWebPage recognizes the requests with which a page in the user's browser could take messages: those that the browser marks,
// and those for a public name that resolves to loopback. Containers reach their host by names such as host.docker.internal.
func mayBeFromWebPage(r *http.Request) bool {
	host, _, _ := net.SplitHostPort(r.Host)
	local := host == "localhost" || net.ParseIP(host) != nil || strings.HasSuffix(host, ".internal")
	return !local || r.Header.Get("Sec-Fetch-Site") != ""
}

// accept answers a result, even a late one. Any other status would make the official runtimes exit.
func accept(w http.ResponseWriter) {
	const body = `{"status":"OK"}`
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(http.StatusAccepted)
	_, _ = io.WriteString(w, body) // the result counts even if the runtime is gone
	_ = http.NewResponseController(w).Flush()
}

// acceptResult is finish for a result that the runtime has posted. It answers before the invocation ends, because a
// command that is stopping then closes the connection.
func (a *API) acceptResult(w http.ResponseWriter, id string, r result) {
	call, found := a.running.LoadAndDelete(id) // from here on, an exit of the process cannot replace the result
	accept(w)
	if found {
		call.(*invocation).result <- r
	}
}

// serveNext offers a runtime to the callers of Await, until one of them has an invocation for it.
func (a *API) serveNext(w http.ResponseWriter, r *http.Request, process *Process) {
	defer a.countActive()()
	ctx, cancel := context.WithCancel(process.Alive)
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	for ctx.Err() == nil {
		runtime := &Runtime{api: a, process: process, connected: ctx, next: make(chan *invocation), released: make(chan struct{})}
		select {
		case a.waiting <- runtime:
		case <-ctx.Done():
		}
		select {
		case call := <-runtime.next:
			process.Invoked.Store(true)
			a.send(w, call)
			return
		case <-runtime.released:
		case <-ctx.Done():
		}
	}
	<-r.Context().Done() // a process that is being terminated would log any response as an error
}

func (a *API) send(w http.ResponseWriter, call *invocation) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Content-Length", strconv.Itoa(len(call.event)))
	h.Set("Lambda-Runtime-Aws-Request-Id", call.id)
	h.Set("Lambda-Runtime-Deadline-Ms", strconv.FormatInt(call.deadline.UnixMilli(), 10))
	h.Set("Lambda-Runtime-Invoked-Function-Arn", a.functionARN)
	// Some runtimes crash without a trace id. It is not sampled, because there is no X-Ray daemon.
	h.Set("Lambda-Runtime-Trace-Id", fmt.Sprintf("Root=1-%08x-%024x;Parent=%016x;Sampled=0", time.Now().Unix(), rand.Uint64(), rand.Uint64()))
	// A failure counts as a receive, because the event itself may have crashed the runtime.
	if _, err := w.Write(call.event); err != nil {
		a.finish(call.id, result{err: fmt.Errorf("the runtime did not read the event: %w", err)})
	}
}

// finish ends an invocation, unless it has ended before.
func (a *API) finish(id string, r result) {
	if call, found := a.running.LoadAndDelete(id); found {
		call.(*invocation).result <- r
	}
}

func readResponse(r *http.Request) result {
	body, err := io.ReadAll(io.LimitReader(r.Body, MaxPayloadBytes+1))
	switch errorType := cmp.Or(r.Header.Get(errorTypeHeader), r.Trailer.Get(errorTypeHeader)); {
	case err != nil:
		return result{err: fmt.Errorf("the handler's response is incomplete: %w", err)}
	case len(body) > MaxPayloadBytes:
		return result{err: fmt.Errorf("the handler's response has more than %d bytes", MaxPayloadBytes)}
	case errorType != "":
		details, _ := base64.StdEncoding.DecodeString(r.Trailer.Get("Lambda-Runtime-Function-Error-Body")) // they are optional
		return result{err: handlerError(errorType, details)}
	}
	return result{response: body}
}

func readError(r *http.Request) error {
	body, _ := io.ReadAll(io.LimitReader(r.Body, MaxPayloadBytes)) // a part of the text is better than none
	return handlerError(r.Header.Get(errorTypeHeader), body)
}

// handlerError returns the error that a runtime has reported. It accepts any text in place of Lambda's JSON object.
func handlerError(errorType string, body []byte) error {
	var report struct{ ErrorType, ErrorMessage string }
	if json.Unmarshal(body, &report) != nil {
		report.ErrorMessage = string(body)
	}
	return fmt.Errorf("%s: %s", cmp.Or(report.ErrorType, errorType, "error"), cmp.Or(report.ErrorMessage, "the handler gave no message"))
}

// countActive counts a runtime as active until the returned function is called.
func (a *API) countActive() (end func()) {
	a.active.Add(1)
	return func() {
		a.lastActive.Store(time.Now().UnixNano())
		a.active.Add(-1)
	}
}

// HasRuntime reports whether a runtime waits for an invocation or works on one, or did so a moment ago.
func (a *API) HasRuntime() bool {
	return a.active.Load() > 0 || time.Since(time.Unix(0, a.lastActive.Load())) < reconnectTime
}

// Await returns a runtime that waits for an invocation, or nil when ctx ends.
func (a *API) Await(ctx context.Context) *Runtime {
	select {
	case runtime := <-a.waiting:
		return runtime
	case <-ctx.Done():
		return nil
	}
}

// Connected returns a context that ends when the runtime stops waiting.
func (r *Runtime) Connected() context.Context { return r.connected }

// Release offers the runtime to other callers of Await, unless it was invoked.
func (r *Runtime) Release() { close(r.released) }

// Invoke passes an event to the runtime, and returns the handler's response. ctx must have a deadline. If it ends first, Invoke
// terminates the runtime's process, and returns the cause of ctx.
func (r *Runtime) Invoke(ctx context.Context, event []byte) ([]byte, error) {
	defer r.api.countActive()()
	id := api.FormatUUID(rand.Uint64(), rand.Uint64()) // random, so that a response to an earlier cmq process matches no invocation
	call := &invocation{id: id, event: event, result: make(chan result, 1)}
	call.deadline, _ = ctx.Deadline()
	r.api.running.Store(call.id, call)
	defer r.api.running.Delete(call.id)
	select {
	case r.next <- call:
	case <-r.connected.Done():
		return nil, ErrRuntimeGone
	}
	select {
	case done := <-call.result:
		return done.response, done.err
	case <-r.process.Alive.Done():
		r.api.finish(call.id, result{err: context.Cause(r.process.Alive)}) // the process may have responded before it exited
		done := <-call.result
		return done.response, done.err
	case <-ctx.Done():
		r.process.Terminate()
		return nil, context.Cause(ctx)
	}
}
