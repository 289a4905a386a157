package alarmpush

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/push"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// minToken is the minimum length at which a part of a URL is treated as a secret. Hiding shorter parts would garble the message.
const minToken = 5

var errChatRefuses = errors.New("the chat service rejected the message")

func failureOf(err error, to *notify.Destination) *notify.Failure {
	f := &notify.Failure{Text: fmt.Sprintf("%.300s", redact(to, err.Error())), Refused: refused(err)}
	if to.OfAccount && !errors.Is(err, errChatRefuses) { // the details would describe the server's network and its mail server
		f.Text = "the notification could not be sent"
	}
	if cause, ok := errors.AsType[*push.Failure](err); ok {
		f.RetryAfter = cause.After
		if to.OfAccount {
			f.Text = cause.Public()
		}
		if to.OfAccount && cause.Reason == push.Refused {
			f.Text = "the channel's address is not allowed; use a public address, or ask an operator to add it to the setting push.allow"
		}
		if cause.Reason == push.TimedOut {
			f.Text = "the receiver of the notification did not answer in time"
		}
	}
	return f
}

func refused(err error) bool {
	if smtp, ok := errors.AsType[*textproto.Error](err); ok {
		return smtp.Code >= 550
	}
	return errors.Is(err, errChatRefuses) || hasStatus(err, http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity)
}

func hasStatus(err error, statuses ...int) bool {
	f, ok := errors.AsType[*push.Failure](err)
	return ok && slices.Contains(statuses, f.Status)
}

// redact hides the secret and the parts of the URL, which services echo in their errors.
func redact(to *notify.Destination, text string) string {
	u, err := url.Parse(to.Address)
	if err != nil || to.Kind == api.ChannelMail {
		return text
	}
	password, _ := u.User.Password()
	tokens := append(strings.Split(u.Path+"/"+u.EscapedPath(), "/"), to.Secret, u.User.Username(), password)
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		raw := pair[strings.IndexByte(pair, '=')+1:]
		value, _ := url.QueryUnescape(raw) // empty if it is malformed
		tokens = append(tokens, raw, value, url.QueryEscape(value))
	}
	slices.SortFunc(tokens, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may contain another
	for _, token := range tokens {
		if len(token) >= minToken {
			text = strings.ReplaceAll(text, token, "***")
		}
	}
	return text
}
