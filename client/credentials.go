package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// minRenewalPause keeps a Client from renewing in a tight loop when its credentials are about to expire.
	minRenewalPause = time.Second
	// renewalRetryPause is the longest pause after a failed renewal.
	renewalRetryPause = 15 * time.Second
)

// Credentials are an access key, which may be temporary.
type Credentials struct {
	SecretID, SecretKey string
	Token               string    // the session token, if the service issues one
	Expires             time.Time // zero if they do not expire
}

// WithCredentials makes the Client get its credentials from fetch; pass an empty id and key to New. The Client calls fetch for its
// first request, in the background when half of the credentials' remaining time has passed, and when the service rejects them. If a
// renewal fails, it keeps the credentials until they expire, and tries again. TCP connections are replaced without failing a call.
//
// Only one call of fetch runs at a time. Close ends the renewals.
func WithCredentials(fetch func(ctx context.Context) (Credentials, error)) Option {
	return func(c *Client) error { c.keys.fetch = fetch; return nil }
}

// CredentialsError means that the Client has no valid credentials and could not get new ones. The request was not sent. The function
// of WithCredentials may return a CredentialsError to set Permanent.
type CredentialsError struct {
	Err       error
	Permanent bool // another attempt will fail too, so Temporary reports false and a Consumer stops
}

// Error returns the cause.
func (e *CredentialsError) Error() string { return "no valid credentials: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *CredentialsError) Unwrap() error { return e.Err }

// Credentials returns the credentials with which the Client signs now, and fetches them if necessary. It is for programs that also
// sign requests themselves.
func (c *Client) Credentials(ctx context.Context) (Credentials, error) {
	s, err := c.keys.signer(ctx)
	if err != nil {
		return Credentials{}, err
	}
	return s.Credentials, nil
}

// initKeys checks that the Client has exactly one source of credentials. The options have been applied.
func (c *Client) initKeys(secretID, secretKey string) error {
	c.keys.c = c
	switch {
	case c.keys.fetch == nil && (secretID == "" || secretKey == ""):
		return errors.New("secret id and secret key are needed to sign requests")
	case c.keys.fetch == nil:
		c.keys.current.Store(newSigner(Credentials{SecretID: secretID, SecretKey: secretKey, Token: c.token}))
	case secretID+secretKey+c.token != "":
		return errors.New("with WithCredentials or WithWebIdentity, the secret id, the secret key and the token must be empty")
	case c.identity != nil:
		return c.identity.checkEndpoints()
	}
	return nil
}

// keyring holds the current credentials of a Client, and renews them.
type keyring struct {
	c       *Client
	fetch   func(context.Context) (Credentials, error) // nil: the credentials never change
	current atomic.Pointer[signer]                     // nil before the first fetch, and after the service has rejected them

	mu      sync.Mutex
	running *renewal    // nil if no fetch is running
	timer   *time.Timer // starts the next renewal; may be nil
}

// renewal is one call of fetch. Its results are set before done is closed.
type renewal struct {
	done   chan struct{}
	signer *signer
	err    error
}

// signer returns a signer with credentials that have not expired. It blocks only if there are none. An error is a *CredentialsError.
func (k *keyring) signer(ctx context.Context) (*signer, error) {
	seen := k.current.Load()
	if seen != nil && !k.expired(&seen.Credentials) {
		return seen, nil
	}
	r := k.renew(seen)
	select {
	case <-r.done:
		return r.signer, r.err
	case <-ctx.Done():
		return nil, &CredentialsError{Err: ctx.Err()}
	}
}

func (k *keyring) expired(c *Credentials) bool {
	return !c.Expires.IsZero() && !k.c.clock().Before(c.Expires)
}

// renew returns the running renewal, and starts one if there is none. It runs in the background, so that a caller who gives up does
// not cancel it for the others. seen is the signer to replace. If a renewal has just replaced it, none starts.
func (k *keyring) renew(seen *signer) *renewal {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running != nil {
		return k.running
	}
	r := &renewal{done: make(chan struct{})}
	if s := k.current.Load(); s != nil && s != seen {
		r.signer = s
		close(r.done)
		return r
	}
	started := k.c.background.run(context.Background(), func(ctx context.Context) {
		r.signer, r.err = k.fetchSigner(ctx)
		k.finish(r)
	})
	if started {
		k.running = r
	} else {
		r.err = &CredentialsError{Err: ErrClosed, Permanent: true}
		close(r.done)
	}
	return r
}

func (k *keyring) fetchSigner(ctx context.Context) (*signer, error) {
	ctx, cancel := context.WithTimeout(ctx, k.c.timeout*time.Duration(1+len(k.c.addresses)))
	defer cancel()
	fresh, err := k.fetch(ctx)
	switch {
	case errors.As(err, new(*CredentialsError)):
		return nil, err
	case err != nil:
		return nil, &CredentialsError{Err: err}
	case fresh.SecretID == "" || fresh.SecretKey == "":
		return nil, &CredentialsError{Err: errors.New("the new credentials have no secret id or no secret key"), Permanent: true}
	case k.expired(&fresh):
		return nil, &CredentialsError{Err: fmt.Errorf("the new credentials expired at %s, and this machine's clock says %s", utc(fresh.Expires), utc(k.c.clock()))}
	}
	return newSigner(fresh), nil
}

// finish publishes the result of a renewal, and schedules the next. Renewing at half of the remaining time leaves the other half for
// an outage of the issuer.
func (k *keyring) finish(r *renewal) {
	defer close(r.done)
	if r.err == nil {
		old := k.current.Swap(r.signer)
		if old != nil && old.SecretID != r.signer.SecretID {
			k.retireConnections()
		}
	}
	k.stopTimer()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.running = nil
	s := k.current.Load()
	if s == nil || s.Expires.IsZero() || k.expired(&s.Credentials) || k.c.background.ctx.Err() != nil {
		return // the next request fetches credentials if it needs any
	}
	pause := s.Expires.Sub(k.c.clock()) / 2
	if r.err != nil {
		pause = min(pause, renewalRetryPause)
		k.c.log.Warn("the credentials could not be renewed; retrying", "expires", s.Expires, "error", errors.Unwrap(r.err))
	}
	k.timer = time.AfterFunc(max(pause, minRenewalPause), func() { k.renew(s) })
}

func (k *keyring) stopTimer() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.timer != nil {
		k.timer.Stop()
	}
}

// retireConnections makes new calls use new TCP connections, because a connection stays logged in with one key.
func (k *keyring) retireConnections() {
	if k.c.checks != nil {
		k.c.checks.t.pool.Retire()
	}
}

// mayRenewAfter reports whether err is a rejection of the credentials that new credentials may cure.
func (k *keyring) mayRenewAfter(err error) bool {
	return k.fetch != nil && (errors.Is(err, ErrKeyDisabled) || errors.Is(err, ErrKeyUnknown) || errors.Is(err, ErrSignature))
}

// noteRefusal discards the credentials with this id if err rejects them, so that the next attempt fetches new ones.
func (k *keyring) noteRefusal(secretID string, err error) {
	if s := k.current.Load(); k.mayRenewAfter(err) && s != nil && s.SecretID == secretID {
		k.current.CompareAndSwap(s, nil)
		k.retireConnections()
	}
}
