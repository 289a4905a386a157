package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// writeClientCertificate writes a new certificate for the client listeners to the files.
func writeClientCertificate(t *testing.T, a *peerauth.Authority, files tlsconn.Files) {
	cert, key, err := a.IssueServer([]string{"localhost", "127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(files.Key, key, 0o600))
	require.NoError(t, os.WriteFile(files.Cert, cert, 0o600))
}

// TestClientTLS runs clients with and without TLS on the same ports, over both protocols, including long polls. No request may fail
// while the certificate is replaced, on either open or new connections.
func TestClientTLS(t *testing.T) {
	dir, trusted := t.TempDir(), x509.NewCertPool()
	files := tlsconn.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	a, ca, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	require.True(t, trusted.AppendCertsFromPEM(ca))
	writeClientCertificate(t, a, files)
	c := nodetest.Start(t, 1, nodetest.OnSockets(t), func(o *node.Options) { o.ClientTLS = files })
	ctx := nodetest.Context(t)
	http, tcp := c.Node(1).Options.HTTP.Addr().String(), c.Node(1).Options.TCP.Addr().String()
	connect := func(endpoints ...string) *client.Client {
		cl, err := client.New(endpoints[0], nodetest.KeyID, nodetest.Secret, client.WithEndpoints(endpoints[1:]...), client.WithTLS(&tls.Config{RootCAs: trusted}), client.WithRetries(0))
		require.NoError(t, err)
		return cl
	}
	var clients []*client.Client
	for _, endpoints := range [][]string{{"https://" + http}, {"https://" + http, "tcps://" + tcp}, {"http://" + http}, {"http://" + http, "tcp://" + tcp}} {
		clients = append(clients, connect(endpoints...))
		defer clients[len(clients)-1].Close()
	}
	for _, queue := range []string{"q", "anew"} {
		_, err = clients[0].CreateQueue(ctx, queue, client.Settings{})
		require.NoError(t, err)
	}
	var (
		work        errgroup.Group
		kept, fresh atomic.Int64 // messages sent over reused connections, and over new connections
	)
	replaced := make(chan struct{})
	until := func(count *atomic.Int64, one func() error) {
		work.Go(func() error {
			for {
				if err := one(); err != nil {
					return err
				}
				count.Add(1)
				select {
				case <-replaced:
					return nil
				default:
				}
			}
		})
	}
	for i, cl := range clients {
		q, from := cl.Queue("q"), clients[(i+1)%len(clients)].Queue("q")
		until(&kept, func() error {
			sent := make(chan error, 1)
			go func() { _, err := from.Send(ctx, "x"); sent <- err }()
			m, err := q.Receive(ctx, 30*time.Second)
			if err = errors.Join(err, <-sent); err != nil {
				return err
			}
			return q.Delete(ctx, m.Handle)
		})
	}
	for _, endpoint := range []string{"https://" + http, "tcps://" + tcp} {
		until(&fresh, func() error {
			cl := connect(endpoint)
			defer cl.Close()
			_, err := cl.Queue("anew").Send(ctx, "x")
			return err
		})
	}
	require.Equal(t, c.Node(1).Certs.Client.Expires(), *c.Node(1).State(ctx).ClientCertificateExpires)
	const times = 5
	for range times {
		before, had := c.Node(1).Certs.Client.Config(), [2]int64{kept.Load(), fresh.Load()}
		writeClientCertificate(t, a, files)
		c.Node(1).ReloadCertificates() // as a SIGHUP does
		require.Eventually(t, func() bool { return c.Node(1).Certs.Client.Config() != before }, nodetest.TestTimeout, time.Millisecond)
		conn, err := tls.Dial("tcp", http, &tls.Config{RootCAs: trusted})
		require.NoError(t, err)
		require.NotEqual(t, before.Certificates[0].Leaf.SerialNumber, conn.ConnectionState().PeerCertificates[0].SerialNumber)
		require.NoError(t, conn.Close())
		require.Eventually(t, func() bool { return kept.Load() > had[0]+10 && fresh.Load() > had[1]+10 }, nodetest.TestTimeout, time.Millisecond)
	}
	close(replaced)
	require.NoError(t, work.Wait())
	t.Logf("the certificate was replaced %d times: 0 of %d messages failed, %d of them over a connection of their own", times, kept.Load()+fresh.Load(), fresh.Load())
}
