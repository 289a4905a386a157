package awscredentials

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/iam/auth"
)

const (
	renewalMargin = 5 * time.Minute  // before the expiry; longer than a request with all its retries
	renewalPause  = 10 * time.Second // between two attempts while the old credentials are still valid
)

// Credentials sign requests. The JSON names are those that credential_process prints, and the XML names those of STS.
type Credentials struct {
	KeyID        string    `json:"AccessKeyId" xml:"AccessKeyId"`
	Secret       string    `json:"SecretAccessKey" xml:"SecretAccessKey"`
	SessionToken string    // only of temporary credentials
	Expiration   time.Time // zero: they do not expire
}

// Provider returns credentials that are valid now.
type Provider func(ctx context.Context) (Credentials, error)

// Static returns a Provider of fixed credentials.
func Static(keyID, secret, sessionToken string) Provider {
	return func(context.Context) (Credentials, error) {
		return Credentials{KeyID: keyID, Secret: secret, SessionToken: sessionToken}, nil
	}
}

// Cached returns a Provider that keeps the credentials of fetch, also while their renewal fails, until they expire.
func Cached(fetch Provider) Provider { return (&cache{fetch: fetch}).get }

// cache calls fetch only when the credentials are about to expire. It is safe for concurrent use.
type cache struct {
	fetch Provider

	mu      sync.Mutex // held during fetch, so that many requests cause one renewal
	current Credentials
	renewAt time.Time
}

func (c *cache) get(ctx context.Context) (Credentials, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current.KeyID != "" && (c.current.Expiration.IsZero() || time.Now().Before(c.renewAt)) {
		return c.current, nil
	}
	fresh, err := c.fetch(ctx)
	switch {
	case err != nil:
	case fresh.KeyID == "" || fresh.Secret == "":
		err = errors.New("the credentials lack AccessKeyId or SecretAccessKey")
	case !fresh.Expiration.IsZero() && !time.Now().Before(fresh.Expiration):
		err = errors.New("the credentials expired at " + fresh.Expiration.Format(time.RFC3339) + "; renew them")
	default:
		c.current = fresh
	}
	left := time.Until(c.current.Expiration)
	if err != nil && left <= 0 {
		return Credentials{}, err
	}
	c.renewAt = time.Now().Add(max(left-renewalMargin, min(left, renewalPause)))
	return c.current, nil
}

// Sign adds a signature of version 4 to a request with this body.
func (p Provider) Sign(request *http.Request, body []byte, scope auth.Scope) error {
	c, err := p(request.Context())
	if err == nil {
		c.Sign(request, body, scope)
	}
	return err
}

// Sign is like Provider.Sign.
func (c Credentials) Sign(request *http.Request, body []byte, scope auth.Scope) {
	if c.SessionToken != "" {
		request.Header.Set("X-Amz-Security-Token", c.SessionToken)
	}
	auth.SignSigV4(request, body, c.KeyID, c.Secret, scope, time.Now())
}
