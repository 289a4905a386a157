package relocate

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// checkInterval is how soon a new leader of a set resumes that set's relocations. It is short, because senders may be
	// waiting.
	checkInterval = 20 * time.Millisecond
	// maxBackoff is the longest pause after a failed attempt.
	maxBackoff = 500 * time.Millisecond
	// warnInterval is how often a stuck relocation is logged as a warning.
	warnInterval = 10 * time.Second
)

// RunnerConfig is what a Runner needs.
type RunnerConfig struct {
	Meta *controller.Meta
	// Do executes a request at the leader of a set, and never forwards it to the other site.
	Do controller.Do
	// IsLeader reports whether this node is the leader of a set.
	IsLeader func(api.SetID) bool
	// Go starts a goroutine for which the node waits when it stops.
	Go     func(func())
	Clock  clock.Clock
	Logger *slog.Logger
}

// Runner executes the relocations for which a node is responsible, and retries them after failures. The simulator calls the function
// Run directly instead.
type Runner struct {
	Copied CopyProgress
	cfg    RunnerConfig
}

// NewRunner returns a Runner.
func NewRunner(cfg RunnerConfig) *Runner { return &Runner{cfg: cfg} }

// Run executes each relocation whose first source set this node leads, in a separate goroutine.
func (x *Runner) Run(ctx context.Context) {
	var inProgress sync.Map // keyed by api.QueueID
	for ctx.Err() == nil {
		changed, wait := x.cfg.Meta.Changed(), time.Hour
		for _, r := range x.cfg.Meta.Table().Relocations() {
			wait = checkInterval
			if !x.executesRelocation(r) {
				continue
			}
			_, running := inProgress.LoadOrStore(r.QueueID, true)
			if !running {
				x.cfg.Go(func() {
					defer inProgress.Delete(r.QueueID)
					defer x.Copied.Forget(r.QueueID)
					x.runRelocation(ctx, r)
				})
			}
		}
		clock.Wait(ctx, x.cfg.Clock, wait, changed)
	}
}

func (x *Runner) executesRelocation(r *api.Relocation) bool { return x.cfg.IsLeader(r.From[0].Set) }

// runRelocation retries a relocation until it has ended, or until another node becomes responsible for it.
func (x *Runner) runRelocation(ctx context.Context, r *api.Relocation) {
	log := x.cfg.Logger.With("name", r.Name, "account", r.Owner, "what", r.Verb(), "by", r.Method.String(), "epoch", r.Epoch)
	warnedAt, epoch := x.cfg.Clock.Mono(), r.Epoch
	for attempt := range backoff.Attempts(ctx, x.cfg.Clock, time.Millisecond, maxBackoff) {
		if attempt > 1 {
			r = x.cfg.Meta.Table().Relocation(r.QueueID)
		}
		if r == nil || r.Epoch != epoch || !x.executesRelocation(r) {
			return
		}
		err := Run(ctx, nodeCluster{x}, r)
		if err == nil {
			x.logRelocated(r)
			return
		}
		if now := x.cfg.Clock.Mono(); now-warnedAt >= warnInterval && ctx.Err() == nil {
			warnedAt = now
			log.Warn("the relocation of a queue or topic is making no progress; retrying", "err", err)
		} else {
			log.Debug("retrying a relocation", "err", err)
		}
	}
}

// logRelocated logs the outcome of a move, split or merge.
func (x *Runner) logRelocated(r *api.Relocation) {
	for _, over := range x.cfg.Meta.Table().EndedRelocations() {
		if over.QueueID == r.QueueID && over.Epoch == r.Epoch {
			x.cfg.Logger.Info("a relocation has ended", "name", r.Name, "account", r.Owner, "what", r.Verb(), "by", r.Method.String(), "outcome",
				over.Stage.String(), "why", over.Reason)
		}
	}
}

// nodeCluster implements Cluster on a real node.
type nodeCluster struct{ *Runner }

// Do implements Cluster.
func (c nodeCluster) Do(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	ctx, cancel := clock.WithTimeout(ctx, c.cfg.Clock, controller.CallTimeout)
	defer cancel()
	reply, err := c.cfg.Do(ctx, set, req)
	if err == nil {
		c.Copied.Record(req)
	}
	return reply, err
}

// Table implements Cluster.
func (c nodeCluster) Table() *meta.Table { return c.cfg.Meta.Table() }

// Relocated implements Cluster.
func (c nodeCluster) Relocated(ctx context.Context, report *meta.ReportRelocation) error {
	return c.cfg.Meta.TryChange(ctx, report)
}

// AssignShards implements Cluster.
func (c nodeCluster) AssignShards(ctx context.Context, command *meta.AssignShards) error {
	ctx, cancel := clock.WithTimeout(ctx, c.cfg.Clock, controller.CallTimeout)
	defer cancel()
	return c.cfg.Meta.AssignShards(ctx, command)
}

// Sleep implements Cluster.
func (c nodeCluster) Sleep(ctx context.Context, d time.Duration) {
	clock.Wait(ctx, c.cfg.Clock, d, nil)
}
