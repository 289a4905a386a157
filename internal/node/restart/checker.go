// Package restart checks that a running node could start again with its present files: the configuration, the storage
// keys, the cluster secret and the certificates. A node reads them at its start, so it may hold the last good copy.
// Package node runs one Checker, whose result feeds the node's state, an alarm and cmq node can-stop.
package restart

import (
	"context"
	"log/slog"
	"slices"
	"strings"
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
	// minPause limits the rate of checks, because any number of requests may ask for one.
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

	// Copies names the settings whose files are systemd's copies of credentials. The next start gets new copies, of
	// originals that the node cannot see, so these files are not judged.
	Copies []string
}

// hasCopy reports whether the name of a setting in Copies begins with prefix.
func (in *Inputs) hasCopy(prefix string) bool {
	return slices.ContainsFunc(in.Copies, func(name string) bool { return strings.HasPrefix(name, prefix) })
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
	// RepairIdentity returns an error unless the data directory has the node's identity afterwards.
	RepairIdentity func() error

	Clock  clock.Clock
	Logger *slog.Logger
}

// problem is a reason why the node could not start.
type problem struct {
	summary string // goes into support bundles, so it has no path and no value of a setting
	cause   error  // for the log; may be nil
	recent  bool   // see keyReader.failsRecently
}

// result is the outcome of one check.
type result struct {
	problems  []string // all summaries
	lasting   []string // without a key command that has only just begun to fail
	unchecked []string // Inputs.Copies
}

// Checker checks one node. It is safe for concurrent use. A nil Checker finds no problems.
type Checker struct {
	cfg      Config
	requests chan chan struct{} // Run closes each element after a check that began after it was received
	last     atomic.Pointer[result]

	// Only Run uses these.
	running, next keyReader
	nextKeys      *secret.Ring // what next has read
}

// New returns a Checker.
func New(cfg Config) *Checker {
	c := &Checker{cfg: cfg, requests: make(chan chan struct{})}
	c.running = keyReader{source: cfg.Keys.Source(), readAt: cfg.Clock.Mono() - requestedCommandPause}
	c.last.Store(new(result))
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

// Problems returns the problems of the last check that deserve an alarm. The caller must not modify it.
func (c *Checker) Problems() []string {
	if c == nil {
		return nil
	}
	return c.last.Load().lasting
}

// CheckNow returns all problems that a new check finds, and the settings whose files it cannot judge. A check that
// outlasts ctx counts as a problem.
func (c *Checker) CheckNow(ctx context.Context) (problems, unchecked []string) {
	if c == nil {
		return nil, nil
	}
	done := make(chan struct{})
	select {
	case c.requests <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
		r := c.last.Load()
		return r.problems, r.unchecked
	case <-ctx.Done():
		return []string{"reading its files or running its key command has not finished; try again"}, nil
	}
}

func (c *Checker) update(ctx context.Context, requested bool) {
	before := c.last.Load().problems
	problems, unchecked := c.check(ctx, requested)
	if !requested && len(problems) > 0 && len(before) == 0 {
		clock.Wait(ctx, c.cfg.Clock, settleTime, nil)
		problems, unchecked = c.check(ctx, false)
	}
	if ctx.Err() != nil {
		return
	}
	r := &result{unchecked: unchecked}
	for _, p := range problems {
		r.problems = append(r.problems, p.summary)
		if !p.recent {
			r.lasting = append(r.lasting, p.summary)
		}
		if !slices.Contains(before, p.summary) {
			c.cfg.Logger.Error("do not stop this node, because it could not start again", "why", p.summary, "error", p.cause)
		}
	}
	if len(problems) == 0 && len(before) > 0 {
		c.cfg.Logger.Info("this node can start again with its present files")
	}
	c.last.Store(r)
}
