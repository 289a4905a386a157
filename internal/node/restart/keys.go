package restart

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/iam/secret"
)

// The shortest pauses between two runs of a key command. Key services limit, bill and audit their calls.
const (
	regularCommandPause   = 15 * time.Minute
	failedCommandPause    = time.Minute      // so that the alarm clears soon after the service has recovered
	requestedCommandPause = 10 * time.Second // for cmq node can-stop
)

// keyReader remembers the last reading of a source of keys.
type keyReader struct {
	source secret.Source
	readAt time.Duration // when it ended
	err    error

	failingSince time.Duration // when err became non-nil
}

// setError records the outcome of a reading.
func (r *keyReader) setError(now time.Duration, err error) {
	if r.err == nil {
		r.failingSince = now
	}
	r.err = err
}

// failsRecently reports whether a failed key command has not had its regular retry yet. Until then it raises no alarm:
// key services fail now and then, and a starting node retries too.
func (r *keyReader) failsRecently() bool {
	return r.source.Command != "" && r.readAt-r.failingSince < failedCommandPause
}

// isDue reports whether the source may be read again.
func (r *keyReader) isDue(now time.Duration, requested bool) bool {
	switch {
	case r.source.Command == "":
		return true
	case requested:
		return now-r.readAt >= requestedCommandPause
	case r.err != nil:
		return now-r.readAt >= failedCommandPause
	}
	return now-r.readAt >= regularCommandPause
}

// refreshKeys makes the node use the present content of the source with which it has started.
func (c *Checker) refreshKeys(ctx context.Context, requested bool) []problem {
	if c.cfg.Keys == nil {
		return nil
	}
	if why := c.cfg.Encryption.Status().RefusedReload; why != "" && c.running.err == nil { // a reload on SIGHUP has failed
		c.running.setError(c.cfg.Clock.Mono(), errors.New(why))
	}
	if c.running.isDue(c.cfg.Clock.Mono(), requested) {
		err := c.cfg.Keys.Refresh(ctx)
		c.running.readAt = c.cfg.Clock.Mono()
		c.running.setError(c.running.readAt, err)
	}
	if why := c.cfg.Encryption.Status().RefusedReload; why != "" {
		recent := c.cfg.Keys.ReadFailure() != "" && c.running.failsRecently() // a wrong key does not pass by itself
		return []problem{{"storage keys: " + why, c.running.err, recent}}
	}
	return nil
}

// checkKeys checks the source that the next start would read. If that is another source, the former one is no longer read.
func (c *Checker) checkKeys(ctx context.Context, next *Inputs, requested bool) []problem {
	if next.StorageKeys == c.running.source {
		return c.refreshKeys(ctx, requested)
	}
	if next.hasCopy("storage.key_file") {
		return nil
	}
	if next.StorageKeys != c.next.source || c.next.isDue(c.cfg.Clock.Mono(), requested) {
		var err error
		c.nextKeys, err = next.StorageKeys.Read(ctx, next.DataDir)
		c.next.source, c.next.readAt = next.StorageKeys, c.cfg.Clock.Mono()
		c.next.setError(c.next.readAt, err)
	}
	if c.next.err != nil {
		return []problem{{"the newly configured storage keys cannot be read" + seeLog, c.next.err, c.next.failsRecently()}}
	}
	if why := c.cfg.Encryption.WhyCannotStart(c.nextKeys); why != "" {
		return []problem{{summary: "storage.key_file or storage.key_command has changed: " + why}}
	}
	return nil
}
