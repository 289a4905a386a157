package httpclient

import (
	"context"
	"net"
	"time"
)

// DefaultSetupTimeout is that of http.DefaultTransport for connecting. It allows for several lost packets, and for a
// name server that does not answer.
const DefaultSetupTimeout = 30 * time.Second

// limitedDial returns the function with which a transport connects. Its limit includes resolving the name.
func limitedDial(o Options) func(ctx context.Context, network, address string) (net.Conn, error) {
	dial := o.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, o.SetupTimeout)
		defer cancel()
		conn, err := dial(ctx, network, address)
		if err != nil || !o.Proxy {
			return conn, err
		}
		return &proxyConn{Conn: conn, limit: o.SetupTimeout}, nil
	}
}

// socksVersion is the first byte of a SOCKS message, except that of the password, which is 1. A request of HTTP or a
// record of TLS begins with a higher byte.
const socksVersion = 5

// proxyConn limits each step of the negotiation with a SOCKS proxy, for which net/http has neither a limit nor a hook.
type proxyConn struct {
	net.Conn
	limit       time.Duration
	established bool // something else than SOCKS was written; net/http never writes concurrently
}

func (c *proxyConn) Write(p []byte) (int, error) {
	if !c.established && len(p) > 0 {
		c.established = p[0] > socksVersion
		var deadline time.Time
		if !c.established {
			deadline = time.Now().Add(c.limit)
		}
		_ = c.SetDeadline(deadline) // if the connection is closed, the write fails too
	}
	return c.Conn.Write(p)
}
