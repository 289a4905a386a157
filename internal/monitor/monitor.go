package monitor

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/alarm"
	"github.com/opencmq/cmq/internal/clock"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/history"
)

// Meta is the replicated metadata, see controller.Meta.
type Meta interface {
	Table() *meta.Table
	Sync(ctx context.Context) error
	ChangeAlarms(ctx context.Context, c meta.AlarmCommand) error
}

// Config is what a Monitor needs.
type Config struct {
	Meta     Meta
	Store    *history.Store
	Interval time.Duration // between samples
	Clock    clock.Clock
	Logger   *slog.Logger
}

// Monitor is one node's view of the cluster's metrics. One goroutine calls Sample and Evaluate; any may call the rest.
type Monitor struct {
	cfg       Config
	evaluator alarm.Evaluator
	leftOut   atomic.Int64

	sampled time.Duration // when the last sample was taken
	run     int           // samples since the last pause

	mu    sync.Mutex
	heard map[cmq.NodeID]heard
}

type heard struct {
	*Report
	at time.Duration
}

// patience is for how many intervals a report counts, so that one which is late or lost does not make its node look down.
const patience = 3

// New makes a Monitor. It has no goroutines.
func New(cfg Config) *Monitor { return &Monitor{cfg: cfg, heard: map[cmq.NodeID]heard{}} }

// Hear takes the newest report of a node, which may be this one.
func (m *Monitor) Hear(from cmq.NodeID, r *Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard[from] = heard{r, m.cfg.Clock.Mono()}
}

// Sample is the metrics of every subject at one time. It does not change.
type Sample struct {
	at   time.Time
	list []alarm.Measurement
}

// Sample puts the newest reports together.
func (m *Monitor) Sample(at time.Time) *Sample {
	now, reports := m.cfg.Clock.Mono(), map[cmq.NodeID]*Report{}
	m.mu.Lock()
	for node, h := range m.heard {
		if now-h.at < patience*h.Interval {
			reports[node] = h.Report
		} else {
			delete(m.heard, node)
		}
	}
	m.mu.Unlock()
	if now-m.sampled > patience*max(m.cfg.Interval, history.Step) { // this node was away, and knows nothing of the time between
		m.run, m.evaluator = 0, alarm.Evaluator{}
	}
	m.sampled = now
	m.run++
	return &Sample{at, sampleOf(m.cfg.Meta.Table(), reports, at, m.run < patience)}
}

// Record adds a sample to the history.
func (m *Monitor) Record(s *Sample) error {
	var rows []*history.Row
	for _, one := range s.list {
		if !one.Idle() && one.Account != cmq.Operators {
			rows = append(rows, one.Row)
		}
	}
	return m.cfg.Store.Record(s.at, rows)
}

// changesAtOnce is how many changes of each kind fit into a command, with the longest names.
const changesAtOnce = 500

// Evaluate applies the rules to a sample. Only the node that leads set 0 commits the outcome.
func (m *Monitor) Evaluate(ctx context.Context, s *Sample, leading bool) error {
	table := m.cfg.Meta.Table()
	c := m.evaluator.Evaluate(&alarm.Input{
		Now: m.cfg.Clock.Mono(), Rules: alarm.Rules(table.AlarmRules()), Silences: table.Silences(s.at), Active: table.Alarms(), Sample: s.list,
	})
	m.leftOut.Store(int64(c.LeftOut))
	last := table.LastAlarmEvent()
	defer func() { m.logEvents(table.LastAlarmEvent(), last) }()
	for leading && len(c.Fire)+len(c.Clear)+len(c.Unsilence) > 0 {
		update := &meta.UpdateAlarms{After: last, Fire: take(&c.Fire), Clear: take(&c.Clear), Unsilence: take(&c.Unsilence)}
		if err := m.cfg.Meta.ChangeAlarms(ctx, update); err != nil {
			return err
		}
		last += uint64(len(update.Fire) + len(update.Clear) + len(update.Unsilence))
	}
	return nil
}

func take[T any](list *[]T) (part []T) {
	n := min(len(*list), changesAtOnce)
	part, *list = (*list)[:n], (*list)[n:]
	return part
}

// loggedPerRule bounds the lines of one evaluation.
const loggedPerRule = 10

func (m *Monitor) logEvents(after, upto uint64) {
	count := map[string]int{}
	for e := range m.cfg.Meta.Table().AlarmEvents(after, upto) {
		a := &e.Alarm
		switch count[a.Rule]++; {
		case count[a.Rule] > loggedPerRule:
		case e.Change == cmq.AlarmCleared:
			m.cfg.Logger.Info("an alarm has cleared", "alarm", a.ID, "rule", a.Rule, "subject", a.Subject.String())
		default:
			m.cfg.Logger.Warn("an alarm fires", "alarm", a.ID, "rule", a.Rule, "severity", a.Severity, "what", a.Summary(), "silenced", a.Silenced)
		}
	}
	for rule, n := range count {
		if n > loggedPerRule {
			m.cfg.Logger.Warn("more alarms have changed; see cmq alarm history", "rule", rule, "more", n-loggedPerRule)
		}
	}
}

// LeftOut is how many more alarms would fire, but for cmq.MaxAlarms.
func (m *Monitor) LeftOut() int { return int(m.leftOut.Load()) }
