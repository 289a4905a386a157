package push

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/push/scheduler"
)

// callTimeout limits one call to a set, in addition to a receive's long-poll time.
const callTimeout = 10 * time.Second

// logBurst is how many messages that are given up are logged at once. After that, one is logged per second.
const logBurst = 20

// A subscription records responseBurst error responses at once, and after that one in each responseInterval. Otherwise
// one broken endpoint could push the traces of all other messages out of their disk space.
const (
	responseBurst    = 200
	responseInterval = 5 * time.Second
)

// Do executes a request at the leader of a set, on whichever node that is. A request that records a delivery must follow the topic
// if it has moved to another set, or the message is delivered again. Do sets api.Message.Salt in its replies.
// A request has several handles only if it is a joined delete, which an agent never gets.
type Do func(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error)

// Outlet is a subscription that this Dispatcher delivers, with its topic and set.
type Outlet struct {
	Set          api.SetID
	Topic        *api.Topic
	Subscription *api.Subscription
	MayWatch     bool // see scheduler.Scheduler.SetMayWatch
}

// Config configures a Dispatcher.
type Config struct {
	Do      Do
	Targets map[api.Protocol]Target
	// Notifications builds the content for subscriptions with a format of SNS. It is nil in an agent, which has no such subscriptions.
	Notifications *notification.Builder
	// AttemptsElsewhere returns how many attempts former leaders of the set have in flight for a shard. It may be nil.
	AttemptsElsewhere func(context.Context, api.SetID, api.ShardID) int
	// Paused reports whether a subscription is paused now, which Update may not have been told yet. It may be nil.
	Paused func(api.ShardID) bool
	Agent  string      // the name of this agent; empty if the Dispatcher runs in the cluster
	Clock  clock.Clock // the real clock if nil
	Logger *slog.Logger
}

// Stats has counters since the start. Open and InFlight are gauges.
type Stats struct {
	Delivered atomic.Uint64 // successful attempts
	Failed    atomic.Uint64 // failed attempts
	GivenUp   atomic.Uint64 // messages whose last attempt failed
	Unsettled atomic.Uint64 // delivered messages whose delivery could not be recorded, and so may be repeated
	Open      atomic.Int64  // subscriptions whose circuit breaker is open
	InFlight  atomic.Int64  // attempts in flight
}

// Dispatcher delivers the messages of the subscriptions that are passed to Update.
type Dispatcher struct {
	cfg      Config
	stats    Stats
	logLimit *rate.Limiter   // for the lines that name single messages; the leader of the set logs the totals
	ctx      context.Context // for attempts
	cancel   context.CancelFunc
	attempts sync.WaitGroup // the confirmations, and the closed workers that still run

	mu            sync.Mutex
	byShard       map[api.ShardID]*worker
	finishing     map[api.ShardID][]*worker    // the closed workers that still run
	confirmations map[api.ShardID]confirmation // of the listed subscriptions that are not confirmed
	closed        bool
}

// New returns a Dispatcher without subscriptions. Close stops it.
func New(cfg Config) *Dispatcher {
	cfg.Clock = clock.OrReal(cfg.Clock)
	d := &Dispatcher{cfg: cfg, logLimit: rate.NewLimiter(1, logBurst), byShard: make(map[api.ShardID]*worker)}
	d.finishing = make(map[api.ShardID][]*worker)
	d.confirmations = make(map[api.ShardID]confirmation)
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Stats returns the counters.
func (d *Dispatcher) Stats() *Stats { return &d.stats }

// Workers returns the number of subscriptions that are being delivered.
func (d *Dispatcher) Workers() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.byShard)
}

// Update sets the subscriptions to deliver, which on a node are those of the sets that it leads. It skips paused subscriptions. A
// subscription that is not confirmed gets only its confirmation message. For a subscription that is no longer listed, receiving stops
// and the attempts in flight finish.
func (d *Dispatcher) Update(outlets []Outlet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replace(slices.AppendSeq(slices.Collect(maps.Keys(d.byShard)), maps.Keys(d.confirmations)), outlets)
}

// UpdateSome is like Update, but affects only the subscriptions with these shards. All outlets must be among them.
func (d *Dispatcher) UpdateSome(shards []api.ShardID, outlets []Outlet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replace(shards, outlets)
}

// replace delivers the outlets, and stops the subscriptions of former that are not among them. The caller holds d.mu.
func (d *Dispatcher) replace(former []api.ShardID, outlets []Outlet) {
	if d.closed {
		return
	}
	d.updateConfirmations(former, outlets)
	wanted := make(map[api.ShardID]bool, len(outlets))
	for _, o := range outlets {
		if o.Subscription.Push.Paused || !confirmed(o.Subscription) {
			continue
		}
		shard := o.Subscription.ID.Shard()
		wanted[shard] = true
		switch c := d.byShard[shard]; {
		case c == nil:
			d.open(shard, o)
		case c.set != o.Set: // the topic has moved
			d.closeLocked(shard, c)
			d.open(shard, o)
		case !c.serves(o):
			c.change(o)
		}
	}
	for _, shard := range former {
		if c := d.byShard[shard]; c != nil && !wanted[shard] {
			d.closeLocked(shard, c)
		}
	}
}

func (d *Dispatcher) open(shard api.ShardID, o Outlet) {
	c := &worker{d: d, set: o.Set, task: clock.StartTask(d.cfg.Clock), wake: make(chan struct{}, 1), scheduler: scheduler.New(o.Topic, o.Subscription), outlet: o}
	c.responses = rate.NewLimiter(rate.Every(responseInterval), responseBurst)
	c.runners.group = &c.running
	c.scheduler.SetMayWatch(o.MayWatch)
	c.ctx, c.stop = context.WithCancel(d.ctx)
	d.byShard[shard] = c
	c.running.Go(func() { c.run(shard) })
}

// Hurry is scheduler.Scheduler.Hurry for the subscription with this shard, if it is being delivered.
func (d *Dispatcher) Hurry(shard api.ShardID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.byShard[shard]; c != nil {
		c.hurry()
	}
}

// Close stops receiving and waits for the attempts in flight. When ctx ends, it cancels them. The next leader then delivers those
// messages again, even if their endpoints have accepted them.
func (d *Dispatcher) Close(ctx context.Context) {
	d.mu.Lock()
	d.closed = true
	d.updateConfirmations(slices.Collect(maps.Keys(d.confirmations)), nil)
	for shard, c := range d.byShard {
		d.closeLocked(shard, c)
	}
	d.mu.Unlock()
	stopCancel := context.AfterFunc(ctx, d.cancel)
	d.attempts.Wait()
	stopCancel()
	d.cancel()
}

// call executes a request. It returns an error in the reply as the error.
func (d *Dispatcher) call(ctx context.Context, set api.SetID, req api.Request) (*api.Reply, error) {
	ctx, cancel := clock.WithTimeout(ctx, d.cfg.Clock, req.Wait()+callTimeout)
	defer cancel()
	return api.RefusalToError(d.cfg.Do(ctx, set, req))
}
