package protocol

import (
	"context"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/test/support/deployments"
	"github.com/opencmq/cmq/test/support/tier"
)

// deployment is one way to run the server.
type deployment struct {
	name string
	run  func(t *testing.T, test func(*server))
}

var basicDeployments = []deployment{{"memory", inMemory}, {"one node", onNodes(1)}, {"three nodes", onNodes(3)}}

// onEachDeployment runs a test on a new server of each deployment. The small size has only the first.
func onEachDeployment(t *testing.T, test func(*server)) {
	all := slices.Clone(tier.Size(basicDeployments[:1], basicDeployments))
	for _, d := range deployments.For(t, sample...) {
		if !differs(t.Name(), d.Name) {
			all = append(all, deployment{d.Name, onVirtualTime(d.Start)})
		}
	}
	for _, d := range all {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			d.run(t, func(s *server) {
				s.deployment = d.name
				s.setEpoch()
				s.client = &http.Client{Transport: &http.Transport{DialContext: s.dial}}
				defer s.client.CloseIdleConnections()
				test(s)
			})
		})
	}
}

func inMemory(t *testing.T, test func(*server)) {
	srv := cmqtest.Start(t)
	test(&server{
		t: t, host: strings.TrimPrefix(srv.Endpoint(), "http://"), tcp: strings.TrimPrefix(srv.TCPEndpoint(), "tcp://"), adminURL: srv.AdminEndpoint(),
		root: adminapi.Key{ID: srv.SecretID(), Secret: srv.SecretKey()},
		dial: new(net.Dialer).DialContext, listen: func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) },
		now: srv.Now, jump: srv.Advance, margin: 20 * time.Second,
	})
}

// server is a running deployment, as a test sees it.
type server struct {
	t         *testing.T
	host, tcp string // the addresses for HTTP and TCP
	adminURL  string
	root      adminapi.Key // of the root user of account 1
	dial      func(ctx context.Context, network, addr string) (net.Conn, error)
	listen    func(addr string) (net.Listener, error)
	now       func() time.Time
	jump      func(time.Duration)
	// margin is the time that a slow machine may add to the server's clock between two requests. It is 0 on virtual time.
	margin time.Duration

	deployment string // its name

	client   *http.Client
	start    time.Time            // the server's time for which epoch stands
	advanced time.Duration        // the sum of the advances since start
	numbers  frontendtest.Numbers // shortens the message ids and receipt handles of the CMQ protocols
	users    int                  // the number of users that userWith has created
}

// anyPort makes listen choose a free port.
const anyPort = "127.0.0.1:0"

// advance moves the server's clock ahead, and waits for the work that becomes due.
//
// Keep d below an hour. A node allows for its peers' clocks to have drifted by d/500, and no ping corrects that before
// the next request. A forwarded request then expires if d/500 exceeds expiry.MaxValidity.
func (s *server) advance(d time.Duration) {
	s.t.Helper()
	s.jump(d)
	s.advanced += d
}

// pause is like advance, but expected timestamps do not count the time. It is for short pauses, such as those between the steps of a job.
func (s *server) pause(d time.Duration) { s.jump(d) }

// awaitIdle waits for the server's background work, such as the transfer of messages between queues.
func (s *server) awaitIdle() { s.advance(0) }

// advanceAlmost advances the clock so that a period of length d, which has just begun, is about to end: one second of it is left, plus the
// margin. advanceRest then ends the period.
func (s *server) advanceAlmost(d time.Duration) { s.advance(d - time.Second - s.margin) }

func (s *server) advanceRest() { s.advance(time.Second + s.margin) }

// epoch stands for the start of the test in expected responses. So 1700000030 is the time after advances of 30 seconds.
const epoch = 1700000000

var (
	expectedTime = regexp.MustCompile(`\b(17000\d{5})(000)?\b`) // in seconds or in milliseconds
	digits       = regexp.MustCompile(`^\d+`)
)

// setEpoch makes epoch stand for the server's current time.
func (s *server) setEpoch() { s.start, s.advanced = s.now(), 0 }

// unix returns the server's Unix time that corresponds to epoch plus the seconds.
func (s *server) unix(seconds int64) string { return strconv.FormatInt(s.start.Unix()+seconds, 10) }

// matchTimes replaces each timestamp in got by the timestamp at the same place in want, if the two agree; see epoch. A timestamp may be
// late by as much as the clock has run by itself, or in pauses, since then.
func (s *server) matchTimes(got, want string) string {
	skew := s.margin / 10 // a replica set reads the wall clock once, and a slow machine may interrupt that
	earliest, latest := s.start.Add(-skew).Unix(), s.now().Add(skew-s.advanced).Unix()
	for _, at := range expectedTime.FindAllStringSubmatchIndex(want, -1) {
		rest, found := strings.CutPrefix(got, want[:at[0]])
		if !found {
			break
		}
		number := digits.FindString(rest)
		actual, _ := strconv.ParseInt(number, 10, 64) // 0 if there is no number, which never agrees
		expected, _ := strconv.ParseInt(want[at[2]:at[3]], 10, 64)
		if inMilliseconds := at[4] >= 0; inMilliseconds {
			actual /= 1000
		}
		actual -= expected - epoch
		if earliest <= actual && actual <= latest {
			got = want[:at[1]] + rest[len(number):]
		}
	}
	return got
}

// matchTimesIn applies matchTimes to the values of a map.
func (s *server) matchTimesIn(got, want map[string]string) {
	for name, value := range got {
		got[name] = s.matchTimes(value, want[name])
	}
}

// want compares a response with the expected text, whose timestamps are relative to epoch.
func (s *server) want(got, want string, name ...string) {
	s.t.Helper()
	got = s.matchTimes(s.withoutSitePolicy(got), want)
	if got != want {
		s.t.Errorf("%s\n got %s\nwant %s\n(%d stands for %s)", strings.Join(name, " "), got, want, epoch, s.unix(0))
	}
}

// endpoint starts an HTTP server for push deliveries, and returns its URL.
func (s *server) endpoint(handler http.HandlerFunc) string {
	l, err := s.listen(anyPort)
	require.NoError(s.t, err)
	receiver := &http.Server{Handler: handler}
	go receiver.Serve(l)
	s.t.Cleanup(func() { receiver.Close() })
	return "http://" + l.Addr().String() + "/hook"
}
