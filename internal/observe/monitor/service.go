package monitor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
)

// notifyStopTimeout is how long a stopping node waits for notifications in progress. The next leader would send unfinished
// notifications again.
const notifyStopTimeout = 5 * time.Second

// callTimeout limits one call to another node or to the controller. It is long enough for an election.
const callTimeout = 10 * time.Second

// Network sends calls to the other nodes.
type Network interface {
	Peers() []api.NodeID
	Call(ctx context.Context, node api.NodeID, payload []byte) ([]byte, error)
	Start(node api.NodeID, payload []byte, done func([]byte, error), late func([]byte)) api.Pending
}

// ServiceConfig is what a Service needs.
type ServiceConfig struct {
	Config
	Self    api.NodeID
	Cluster string // name of the cluster, for notifications
	Network Network
	// Sender sends the notifications. The Service closes its web client when the evaluation of alarms stops.
	Sender notify.Sender
	// DecryptChannel returns the stored secret of an alarm channel in plaintext.
	DecryptChannel func(*api.AlarmChannel) (string, error)

	// The state of this node.
	Leading  func() bool // it leads set 0
	Excluded func() bool // it was removed from the cluster, or the cluster was recovered without it
	Isolated func() bool // too few peers respond for it to serve clients
	HasRoom  func() bool // its disk is not full
}

// Service runs a Monitor on a node: it exchanges reports with the other nodes, records and backfills the history, evaluates the alarm
// rules and sends notifications.
type Service struct {
	*Monitor
	cfg    ServiceConfig
	urgent chan struct{} // capacity 1; see EvaluateNow

	stop    context.CancelFunc // stops the alarm evaluation; nil before Start
	stopped chan struct{}      // closed after stop, once no notification is in progress
}

// NewService returns a Service. It answers other nodes immediately, but measures nothing before Start.
func NewService(cfg ServiceConfig) *Service {
	return &Service{Monitor: New(cfg.Config), cfg: cfg, urgent: make(chan struct{}, 1)}
}

// EvaluateNow evaluates the rules with the newest sample and metadata, without waiting for the next interval.
func (s *Service) EvaluateNow() { wake.Signal(s.urgent) }

// Start starts the loops with spawn. They run until ctx ends. measure returns the current measurements of this node.
func (s *Service) Start(ctx context.Context, spawn func(func()), measure func(context.Context, Occupancy) *Report) {
	evaluating, stop := context.WithCancel(ctx)
	s.stop, s.stopped = stop, make(chan struct{})
	samples := make(chan *Sample, 1)
	spawn(func() { s.reportMetrics(ctx, measure) })
	spawn(func() { s.evaluateMetrics(evaluating, ctx, samples) })
	spawn(func() { s.recordHistory(samples) })
	spawn(func() { s.backfillHistory(ctx) })
}

// StopAlarms stops the evaluation of alarms, and waits for notifications in progress. It waits in real time, because they are network I/O.
func (s *Service) StopAlarms(ctx context.Context) {
	if s.stop != nil {
		s.stop()
		clock.Wait(ctx, clock.Real(), notifyStopTimeout, s.stopped)
	}
}

// eachInterval calls do at a delay after each multiple of the monitoring interval, so that all nodes work in step. do gets the time
// of that multiple. A signal on extra causes a further call, with the zero time.
func (s *Service) eachInterval(ctx context.Context, delay time.Duration, extra <-chan struct{}, do func(at time.Time)) {
	for interval := s.cfg.Interval; ; {
		now := s.cfg.Clock.Now().Add(-delay)
		at := now.Add(interval / 10).Truncate(interval).Add(interval) // the margin avoids repeating a multiple if the clock lags behind the timer
		timer := s.cfg.Clock.NewTimer(at.Sub(now))
		for due := false; !due; {
			select {
			case <-ctx.Done():
				timer.Stop()
				return
			case <-extra:
				do(time.Time{})
			case <-timer.C():
				due = true
			}
		}
		do(at)
	}
}

func (s *Service) enabled() bool {
	return s.cfg.Meta.Table().Version() > 0 && !s.cfg.Excluded()
}

// evaluateMetrics takes a sample in each interval, once the peers' reports have had time to arrive. It passes the sample on for
// recording and evaluates the alarm rules, until ctx ends. Notifications in progress continue until sending ends.
func (s *Service) evaluateMetrics(ctx, sending context.Context, samples chan<- *Sample) {
	notifier := Notifier{Meta: s.cfg.Meta, Cluster: s.cfg.Cluster, Interval: s.cfg.Interval, Send: s.Notify, Clock: s.cfg.Clock, Logger: s.cfg.Logger}
	s.eachInterval(ctx, s.cfg.Interval/4, s.urgent, func(at time.Time) {
		if !s.enabled() || s.cfg.Isolated() { // an isolated node would record that all other nodes are down
			return
		}
		if !at.IsZero() {
			select {
			case samples <- s.Sample(at):
			default: // a hung disk must not delay alarms
			}
		}
		sample, leading := s.newest.Load(), s.cfg.Leading()
		if sample == nil {
			return
		}
		ctx, cancel := clock.WithTimeout(ctx, s.cfg.Clock, callTimeout)
		defer cancel()
		if err := s.Evaluate(ctx, sample, leading); err != nil {
			s.cfg.Logger.Debug("could not record which alarms have fired or cleared; the next evaluation will retry", "err", err)
		} else if leading {
			notifier.Tick(sending)
		}
	})
	close(samples)
	notifier.Wait()
	s.cfg.Sender.Close()
	close(s.stopped)
}

// Notify makes one attempt to send a notification to a channel.
func (s *Service) Notify(ctx context.Context, ch *api.AlarmChannel, note *notify.Notification) error {
	to, err := s.Destination(ch)
	if err != nil {
		return err
	}
	return s.cfg.Sender.Send(ctx, to, note)
}

// Destination returns the address and the signing secret of a channel.
func (s *Service) Destination(ch *api.AlarmChannel) (*notify.Destination, error) {
	secret, err := s.cfg.DecryptChannel(ch)
	if err != nil {
		return nil, fmt.Errorf("node %d cannot decrypt the alarm channel's address: %w", s.cfg.Self, err)
	}
	to := &notify.Destination{Kind: ch.Kind, OfAccount: api.OwnerOfName(ch.Name) != ""}
	to.Address, to.Secret, _ = strings.Cut(secret, "\n")
	return to, nil
}
