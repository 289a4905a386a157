package monitor

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm"
	"github.com/opencmq/cmq/internal/observe/history"
)

// Meta is the replicated metadata, see controller.Meta.
type Meta interface {
	Table() *meta.Table
	Sync(ctx context.Context) error
	Change(ctx context.Context, c meta.Command) error
}

// Config is what a Monitor needs.
type Config struct {
	Meta     Meta
	Store    *history.Store
	Interval time.Duration // between samples
	Clock    clock.Clock
	Logger   *slog.Logger
	View     func() *liveness.View // the latest; only Receive and Sample need it
}

// Monitor is one node's view of the cluster's metrics. Sample and Evaluate must be called from one goroutine. Any goroutine may call
// the other methods.
type Monitor struct {
	cfg       Config
	evaluator alarm.Evaluator
	leftOut   atomic.Pointer[alarm.Changes] // only its numbers of omitted alarms are set
	newest    atomic.Pointer[Sample]

	shards      shards // as reported for the last sample
	idleWatch   idleWatch
	keyExpiries keyExpiries

	mu       sync.Mutex
	latest   map[api.NodeID]receivedReport
	lastRows map[api.SetID]receivedRows   // unlike latest, they never expire
	heardAt  map[api.NodeID]time.Duration // liveness.View.Listened at the last report, or when one was first missed
}

type receivedReport struct {
	*Report
	at time.Duration
}

type receivedRows struct {
	rows []ShardRow
	at   time.Duration
}

// reportTTLIntervals is the number of intervals for which a report is valid, so that one late or lost report does not make its node
// appear down.
const reportTTLIntervals = 3

// New makes a Monitor. It has no goroutines.
func New(cfg Config) *Monitor {
	return &Monitor{
		cfg: cfg, latest: map[api.NodeID]receivedReport{}, lastRows: map[api.SetID]receivedRows{},
		heardAt: map[api.NodeID]time.Duration{},
	}
}

// Receive stores the newest report of a node, which may be this node.
func (m *Monitor) Receive(from api.NodeID, r *Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest[from], m.heardAt[from] = receivedReport{r, m.cfg.Clock.Mono()}, m.cfg.View().Listened
	for _, set := range r.Sets {
		m.lastRows[set.Set] = receivedRows{set.Rows, m.cfg.Clock.Mono()}
	}
}

// Sample holds the metrics at one time. It omits the idle queues and subscriptions that cannot affect an alarm. The metrics are
// immutable.
type Sample struct {
	at    time.Time
	taken time.Duration // monotonic time
	list  []alarm.Measurement
	rows  []*history.Row // for the history
	table *meta.Table

	summarized bool // a queue that list omits may have messages

	index     map[api.Subject]*history.Row // of list; built by the first call of CurrentValue
	indexOnce sync.Once

	partial, stale bool // partial: a node's report is missing; stale: a report is from an earlier interval
}

// Sample combines the newest reports.
func (m *Monitor) Sample(at time.Time) *Sample {
	now, reports := m.cfg.Clock.Mono(), map[api.NodeID]*Report{}
	table, s := m.cfg.Meta.Table(), &Sample{at: at, taken: now}
	m.mu.Lock()
	for node, h := range m.latest {
		if now-h.at < reportTTLIntervals*h.Interval {
			reports[node], s.stale = h.Report, s.stale || now-h.at > h.Interval
		} else {
			delete(m.latest, node)
		}
	}
	m.mu.Unlock()
	if last := m.newest.Load(); last != nil && now-last.taken > reportTTLIntervals*max(m.cfg.Interval, history.Step) {
		m.evaluator, m.shards = alarm.Evaluator{}, nil // an expired sample does not show that a condition has lasted
	}
	m.idleWatch.update(table)
	sampled := sampleOf(table, reports, m.shards, &m.idleWatch, &m.keyExpiries, at, m.isDown)
	for _, set := range table.DataSets() {
		if m.cfg.View().Sets[set].UnavailableEverywhere() {
			sampled.row(history.ClusterKey).Values[api.MetricLeaderless]++
		}
	}
	s.list, s.rows, s.table, s.summarized, m.shards = sampled.list, sampled.historyRows(), table, sampled.summarized, sampled.shards
	s.list = append(s.list, measureRefusals(table, reports)...)
	s.partial = len(reports) < len(table.Nodes())
	m.newest.Store(s)
	return s
}

// isDown asks the view about a node without a valid report.
func (m *Monitor) isDown(node api.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	view := m.cfg.View()
	if _, known := m.heardAt[node]; !known {
		m.heardAt[node] = view.Listened
	}
	return view.StoppedReporting(m.heardAt[node], m.cfg.Interval)
}

// Record adds a sample to the history.
func (m *Monitor) Record(s *Sample) error { return m.cfg.Store.Record(s.at, s.rows) }

// maxChangesPerCommand is the number of changes of each kind that fit into one command, even with the longest names.
const maxChangesPerCommand = 500

// Evaluate applies the rules to a sample. The leader of set 0 commits the resulting changes. Any other node commits only overdue
// changes, and only if its reports and its metadata are up to date.
func (m *Monitor) Evaluate(ctx context.Context, s *Sample, leading bool) error {
	table := m.cfg.Meta.Table()
	c := m.evaluator.Evaluate(&alarm.Input{
		Now: m.cfg.Clock.Mono(), Rules: evaluatedRules(table), Silences: table.Silences(s.at), Active: table.Alarms(),
		Sample: append(slices.Clip(s.list), measureSets(table)...), Interval: m.cfg.Interval, Standby: !leading, Partial: s.partial,
	})
	if table.LastAlarmEvent() != s.table.LastAlarmEvent() { // the sample may omit the subject of an alarm that has fired since
		c.Clear = slices.DeleteFunc(c.Clear, func(a api.AlarmClearing) bool { return a.Reason == api.ClearSubjectDeleted })
	}
	m.leftOut.Store(&alarm.Changes{LeftOut: c.LeftOut, LeftOutOf: c.LeftOutOf})
	if !leading {
		if s.stale || len(c.Fire)+len(c.Clear) == 0 {
			return nil
		}
		if err := m.cfg.Meta.Sync(ctx); err != nil || m.cfg.Meta.Table().Version() != table.Version() {
			return err
		}
	}
	last := table.LastAlarmEvent()
	defer func() { m.logEvents(table.LastAlarmEvent(), last) }()
	for len(c.Fire)+len(c.Clear)+len(c.Unsilence) > 0 {
		update := &meta.UpdateAlarms{After: last, Clear: takeBatch(&c.Clear), Unsilence: takeBatch(&c.Unsilence)}
		if len(c.Clear) == 0 { // an alarm must not fire before the one that it replaces has cleared
			update.Fire = takeBatch(&c.Fire)
		}
		if err := m.cfg.Meta.Change(ctx, update); err != nil {
			return err
		}
		last += uint64(len(update.Fire) + len(update.Clear) + len(update.Unsilence))
	}
	return nil
}

func takeBatch[T any](list *[]T) (part []T) {
	n := min(len(*list), maxChangesPerCommand)
	part, *list = (*list)[:n], (*list)[n:]
	return part
}

// loggedPerRule limits the log lines per rule in one evaluation.
const loggedPerRule = 10

func (m *Monitor) logEvents(after, upto uint64) {
	count := map[string]int{}
	for e := range m.cfg.Meta.Table().AlarmEvents(after, upto) {
		a := &e.Alarm
		if api.OwnerOfName(a.Rule) != "" { // the log is for operators
			continue
		}
		count[a.Rule]++
		switch {
		case count[a.Rule] > loggedPerRule:
		case e.Change == api.AlarmCleared:
			m.cfg.Logger.Info("an alarm has cleared", "alarm", a.ID, "rule", a.Rule, "subject", a.Subject.String(), "reason", e.Reason)
		default:
			m.cfg.Logger.Warn("an alarm is firing", "alarm", a.ID, "rule", a.Rule, "severity", a.Severity, "what", a.Summary(), "silenced", a.Silenced)
		}
	}
	for rule, n := range count {
		if n > loggedPerRule {
			m.cfg.Logger.Warn("many alarms of one rule have changed state, and only some of them are logged; for all of them, see cmq alarm history", "rule", rule, "more", n-loggedPerRule)
		}
	}
}

// LeftOut returns the number of alarms of an account's rules, or of the cluster's rules if owner is empty, that did not fire because
// too many alarms are active.
func (m *Monitor) LeftOut(owner string) int {
	switch c := m.leftOut.Load(); {
	case c == nil:
		return 0
	case owner == "":
		return c.LeftOut
	default:
		return c.LeftOutOf[owner]
	}
}
