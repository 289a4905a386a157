package frontendtest

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/observe/history"
	"github.com/opencmq/cmq/internal/observe/monitor"
)

// monitoring is a node's monitoring, with an in-memory history and without a timer.
type monitoring struct {
	frontend.Monitoring
	monitor *monitor.Monitor
	meters  map[api.SetID]*monitor.Meter
	clock   clock.Clock
}

func newMonitoring(meta monitor.Meta, c clock.Clock, log *slog.Logger) monitoring {
	store, _ := history.Open(vfs.NewDisk(rand.New(rand.NewPCG(1, 1))).Mount(), "/history", 10_000) // cannot fail on an empty simulated disk
	view := func() *liveness.View { return new(liveness.View) }
	m := monitor.New(monitor.Config{Meta: meta, Store: store, Interval: history.Step, Clock: c, Logger: log, View: view})
	return monitoring{m, m, map[api.SetID]*monitor.Meter{}, c}
}

// Sample does what a node does every 10 seconds: it records the queues' metrics for the most recent completed step, and evaluates
// the alarms.
func (b *Backend) Sample() error {
	m, ctx, report := &b.monitoring, context.Background(), &monitor.Report{Interval: history.Step}
	for _, set := range b.Meta.Table().Sets()[1:] {
		reply, err := b.Do(ctx, set.ID, api.Request{Call: &api.ListLoads{}})
		if err != nil {
			return err
		}
		if m.meters[set.ID] == nil {
			m.meters[set.ID] = new(monitor.Meter)
		}
		report.Sets = append(report.Sets, m.meters[set.ID].Measure(set.ID, 1, reply.Loads, m.clock.Mono(), history.Step, monitor.Summaries{}))
	}
	m.monitor.Receive(Node, report)
	sample := m.monitor.Sample(m.clock.Now().Truncate(history.Step))
	return errors.Join(m.monitor.Record(sample), m.monitor.Evaluate(ctx, sample, true))
}
