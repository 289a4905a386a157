package transport_test

import (
	"crypto/tls"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
)

// authority signs certificates for tests.
type authority struct {
	*peerauth.Authority
	t    *testing.T
	cert []byte
}

func newAuthority(t *testing.T) *authority {
	a, cert, _, err := peerauth.NewAuthority(time.Hour)
	require.NoError(t, err)
	return &authority{a, t, cert}
}

// files issues a certificate and returns its files.
func (a *authority) files(name peerauth.Name, lasts time.Duration) peerauth.Files {
	dir := a.t.TempDir()
	f := peerauth.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	a.write(f, name, lasts)
	return f
}

func (a *authority) write(f peerauth.Files, name peerauth.Name, lasts time.Duration) {
	cert, key, err := a.Issue(name, lasts)
	require.NoError(a.t, err)
	require.NoError(a.t, os.WriteFile(f.Cert, cert, 0o600))
	require.NoError(a.t, os.WriteFile(f.Key, key, 0o600))
	require.NoError(a.t, os.WriteFile(f.CA, a.cert, 0o600))
}

func (a *authority) read(id api.NodeID) *peerauth.Certificate {
	name := peerauth.Name{Cluster: "shop", Node: uint64(id)}
	c, err := peerauth.ReadCertificate(a.files(name, time.Hour), name)
	require.NoError(a.t, err)
	return c
}

// certified configures a node to authenticate only by certificate.
func (a *authority) certified(c *transport.Config) {
	c.Auth = peerauth.New(nil, a.read(c.Node))
}

func TestCertificates(t *testing.T) {
	ca := newAuthority(t)
	a, _, _, _ := pair(t, ca.certified)
	got, err := ask(t.Context(), a, 2, []byte("hello"))
	require.NoError(t, err)
	require.Equal(t, "hello", string(got))
}

// A cluster migrates from a secret to certificates node by node, through nodes that have both.
func TestFromSecretToCertificates(t *testing.T) {
	ca := newAuthority(t)
	both := func(c *transport.Config) {
		c.Auth = peerauth.New(ring{"s"}, ca.read(c.Node))
	}
	for _, step := range [][2]func(*transport.Config){{withSecret("s"), both}, {both, both}, {both, ca.certified}} {
		pair(t, func(c *transport.Config) { step[c.Node-1](c) })
		pair(t, func(c *transport.Config) { step[2-c.Node](c) })
	}
}

func TestForeignCertificatesAreRefused(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	two := peerauth.Name{Cluster: "shop", Node: 2}
	load := func(f peerauth.Files) []tls.Certificate {
		cert, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		require.NoError(t, err)
		return []tls.Certificate{cert}
	}
	for name, row := range map[string]struct {
		certs []tls.Certificate
		why   string
	}{
		"none":            {nil, "client didn't provide a certificate"},
		"foreign":         {load(other.files(two, time.Hour)), "signed by unknown authority"},
		"expired":         {load(ca.files(two, -time.Minute)), "expired"},
		"another cluster": {load(ca.files(peerauth.Name{Cluster: "shop2", Node: 2}, time.Hour)), "is not for a node of cluster"},
		"another node":    {load(ca.files(peerauth.Name{Cluster: "shop", Node: 3}, time.Hour)), "has the certificate of node 3"},
	} {
		t.Run(name, func(t *testing.T) {
			tr, h, l := singleNode(t, ca.certified)
			conn, err := tls.Dial("tcp", tr.Addr().String(), &tls.Config{InsecureSkipVerify: true, Certificates: row.certs, NextProtos: []string{"certificate/1"}})
			if err == nil {
				defer conn.Close()
				conn.Write(rawHello(1, 2, cluster, 2, 1)) //nolint:errcheck // it may be closed already
				got, _ := io.ReadAll(conn)
				if name != "another node" { // that certificate belongs to the cluster, so its holder gets a refusal
					require.Empty(t, got)
				}
			}
			require.Eventually(t, func() bool { return l.count(row.why) == 1 }, testTimeout, time.Millisecond)
			require.Empty(t, h.arrivals)
		})
	}
}

// A valid new certificate is used at once. An invalid one is reported and changes nothing.
func TestNewCertificate(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	one := peerauth.Name{Cluster: "shop", Node: 1}
	files := ca.files(one, time.Minute)
	c, err := peerauth.ReadCertificate(files, one)
	require.NoError(t, err)
	old := c.Expires()
	changed, err := c.Reload()
	require.NoError(t, err)
	require.False(t, changed)

	for why, spoil := range map[string]func(){
		"is not for a node of cluster":   func() { ca.write(files, peerauth.Name{Cluster: "else", Node: 1}, time.Hour) },
		"is the certificate of node 2":   func() { ca.write(files, peerauth.Name{Cluster: "shop", Node: 2}, time.Hour) },
		"expired":                        func() { ca.write(files, one, -time.Minute) },
		"contains no CA certificate":     func() { require.NoError(t, os.WriteFile(files.CA, nil, 0o600)) },
		"no such file":                   func() { require.NoError(t, os.Remove(files.Key)) },
		"private key does not match":     func() { require.NoError(t, os.WriteFile(files.Key, keyOf(t, ca, one), 0o600)) },
		"signed by unknown authority":    func() { require.NoError(t, os.WriteFile(files.CA, other.cert, 0o600)) },
		"failed to find any PEM data in": func() { require.NoError(t, os.WriteFile(files.Cert, []byte("x"), 0o600)) },
	} {
		ca.write(files, one, time.Minute)
		spoil()
		_, err := c.Reload()
		require.ErrorContains(t, err, why)
		require.Equal(t, old, c.Expires(), why)
	}
	ca.write(files, one, 30*time.Minute)
	changed, err = c.Reload()
	require.NoError(t, err)
	require.True(t, changed)
	require.True(t, c.Expires().After(old))
}

// A node with an expired certificate and a secret stays connected, even after a restart.
func TestExpiredCertificateBesideASecret(t *testing.T) {
	ca := newAuthority(t)
	pair(t, func(c *transport.Config) {
		name, lasts := peerauth.Name{Cluster: "shop", Node: uint64(c.Node)}, time.Hour
		if c.Node == 1 {
			lasts = -time.Minute
		}
		own, err := peerauth.ReadCertificate(ca.files(name, lasts), name)
		require.NoError(t, err)
		c.Auth = peerauth.New(ring{"s"}, own)
	})
}

func keyOf(t *testing.T, a *authority, name peerauth.Name) []byte {
	_, key, err := a.Issue(name, time.Hour)
	require.NoError(t, err)
	return key
}
