package api

import (
	"context"
	"time"
)

// ErrExpired answers a request that was not carried out because Request.Expires had passed. It may be sent again with a later expiry
// time.
var ErrExpired = newOutcome(EffectNone, "the request took too long to reach the leader, and was not carried out")

// CanExpire reports whether the request gets an expiry time when it is sent to another node. That holds for every change that a
// client or an operator can ask for. The other changes carry versions or numbers with which the leader recognizes a late duplicate.
func (r Request) CanExpire() bool {
	switch call := r.Call.(type) {
	case *Meta:
		return !call.IsQuery()
	case *TestDelivery, *ChangeMessage:
		return true
	case *OpenShard:
		return call.Reopen // no tombstone would stop it
	}
	kind := r.Call.Kind()
	return kind.ForClients() && kind.Logged()
}

// Expired reports whether the request has an expiry time that has passed. It calls now only if there is an expiry time.
func (r Request) Expired(now func() time.Time) bool {
	return !r.Expires.IsZero() && !now().Before(r.Expires)
}

// The payload of a Meta query starts with MetaQueryVersion, and then a kind of at least FirstMetaQuery.
const (
	MetaQueryVersion = 1
	FirstMetaQuery   = 0x80
)

// IsQuery reports whether the payload is a query and not a command.
func (m *Meta) IsQuery() bool {
	return len(m.Payload) >= 2 && m.Payload[0] == MetaQueryVersion && m.Payload[1] >= FirstMetaQuery
}

type expiryKey struct{}

// WithExpiry returns a context whose metadata changes get this Request.Expires.
func WithExpiry(ctx context.Context, expires time.Time) context.Context {
	return context.WithValue(ctx, expiryKey{}, expires)
}

// ExpiryOf returns the time that WithExpiry has set, or the zero time.
func ExpiryOf(ctx context.Context) time.Time {
	expires, _ := ctx.Value(expiryKey{}).(time.Time)
	return expires
}
