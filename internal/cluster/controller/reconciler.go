package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
)

const (
	// gracePeriod is how long the Reconciler leaves a new task alone. Normally package route executes the task itself, on the node
	// that handled the request.
	gracePeriod = time.Second
	// minScanInterval is the minimum time between two scans of all tasks, however fast the table changes. Only a higher feature
	// level causes an earlier scan.
	minScanInterval = 100 * time.Millisecond
	// attemptTimeout limits one attempt at a task. It is longer than a set needs to elect a new leader.
	attemptTimeout = 5 * time.Second
	// maxTasksAtOnce is the maximum number of tasks that one scan gives to a set's worker.
	maxTasksAtOnce = 64
	// minBackoff and maxBackoff bound the pause after a failed task, which doubles each time.
	minBackoff = 200 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// ReconcilerConfig configures a Reconciler.
type ReconcilerConfig struct {
	MetadataCache *MetadataCache
	Meta          *Meta
	Do            Do           // sends requests to the data sets
	Clock         clock.Clock  // clock.Real if nil
	Logger        *slog.Logger // none if nil
}

// Reconciler executes the table's pending tasks while this node leads set 0: it sends each task to the shard's set and then reports
// Done. Tasks are idempotent, because a shard knows its version. It is therefore harmless if two nodes briefly both believe that
// they lead. The Reconciler also raises the data sets to the feature level of set 0.
//
// One goroutine scans for tasks and starts at most one worker per set, so a set without a leader does not delay the other sets.
type Reconciler struct {
	cfg      ReconcilerConfig
	seen     map[api.ShardID]firstSeen
	sets     map[api.SetID]*workerState
	level    api.ClusterLevel // the feature level of set 0 at the last scan
	finished chan workerResult
	workers  sync.WaitGroup
	raised   atomic.Pointer[chan struct{}] // see Raised
}

// firstSeen records when the Reconciler first saw a task, by the monotonic clock.
type firstSeen struct {
	kind    meta.TaskKind
	version uint64
	since   time.Duration
}

// workerState is the state of one set's worker.
type workerState struct {
	busy     bool
	level    api.SetLevel  // the feature level that the set is known to have
	failures int           // consecutive failures
	retryAt  time.Duration // no worker starts before this time
}

// workerResult is what a worker reports when it ends.
type workerResult struct {
	set   api.SetID
	level api.SetLevel // the feature level that the set reported; 0 if the worker did not ask
	err   error
}

// never is later than every time.
const never = time.Duration(math.MaxInt64)

// NewReconciler returns a Reconciler. Call Run to start it.
func NewReconciler(cfg ReconcilerConfig) *Reconciler {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Clock = clock.OrReal(cfg.Clock)
	r := &Reconciler{
		cfg:      cfg,
		seen:     map[api.ShardID]firstSeen{},
		sets:     map[api.SetID]*workerState{},
		level:    api.FirstLevel,
		finished: make(chan workerResult),
	}
	r.raised.Store(new(make(chan struct{})))
	return r
}

// Raised returns a channel that is closed when this Reconciler next learns that a set has reached a higher feature level. Any
// goroutine may call it.
func (r *Reconciler) Raised() <-chan struct{} { return *r.raised.Load() }

// Run executes tasks until the context ends, and returns when all workers have ended.
func (r *Reconciler) Run(ctx context.Context) {
	defer r.workers.Wait()
	timer := r.cfg.Clock.NewTimer(0)
	defer timer.Stop()
	var due, last time.Duration
	for {
		changed := r.cfg.MetadataCache.Changed()
		now := r.cfg.Clock.Mono()
		if now >= due {
			last, due = now, r.scan(ctx, now)
		}
		timer.Reset(due - now)
		select {
		case <-ctx.Done():
			return
		case <-timer.C():
		case <-changed:
			due = min(due, last+minScanInterval)
			if r.cfg.MetadataCache.Leading() && r.cfg.MetadataCache.Table().Level() > r.level {
				due = now // levels change rarely, and features are refused until the sets have the level
			}
		case o := <-r.finished:
			r.recordResult(o)
			due = min(due, last+minScanInterval)
		}
	}
}

// scan starts workers for the tasks that are due. It returns the time of the next scan, assuming that nothing changes before then.
func (r *Reconciler) scan(ctx context.Context, now time.Duration) time.Duration {
	if !r.cfg.MetadataCache.Leading() {
		clear(r.seen)
		return never
	}
	table := r.cfg.MetadataCache.Table()
	r.level = table.Level()
	ready, next := r.lagging(table, now)
	seen := make(map[api.ShardID]firstSeen, len(r.seen))
	for _, t := range table.Tasks() {
		s, ok := r.seen[t.Shard]
		if !ok || s.kind != t.Kind || s.version != t.Version {
			s = firstSeen{t.Kind, t.Version, now}
		}
		seen[t.Shard] = s
		switch l := r.worker(t.Set); {
		case l.busy: // the worker's result triggers another scan
		case s.since+gracePeriod > now || l.retryAt > now:
			next = min(next, max(s.since+gracePeriod, l.retryAt))
		case len(ready[t.Set]) < maxTasksAtOnce:
			ready[t.Set] = append(ready[t.Set], t)
		}
	}
	r.seen = seen
	for set, tasks := range ready {
		l := r.worker(set)
		l.busy = true
		lags := l.level < api.SetLevel(table.Level())
		r.workers.Go(func() {
			o := workerResult{set: set}
			if lags {
				o.level, o.err = r.raise(ctx, set, api.SetLevel(table.Level()))
			}
			r.work(ctx, o, tasks)
		})
	}
	return next
}

// lagging returns the idle sets that are not known to have the feature level of set 0, and the earliest time at which such a set
// ends its backoff. The progress of a raise is not stored: a new leader of set 0 asks all sets again.
func (r *Reconciler) lagging(table *meta.Table, now time.Duration) (ready map[api.SetID][]meta.Task, next time.Duration) {
	ready, next = map[api.SetID][]meta.Task{}, never
	for _, s := range table.Sets() {
		switch l := r.worker(s.ID); {
		case s.ID == api.ControllerSet || l.busy || l.level >= api.SetLevel(table.Level()):
		case l.retryAt > now:
			next = min(next, l.retryAt)
		default:
			ready[s.ID] = nil
		}
	}
	return ready, next
}

func (r *Reconciler) worker(set api.SetID) *workerState {
	l := r.sets[set]
	if l == nil {
		l = &workerState{level: api.FirstLevel}
		r.sets[set] = l
	}
	return l
}

// recordResult updates a set's worker state with the worker's result, and starts a backoff after a failure.
func (r *Reconciler) recordResult(o workerResult) {
	l := r.worker(o.set)
	if o.level > l.level {
		close(*r.raised.Swap(new(make(chan struct{}))))
	}
	l.busy, l.level = false, max(l.level, o.level)
	if o.err == nil {
		l.failures, l.retryAt = 0, 0
		return
	}
	pause := min(minBackoff<<min(l.failures, 10), maxBackoff)
	l.failures++
	l.retryAt = r.cfg.Clock.Mono() + pause
	r.cfg.Logger.Warn("the controller could not apply a metadata change to a replica set; retrying", "set", o.set, "pause", pause, "err", o.err)
}

// work executes tasks of one set until one fails. If the set refuses a task, work continues with the next.
func (r *Reconciler) work(ctx context.Context, o workerResult, tasks []meta.Task) {
	for i := 0; i < len(tasks) && (o.err == nil || refused(o.err)); i++ {
		if err := r.attempt(ctx, &tasks[i]); err != nil {
			o.err = err
		}
	}
	if ctx.Err() != nil { // the reconciler is stopping, so an error is no failure of the set
		return
	}
	select {
	case r.finished <- o:
	case <-ctx.Done():
	}
}

// refused reports whether err is a refusal (an *api.Error), as opposed to a failure such as a timeout.
func refused(err error) bool {
	refusal := (*api.Error)(nil)
	return errors.As(err, &refusal)
}

// raise activates a feature level in the set and returns the set's resulting level. The set may have that level already.
func (r *Reconciler) raise(ctx context.Context, set api.SetID, level api.SetLevel) (api.SetLevel, error) {
	ctx, cancel := r.withTimeout(ctx)
	defer cancel()
	reply, err := r.cfg.Do(ctx, set, api.Request{Call: &api.RaiseLevel{Level: level}})
	switch {
	case err == nil && reply.Err != nil:
		err = reply.Err
	case err == nil && reply.Level < level:
		err = fmt.Errorf("the replica set did not activate the new feature level, and stays at feature level %d", reply.Level)
	}
	if err != nil {
		return 0, fmt.Errorf("activate feature level %d: %w", level, err)
	}
	return reply.Level, nil
}

// withTimeout returns a context that is cancelled after attemptTimeout on the Reconciler's clock.
func (r *Reconciler) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := r.cfg.Clock.AfterFunc(attemptTimeout, cancel)
	return ctx, func() {
		stop.Stop()
		cancel()
	}
}

func (r *Reconciler) attempt(ctx context.Context, t *meta.Task) error {
	ctx, cancel := r.withTimeout(ctx)
	defer cancel()
	if err := r.execute(ctx, t); err != nil {
		return fmt.Errorf("%v shard %d, version %d: %w", t.Kind, t.Shard, t.Version, err)
	}
	return nil
}

// execute sends a task to the shard's set and then reports Done to set 0. The shard may already have been opened with an older
// version, so an OpenShard task above version 1 also sends SetShard. Both calls have no effect if they are outdated.
func (r *Reconciler) execute(ctx context.Context, t *meta.Task) error {
	before := r.cfg.MetadataCache.Table().Sites()
	wanted := &api.OpenShard{Version: t.Version, Attributes: t.Attributes, Subscriber: t.Subscriber}
	switch t.Kind {
	case meta.OpenShard:
		if err := r.open(ctx, t, *wanted); err != nil {
			return err
		}
		if t.Version > 1 {
			if err := r.send(ctx, t, (*api.SetShard)(wanted)); err != nil {
				return err
			}
		}
	case meta.SetShard:
		if err := r.send(ctx, t, (*api.SetShard)(wanted)); err != nil {
			return err
		}
	case meta.DropShard:
		if err := r.send(ctx, t, new(api.DropShard)); err != nil {
			return err
		}
	}
	if MustRepeat(t, before, r.cfg.MetadataCache.Table().Sites()) {
		return api.ErrSite("a forced failover to this site happened while the controller was applying a metadata change to a replica set")
	}
	return r.cfg.Meta.Done(ctx, t.Shard, t.Version)
}

// open sends an OpenShard task to its set, and reopens a subscription whose deletion was undone.
func (r *Reconciler) open(ctx context.Context, t *meta.Task, call api.OpenShard) error {
	refusal := r.send(ctx, t, new(call))
	if !MustReopen(t, refusal, r.cfg.Meta.Table()) {
		return refusal
	}
	if err := r.cfg.Meta.Sync(ctx); err != nil { // the subscription may have been deleted during the attempt
		return err
	}
	if !MustReopen(t, refusal, r.cfg.Meta.Table()) {
		return refusal
	}
	call.Reopen = true
	err := r.send(ctx, t, &call)
	return cmp.Or(r.dropIfDeleted(ctx, t), err)
}

// dropIfDeleted follows a call with Reopen, which may have overridden the tombstone of a new deletion. That call has been executed or
// has expired by now. If this check fails, the shard stays until the next sweep of leftover subscriptions.
func (r *Reconciler) dropIfDeleted(ctx context.Context, t *meta.Task) error {
	ctx, cancel := r.withTimeout(context.WithoutCancel(ctx))
	defer cancel()
	if err := r.cfg.Meta.Sync(ctx); err != nil || r.cfg.Meta.Table().SubscriptionByShard(t.Shard) != nil {
		return err
	}
	return r.send(ctx, t, new(api.DropShard))
}

// MustReopen reports whether an OpenShard task must be sent again with Reopen. A true result is reliable only if the table
// was synchronized after the refusal.
//
// A set drops a shard only after the deletion is in the metadata. If the metadata has the subscription nevertheless, a forced failover
// to the other site has undone its deletion, and the topic has returned to this site without being seeded.
func MustReopen(t *meta.Task, refusal error, table *meta.Table) bool {
	return errors.Is(refusal, api.ErrQueueNotExist) && table.SharedLevel() >= api.FeatureReopenedSubscriptions && table.SubscriptionByShard(t.Shard) != nil
}

// MustRepeat reports whether a task must be executed again although it has succeeded. before and now are the records of the link at
// the start and at the end of the attempt.
//
// The end of a forced failover creates tasks to open the promoted shards, with their existing versions. An attempt that the old site
// answered must not complete such a task. Otherwise a queue that was promoted with an uninitialized mirror would never be opened at
// this site.
func MustRepeat(t *meta.Task, before, now *api.Sites) bool {
	overlaps := before.Failover.InProgress() || before.Failover.ID() != now.Failover.ID()
	return t.Kind != meta.DropShard && overlaps && now.Failover != nil && !now.Failover.EndsLink()
}

// send sends a call to the task's shard and returns a refusal as an error. The exception is DropShard, which succeeds if the shard
// no longer exists.
func (r *Reconciler) send(ctx context.Context, t *meta.Task, call api.Call) error {
	reply, err := r.cfg.Do(ctx, t.Set, api.Request{Shard: t.Shard, By: t.By, Call: call})
	switch {
	case err != nil:
		return err
	case reply.Err == nil, call.Kind() == api.KindDropShard && reply.Err.Is(api.ErrQueueNotExist):
		return nil
	}
	return reply.Err
}
