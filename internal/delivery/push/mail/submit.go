package mail

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"
)

// Timeouts for the steps of an SMTP session. A timeout before the mail's data is sent only costs a retry. Afterwards the server may
// have the mail and still be processing it, so a retry would send a duplicate. RFC 5321, 4.5.3.2.6 allows ten minutes for that step.
const (
	stepTimeout = time.Minute
	dataTimeout = 10 * time.Minute
)

// conversation is one connection to the server.
type conversation struct {
	*smtp.Client
	conn net.Conn
}

// sessionError is a failure that depends neither on the mail nor on its recipient: the server cannot be reached, or refuses this node.
type sessionError struct{ error }

func (e sessionError) Unwrap() error { return e.error }

// submit sends the mail to the server. It returns nil once the server has accepted the mail, whatever happens to the connection
// afterwards. It returns early when ctx ends.
func (t *Target) submit(ctx context.Context, to string, m *gomail.Msg) (err error) {
	conn, err := t.dial(ctx)
	if err != nil {
		return sessionError{err}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = ctx.Err()
		}
	}()
	c := conversation{conn: conn}
	if err := c.begin(t); err != nil {
		return sessionError{err}
	}
	if err := errors.Join(c.setTimeout(stepTimeout), c.Mail("<"+t.from+">")); err != nil {
		return sessionError{fmt.Errorf("sender: %w", err)}
	}
	if err := errors.Join(c.setTimeout(stepTimeout), c.Rcpt("<"+to+">")); err != nil {
		if isUnknownRecipient(err) {
			return fmt.Errorf("%w: %w", errNoRecipient, err)
		}
		if refusesToRelay(err) {
			return sessionError{fmt.Errorf("recipient: %w", err)}
		}
		return fmt.Errorf("recipient: %w", err)
	}
	if err := c.setTimeout(stepTimeout); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if err := c.setTimeout(dataTimeout); err != nil {
		return err
	}
	if _, err := m.WriteTo(w); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	if c.setTimeout(stepTimeout) == nil {
		c.Quit() // ignore an error: the server has accepted the mail
	}
	return nil
}

func (c *conversation) setTimeout(d time.Duration) error {
	return c.conn.SetDeadline(time.Now().Add(d))
}

func (t *Target) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	conn, err := t.connect(ctx, "tcp", t.server.Addr)
	if err != nil || t.server.TLS != Always {
		return conn, err
	}
	encrypted := tls.Client(conn, t.tls)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return encrypted, nil
}

// begin greets the server, starts TLS if that is configured, and authenticates.
func (c *conversation) begin(t *Target) error {
	err := c.setTimeout(stepTimeout)
	if err != nil {
		return err
	}
	c.Client, err = smtp.NewClient(c.conn, t.host)
	if err != nil {
		return err
	}
	name, err := os.Hostname()
	if err != nil || name == "" {
		name = "localhost"
	}
	if err := c.Hello(name); err != nil {
		return err
	}
	if t.server.TLS == StartTLS {
		if ok, _ := c.Extension("STARTTLS"); !ok {
			return errors.New("the SMTP server does not offer STARTTLS, so the email is not sent")
		}
		if err := c.StartTLS(t.tls); err != nil {
			return err
		}
	}
	if t.server.User == "" {
		return nil
	}
	_, offered := c.Extension("AUTH")
	auth, err := t.login(strings.Fields(offered))
	if err != nil {
		return err
	}
	return c.Auth(auth)
}

// login chooses the strongest authentication mechanism that the server offers. It never sends a password unencrypted.
func (t *Target) login(offered []string) (smtp.Auth, error) {
	user, password := t.server.User, t.server.Password
	ways := []struct {
		name string
		auth smtp.Auth
		open bool // the mechanism sends the password itself
	}{
		{"SCRAM-SHA-256", smtp.ScramSHA256Auth(user, password), false},
		{"SCRAM-SHA-1", smtp.ScramSHA1Auth(user, password), false},
		{"CRAM-MD5", smtp.CRAMMD5Auth(user, password), false},
		{"PLAIN", smtp.PlainAuth("", user, password, t.host, false), true},
		{"LOGIN", smtp.LoginAuth(user, password, t.host, false), true},
	}
	for _, way := range ways {
		for _, name := range offered {
			if strings.EqualFold(name, way.name) && (!way.open || t.server.TLS != Never) {
				return way.auth, nil
			}
		}
	}
	return nil, fmt.Errorf("the SMTP server offers no supported authentication method: %q", offered)
}
