package sns

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/frontend/sqs"
	"github.com/opencmq/cmq/internal/iam/quota"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/manualclock"
)

// rig is the client port of a node, with an in-memory backend and a manual clock. Its account 1 has the topic "t" and the queue "q".
type rig struct {
	t      *testing.T
	clock  *manualclock.Clock
	fake   *frontendtest.Backend
	users  *frontendtest.Users
	quotas *quota.Limiter
	audit  *frontend.AuditBuffer
	base   string
	client *http.Client

	afterRead atomic.Pointer[func()] // see observed
	blocked   atomic.Bool            // the node delivers to no URL
}

const (
	topics  = "arn:aws:sns:eu-west-1:000000000001:"
	queues  = "arn:aws:sqs:eu-west-1:000000000001:"
	topicT  = topics + "t"
	hook    = "https://example.com/hook" // no test delivers to it
	anyUUID = "0b7e6c1e-5f0a-4d5e-9d53-2f6f0c1a7b11"

	badParameter = "400 InvalidParameter"
	denied       = "403 AuthorizationError"
	absent       = "404 NotFound"
)

func newRig(t *testing.T, limits ...func(*api.Limits)) *rig {
	c := manualclock.New(time.Unix(1700000000, 0))
	r := &rig{
		t: t, clock: c, fake: frontendtest.New(t, c, limits...), users: new(frontendtest.Users), quotas: quota.NewLimiter(c), audit: new(frontend.AuditBuffer),
		client: &http.Client{Transport: new(http.Transport)},
	}
	r.users.Grant("1", "1")
	backend := frontend.NewBackend(fixedKey{observed{r.fake, &r.afterRead}})
	port := cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: r.users, Quotas: r.quotas, Audit: r.audit, Logger: slog.New(slog.DiscardHandler)})
	service := Service(Config{CheckURL: r.checkURL})
	port.AddProtocol(awscall.New(awscall.Config{Port: port.Port(), Backend: backend, Clock: c}, sqs.Service(), service))

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, done := port.NewHTTPServer(), make(chan struct{})
	go func() {
		server.Serve(listener)
		close(done)
	}()
	t.Cleanup(func() {
		server.Close()
		<-done
	})
	r.base = "http://" + listener.Addr().String()
	r.ok("CreateTopic", "Name", "t")
	r.createQueue("q")
	return r
}

func (r *rig) checkURL(url string) error {
	if r.blocked.Load() || strings.Contains(url, ".internal") {
		return errors.New("internal host")
	}
	return nil
}

// fixedKey has a signing key that it need not generate.
type fixedKey struct{ frontend.Unguarded }

// SigningKey is needed only for the names of subscriptions. Generating a real key would take most of the time of a test.
func (fixedKey) SigningKey(context.Context) (*api.SigningKey, error) {
	return &api.SigningKey{PrivateKey: "private"}, nil
}

// aws returns the client. The methods below are short forms of its methods.
func (r *rig) aws() awsclient.SNS {
	addr := strings.TrimPrefix(r.base, "http://")
	c := awsclient.Client{Addr: addr, Host: addr, HTTP: r.client, KeyID: "1", Secret: frontendtest.Secret, Now: r.clock.Now}
	return awsclient.SNS{T: r.t, Client: c}
}

func (r *rig) get(path string) *awsclient.SNSResponse { return r.aws().Get(path) }

func (r *rig) ok(action string, parameters ...string) *awsclient.SNSResponse {
	return r.aws().OK(action, parameters...)
}

func (r *rig) fails(want, action string, parameters ...string) string {
	return r.aws().Fails(want, action, parameters...)
}

func (r *rig) subscribe(topic, protocol, endpoint string, attributes ...string) string {
	return r.aws().Subscribe(topic, protocol, endpoint, attributes...)
}

func (r *rig) subscription(arn string) map[string]string { return r.aws().Subscription(arn) }
func (r *rig) createQueue(name string)                   { r.aws().CreateQueue(name) }
func (r *rig) listedARN() string                         { return r.aws().ListedARN() }

var (
	named           = awsclient.Named
	message         = awsclient.Message
	to              = awsclient.To
	setting         = awsclient.Setting
	confirmLink     = awsclient.ConfirmLink
	unsubscribeLink = awsclient.UnsubscribeLink
)

// stored returns the subscription of the topic "t" with this endpoint, as the metadata has it.
func (r *rig) stored(protocol, endpoint string) *api.Subscription {
	r.t.Helper()
	_, all, err := r.fake.ListSubscriptions(r.t.Context(), "1", "t", "", 0, math.MaxInt)
	require.NoError(r.t, err)
	at := slices.IndexFunc(all, endpointOfRequest(protocol, endpoint).IsOf)
	require.GreaterOrEqual(r.t, at, 0, "no subscription has the endpoint")
	return all[at]
}
