package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync"
	"unicode"
)

// WithCAFile makes the Client trust only the certificate authorities in a PEM file, instead of the system's or those
// of WithTLS. The Client reads the file again for each new connection, so a CA can be replaced without a restart.
// While the file is missing or has no certificate, the last CAs stay in use. New fails if it cannot use the file.
// Like WithTLS, the option does not change a client of WithHTTPClient.
func WithCAFile(path string) Option {
	return func(c *Client) error {
		roots, err := readCAs(path)
		if err != nil {
			return err
		}
		c.settings.ca = &caFile{path: path, roots: roots}
		return nil
	}
}

// caFile is the file of WithCAFile.
type caFile struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex     // held during a read, so that an older content never replaces a newer one
	roots   *x509.CertPool // the last usable content; never nil, which would mean the system's CAs
	failing bool           // the last read has failed, and that was logged
}

// initCAFile completes WithCAFile after all other options.
func (c *Client) initCAFile() {
	if ca := c.settings.ca; ca != nil {
		ca.log = c.log
		c.settings.tls = cmp.Or(c.settings.tls, new(tls.Config)).Clone()
		c.settings.tls.RootCAs = ca.roots // tlsDiagnosis then knows that the client was given CAs
	}
}

func readCAs(path string) (*x509.CertPool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA certificate: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(asciiOf(text)) {
		return nil, fmt.Errorf("%s contains no CA certificate in PEM format", path)
	}
	return roots, nil
}

// asciiOf removes a byte order mark from PEM and decodes UTF-16, which programs on Windows write.
func asciiOf(text []byte) []byte {
	return slices.DeleteFunc(text, func(b byte) bool { return b == 0 || b > unicode.MaxASCII })
}

// isPipe reports whether a path is a pipe or the like, which can be read only once.
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// current returns the CAs for a new connection.
func (f *caFile) current() *x509.CertPool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if isPipe(f.path) {
		return f.roots
	}
	roots, err := readCAs(f.path)
	if err == nil {
		f.roots = roots
	} else if !f.failing {
		f.log.Warn("the CA file cannot be used; the CAs that it had before stay in use", "err", err)
	}
	f.failing = err != nil
	return f.roots
}

// verifyWith makes config check the server's certificate against the current CAs, and then call its own checks.
func (f *caFile) verifyWith(config *tls.Config, host string) {
	own := config.Clone()
	config.InsecureSkipVerify = true // the built-in verification knows only one set of CAs
	config.VerifyPeerCertificate = nil
	config.VerifyConnection = func(state tls.ConnectionState) (err error) {
		chain := state.PeerCertificates // never empty at a client
		options := x509.VerifyOptions{
			Roots: f.current(), Intermediates: x509.NewCertPool(), CurrentTime: tlsDiagnosis{own}.now(),
			DNSName: cmp.Or(own.ServerName, state.ServerName, host), // state.ServerName is empty for an IP address
		}
		raw := [][]byte{chain[0].Raw}
		for _, cert := range chain[1:] {
			options.Intermediates.AddCert(cert)
			raw = append(raw, cert.Raw)
		}
		state.VerifiedChains, err = chain[0].Verify(options)
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
		}
		if own.VerifyPeerCertificate != nil {
			err = own.VerifyPeerCertificate(raw, state.VerifiedChains)
		}
		if err == nil && own.VerifyConnection != nil {
			err = own.VerifyConnection(state)
		}
		return err
	}
}

// caTransport is the HTTP transport of a Client with a CA file. net/http cannot take a new TLS configuration for each
// connection through a proxy, and does not tell a verifier which IP address it dialed. So each host has its own.
type caTransport struct {
	ca       *caFile
	template *http.Transport
	byHost   sync.Map // of *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t *caTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	host := cmp.Or(r.URL.Hostname(), "localhost") // an empty name would not be checked
	transport, ok := t.byHost.Load(host)
	if !ok {
		own := t.template.Clone()
		t.ca.verifyWith(own.TLSClientConfig, host)
		transport, _ = t.byHost.LoadOrStore(host, own)
	}
	return transport.(*http.Transport).RoundTrip(r)
}

// CloseIdleConnections is called by http.Client.
func (t *caTransport) CloseIdleConnections() {
	for _, transport := range t.byHost.Range {
		transport.(*http.Transport).CloseIdleConnections()
	}
}
