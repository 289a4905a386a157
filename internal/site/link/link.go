package link

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/expiry"
	"github.com/opencmq/cmq/internal/base/flow"
)

const (
	// heartbeatInterval is the time between two heartbeats.
	heartbeatInterval = 200 * time.Millisecond
	// suspectAfter is how long the called node may miss heartbeats before this node searches for another. It leaves time to find one
	// before the link counts as down.
	suspectAfter = 800 * time.Millisecond
	// downAfter is how long heartbeats may go unanswered by any node before the link counts as down.
	downAfter = 1500 * time.Millisecond
)

// Service selects the handler of a call. The numbers are part of the protocol.
type Service uint8

// The services.
const (
	Replication     Service = iota + 1 // replication requests for mirrors
	Requests                           // client requests for units that are active at the other site
	Metadata                           // reading the global metadata from its owner
	MetadataChanges                    // changes that the follower forwards to the metadata owner
	Leases                             // lease requests, see failover.Fence
	Switches                           // the steps of a switchover or a failover
	Reports                            // the reconciliation report
	Status                             // the other site's part of "cmq site status"
	Pairs                              // addresses, pauses and histories
	Joins                              // the only service that an invited cluster may call, see Join
	numServices                        // one more than the last service
)

// State is one node's view of the link.
type State struct {
	Up           bool      // the other site has responded recently
	LastReceived time.Time // when the last frame of an open session arrived; zero: none since this node started
	RoundTrip    time.Duration
	Saturated    bool // the link has recently been too slow for requests or for replication
	Refusing     bool // requests were refused because of that

	// About outgoing calls, which may fail although incoming calls arrive:
	Answered  bool          // there has been a response since this node started or was linked
	Silent    time.Duration // time since the last response, or else since the start or the linking
	Failure   error         // error of the last search for a node, with its address; nil: it found one
	Unhealthy bool          // the last search found nodes, and each said that it cannot serve; see Config.Healthy

	Sent, Received         uint64 // bytes, before compression and duplication
	SentWire, ReceivedWire uint64 // bytes on the connections
	Connections            int
}

// Handler serves a call; see api.Pending. It receives the calls of one channel in the order in which they were started, and must not
// block. reply returns false if the response can no longer reach the caller. expires is the caller's expiry time on this node's
// clock, or zero. It had not passed when the call arrived. A queued response may still be dropped; see flow.DropObserver.
type Handler func(payload []byte, expires time.Time, reply func([]byte, error) bool) api.Pending

// Dial connects to a node of the other site.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// Config configures a Link.
type Config struct {
	Listener net.Listener // the Link closes it; nil: the other site cannot call this node
	Dial     Dial         // nil: use net.Dialer
	Rate     int          // limit of asynchronous replication, in compressed bytes per second; 0: none
	Clock    clock.Clock  // the clock of expiry times; nil: the real clock
	// Healthy reports whether this node is able to serve calls of the other site.
	Healthy func() bool
	// Saturated reports whether the link is too slow for the calls of Requests. Nil means never.
	Saturated func() bool
	// Refusing reports whether such calls are being refused for that reason. Nil means never.
	Refusing func() bool
	// Open runs before a new session carries any other call. It may call the Pairs service through the session. If it fails, the
	// session is not used, and the error becomes State.Failure. If Open is nil, every session is used.
	Open   func(ctx context.Context, call func(payload []byte) ([]byte, error)) error
	Logger *slog.Logger
	// Intercept, if not nil, wraps each handler. Fault tests delay single services with it.
	Intercept func(Service, Handler) Handler
}

// Pair identifies the two linked clusters.
type Pair struct {
	Secret      string
	Self, Other uint64   // cluster ids; Other is 0 while an invitation is open
	Addrs       []string // of the other site
	Isolated    bool     // make no calls and serve only Pairs: the link is down at both ends, but the other site can learn why
}

// Link is one node's end of the link. Its methods may be called concurrently.
type Link struct {
	cfg      Config
	started  time.Time       // the times below are nanoseconds since started; 0 means never
	origin   time.Time       // of this node's stamps, as an instant of Config.Clock
	validity expiry.Validity // of the calls that Call makes
	queueing queueing
	limiter  *rate.Limiter
	handlers [numServices]atomic.Pointer[Handler]
	wg       sync.WaitGroup // all goroutines
	serving  sync.WaitGroup // incoming calls that have no response yet
	draining atomic.Bool

	saturated, refused flow.Recent // by replication; see backlog.go

	paired        atomic.Int64 // when the current pair was set
	lastHeartbeat atomic.Int64 // when a heartbeat was last answered
	lastReceived  atomic.Int64
	roundTrip     atomic.Int64
	lastRejectLog atomic.Int64 // when a rejected connection was last logged
	traffic       struct{ sent, received, sentWire, receivedWire atomic.Uint64 }
	conns         atomic.Int64

	mu              sync.Mutex
	closed          bool
	refusingCallers bool
	pairing         *pairing         // nil: not linked
	failure         error            // see State
	current         *session         // carries new calls; nil: there is no session
	calls           map[uint64]*call // sent, and without a response yet
	waiting         []*call          // waiting for a session, oldest first
	lastID          uint64
	callers         map[uint64]*caller // by session number
}

// pairing is the state of a Pair. It is replaced when anything but the addresses changes.
type pairing struct {
	Pair // Addrs is guarded by Link.mu
	keys *tls.Config
	ctx  context.Context
	end  context.CancelFunc

	unhealthy atomic.Bool // see State.Unhealthy
}

// New returns a link, which is idle until Serve and SetPair are called.
func New(cfg Config) *Link {
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	if cfg.Saturated == nil {
		cfg.Saturated = func() bool { return false }
	}
	if cfg.Refusing == nil {
		cfg.Refusing = func() bool { return false }
	}
	cfg.Clock = clock.OrReal(cfg.Clock)
	l := &Link{cfg: cfg, started: time.Now(), origin: clock.Instant(cfg.Clock), calls: map[uint64]*call{}, callers: map[uint64]*caller{}}
	if cfg.Rate > 0 {
		l.limiter = rate.NewLimiter(rate.Limit(cfg.Rate), max(cfg.Rate/20, maxFrame))
	}
	return l
}

func (l *Link) now() int64 { return int64(time.Since(l.started)) + 1 }

func (l *Link) since(then *atomic.Int64) time.Duration { return time.Duration(l.now() - then.Load()) }

// Handle registers the handler of a service. Calls of a service without a handler fail as not delivered.
func (l *Link) Handle(s Service, h Handler) {
	if l.cfg.Intercept != nil {
		h = l.cfg.Intercept(s, h)
	}
	l.handlers[s].Store(&h)
}

// SetPair replaces the pair. An empty Secret means that there is none. If anything but the addresses has changed, all connections
// are closed.
func (l *Link) SetPair(p Pair) {
	l.mu.Lock()
	old := l.pairing
	if old != nil && old.Secret == p.Secret && old.Self == p.Self && old.Other == p.Other && old.Isolated == p.Isolated {
		old.Addrs = p.Addrs
		l.mu.Unlock()
		return
	}
	l.pairing, l.current, l.failure = nil, nil, nil
	if old != nil {
		old.end()
	}
	l.lastHeartbeat.Store(0)
	l.lastReceived.Store(0)
	l.paired.Store(l.now())
	if p.Secret != "" && !l.closed {
		l.pairing = l.begin(p)
	}
	l.mu.Unlock()
	l.failWaiting()
}

func (l *Link) begin(pair Pair) *pairing {
	p := &pairing{Pair: pair, keys: Keys(pair.Secret, pair.Self, pair.Other)}
	p.ctx, p.end = context.WithCancel(context.Background())
	if p.Other != 0 && !p.Isolated {
		l.wg.Go(func() { l.maintainSession(p) })
		l.wg.Go(func() { l.sendHeartbeats(p) })
	}
	return p
}

// Up reports whether the other site has responded recently.
func (l *Link) Up() bool { return l.lastHeartbeat.Load() != 0 && l.since(&l.lastHeartbeat) < downAfter }

// Down returns how long the link has been down, or 0 if it is up.
func (l *Link) Down() time.Duration {
	if l.lastHeartbeat.Load() == 0 {
		return max(l.since(&l.paired), 1)
	}
	return max(l.since(&l.lastHeartbeat)-downAfter, 0)
}

// State returns the current state of the link.
func (l *Link) State() State {
	t := &l.traffic
	s := State{
		Up: l.Up(), RoundTrip: time.Duration(l.roundTrip.Load()), Connections: int(l.conns.Load()),
		Saturated: l.cfg.Saturated() || l.saturated.Active(l.instant()),
		Sent:      t.sent.Load(), Received: t.received.Load(), SentWire: t.sentWire.Load(), ReceivedWire: t.receivedWire.Load(),
	}
	s.Refusing = s.Saturated && (l.cfg.Refusing() || l.refused.Active(l.instant()))
	if lastReceived := l.lastReceived.Load(); lastReceived != 0 {
		s.LastReceived = l.started.Add(time.Duration(lastReceived))
	}
	s.Answered, s.Silent = l.lastHeartbeat.Load() != 0, l.since(&l.lastHeartbeat)
	if !s.Answered {
		s.Silent = l.since(&l.paired)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Unhealthy = l.pairing != nil && l.pairing.unhealthy.Load()
	if !s.Up {
		s.Failure = l.failure
	}
	return s
}

// Close ends all calls and connections, and waits until they have ended.
func (l *Link) Close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.stopServing()
	l.SetPair(Pair{})
	l.wg.Wait()
}
