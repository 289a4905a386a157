package accesstest

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"

	"github.com/opencmq/cmq/internal/access"
	"github.com/opencmq/cmq/internal/clock"
	"github.com/opencmq/cmq/internal/cmq"
	"github.com/opencmq/cmq/internal/history"
	"github.com/opencmq/cmq/internal/monitor"
	"github.com/opencmq/cmq/internal/vfs"
)

// monitoring is a node's, with its history in memory and without a timer.
type monitoring struct {
	access.Monitoring
	monitor *monitor.Monitor
	meters  map[cmq.SetID]*monitor.Meter
	clock   clock.Clock
}

func newMonitoring(meta monitor.Meta, c clock.Clock, log *slog.Logger) monitoring {
	store, _ := history.Open(vfs.NewDisk(rand.New(rand.NewPCG(1, 1))).Mount(), "/history", 10_000) // an empty disk has nothing to fail on
	m := monitor.New(monitor.Config{Meta: meta, Store: store, Interval: history.Step, Clock: c, Logger: log})
	return monitoring{m, m, map[cmq.SetID]*monitor.Meter{}, c}
}

// Sample does what a node does every 10 seconds: it records what the queues hold, as the step that ended last, and evaluates the alarms.
func (b *Backend) Sample() error {
	m, ctx, report := &b.monitoring, context.Background(), &monitor.Report{Interval: history.Step}
	for _, set := range b.Meta.Table().Sets()[1:] {
		reply, err := b.Do(ctx, set.ID, cmq.Request{Call: &cmq.ListLoads{}})
		if err != nil {
			return err
		}
		if m.meters[set.ID] == nil {
			m.meters[set.ID] = new(monitor.Meter)
		}
		report.Sets = append(report.Sets, m.meters[set.ID].Measure(set.ID, 1, reply.Numbers, m.clock.Mono(), history.Step))
	}
	m.monitor.Hear(Node, report)
	sample := m.monitor.Sample(m.clock.Now().Truncate(history.Step))
	return errors.Join(m.monitor.Record(sample), m.monitor.Evaluate(ctx, sample, true))
}
