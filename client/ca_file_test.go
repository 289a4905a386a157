package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
)

// hangingUp forwards connections to an address. Its second result closes those that are open.
func hangingUp(t *testing.T, target string) (addr string, hangUp func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var open sync.Map
	hangUp = func() {
		for conn := range open.Range {
			conn.(net.Conn).Close()
		}
	}
	t.Cleanup(func() { l.Close(); hangUp() })
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			open.Store(near, true)
			if far, err := net.Dial("tcp", target); err == nil {
				open.Store(far, true)
				go near.(*net.TCPConn).ReadFrom(far)
				go far.(*net.TCPConn).ReadFrom(near)
			}
		}
	}()
	return l.Addr().String(), hangUp
}

func TestCAFileIsReadForEachConnection(t *testing.T) {
	ours := newAuthority(t)
	others := newAuthority(t)
	at := startTLSFrontends(t, ours, "127.0.0.1", time.Hour, true, false)
	for _, scheme := range []string{"https", "tcps"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "ca.pem")
			require.NoError(t, os.WriteFile(file, others.pem, 0o600))
			addr, hangUp := hangingUp(t, at[scheme])
			c := newClient(t, scheme+"://"+addr, client.WithCAFile(file), client.WithRetries(0))
			for _, step := range []struct {
				name    string
				content []byte
				trusted bool
			}{
				{"another CA", others.pem, false},
				{"both CAs", slices.Concat(others.pem, ours.pem), true},
				{"being rewritten", nil, true},
				{"CA removed", others.pem, false},
				{"byte order mark", slices.Concat([]byte("\ufeff"), ours.pem), true},
			} {
				require.NoError(t, os.WriteFile(file, step.content, 0o600))
				hangUp()
				require.Eventually(t, func() bool { // a request may meet the closed connection
					_, err := c.Queue("nobody-made-it").Send(context.Background(), "x")
					if step.trusted {
						return errors.Is(err, client.ErrQueueNotExist)
					}
					return errors.As(err, new(x509.UnknownAuthorityError))
				}, 30*time.Second, 10*time.Millisecond, step.name)
			}
		})
	}
}

func TestCAFileKeepsTheOtherChecks(t *testing.T) {
	a := newAuthority(t)
	file := filepath.Join(t.TempDir(), "ca.pem")
	_, err := client.New("https://127.0.0.1:1", "id", "key", client.WithCAFile(file))
	require.ErrorIs(t, err, os.ErrNotExist)
	require.NoError(t, os.WriteFile(file, a.pem, 0o600))
	at := startTLSFrontends(t, a, "cmq.example.com", time.Hour, true, false)
	pin := func(state tls.ConnectionState) error {
		return errors.New("not pinned: " + state.VerifiedChains[0][1].Subject.CommonName)
	}
	for _, scheme := range []string{"https", "tcps"} {
		for says, config := range map[string]*tls.Config{
			"is for cmq.example.com, not for 127.0.0.1": nil,
			"not pinned: cmq nodes":                     {ServerName: "cmq.example.com", VerifyConnection: pin},
		} {
			c := newClient(t, scheme+"://"+at[scheme], client.WithCAFile(file), client.WithTLS(config),
				client.WithRetries(0))
			_, err := c.Queue("nobody-made-it").Send(t.Context(), "x")
			require.ErrorContains(t, err, says, scheme)
		}
	}
}
