package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/bom"
	"github.com/opencmq/cmq/internal/base/httpclient"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// How a command connects to an admin address:
//
//	address                 without a CA   with a CA
//	https://HOST            TLS            TLS
//	HOST, if caIsForAdmin                  TLS
//	HOST or http://HOST     plaintext      TLS; plaintext after a warning only if the node does not offer TLS
//
// The last case cannot be an error. The same CA setting serves the clients' endpoint, which may have TLS while
// the admin address has none.

// ServerCAFlag adds --server-ca to a command, unless it has the flag.
func (a *App) ServerCAFlag(cmd *cobra.Command) {
	if cmd.Flags().Lookup("server-ca") == nil {
		cmd.Flags().StringVar(&a.Target.CA, "server-ca", "", "file with the CA certificates to trust for an https:// or tcps:// "+
			"address; default: the system's CA certificates (or CMQ_SERVER_CA)")
	}
}

// caIsForAdmin reports whether --server-ca was given to a command that has no endpoint. In the other commands, the flag
// may be meant only for the endpoint.
func (a *App) caIsForAdmin() bool {
	return a.Target.CA != "" && (a.CurrentCmd == nil || a.CurrentCmd.Flags().Lookup("endpoint") == nil)
}

// adminRoots returns a function that gives the authorities that may now sign the certificate of an admin address, or
// nil if no CA was given.
func (a *App) adminRoots() (func() *x509.CertPool, error) {
	given := cmp.Or(a.Target.CA, a.Env("CMQ_SERVER_CA"))
	file := cmp.Or(given, a.defaultAdminCA)
	if file == "" {
		return nil, nil
	}
	base := x509.NewCertPool()
	if !a.caIsForAdmin() { // the admin address may be a proxy with a public certificate
		if system, err := x509.SystemCertPool(); err == nil {
			base = system
		}
	}
	load := func() (*x509.CertPool, error) {
		roots := base.Clone()
		pem, err := bom.ReadFile(file)
		if err == nil && !roots.AppendCertsFromPEM(pem) {
			err = fmt.Errorf("%s contains no CA certificate in PEM format", file)
		}
		return roots, err
	}
	first, err := load()
	if err != nil && a.Target.CA != "" {
		return nil, exit.Usagef("cannot read the CA certificate (--server-ca): %v", err)
	}
	if err != nil {
		a.warnOnce(file, "cannot read the CA certificate: "+err.Error())
	}
	if given == "" {
		base = first // the file is the local node's certificate, and the node keeps the old one if it refuses a renewal
	}
	return connection.Reread(first, load, file), nil
}

// warnOnce prints the first warning about a subject.
func (a *App) warnOnce(subject, text string) {
	a.warned.Lock()
	defer a.warned.Unlock()
	if !slices.Contains(a.warned.subjects, subject) {
		a.warned.subjects = append(a.warned.subjects, subject)
		fmt.Fprintf(a.Stderr, "cmq: warning: %s\n", text)
	}
}

// address returns Admin, with https:// if --server-ca implies that.
func (o *Operator) address() string {
	if !strings.Contains(o.Admin, "://") && o.App.caIsForAdmin() {
		return "https://" + o.Admin
	}
	return o.Admin
}

// RequiresTLS reports whether the operator's requests are never sent without TLS.
func (o *Operator) RequiresTLS() bool { return adminapi.UsesTLS(o.address()) }

// At returns an operator for another node of the cluster, at HOST:PORT. It requires TLS if o does.
func (o *Operator) At(hostPort string) *Operator {
	other := *o
	other.Admin, other.firstAdmin = "http://"+hostPort, cmp.Or(o.firstAdmin, o.Admin)
	if o.RequiresTLS() {
		other.Admin = "https://" + hostPort
	}
	return &other
}

// UseLocalNode selects the node of this machine. Unless a CA was given, the command trusts the node's own certificate,
// whose file may be empty.
func (o *Operator) UseLocalNode(hostPort, certFile string) {
	o.Admin, o.localNode, o.ResponderAnnounced = "http://"+hostPort, hostPort, true
	o.App.defaultAdminCA = certFile
}

// UnsignedClient returns a client for the admin address that has no credentials.
func (o *Operator) UnsignedClient() (*adminapi.Client, error) {
	c, err := adminapi.NewClient(o.address())
	if err != nil {
		return nil, exit.UsageError{Text: err.Error()}
	}
	c.Transport = o.transport
	if c.Transport == nil {
		c.Transport, err = o.newTransport(0)
	}
	return c, err
}

// newTransport returns a transport for the admin addresses of all nodes. A node's certificate must name that node, or the
// host that the user gave: nodes often share a certificate that has only the name of their load balancer.
func (o *Operator) newTransport(idleConnections int) (*http.Transport, error) {
	roots, err := o.App.adminRoots()
	if err != nil {
		return nil, err
	}
	given := hostOf(cmp.Or(o.firstAdmin, o.Admin))
	t := httpclient.Transport(httpclient.Options{IdleConnections: idleConnections})
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		var current *x509.CertPool
		if roots != nil {
			current = roots()
		}
		config := trusting(current, hostOf(address), given)
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: adminapi.DefaultTimeout}, Config: config}
		return dialer.DialContext(ctx, network, address)
	}
	if roots != nil {
		t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
			return o.dialPreferringTLS(ctx, address, roots(), given)
		}
	}
	return t, nil
}

func (o *Operator) dialPreferringTLS(ctx context.Context, address string, roots *x509.CertPool, otherName string) (net.Conn, error) {
	a := o.App
	if isLoopback(address) || address == o.localNode { // few certificates name the address that a node's own machine uses
		otherName = anyName
	}
	return adminapi.DialPreferringTLS(ctx, address, trusting(roots, hostOf(address), otherName), func() {
		if isLoopback(address) && a.Target.CA == "" {
			return // nothing crosses a network
		}
		a.warnOnce(address, fmt.Sprintf("the connection to the admin address %s is not encrypted, although a CA was given: "+
			"it does not offer TLS; to refuse such connections, begin the address with https://", address))
	})
}

// anyName makes package x509 skip the check of the host name.
const anyName = ""

// trusting returns a configuration that accepts a certificate of the authorities for either name. If roots is nil,
// those are the system's authorities.
func trusting(roots *x509.CertPool, host, otherName string) *tls.Config {
	verify := func(state tls.ConnectionState) error {
		chain := state.PeerCertificates // never empty at a client
		if otherName == anyName || chain[0].VerifyHostname(otherName) == nil {
			return connection.VerifyChain(chain, roots, otherName)
		}
		return connection.VerifyChain(chain, roots, host)
	}
	// verify replaces the built-in verification, which knows only one name.
	return &tls.Config{ServerName: host, InsecureSkipVerify: true, VerifyConnection: verify}
}

// hostOf returns the host of an admin address. The result is never anyName.
func hostOf(admin string) string {
	base, invalid := adminapi.ParseURL(admin)
	u, err := url.Parse(base)
	if invalid != nil || err != nil {
		return "invalid"
	}
	return cmp.Or(u.Hostname(), "localhost") // Go dials ":7673" on this machine
}

// isLoopback reports whether an admin address is on this machine's loopback interface.
func isLoopback(admin string) bool {
	host := hostOf(admin)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
