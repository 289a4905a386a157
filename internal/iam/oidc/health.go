package oidc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/opencmq/cmq/internal/base/clock"
)

// checkInterval is the time between two checks of a healthy issuer. A failing one is checked every fetchInterval.
const checkInterval = 30 * time.Second

// checkResult is immutable. Its times are monotonic.
type checkResult struct {
	err   error
	at    time.Duration
	since time.Duration // when the first of the consecutive failed checks began
}

// Failure returns how long and why the issuer's checks have been failing. Both are zero if they are not.
func (i *Issuer) Failure() (time.Duration, error) {
	last := i.checked.Load()
	if last == nil || last.err == nil {
		return 0, nil
	}
	return i.clock.Mono() - last.since, last.err
}

// Watch checks the issuer whenever it is in use, until ctx ends. Without that, the cache would hide a broken issuer until the
// node restarts. The checks also fill the cache, so a node that has served no exchange yet outlasts an outage too.
func (i *Issuer) Watch(ctx context.Context, inUse func() bool, log *slog.Logger) {
	for clock.Sleep(ctx, i.clock, fetchInterval) == nil {
		switch last := i.checked.Load(); {
		case !inUse():
			i.checked.Store(nil)
		case last == nil || last.err != nil || i.keys.failing() || i.clock.Mono()-last.at >= checkInterval:
			i.recordCheck(ctx, cmp.Or(last, new(checkResult)), log)
		}
	}
}

func (i *Issuer) recordCheck(ctx context.Context, last *checkResult, log *slog.Logger) {
	now := i.clock.Mono()
	result := &checkResult{err: i.check(ctx), at: now, since: last.since}
	switch {
	case ctx.Err() != nil:
		return
	case result.err != nil && last.err == nil:
		result.since = now
		log.Warn("an issuer is unavailable", "issuer", i.Name, "error", result.err)
	case result.err == nil && last.err != nil:
		log.Info("an issuer is available again", "issuer", i.Name)
	}
	i.checked.Store(result)
}

// check loads everything that a restarted node would need.
func (i *Issuer) check(ctx context.Context) error {
	if i.KeysFile+i.KeysURL == "" || i.ClientID+i.LoginClientID != "" {
		if _, err := i.discovery.reload(ctx); err != nil {
			return err
		}
	}
	keys, err := i.keys.reload(ctx)
	if err == nil && len(keys) == 0 {
		err = errors.New("its key set has no public signing key")
	}
	_, consoleErr := i.ClientSecret()
	_, loginErr := i.LoginClientSecret()
	return cmp.Or(err, consoleErr, loginErr)
}
