// Package alarmpush formats the notifications about alarms for webhooks, mail and chat services, and sends them with
// the clients that also push messages. Package node passes its Sender to package monitor, which decides what to send.
package alarmpush

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/internal/delivery/push/mail"
	"github.com/opencmq/cmq/internal/delivery/push/web"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

const (
	maxAddress  = 2000
	maxSecret   = 256
	mailBytes   = 100 << 10
	mailPerRule = 100
)

var errNoMailServer = errors.New("this node has no SMTP server; set push.smtp_addr and push.smtp_from on every node")

// Sender sends notifications. Its errors reveal only the host of a URL.
type Sender struct {
	Web  *web.Client
	Mail *mail.Target // nil: there is no SMTP server
	// AccountWeb serves the channels of accounts. It connects only to addresses that are also allowed for subscriptions.
	AccountWeb *web.Client
}

func (s *Sender) client(to *notify.Destination) *web.Client {
	if to.OfAccount {
		return s.AccountWeb
	}
	return s.Web
}

// Close closes the idle connections.
func (s *Sender) Close() {
	s.Web.Close()
	if s.AccountWeb != nil {
		s.AccountWeb.Close()
	}
}

// Check validates a destination and returns the part of its address that is safe to display.
func (s *Sender) Check(to *notify.Destination) (target string, err error) {
	switch {
	case !slices.Contains(api.ChannelKinds, to.Kind):
		return "", fmt.Errorf("unknown channel kind %.64q; use one of %v", to.Kind, api.ChannelKinds)
	case to.OfAccount && to.Kind == api.ChannelHeartbeat:
		return "", errors.New("a heartbeat channel watches the whole cluster, so only operators can have one")
	case len(to.Address) > maxAddress || len(to.Secret) > maxSecret:
		return "", fmt.Errorf("a channel's address can have at most %d bytes, and its secret at most %d bytes", maxAddress, maxSecret)
	case to.Secret != "" && to.Kind != api.ChannelWebhook && to.Kind != api.ChannelDingTalk && to.Kind != api.ChannelLark:
		return "", fmt.Errorf("a %s channel does not sign its notifications; omit the secret", to.Kind)
	case to.Kind == api.ChannelMail && s.Mail == nil:
		return "", errNoMailServer
	case to.Kind == api.ChannelMail:
		return mail.Address(to.Address)
	}
	u, err := guard.Endpoint(to.Address)
	if err != nil {
		return "", err
	}
	return u.Host, s.client(to).Check(to.Address)
}

// Send makes one attempt. It returns nil when the other side has accepted the whole notification, and otherwise a *notify.Failure.
func (s *Sender) Send(ctx context.Context, to *notify.Destination, n *notify.Notification) error {
	if err := s.send(ctx, to, n); err != nil {
		return failureOf(err, to)
	}
	return nil
}

func jsonHeader() http.Header {
	return http.Header{"Content-Type": {"application/json"}, "User-Agent": {"cmq"}}
}

func (s *Sender) send(ctx context.Context, to *notify.Destination, n *notify.Notification) error {
	switch to.Kind {
	case api.ChannelHeartbeat:
		return s.client(to).Do(ctx, &web.Request{Method: http.MethodGet, Endpoint: to.Address, Header: http.Header{"User-Agent": {"cmq"}}})
	case api.ChannelMail:
		if s.Mail == nil {
			return errNoMailServer
		}
		return s.Mail.Send(ctx, to.Address, n.ID, titleOf(n), textOf(n, mailPerRule, mailBytes))
	case api.ChannelWebhook:
		return s.postAll(ctx, to, n, partsOf(n)...)
	}
	address, body := chatRequest(to, textOf(n, chatPerRule, chatBytes), time.Now())
	var answer bytes.Buffer
	err := s.client(to).Do(ctx, &web.Request{Endpoint: address, Header: jsonHeader(), Body: api.Payload(body), Response: &answer})
	if to.Kind == api.ChannelSlack {
		return err
	}
	return chatResult(answer.Bytes(), err)
}

// postAll sends webhook parts in order. A refused part does not block the later ones.
func (s *Sender) postAll(ctx context.Context, to *notify.Destination, n *notify.Notification, parts ...part) (refusal error) {
	for _, p := range parts {
		err := s.post(ctx, to, n, p)
		if err != nil && !refused(err) {
			return err
		}
		refusal = cmp.Or(refusal, err)
	}
	return refusal
}

// post sends a part unless it was accepted before. A part that is too large is split in halves.
func (s *Sender) post(ctx context.Context, to *notify.Destination, n *notify.Notification, p part) error {
	switch n.Progress.Outcome(p.id) {
	case notify.Accepted:
		return nil
	case notify.Halved:
		return s.postAll(ctx, to, n, p.halves()...)
	}
	header, body := jsonHeader(), api.Payload(webhookOf(n, p))
	header.Set("X-Cmq-Notification-Id", p.id)
	if to.Secret != "" {
		web.Sign(header, to.Secret, time.Now(), body)
	}
	err := s.client(to).Do(ctx, &web.Request{Endpoint: to.Address, Header: header, Body: body})
	switch {
	case err == nil:
		n.Progress.Record(p.id, p.reported(), notify.Accepted)
	case hasStatus(err, http.StatusRequestEntityTooLarge) && len(p.events) > 1:
		n.Progress.Record(p.id, p.reported(), notify.Halved)
		return s.postAll(ctx, to, n, p.halves()...)
	}
	return err
}
