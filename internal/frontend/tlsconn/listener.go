package tlsconn

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"
)

// Listener accepts connections that may use TLS.
type Listener struct {
	net.Listener
	Config   func() *tls.Config        // returns the current configuration
	Required bool                      // connections that do not begin with TLS get Refusal and are closed
	Refusal  func(first []byte) []byte // builds the response to the first bytes of such a client
	Logger   *slog.Logger              // logs failed handshakes; may be nil

	failures failureLog
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: conn, listener: l}, nil
}

// NetListener returns the underlying listener.
func (l *Listener) NetListener() net.Listener { return l.Listener }

// SetDeadline ends an Accept that waits.
func (l *Listener) SetDeadline(t time.Time) error {
	if below, ok := l.Listener.(interface{ SetDeadline(time.Time) error }); ok {
		return below.SetDeadline(t)
	}
	return errors.ErrUnsupported
}
