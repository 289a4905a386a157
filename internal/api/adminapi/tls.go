package adminapi

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// handshakeTimeout leaves most of DefaultTimeout for the request.
const handshakeTimeout = 5 * time.Second

// DialPreferringTLS connects to an admin address that was given as http://, and uses TLS if the handshake succeeds.
// Otherwise it calls onPlaintext, and returns a connection without TLS. Only https:// protects against an attacker
// who can disturb the handshake.
func DialPreferringTLS(ctx context.Context, address string, config *tls.Config, onPlaintext func(why error)) (net.Conn, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	encrypted := tls.Client(conn, config)
	why := encrypted.HandshakeContext(limited)
	if why == nil {
		return encrypted, nil
	}
	conn.Close()
	conn, err = dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		onPlaintext(why)
	}
	return conn, err
}
