package peerauth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/certchain"
)

// Name identifies a node in its certificate, as this URI among the subject alternative names:
//
//	urn:cmq:CLUSTER:NODE
//
// Other certificates from the same authority, such as those of web servers, have no such URI and are rejected.
type Name struct {
	Cluster string
	Node    uint64
}

// URI returns the name in the form used in certificates.
func (n Name) URI() *url.URL {
	return &url.URL{Scheme: "urn", Opaque: fmt.Sprintf("cmq:%s:%d", url.PathEscape(n.Cluster), n.Node)}
}

// nameIn returns the node of the given cluster that the certificate names.
func nameIn(cert *x509.Certificate, cluster string) (node uint64, err error) {
	var others []string
	for _, uri := range cert.URIs {
		number, ours := strings.CutPrefix(uri.String(), strings.TrimSuffix(Name{Cluster: cluster}.URI().String(), "0"))
		if node, err := strconv.ParseUint(number, 10, 64); ours && err == nil && node != 0 {
			return node, nil
		}
		others = append(others, uri.String())
	}
	return 0, fmt.Errorf("the certificate is not for a node of cluster %q: it needs a URI such as %s, but has %q", cluster, Name{cluster, 1}.URI(), others)
}

// Files holds the paths of a node's PEM files.
type Files struct {
	Cert, Key string
	CA        string // the trusted authorities
}

// Certificate is a node's certificate. It can be reloaded when its files change.
type Certificate struct {
	files Files
	name  Name
	pair  atomic.Pointer[pair]
}

// pair is a validated certificate with its key and trusted authorities.
type pair struct {
	raw  [3][]byte // content of the files
	cert tls.Certificate
	leaf *x509.Certificate
	pool *x509.CertPool

	firstToExpire *x509.Certificate // leaf or one of its CAs
}

// ReadCertificate reads a node's certificate files and checks that they match name.
func ReadCertificate(files Files, name Name) (*Certificate, error) {
	c := &Certificate{files: files, name: name}
	_, err := c.Reload()
	return c, err
}

// Reload reads the files again, and reports whether they have changed. After an error the old certificate stays in use.
func (c *Certificate) Reload() (changed bool, err error) {
	next := new(pair)
	for i, path := range []string{c.files.Cert, c.files.Key, c.files.CA} {
		next.raw[i], err = bom.ReadFile(path)
		if err != nil {
			return false, err
		}
	}
	if old := c.pair.Load(); old != nil && bytes.Equal(old.raw[0], next.raw[0]) && bytes.Equal(old.raw[1], next.raw[1]) && bytes.Equal(old.raw[2], next.raw[2]) {
		return false, nil
	}
	if err := next.parse(c); err != nil {
		return false, err
	}
	c.pair.Store(next)
	return true, nil
}

// parse parses the files' contents and verifies the certificate as peers will.
func (p *pair) parse(c *Certificate) (err error) {
	p.cert, err = tls.X509KeyPair(p.raw[0], p.raw[1])
	if err != nil {
		return fmt.Errorf("%s and %s: %w", c.files.Cert, c.files.Key, err)
	}
	p.leaf = p.cert.Leaf
	p.pool = x509.NewCertPool()
	if !p.pool.AppendCertsFromPEM(p.raw[2]) {
		return fmt.Errorf("%s contains no CA certificate", c.files.CA)
	}
	chain := []*x509.Certificate{p.leaf}
	for _, der := range p.cert.Certificate[1:] {
		more, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("%s: %w", c.files.Cert, err)
		}
		chain = append(chain, more)
	}
	p.firstToExpire = certchain.FirstToExpire(p.leaf, append(certchain.Parse(p.raw[2]), chain...))
	at := time.Now()
	if end := p.leaf.NotAfter; c.pair.Load() == nil && end.Before(at) {
		at = end // a node may start with an expired certificate, so that it can get a new one
	}
	node, err := p.verify(chain, c.name.Cluster, at)
	if err != nil {
		return fmt.Errorf("%s: %w", c.files.Cert, err)
	}
	if node != c.name.Node {
		return fmt.Errorf("%s is the certificate of node %d, and this is node %d", c.files.Cert, node, c.name.Node)
	}
	return nil
}

// verify verifies a certificate chain and returns the node that its leaf names.
func (p *pair) verify(chain []*x509.Certificate, cluster string, at time.Time) (uint64, error) {
	if len(chain) == 0 {
		return 0, errors.New("there is no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} { // every node is both server and client
		if _, err := chain[0].Verify(x509.VerifyOptions{Roots: p.pool, Intermediates: intermediates, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
			return 0, err
		}
	}
	return nameIn(chain[0], cluster)
}

// Expires returns the end of the certificate's validity.
func (c *Certificate) Expires() time.Time { return c.pair.Load().leaf.NotAfter }

// FirstToExpire returns the certificate or one of its CAs, whichever expires first.
func (c *Certificate) FirstToExpire() *x509.Certificate { return c.pair.Load().firstToExpire }

// Begins returns the start of the certificate's validity.
func (c *Certificate) NotBefore() time.Time { return c.pair.Load().leaf.NotBefore }

func (c *Certificate) expired() bool { return time.Now().After(c.Expires()) }
