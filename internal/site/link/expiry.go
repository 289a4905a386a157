package link

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/expiry"
)

// The called node sends a reading of its clock at the start of a session and with every answer to a heartbeat. The calling node uses
// the readings to convert the expiry time of each call to that clock. Releases without request expiry ignore the readings and send
// none, so they never get an expiry time. internal/route/DESIGN.md states the rule.

func (l *Link) instant() time.Time { return clock.Instant(l.cfg.Clock) }

// reading returns an encoded reading of this node's clock.
func (l *Link) reading() []byte { return expiry.StampOf(l.instant(), l.origin).Append(nil) }

// servesOperators reports whether Call gives the calls of the service an expiry time, because they carry changes that an operator or
// a client has asked for. The router sets the expiry times of Requests itself. The other services only read, or recognize a late call
// by its version or number.
func (s Service) servesOperators() bool { return s == MetadataChanges || s == Switches || s == Reports }

// callExpiring is Call with an expiry time. It repeats a call that has expired, and does not return while the call can still arrive.
func (l *Link) callExpiring(ctx context.Context, s Service, payload []byte) ([]byte, error) {
	for {
		sent := l.instant()
		expires := sent.Add(l.validity.At(sent, expiry.BetweenSites))
		started := false
		response, err := api.Await(ctx, func(done func([]byte, error)) api.Pending {
			started = true
			return l.Start(s, payload, expires, done, nil)
		})
		switch {
		case errors.Is(err, api.ErrExpired) && expires.Sub(sent) >= expiry.MaxValidity:
			return nil, fmt.Errorf("%w: %v", api.ErrSiteDown, err)
		case errors.Is(err, api.ErrExpired):
			l.validity.Expired(sent, expires, l.instant())
			continue
		case started && err != nil && (ctx.Err() != nil || errors.Is(err, api.ErrUnknownOutcome)):
			<-l.cfg.Clock.NewTimer(expires.Sub(l.instant())).C()
		}
		return response, err
	}
}

type expiryKey struct{}

// ExpiryOf returns the expiry time of the call that a Blocking handler serves with this context, or the zero time.
func ExpiryOf(ctx context.Context) time.Time {
	expires, _ := ctx.Value(expiryKey{}).(time.Time)
	return expires
}
