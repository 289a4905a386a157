package proxy

import (
	"bytes"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Trusted lists the address ranges of the proxies that may name a client. The zero value trusts no proxy.
type Trusted []netip.Prefix

// Contains reports whether the address belongs to a trusted proxy.
func (t Trusted) Contains(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(t, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// Client returns the client of an HTTP request that came from peer. forwardedFor holds all X-Forwarded-For headers, joined by commas.
//
// Each proxy appends the address of its own peer, and the client can write anything before that. So the list is read from the right, and the
// first address that is not a trusted proxy is the client. An entry that is not an address ends the search at the proxy that wrote it.
// The port is 0 if the proxy did not name it.
func (t Trusted) Client(peer netip.AddrPort, forwardedFor []byte) netip.AddrPort {
	client := peer
	for len(forwardedFor) > 0 && t.Contains(client.Addr()) {
		comma := bytes.LastIndexByte(forwardedFor, ',')
		entry := bytes.Trim(forwardedFor[comma+1:], " \t")
		forwardedFor = forwardedFor[:max(comma, 0)]
		if len(entry) == 0 {
			continue
		}
		next, ok := parseEntry(string(entry))
		if !ok {
			break
		}
		client = next
	}
	return client
}

// ClientOfRequest is Client for a request of net/http that arrived on conn.
func (t Trusted) ClientOfRequest(conn net.Conn, r *http.Request) netip.AddrPort {
	return t.Client(RemoteAddr(conn), []byte(strings.Join(r.Header.Values("X-Forwarded-For"), ",")))
}

// parseEntry reads an address with or without a port: 192.0.2.1, 192.0.2.1:80, 2001:db8::1, [2001:db8::1] or [2001:db8::1]:80.
func parseEntry(entry string) (netip.AddrPort, bool) {
	if strings.HasPrefix(entry, "[") && strings.HasSuffix(entry, "]") {
		entry = entry[1 : len(entry)-1]
	}
	if addr, err := netip.ParseAddr(entry); err == nil {
		return normalize(addr, 0), true
	}
	withPort, err := netip.ParseAddrPort(entry)
	return normalize(withPort.Addr(), withPort.Port()), err == nil
}

// normalize converts an IPv4-mapped address to IPv4, and drops the zone, which has a meaning only on the proxy's machine.
func normalize(addr netip.Addr, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(addr.Unmap().WithZone(""), port)
}

// RemoteAddr returns the remote address of a TCP connection. It returns the zero value if conn is nil or of another kind.
func RemoteAddr(conn net.Conn) netip.AddrPort {
	if conn == nil {
		return netip.AddrPort{}
	}
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	addr := tcp.AddrPort()
	return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
}

// Format writes a client's address for audit records and logs. It omits an unknown port, and returns "" for an unknown address.
func Format(client netip.AddrPort) string {
	switch {
	case !client.IsValid():
		return ""
	case client.Port() == 0:
		return client.Addr().String()
	}
	return client.String()
}

// TerminatesTLS reports whether the peer of the connection is a trusted proxy, and says in the header X-Forwarded-Proto that its client
// uses TLS.
func (t Trusted) TerminatesTLS(conn net.Conn, forwardedProto string) bool {
	return forwardedProto == "https" && t.Contains(RemoteAddr(conn).Addr())
}
