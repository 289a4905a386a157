package sqs

import (
	"log/slog"
	"maps"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/manualclock"
)

// rig is the client port of a node, with an in-memory backend and a manual clock. Its account 1 has the queue "q".
type rig struct {
	t      *testing.T
	clock  *manualclock.Clock
	fake   *frontendtest.Backend
	users  *frontendtest.Users
	port   *cmqhttp.Server
	scheme string
	host   string
	client *http.Client
	user   string // whose key signs the requests
}

const (
	testDate = "20231114T221320Z" // the start of the rig's clock
	arnOf    = "arn:aws:sqs:eu-west-1:000000000001:"
)

// testTime returns the time of testDate.
func testTime() time.Time { return time.Unix(1700000000, 0) }

func newRig(t *testing.T, change ...func(*cmqhttp.Config, *awscall.Config)) *rig {
	return newRigWithLimits(t, func(*api.Limits) {}, change...)
}

func newRigWithLimits(t *testing.T, limits func(*api.Limits), change ...func(*cmqhttp.Config, *awscall.Config)) *rig {
	return newRigWithBackend(t, limits, func(b frontend.Unguarded) frontend.Unguarded { return b }, change...)
}

// newRigWithBackend gives the front end the result of wrap as its backend.
func newRigWithBackend(t *testing.T, limits func(*api.Limits), wrap func(frontend.Unguarded) frontend.Unguarded,
	change ...func(*cmqhttp.Config, *awscall.Config),
) *rig {
	c := manualclock.New(testTime())
	r := &rig{t: t, clock: c, fake: frontendtest.New(t, c, limits), users: new(frontendtest.Users), scheme: "http", user: "1", client: &http.Client{Transport: new(http.Transport)}}
	r.users.Grant("1", "1")
	r.users.Grant("2", "2")
	backend := frontend.NewBackend(wrap(r.fake))
	portConfig := cmqhttp.Config{Backend: backend, Keys: r.users, Logger: slog.New(slog.DiscardHandler)}
	config := awscall.Config{Backend: portConfig.Backend, Clock: c}
	for _, f := range change {
		f(&portConfig, &config)
	}
	r.port = cmqhttp.New(portConfig)
	config.Port = r.port.Port()
	r.port.AddProtocol(awscall.New(config, checkingLimits(t, Service())))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r.serve(listener)
	r.ok("CreateQueue", `{"QueueName":"q"}`)
	return r
}

// checkingLimits makes the test fail if any of its requests has modified the limits, which all requests share.
func checkingLimits(t *testing.T, service *awscall.Service) *awscall.Service {
	var once sync.Once
	create := service.Actions["CreateQueue"]
	run := create.Run
	create.Run = func(c *awscall.Call) error {
		once.Do(func() {
			shared, before := c.Limits(), *c.Limits()
			t.Cleanup(func() { require.Equal(t, before, *shared) })
		})
		return run(c)
	}
	service.Actions = maps.Clone(service.Actions)
	service.Actions["CreateQueue"] = create
	return service
}

// serve makes the port accept connections from listener until the test ends. Later requests of the rig go there.
func (r *rig) serve(listener net.Listener) {
	server, done := r.port.NewHTTPServer(), make(chan struct{})
	go func() {
		server.Serve(listener)
		close(done)
	}()
	r.t.Cleanup(func() {
		server.Close()
		<-done
	})
	r.host = listener.Addr().String()
}

// aws returns the client for the rig's current address and user. The methods below are short forms of its methods.
func (r *rig) aws() awsclient.SQS {
	return awsclient.SQS{
		T: r.t, HTTP: r.client, Scheme: r.scheme, Host: r.host,
		Service: "sqs", KeyID: r.user, Secret: frontendtest.Secret, Now: testTime,
	}
}

func (r *rig) request(method, target, jsonAction, body string) *http.Request {
	return r.aws().Request(method, target, jsonAction, body)
}

func (r *rig) ok(action, format string, args ...any) string {
	return r.aws().OK(action, format, args...)
}

func (r *rig) fails(want, action, format string, args ...any) string {
	return r.aws().Fails(want, action, format, args...)
}

func (r *rig) send(request *http.Request) (*http.Response, string) { return r.aws().Send(request) }
func (r *rig) receive(queue string) []awsclient.ReceivedMessage    { return r.aws().Receive(queue) }
func (r *rig) set(queue, name, value string)                       { r.aws().Set(queue, name, value) }

func parse[T any](t *testing.T, text string) T { return awsclient.Parse[T](t, text) }

var (
	bodies    = awsclient.Bodies
	outcomes  = awsclient.Outcomes
	redriveTo = awsclient.RedriveTo
)
