package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/dispatch/push/guard"
	"github.com/opencmq/cmq/internal/dispatch/push/mail"
	"github.com/opencmq/cmq/internal/dispatch/push/web"
)

const (
	maxAddress  = 2000
	maxSecret   = 256
	mailBytes   = 100 << 10
	mailPerRule = 100
)

var errNoMailServer = errors.New("this node has no SMTP server; set push.smtp_addr and push.smtp_from on every node")

// Destination is a channel with its secrets in clear.
type Destination struct {
	Kind            cmq.ChannelKind
	Address, Secret string
}

// Sender sends notifications. Its errors name no more of a URL than the host.
type Sender struct {
	Web  *web.Client
	Mail *mail.Target // nil: there is no SMTP server
}

// Check says what is wrong with a destination, or else gives the part of its address that may be shown.
func (s *Sender) Check(to *Destination) (target string, err error) {
	switch {
	case !slices.Contains(cmq.ChannelKinds, to.Kind):
		return "", fmt.Errorf("there is no kind of channel %.64q; there are %v", to.Kind, cmq.ChannelKinds)
	case len(to.Address) > maxAddress || len(to.Secret) > maxSecret:
		return "", fmt.Errorf("a channel's address has at most %d bytes, and its secret %d", maxAddress, maxSecret)
	case to.Secret != "" && to.Kind != cmq.ChannelWebhook && to.Kind != cmq.ChannelDingTalk && to.Kind != cmq.ChannelLark:
		return "", fmt.Errorf("a %s channel is not signed; leave the secret out", to.Kind)
	case to.Kind == cmq.ChannelMail && s.Mail == nil:
		return "", errNoMailServer
	case to.Kind == cmq.ChannelMail:
		return mail.Address(to.Address)
	}
	u, err := guard.Endpoint(to.Address)
	if err != nil {
		return "", err
	}
	return u.Host, s.Web.Check(to.Address)
}

// Send makes one attempt. It returns nil when the other side has accepted the whole notification.
func (s *Sender) Send(ctx context.Context, to *Destination, n *Notification) error {
	header := http.Header{"Content-Type": {"application/json"}, "User-Agent": {"cmq"}}
	switch to.Kind {
	case cmq.ChannelHeartbeat:
		return s.Web.Do(ctx, &web.Request{Method: http.MethodGet, Endpoint: to.Address, Header: http.Header{"User-Agent": {"cmq"}}})
	case cmq.ChannelMail:
		if s.Mail == nil {
			return errNoMailServer
		}
		return s.Mail.Send(ctx, to.Address, n.ID, n.title(), n.text(mailPerRule, mailBytes))
	case cmq.ChannelWebhook:
		for _, w := range n.webhooks() {
			body := cmq.Payload(w)
			if header.Set("X-Cmq-Notification-Id", w.ID); to.Secret != "" {
				web.Sign(header, to.Secret, time.Now(), body)
			}
			if err := s.Web.Do(ctx, &web.Request{Endpoint: to.Address, Header: header, Body: body}); err != nil {
				return err
			}
		}
		return nil
	}
	address, body := chatRequest(to, n.text(chatPerRule, chatBytes), time.Now())
	var answer bytes.Buffer
	err := s.Web.Do(ctx, &web.Request{Endpoint: address, Header: header, Body: cmq.Payload(body), Response: &answer})
	if err != nil || to.Kind == cmq.ChannelSlack {
		return err
	}
	return chatRefusal(answer.Bytes())
}
