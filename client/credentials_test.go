package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/client/internal/tcptest"
)

// hourlyKeys issues credentials that last an hour.
type hourlyKeys struct {
	issued atomic.Int32
	down   atomic.Bool
}

func (h *hourlyKeys) fetch(context.Context) (client.Credentials, error) {
	if h.down.Load() {
		return client.Credentials{}, errors.New("the issuer is down")
	}
	return client.Credentials{SecretID: fmt.Sprint("key", h.issued.Add(1)), SecretKey: testKey, Expires: time.Now().Add(time.Hour)}, nil
}

func renewingClient(t *testing.T, endpoint string, opts ...client.Option) *client.Client {
	t.Helper()
	c, err := client.New(endpoint, "", "", opts...)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestCredentialsOutlastAnOutageOfTheirSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys hourlyKeys
		n := tcptest.NewNetwork()
		defer n.Close()
		n.Start("a:1", func(*tcptest.Session, *tcptest.Request) { t.Error("a request was sent with expired credentials") })
		c := renewingClient(t, "tcp://a:1", client.WithCredentials(keys.fetch), client.WithDialer(n.Dial))
		current := func() string {
			key, err := c.Credentials(t.Context())
			assert.NoError(t, err)
			return key.SecretID
		}
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() { assert.Equal(t, "key1", current()) })
		}
		callers.Wait()
		tcptest.Pass(31 * time.Minute)
		require.Equal(t, "key2", current())

		keys.down.Store(true)
		tcptest.Pass(58 * time.Minute)
		require.Equal(t, "key2", current())
		tcptest.Pass(2 * time.Minute)
		_, err := c.Queue("orders").Send(t.Context(), "x")
		require.ErrorContains(t, err, "the issuer is down")
		require.True(t, client.Temporary(err))
		require.Equal(t, client.NotStored, client.OutcomeOf(err))

		keys.down.Store(false)
		require.Equal(t, "key3", current())
		c.Close()
		tcptest.Pass(2 * time.Hour)
		require.EqualValues(t, 3, keys.issued.Load(), "a closed client renews nothing")
	})
}

func TestRenewalReplacesTCPConnectionsWithoutFailingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys hourlyKeys
		n := tcptest.NewNetwork()
		defer n.Close()
		n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) { // some call is always in flight
			time.AfterFunc(time.Second, func() { s.Answer(r, tcptest.Answer{IDs: []uint64{1}}) })
		})
		short := func(ctx context.Context) (client.Credentials, error) {
			key, err := keys.fetch(ctx)
			key.Expires = time.Now().Add(21 * time.Second)
			return key, err
		}
		c := renewingClient(t, "tcp://a:1", client.WithCredentials(short), client.WithDialer(n.Dial), client.WithRetries(0))
		for range 35 {
			_, err := c.Queue("orders").Send(t.Context(), "x")
			require.NoError(t, err)
		}
		require.EqualValues(t, 4, keys.issued.Load())
		require.Equal(t, 4, n.Dials("a:1"))
	})
}

func TestRejectedCredentialsAreReplaced(t *testing.T) {
	t.Run("HTTP", func(t *testing.T) {
		var keys hourlyKeys
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("SecretId") == "key1" {
				io.WriteString(w, `{"code":4100,"message":"(10270)secret id is not existed"}`)
			} else {
				io.WriteString(w, `{"code":0,"msgId":"1"}`)
			}
		}))
		defer srv.Close()
		_, err := renewingClient(t, srv.URL, client.WithCredentials(keys.fetch)).Queue("orders").Send(t.Context(), "x")
		require.NoError(t, err)
	})
	t.Run("TCP", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var keys hourlyKeys
			n := tcptest.NewNetwork()
			defer n.Close()
			n.Start("a:1", func(s *tcptest.Session, r *tcptest.Request) {
				if s.N == 1 {
					s.Answer(r, tcptest.Answer{Result: 10080})
				} else {
					s.Answer(r, tcptest.Answer{Messages: []tcptest.Message{{ID: 5, Handle: 6}}})
				}
			})
			c := renewingClient(t, "tcp://a:1", client.WithCredentials(keys.fetch), client.WithDialer(n.Dial))
			_, err := c.Queue("orders").Receive(t.Context(), time.Second)
			require.NoError(t, err)
			require.EqualValues(t, 2, keys.issued.Load())
		})
	})
}

const testRole = "arn:aws:iam::000000000000:role/orders"

func writeToken(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestWebIdentityReadsTheFileForEachExchange(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, testRole, r.FormValue("RoleArn"))
		fmt.Fprintf(w, "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>for %s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>",
			r.FormValue("WebIdentityToken"), time.Now().Add(time.Hour).Format(time.RFC3339))
	}))
	defer srv.Close()
	var behind atomic.Int64 // how far the first credentials seem to have aged
	clock := func() time.Time { return time.Now().Add(time.Duration(behind.Swap(0))) }
	file := writeToken(t, "first\n")
	c := renewingClient(t, down.URL, client.WithEndpoints(srv.URL), client.WithWebIdentity(testRole, file), client.WithClock(clock))
	key, err := c.Credentials(t.Context())
	require.NoError(t, err)
	require.Equal(t, "for first", key.SecretID)

	require.NoError(t, os.WriteFile(file, []byte("second"), 0o600))
	behind.Store(int64(2 * time.Hour))
	key, err = c.Credentials(t.Context())
	require.NoError(t, err)
	require.Equal(t, "for second", key.SecretID)
}

func TestFailedExchangeSaysWhetherToRetry(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the token followed a redirect") }))
	defer elsewhere.Close()
	for name, c := range map[string]struct {
		token, code, says string
		status            int
		temporary         bool
	}{
		"refused":        {token: "secret-token", status: 403, code: "AccessDenied", says: "the reason (AccessDenied)"},
		"issuer is down": {token: "secret-token", status: 400, code: "IDPCommunicationError", says: "the reason", temporary: true},
		"throttled":      {token: "secret-token", status: 400, code: "Throttling", says: "the reason", temporary: true},
		"redirected":     {token: "secret-token", status: 307, says: "status 307"},
		"other service":  {token: "secret-token", status: 200, says: "is it an HTTP endpoint of cmq?"},
		"empty file":     {token: "\n", says: "is empty"},
	} {
		t.Run(name, func(t *testing.T) {
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", elsewhere.URL)
				w.WriteHeader(c.status)
				fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code><Message>the reason</Message></Error></ErrorResponse>", c.code)
			}))
			defer srv.Close()
			q := renewingClient(t, srv.URL, client.WithWebIdentity(testRole, writeToken(t, c.token)), client.WithRetries(0)).Queue("orders")
			_, err := q.Send(t.Context(), "x")
			require.ErrorContains(t, err, c.says)
			require.NotContains(t, err.Error(), "secret-token")
			require.Equal(t, c.temporary, client.Temporary(err))
		})
	}
}

func TestNewRefusesUnsafeOrAmbiguousCredentials(t *testing.T) {
	identity := client.WithWebIdentity(testRole, "token")
	_, err := client.New("http://cmq.example.com", "", "", identity)
	require.ErrorContains(t, err, "use https://")
	_, err = client.New("tcp://127.0.0.1:1", "", "", identity)
	require.ErrorContains(t, err, "exchanged over HTTP")
	_, err = client.New("https://cmq.example.com", testID, testKey, identity)
	require.ErrorContains(t, err, "must be empty")
}
