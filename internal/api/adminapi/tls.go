package adminapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
)

// DialPreferringTLS connects to an admin address that was given as http://. If the server answers the TLS handshake in
// another protocol, it calls onPlaintext and returns a connection without TLS. Every other failure is an error, because
// the server may offer TLS. Only https:// protects against an attacker who can forge that answer.
func DialPreferringTLS(ctx context.Context, address string, config *tls.Config, onPlaintext func()) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: DefaultTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	encrypted := tls.Client(conn, config)
	err = encrypted.HandshakeContext(limited)
	if err == nil {
		return encrypted, nil
	}
	conn.Close()
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return nil, err
	}
	if answer, _ := errors.AsType[tls.RecordHeaderError](err); answer.Conn == nil { // set if the first record is not TLS
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: conn.RemoteAddr(), Err: fmt.Errorf("TLS handshake: %w", err)}
	}
	conn, err = dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		onPlaintext()
	}
	return conn, err
}
