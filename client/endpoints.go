package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/client/internal/near"
)

const (
	// probeAfter is how long an endpoint may leave all requests unanswered before it is probed, and probeTimeout is how long it has
	// to answer the probe. The latency of an ordinary request proves nothing, because a receive waits for a message.
	probeAfter   = 500 * time.Millisecond
	probeTimeout = 500 * time.Millisecond
	// A probe queues behind the requests in flight, each of which may be opening a connection. So each request adds gracePerRequest,
	// up to maxGrace, to the time before the requests are cancelled. New requests go to another endpoint in the meantime.
	gracePerRequest = 2 * time.Millisecond
	maxGrace        = 2 * time.Second
	// checkInterval is how often endpoints are checked for silence while requests are in flight.
	checkInterval = 100 * time.Millisecond
)

// errHung is the error of a request that was cancelled before its timeout because its server hangs.
var errHung = fmt.Errorf("this server does not respond, while other servers do: %w", context.DeadlineExceeded)

// endpoints chooses among the HTTP addresses. It uses one endpoint until that endpoint cannot be reached, reports that it is
// unavailable or hangs, or until another endpoint is much nearer. With a single address it never probes.
type endpoints struct {
	c            *Client
	configured   []*endpoint
	list         atomic.Pointer[[]*endpoint] // the configured endpoints, followed by the discovered ones
	current      atomic.Pointer[choice]
	created      time.Time
	watched      atomic.Bool  // a run of checkSilent is scheduled
	discoveredAt atomic.Int64 // when discover last ran, in nanoseconds since created
	schedule     near.Schedule[*endpoint]
	detours      near.Detours[*endpoint]
}

// choice is one selection of an endpoint. It is compared by pointer, so that a failed request can undo the selection that it used,
// but not a later selection of the same endpoint.
type choice struct{ *endpoint }

// endpoint is one HTTP address, with its health.
type endpoint struct {
	httpAddress
	near.Status
	inFlight     atomic.Int32 // number of requests in flight
	lastResponse atomic.Int64 // time of the last response, or of the first request after being idle; nanoseconds since created
	probing      atomic.Bool  // a probe is running

	mu     sync.Mutex
	ctx    context.Context // cancelling it ends all requests in flight
	cancel context.CancelFunc
}

func (s *endpoints) init(c *Client) {
	s.c, s.created = c, time.Now()
	for _, a := range c.addresses {
		s.configured = append(s.configured, newEndpoint(a))
	}
	s.list.Store(&s.configured)
	if len(s.configured) > 0 {
		s.current.Store(&choice{s.configured[0]})
	}
}

func newEndpoint(a httpAddress) *endpoint {
	e := &endpoint{httpAddress: a}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	return e
}

// inUse returns the current choice.
func (s *endpoints) inUse() *choice { return s.current.Load() }

// failOver selects the next endpoint, unless another request has already replaced the choice from.
func (s *endpoints) failOver(from *choice) {
	s.current.CompareAndSwap(from, &choice{s.after(from.endpoint)[0]})
}

// after returns all endpoints by preference: near, then far, then lost. Endpoints of equal rank are in list order, starting after e
// and ending with e.
func (s *endpoints) after(e *endpoint) []*endpoint {
	list := *s.list.Load()
	i := slices.Index(list, e) + 1 // 0 if e is no longer in the list
	list = slices.Concat(list[i:], list[:i])
	slices.SortStableFunc(list, func(a, b *endpoint) int { return cmp.Compare(a.Rank(), b.Rank()) })
	return list
}

// roundTrip sends a request to e. The request fails with errHung if a probe finds that e hangs.
func (s *endpoints) roundTrip(ctx context.Context, e *endpoint, form, dst []byte) ([]byte, error) {
	if len(*s.list.Load()) == 1 {
		return s.c.transport.roundTrip(ctx, e.httpAddress, form, dst)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	life := e.begin(s)
	defer e.inFlight.Add(-1)
	defer context.AfterFunc(life, cancel)()
	s.watch()
	answer, err := s.c.transport.roundTrip(ctx, e.httpAddress, form, dst)
	switch {
	case err == nil:
		e.noteResponse(s)
		e.SetLost(false)
	case life.Err() != nil && wasSent(err):
		err = errHung
	case life.Err() != nil:
		err = notSent{errHung}
	}
	return answer, err
}

func (e *endpoint) begin(s *endpoints) (life context.Context) {
	if e.inFlight.Add(1) == 1 {
		e.noteResponse(s)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ctx
}

func (e *endpoint) noteResponse(s *endpoints) { e.lastResponse.Store(int64(time.Since(s.created))) }

// cancelRequests cancels all requests in flight to the endpoint.
func (e *endpoint) cancelRequests() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cancel()
	e.ctx, e.cancel = context.WithCancel(context.Background())
}

// watch schedules checkSilent, which reschedules itself as long as requests are in flight.
func (s *endpoints) watch() {
	if !s.watched.Swap(true) {
		time.AfterFunc(checkInterval, s.checkSilent)
	}
}

// checkSilent probes the endpoints that have left their requests unanswered for probeAfter.
func (s *endpoints) checkSilent() {
	s.watched.Store(false)
	for _, e := range *s.list.Load() {
		if e.inFlight.Load() == 0 {
			continue
		}
		s.watch()
		if quiet := time.Since(s.created) - time.Duration(e.lastResponse.Load()); quiet >= probeAfter && !e.probing.Swap(true) {
			if !s.c.background.run(context.Background(), func(ctx context.Context) { s.probe(ctx, e) }) {
				return
			}
		}
	}
}

// probe checks a silent endpoint, and fails over if it stays silent while another endpoint answers. If no endpoint answers, the
// client itself may be cut off from the network, and the requests keep waiting.
//
// The probe request stays open to the end. It may be late only because this process was busy, and then the answer of another
// endpoint shows only that the busy period is over.
func (s *endpoints) probe(ctx context.Context, e *endpoint) {
	defer e.probing.Store(false)
	var probe sync.WaitGroup
	defer probe.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, lastResponse := time.Now(), e.lastResponse.Load()
	probe.Go(func() {
		if s.responds(ctx, e) {
			cancel()
		}
	})
	silentFor := func(d time.Duration) bool {
		select {
		case <-time.After(d):
			return e.lastResponse.Load() == lastResponse
		case <-ctx.Done():
			return false
		}
	}
	if !silentFor(probeTimeout / 2) {
		return
	}
	used, other := s.inUse(), s.findResponsive(ctx, e)
	if other == nil || !silentFor(time.Since(began)) { // give e as much time again as has passed so far
		return
	}
	e.SetLost(true)
	if used.endpoint == e {
		s.current.CompareAndSwap(used, &choice{other})
	}
	if silentFor(min(time.Duration(e.inFlight.Load())*gracePerRequest, maxGrace)) {
		e.cancelRequests()
	}
}

// findResponsive returns the first endpoint after e that answers in time, or nil.
func (s *endpoints) findResponsive(ctx context.Context, e *endpoint) *endpoint {
	for _, other := range s.after(e) {
		limited, cancel := context.WithTimeout(ctx, probeTimeout)
		found := other != e && s.responds(limited, other)
		cancel()
		if found {
			return other
		}
		if other != e && ctx.Err() == nil {
			other.SetLost(true)
		}
	}
	return nil
}

// responds reports whether an endpoint gives any response. The request has no action, so the server executes nothing.
func (s *endpoints) responds(ctx context.Context, e *endpoint) bool {
	_, err := s.c.transport.roundTrip(ctx, e.httpAddress, nil, nil)
	if err == nil {
		e.noteResponse(s)
	}
	return err == nil
}
