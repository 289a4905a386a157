// Package cmqtest runs the real cmq server inside a test. The server listens on loopback, speaks all protocols (CMQ's HTTP and TCP APIs,
// Amazon SQS and SNS), keeps its data in memory, and starts in milliseconds.
//
//	func TestReminder(t *testing.T) {
//		srv := cmqtest.Start(t)
//		c := srv.Client()
//		// create a queue, and send a message with a delay of 30 days
//		srv.Advance(30 * 24 * time.Hour)
//		// receive the message
//	}
//
// Each server has its own ports, data and clock, so tests that start their own servers can run in parallel. A server leaves the
// garbage collector, the signal handlers, the environment and the default logger alone.
//
// A method that fails calls Fatal on the argument of Start, which stops the test only if the test's own goroutine made the call.
//
// The guide "Testing your application" (docs/guides/testing.md) has complete examples, also for other languages.
package cmqtest

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/testserver"
)

// Server is a running server. Its methods may be called from several goroutines.
type Server struct {
	t      testing.TB
	server *testserver.Server
	addrs  api.Node
	key    api.AccessKey
	client func() *client.Client
}

// Start starts a server without queues and topics. The server stops when the test ends. It writes its errors to the test's log.
func Start(t testing.TB, options ...Option) *Server {
	t.Helper()
	s := &Server{t: t, key: api.AccessKey{ID: "AKIDcmqtest", Secret: rand.Text(), Enabled: true}}
	s.client = sync.OnceValue(func() *client.Client { return s.NewClient() })
	cfg := testserver.Config{Node: defaults()}
	cfg.Node.Key = s.key
	cfg.Node.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	cfg.Node.Failed = func(err error) { t.Errorf("cmqtest: the server has failed: %v", err) }
	for _, option := range options {
		option.apply(&cfg)
	}
	if id, given := cfg.Node.AccountNumbers[api.FirstAccount]; given && (len(id) != 12 || strings.Trim(id, "0123456789") != "") {
		t.Fatalf("cmqtest: the AWS account ID %q must have 12 digits", id)
	}
	listeners, err := listen(3)
	s.check(err)
	cfg.Node.HTTP, cfg.Node.TCP, cfg.Node.Admin = listeners[0], listeners[1], listeners[2]
	s.addrs = api.Node{ID: cfg.Node.ID, HTTP: listeners[0].Addr().String(), TCP: listeners[1].Addr().String(), Admin: listeners[2].Addr().String()}
	cfg.Node.Nodes = []api.Node{s.addrs}
	s.server, err = testserver.Start(cfg)
	s.check(err)
	t.Cleanup(func() {
		if err := s.server.Stop(); err != nil {
			t.Errorf("cmqtest: stopping the server: %v", err)
		}
	})
	return s
}

// defaults returns the settings of cmq dev. It leaves out the console, which would take most of the time of a start.
func defaults() node.Options {
	const day = 24 * time.Hour
	return node.Options{
		ID: 1, Cluster: "test", Version: "cmqtest", ClockSkew: 15 * time.Minute,
		KeepUsage: 90 * day, KeepAudit: 90 * day,
		PushAllow: []string{"127.0.0.0/8", "::1"}, PushPerHost: 256, TestServer: node.TestServer{SharesProcess: true},
	}
}

// listen opens count listeners on free loopback ports.
func listen(count int) (all []net.Listener, err error) {
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			for _, opened := range all {
				opened.Close()
			}
			return nil, err
		}
		all = append(all, l)
	}
	return all, nil
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("cmqtest: %v", err)
	}
}

// Endpoint returns the URL for CMQ's HTTP API, SQS and SNS, such as http://127.0.0.1:41234.
func (s *Server) Endpoint() string { return "http://" + s.addrs.HTTP }

// TCPEndpoint returns the URL for CMQ's TCP protocol, such as tcp://127.0.0.1:41235.
func (s *Server) TCPEndpoint() string { return "tcp://" + s.addrs.TCP }

// AdminEndpoint returns the URL of the admin API, which also serves the metrics.
func (s *Server) AdminEndpoint() string { return "http://" + s.addrs.Admin }

// SecretID returns the id of the access key. AWS clients call it the access key id.
func (s *Server) SecretID() string { return s.key.ID }

// SecretKey returns the secret of the access key. AWS clients call it the secret access key.
func (s *Server) SecretKey() string { return s.key.Secret }

// Env returns the variables, in the form NAME=VALUE, that point a child process at the server: those of the cmq command and those of
// AWS clients. Append them to os.Environ.
func (s *Server) Env() []string {
	return []string{
		"CMQ_ENDPOINT=" + s.Endpoint(), "CMQ_ADMIN=" + s.AdminEndpoint(), "CMQ_SECRET_ID=" + s.key.ID, "CMQ_SECRET_KEY=" + s.key.Secret,
		"AWS_ENDPOINT_URL=" + s.Endpoint(), "AWS_ACCESS_KEY_ID=" + s.key.ID, "AWS_SECRET_ACCESS_KEY=" + s.key.Secret,
		"AWS_ENDPOINT_URL_SQS=" + s.Endpoint(), "AWS_ENDPOINT_URL_SNS=" + s.Endpoint(), "AWS_ENDPOINT_URL_STS=" + s.Endpoint(), // these take precedence
		"AWS_REGION=us-east-1", "AWS_DEFAULT_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true",
	}
}

// Client returns a client with the default options. Each call returns the same client, which is closed when the test ends.
func (s *Server) Client() *client.Client { return s.client() }

// NewClient returns a new client with options, such as client.WithTCP. It is closed when the test ends.
func (s *Server) NewClient(options ...client.Option) *client.Client {
	s.t.Helper()
	c, err := client.New(s.Endpoint(), s.key.ID, s.key.Secret, options...)
	s.check(err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// Now returns the server's time: real time plus all advances.
func (s *Server) Now() time.Time { return s.server.Status().Now }

// Advance moves the server's clock ahead by d. It returns when everything that the server would have done in that time is done: delays
// and visibility timeouts have ended, messages have expired or moved to dead-letter queues, and push deliveries were retried.
// Advance(0) waits for the work that is due, such as the delivery of a published message. It may return before a job, such as a redrive,
// has ended. To wait for a job, advance by a few seconds, or longer if the job has a rate limit.
//
// Advance does not wait for clients, and does not affect their timers. So a consumer that is running may miss a message that becomes
// receivable and expires during one call. The clock also keeps running with real time.
//
// The server rounds a delay of more than a minute up by at most a second. If such a delay has just ended, Advance adds the rounding, so
// that advancing by exactly a message's delay makes the message receivable.
//
// Advance fails if the server stays busy for a minute of real time, or if the clock would be more than 3,650 days ahead.
func (s *Server) Advance(d time.Duration) {
	s.t.Helper()
	s.check(s.server.Advance(context.Background(), d))
}

// Reset deletes all data, ends all faults, and returns the clock to real time. The addresses and the access key stay the same.
// Reset closes the connections of clients, which then connect again.
func (s *Server) Reset() {
	s.t.Helper()
	s.check(s.server.Reset(context.Background()))
}
