// Package restart checks that a running node could start again with its present files: the configuration, the storage
// keys, the cluster secret and the certificates. A node reads them at its start, so it may hold the last good copy.
// Package node runs one Checker, whose result feeds the node's state, an alarm and cmq node can-stop.
package restart

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/push/mail"
	"github.com/opencmq/cmq/internal/delivery/push/sms"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node/certs"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/internal/store/encryption"
)

const (
	// interval is the time between two regular checks.
	interval = 10 * time.Second
	// settleTime lets a tool finish writing, such as a certificate and then its key, before a new problem raises an alarm.
	settleTime = 2 * time.Second
	// minPause limits the rate of checks, because a request for one needs no permission.
	minPause = 100 * time.Millisecond
)

// Identity has the settings that must match the data directory.
type Identity struct {
	Node       api.NodeID
	Cluster    string
	SiteNumber int
	DataDir    string
}

// Inputs are the parts of a valid configuration that can still make a start fail.
type Inputs struct {
	Identity
	StorageKeys secret.Source
	SecretFile  string
	Certificate peerauth.Files
	ClientTLS   tlsconn.Files
	Mail        mail.Server
	SMS         sms.Gateway
}

// Config is what a Checker needs.
type Config struct {
	// Load reads the configuration again. Its error may have a method Settings, which names the invalid settings.
	Load func() (Inputs, error)

	Running    Identity
	Certs      *certs.Set
	Keys       *secret.Ring        // nil if the node has no storage keys
	Encryption *encryption.Manager // likewise
	// CheckSecret returns an error, which any caller may see, if the node could not work with a secret. next may be nil.
	CheckSecret func(next *secret.Ring) error
	// NeedsCredentials reports whether the other nodes reject a node that has neither a secret nor a certificate.
	NeedsCredentials func() bool
	CheckSMS         func(sms.Gateway) error

	Clock  clock.Clock
	Logger *slog.Logger
}

// problem is a reason why the node could not start.
type problem struct {
	summary string // needs no permission, so it has no path and no value of a setting
	cause   error  // for the log; may be nil
}

// Checker checks one node. It is safe for concurrent use. A nil Checker finds no problems.
type Checker struct {
	cfg      Config
	requests chan chan struct{} // Run closes each element after a check that began after it was received
	problems atomic.Pointer[[]string]

	// Only Run uses these.
	running, next keyReader
	nextKeys      *secret.Ring // what next has read
}

// New returns a Checker.
func New(cfg Config) *Checker {
	c := &Checker{cfg: cfg, requests: make(chan chan struct{})}
	c.running = keyReader{source: cfg.Keys.Source(), readAt: cfg.Clock.Mono() - requestedCommandPause}
	c.problems.Store(new([]string))
	return c
}

// Run checks regularly and on request, until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	tick := clock.NewTicker(c.cfg.Clock, interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			c.update(ctx, false)
		case done := <-c.requests:
			c.update(ctx, true)
			close(done)
			clock.Wait(ctx, c.cfg.Clock, minPause, nil)
		}
	}
}

// Problems returns the result of the last check. The caller must not modify it.
func (c *Checker) Problems() []string {
	if c == nil {
		return nil
	}
	return *c.problems.Load()
}

// CheckNow returns the result of a new check. A check that outlasts ctx counts as a problem.
func (c *Checker) CheckNow(ctx context.Context) []string {
	if c == nil {
		return nil
	}
	done := make(chan struct{})
	select {
	case c.requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return c.Problems()
	case <-ctx.Done():
		return []string{"reading its files or running its key command has not finished; try again"}
	}
}

func (c *Checker) update(ctx context.Context, requested bool) {
	problems, before := c.check(ctx, requested), c.Problems()
	if !requested && len(problems) > 0 && len(before) == 0 {
		clock.Wait(ctx, c.cfg.Clock, settleTime, nil)
		problems = c.check(ctx, false)
	}
	if ctx.Err() != nil {
		return
	}
	var summaries []string
	for _, p := range problems {
		summaries = append(summaries, p.summary)
		if !slices.Contains(before, p.summary) {
			c.cfg.Logger.Error("do not stop this node, because it could not start again", "why", p.summary, "error", p.cause)
		}
	}
	if len(summaries) == 0 && len(before) > 0 {
		c.cfg.Logger.Info("this node can start again with its present files")
	}
	c.problems.Store(&summaries)
}
