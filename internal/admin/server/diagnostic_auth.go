package server

import (
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/frontend/proxy"
)

var (
	errNeedsOperator = errors.New("this request needs operator permissions: on the node's machine, run the command " +
		"with sudo or as a member of the node's group; or set CMQ_OPERATOR_ID and CMQ_OPERATOR_KEY to an operator " +
		"key; or give the cluster secret with --secret-file")
	errNeedsToken = errors.New("the metrics need a valid credential: send the header Authorization: Bearer TOKEN, " +
		"with the token of the node's cluster secret from: cmq cluster secret --metrics-token FILE")
)

// authorizeDiagnostic returns an error unless the caller may use an endpoint with the access Diagnostic or Monitoring.
//
// Any one credential suffices, so a local operator can diagnose a node that refuses a key. Refusals are not logged,
// because a monitoring system would repeat them without end.
func (a *authenticator) authorizeDiagnostic(r *http.Request, access adminapi.Access) error {
	conn := adminConnOf(r)
	switch {
	case conn == nil: // the console or the relaying node has checked the caller
		return nil
	case a.AnyKey != "" || a.publicDev: // a development server, whose messages need no key either
		return nil
	case access == adminapi.Monitoring && a.hasMetricsToken(r):
		return nil
	case isFromThisMachine(r) && a.authorizeLocal(conn) == nil:
		return nil
	}
	if _, signed := adminapi.SignatureOf(r); signed {
		return a.authorizeSignedRead(r)
	}
	if access == adminapi.Monitoring {
		return adminapi.Wrap(adminapi.CodeUnauthorized, errNeedsToken)
	}
	if a.Unsigned == UnsignedOff {
		return adminapi.Wrap(adminapi.CodeUnauthorized, errUnsignedOff)
	}
	return adminapi.Wrap(adminapi.CodeUnauthorized, errNeedsOperator)
}

// authorizeSignedRead returns an error unless an operator has signed a request that has no body.
func (a *authenticator) authorizeSignedRead(r *http.Request) error {
	outdated := a.keyMayBeOutdated(r)
	err := a.authorizeOperator(r, nil)
	switch {
	case err == nil:
		return nil
	case outdated:
		return uncertainRefusal(err)
	case errors.Is(err, errNotOperatorKey):
		return adminapi.Wrap(adminapi.CodeForbidden, err)
	}
	return adminapi.Wrap(adminapi.CodeUnauthorized, err)
}

// hasMetricsToken reports whether the request has the token of any line of the cluster secret.
func (a *authenticator) hasMetricsToken(r *http.Request) bool {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return false
	}
	return slices.ContainsFunc(a.SecretKeys(adminapi.MetricsTokenUse), func(key []byte) bool {
		return subtle.ConstantTimeCompare([]byte(token), []byte(adminapi.MetricsToken(key))) == 1
	})
}

// isFromThisMachine is isLocalRequest, but also accepts a connection whose ends have the same IP address, if Host is
// that address. A node whose admin.addr is one address of its network has no loopback address to offer.
func isFromThisMachine(r *http.Request) bool {
	here, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if here == nil {
		return false
	}
	own := ipOf(here.String())
	sameAddress := own.IsValid() && own == ipOf(r.RemoteAddr) && own == ipOf(r.Host)
	return isLocalRequest(r) || (sameAddress && !hasForwardingHeader(r))
}

// ipOf returns the address of IP:PORT, or the zero value.
func ipOf(hostPort string) netip.Addr {
	parsed, _ := netip.ParseAddrPort(hostPort)
	return parsed.Addr().Unmap()
}

func hasForwardingHeader(r *http.Request) bool {
	for name := range r.Header {
		if proxy.IsForwardingHeader(name) {
			return true
		}
	}
	return false
}
