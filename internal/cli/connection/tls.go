package connection

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/url"
	"os"
	"sync"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/base/bom"
)

// Reread returns a function that loads files again, for a new connection. While they cannot be used, for example
// during a rewrite, the function returns their last usable content, beginning with first.
func Reread[T any](first T, load func() (T, error), paths ...string) func() T {
	var mu sync.Mutex
	last := first
	return func() T {
		mu.Lock()
		defer mu.Unlock()
		for _, path := range paths {
			if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
				return last
			}
		}
		if next, err := load(); err == nil {
			last = next
		}
		return last
	}
}

// VerifyChain verifies a server's certificates. If roots is nil, it trusts the system's authorities. If name is empty,
// it accepts any name.
func VerifyChain(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	options := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// tlsOptions returns the SDK's options for the TLS files. If the SDK cannot use the CA file, caError gets the reason.
func (t *Target) tlsOptions(caError *error) (opts []client.Option, err error) {
	config, err := t.clientCertificate()
	if err != nil {
		return nil, err
	}
	if config != nil {
		opts = append(opts, client.WithTLS(config))
	}
	if t.CA != "" {
		opts = append(opts, func(c *client.Client) error {
			*caError = client.WithCAFile(t.CA)(c)
			return *caError
		})
	}
	return opts, nil
}

// TLSConfig returns the configuration for requests to the endpoints that do not use the SDK. It reads the TLS files
// again for each connection. It is nil if no files are given.
func (t *Target) TLSConfig() (*tls.Config, error) {
	config, err := t.clientCertificate()
	if err != nil || t.CA == "" {
		return config, err
	}
	first, err := t.readCAs()
	if err != nil {
		return nil, err
	}
	roots := Reread(first, t.readCAs, t.CA)
	config = cmp.Or(config, new(tls.Config))
	config.InsecureSkipVerify = true // the built-in verification knows only one set of CAs
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chain := state.PeerCertificates // never empty at a client
		return VerifyChain(chain, roots(), cmp.Or(state.ServerName, t.addressFor(chain[0])))
	}
	return config, nil
}

// addressFor returns the IP address that a certificate must name. A verifier is not told which one was dialed, so the
// certificate may name that of any endpoint; they all get the same credentials. The result is never empty.
func (t *Target) addressFor(cert *x509.Certificate) string {
	address := "invalid"
	for _, endpoint := range t.Endpoints {
		u, err := url.Parse(endpoint)
		if err != nil || net.ParseIP(u.Hostname()) == nil {
			continue
		}
		address = u.Hostname()
		if cert.VerifyHostname(address) == nil {
			break
		}
	}
	return address
}

func (t *Target) readCAs() (*x509.CertPool, error) {
	pem, err := bom.ReadFile(t.CA)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA certificate (--server-ca): %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no CA certificate in PEM format", t.CA)
	}
	return roots, nil
}

// clientCertificate returns a configuration that presents the client certificate, or nil if there is none.
func (t *Target) clientCertificate() (*tls.Config, error) {
	const giveBoth = "give both --client-cert and --client-key (or CMQ_CLIENT_CERT and CMQ_CLIENT_KEY)"
	switch {
	case t.Cert == "" && t.CertKey == "":
		return nil, nil
	case t.Cert == "":
		return nil, fmt.Errorf("the private key %s was given without its certificate: %s", t.CertKey, giveBoth)
	case t.CertKey == "":
		return nil, fmt.Errorf("the certificate %s was given without its private key: %s", t.Cert, giveBoth)
	}
	first, err := t.readKeyPair()
	if err != nil {
		return nil, fmt.Errorf("the client certificate %s and its key %s cannot be used: %w", t.Cert, t.CertKey, err)
	}
	current := Reread(first, t.readKeyPair, t.Cert, t.CertKey)
	choose := func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if pair := current(); request.SupportsCertificate(&pair) == nil {
			return &pair, nil
		}
		return new(tls.Certificate), nil // sends none
	}
	return &tls.Config{GetClientCertificate: choose}, nil
}

// readKeyPair is tls.LoadX509KeyPair for files that may begin with a byte order mark.
func (t *Target) readKeyPair() (tls.Certificate, error) {
	cert, err := bom.ReadFile(t.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := bom.ReadFile(t.CertKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
