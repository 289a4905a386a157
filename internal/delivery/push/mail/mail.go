// Package mail implements a push.Target that delivers messages as e-mail, through the SMTP server that the operator configures. A
// delivery succeeds when that server accepts the mail. Later events, such as a bounce, are not tracked.
package mail

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	netmail "net/mail"
	"os"
	"slices"
	"strconv"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"github.com/opencmq/cmq/internal/delivery/push"
)

// maxSubject limits the subject, in bytes.
const maxSubject = 200

// Server is the configuration of the SMTP server.
type Server struct {
	Addr     string // host:port
	From     string // address of the sender
	User     string // empty: no authentication
	Password string
	TLS      string // StartTLS, Always or Never
}

// The values of Server.TLS.
const (
	StartTLS = "starttls" // upgrade with STARTTLS; nothing is sent if the server does not offer it
	Always   = "tls"      // TLS from the start of the connection
	Never    = "off"      // for a server on the same machine or in the same private network
)

// Target submits mails to one server.
type Target struct {
	server  Server
	host    string
	from    string // the sender's address, without a display name
	tls     *tls.Config
	connect func(ctx context.Context, network, addr string) (net.Conn, error)
}

// New returns a Target, or an error that describes an invalid setting.
func New(s Server) (*Target, error) {
	host, port, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return nil, fmt.Errorf("the SMTP server's address %q is not host:port", s.Addr)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return nil, fmt.Errorf("the SMTP server's address %q has no usable port", s.Addr)
	}
	from, err := Address(s.From)
	if err != nil {
		return nil, fmt.Errorf("the sender %q is not an email address", s.From)
	}
	if !slices.Contains([]string{StartTLS, Always, Never}, s.TLS) {
		return nil, fmt.Errorf("the SMTP encryption %q is not one of %s, %s, %s", s.TLS, StartTLS, Always, Never)
	}
	return &Target{server: s, host: host, from: from, tls: &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}, connect: new(net.Dialer).DialContext}, nil
}

// Deliver implements push.Target. The endpoint is one address.
func (t *Target) Deliver(ctx context.Context, d *push.Delivery) error {
	to, err := Address(d.Subscription.Endpoint)
	if err != nil {
		return &push.Failure{Reason: push.Invalid, Err: err}
	}
	m, err := t.message(to, d)
	if err != nil {
		return &push.Failure{Reason: push.Invalid, Err: err}
	}
	if d.Record != nil {
		d.Record.Sent = "mail to " + to + " with subject " + strings.Join(m.GetGenHeader(gomail.HeaderSubject), "")
	}
	if err := t.submit(ctx, to, m); err != nil {
		f := &push.Failure{Reason: push.Unreachable, Err: fmt.Errorf("SMTP server %s: %w", t.server.Addr, err)}
		_, f.OfRelay = errors.AsType[sessionError](err)
		if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) {
			f.Reason = push.TimedOut
		}
		if errors.Is(err, errNoRecipient) {
			f.Reason, f.Final = push.Invalid, true
		}
		return f
	}
	return nil
}

// Send submits a mail from the cluster itself, such as an alarm. id becomes the Message-ID, so a retry must use the same id.
func (t *Target) Send(ctx context.Context, to, id, subject, text string) error {
	m := gomail.NewMsg()
	to, err := Address(to)
	if err = errors.Join(err, m.From(t.server.From), m.To(to)); err != nil {
		return err
	}
	m.Subject(headerLine(subject))
	m.SetMessageIDWithValue(id + t.from[strings.LastIndexByte(t.from, '@'):])
	m.SetGenHeader("Auto-Submitted", "auto-generated")
	m.SetBodyString(gomail.TypeTextPlain, text)
	if err := t.submit(ctx, to, m); err != nil {
		return fmt.Errorf("SMTP server %s: %w", t.server.Addr, err)
	}
	return nil
}

// Address parses exactly one address without a display name.
func Address(s string) (string, error) {
	a, err := netmail.ParseAddress(s)
	if err != nil || a.Name != "" || strings.ContainsAny(s, "\r\n<>") {
		return "", errors.New("the endpoint is not a single email address")
	}
	return a.Address, nil
}

// message builds the mail for one message, with the body as text and the metadata in headers.
func (t *Target) message(to string, d *push.Delivery) (*gomail.Msg, error) {
	m := gomail.NewMsg()
	if err := m.From(t.server.From); err != nil {
		return nil, err
	}
	if err := m.To(to); err != nil {
		return nil, err
	}
	subject, id, text := d.Topic.Name, d.Message.ID.String(), string(d.Message.Body)
	if tags := d.Tags(); len(tags) > 0 {
		subject += ": " + strings.Join(tags, ", ")
	}
	if d.SNS != nil {
		subject, id, text = snsSubject(d), d.SNS.MessageID, snsText(d)
	}
	m.Subject(headerLine(subject))
	m.SetDateWithValue(d.Message.Enqueued)
	m.SetGenHeader("X-Cmq-Message-Id", id)
	m.SetGenHeader("X-Cmq-Topic", headerLine(d.Topic.Name))
	m.SetGenHeader("X-Cmq-Subscription", headerLine(d.Subscription.Name))
	if group := d.GroupID(); group != "" {
		m.SetGenHeader("X-Cmq-Group-Id", group)
	}
	m.SetGenHeader("Auto-Submitted", "auto-generated")
	m.SetBodyString(gomail.TypeTextPlain, strings.ToValidUTF8(text, "\ufffd"))
	return m, nil
}

// headerLine makes s safe for a header: it replaces control characters and limits the length to maxSubject.
func headerLine(s string) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
	return strings.ToValidUTF8(s[:min(len(s), maxSubject)], "")
}
