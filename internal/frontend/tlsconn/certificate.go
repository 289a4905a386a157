package tlsconn

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/certchain"
)

// Files names the PEM files of the server's certificate.
type Files struct {
	Cert, Key string
	ClientCA  string // if set, clients need a certificate signed by one of the authorities in this file
}

// Certificate is the server's certificate for clients. It can be reloaded when its files change.
type Certificate struct {
	files   Files
	current atomic.Pointer[loaded]
}

// loaded is the parsed content of the files.
type loaded struct {
	raw    [3][]byte
	config *tls.Config
	leaf   *x509.Certificate

	firstToExpire *x509.Certificate // leaf, or one of its CAs in the same file

	anyClient *tls.Config
}

// ReadCertificate reads the files.
func ReadCertificate(files Files) (*Certificate, error) {
	c := &Certificate{files: files}
	_, err := c.Reload()
	return c, err
}

// Config returns the TLS configuration for new connections.
func (c *Certificate) Config() *tls.Config { return c.current.Load().config }

// ConfigForAnyClient is Config without the demand for a client certificate.
func (c *Certificate) ConfigForAnyClient() *tls.Config { return c.current.Load().anyClient }

// Leaf returns the server's own certificate.
func (c *Certificate) Leaf() *x509.Certificate { return c.current.Load().leaf }

// FirstToExpire returns the certificate or one of its CAs, whichever expires first. It is only for warnings: clients
// may know another certificate of that CA.
func (c *Certificate) FirstToExpire() *x509.Certificate { return c.current.Load().firstToExpire }

// Expires returns the end of the certificate's validity.
func (c *Certificate) Expires() time.Time { return c.current.Load().leaf.NotAfter }

// NotBefore returns the start of the certificate's validity.
func (c *Certificate) NotBefore() time.Time { return c.current.Load().leaf.NotBefore }

// Reload reads the files again, and reports whether they have changed. After an error the previous certificate stays in use.
func (c *Certificate) Reload() (changed bool, err error) {
	next := new(loaded)
	for i, path := range []string{c.files.Cert, c.files.Key, c.files.ClientCA} {
		if path == "" {
			continue
		}
		next.raw[i], err = bom.ReadFile(path)
		if err != nil {
			return false, err
		}
	}
	if old := c.current.Load(); old != nil && bytes.Equal(old.raw[0], next.raw[0]) && bytes.Equal(old.raw[1], next.raw[1]) && bytes.Equal(old.raw[2], next.raw[2]) {
		return false, nil
	}
	cert, err := tls.X509KeyPair(next.raw[0], next.raw[1])
	if err != nil {
		return false, fmt.Errorf("%s and %s: %w", c.files.Cert, c.files.Key, err)
	}
	next.leaf = cert.Leaf
	next.firstToExpire = certchain.FirstToExpire(next.leaf, certchain.Parse(next.raw[0]))
	if c.current.Load() != nil && time.Now().After(next.leaf.NotAfter) {
		return false, fmt.Errorf("%s expired at %s", c.files.Cert, next.leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	if c.current.Load() != nil && time.Now().Before(next.leaf.NotBefore) {
		return false, fmt.Errorf("%s is not valid before %s", c.files.Cert, next.leaf.NotBefore.UTC().Format(time.RFC3339))
	}
	next.config = &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}
	next.anyClient = next.config.Clone()
	if c.files.ClientCA != "" {
		next.config.ClientCAs, next.config.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert
		if !next.config.ClientCAs.AppendCertsFromPEM(next.raw[2]) {
			return false, errors.New(c.files.ClientCA + " contains no CA certificate")
		}
	}
	c.current.Store(next)
	return true, nil
}
