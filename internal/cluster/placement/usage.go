package placement

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/process"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/cluster/hosting"
	"github.com/opencmq/cmq/internal/store/datadir"
)

const (
	// ReportInterval is how often a node reports.
	ReportInterval = 5 * time.Second
	// fillingReportInterval applies instead while a local replica is being filled, because an operator may be watching the progress.
	fillingReportInterval = time.Second
	// ReportMaxAge is how long a report of free space is trusted for placing replicas. Disks do not fill much faster.
	ReportMaxAge = 4 * ReportInterval
)

// UsageConfig is what Usage needs.
type UsageConfig struct {
	Self     api.NodeID
	Identity *datadir.IdentityStore
	Replicas *hosting.Registry
	Metadata *controller.MetadataCache
	// Do executes a request at the leader of a set.
	Do controller.Do
	// MeasureLoads is hosting.Manager.MeasureLoads.
	MeasureLoads func(processors float64)
	// UsableBytes returns how many more bytes the disk can take before it counts as full.
	UsableBytes func() uint64
	Clock       clock.Clock
	Logger      *slog.Logger
}

// Usage reports this node's usage, and holds the latest reports of all nodes. It is safe for concurrent use.
type Usage struct {
	cfg UsageConfig

	// These fields are owned by Run.
	measured time.Duration // when this node last measured its sets, by the monotonic clock
	cpu      process.CPUTimes

	mu     sync.Mutex
	byNode map[api.NodeID]timedUsage // the latest report of each node
	// The counters at this node's last report, from which messageRates computes the next rates.
	at   time.Duration
	work map[api.SetID]uint64
	rate map[api.SetID]uint64

	loadsMu sync.Mutex       // taken before mu
	loads   controller.Loads // of all sets
}

// NewUsage returns a Usage without any reports.
func NewUsage(cfg UsageConfig) *Usage { return &Usage{cfg: cfg, byNode: map[api.NodeID]timedUsage{}} }

// Of returns a node's latest report. Its Node field is 0 if there is none.
func (x *Usage) Of(id api.NodeID) api.Usage {
	x.mu.Lock()
	defer x.mu.Unlock()
	report := x.byNode[id]
	report.Age = x.cfg.Clock.Mono() - report.at
	return report.Usage
}

// all returns the latest reports of the cluster's nodes.
func (x *Usage) all() []api.Usage {
	list := []api.Usage{}
	for _, o := range x.cfg.Metadata.Table().Nodes() {
		if report := x.Of(o.ID); report.Node != 0 {
			list = append(list, report)
		}
	}
	return list
}

type timedUsage struct {
	api.Usage
	at time.Duration // by the monotonic clock
}

// record stores each report, unless a newer report of its node is known.
func (x *Usage) record(list ...api.Usage) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, report := range list {
		at := x.cfg.Clock.Mono() - report.Age
		if old, known := x.byNode[report.Node]; report.Node != 0 && (!known || at >= old.at) {
			x.byNode[report.Node] = timedUsage{report, at}
		}
	}
}

// Run periodically measures this node's loads and reports its usage to the leader of set 0.
func (x *Usage) Run(ctx context.Context) {
	for wait := controller.MinBackoff; ctx.Err() == nil; {
		changed, delay := x.cfg.Metadata.Changed(), ReportInterval
		x.measureLoads()
		table := x.cfg.Metadata.Table()
		if table.Version() == 0 {
			clock.Wait(ctx, x.cfg.Clock, time.Hour, changed)
			continue
		}
		if slices.ContainsFunc(table.Sets(), func(s *api.Set) bool { return slices.Contains(s.Wanted, x.cfg.Self) }) {
			delay = fillingReportInterval
		}
		call, cancel := clock.WithTimeout(ctx, x.cfg.Clock, controller.CallTimeout)
		if err := x.Exchange(call); err != nil {
			x.cfg.Logger.Debug("this node's disk usage and load could not be reported to the controller", "err", err)
			delay, wait = wait, backoff.Next(wait, controller.MinBackoff, ReportInterval)
		} else {
			wait = controller.MinBackoff
		}
		cancel()
		clock.Wait(ctx, x.cfg.Clock, clock.Align(x.cfg.Clock, delay), nil)
	}
}

// Exchange sends this node's usage to the leader of set 0, and stores the reports of all nodes from the response.
func (x *Usage) Exchange(ctx context.Context) error {
	reply, err := x.cfg.Do(ctx, api.ControllerSet, api.Request{Call: &api.ReportUsage{Usage: x.usage()}})
	if err != nil {
		return err
	}
	list, err := api.ReadPayload[[]api.Usage](reply.Payload)
	x.record(list...)
	x.updateLoads()
	return err
}

// Receive runs on the leader of set 0. It stores a node's report and responds with the reports of all nodes.
func (x *Usage) Receive(h *hosting.Replica, call *api.ReportUsage) (*api.Reply, error) {
	if err := h.RequireLeader(); err != nil {
		return nil, err
	}
	x.record(call.Usage)
	return &api.Reply{Payload: api.Payload(x.all())}, nil
}

// usage builds this node's usage report.
func (x *Usage) usage() api.Usage {
	u := api.Usage{Node: x.cfg.Self, Directory: uint64(x.cfg.Identity.Load().Directory), FreeBytes: x.cfg.UsableBytes()}
	rates := x.messageRates()
	for _, h := range x.cfg.Replicas.All() {
		log, archive := h.Store.Size()
		status := h.Host.Status()
		u.Sets = append(u.Sets, api.SetUsage{
			Set: h.ID, Bytes: uint64(log + archive), Leads: status.Leading, Rate: rates[h.ID], Load: h.NewestLoad(x.cfg.Clock.Mono()),
			LacksMessages: status.Messages.Missing > 0,
		})
	}
	return u
}

// messageRates returns, for each data set, the messages per second that this node stores, delivers and deletes as the leader.
func (x *Usage) messageRates() map[api.SetID]uint64 {
	now := x.cfg.Clock.Mono()
	x.mu.Lock()
	defer x.mu.Unlock()
	passed := now - x.at
	if passed < fillingReportInterval && x.work != nil { // too short for a meaningful rate
		return x.rate
	}
	work, rate := map[api.SetID]uint64{}, map[api.SetID]uint64{}
	for _, h := range x.cfg.Replicas.All() {
		if h.Service == nil {
			continue
		}
		k := h.Service.Machine.Stats()
		work[h.ID] = k.Sent.Load() + k.Received.Load() + k.Deleted.Load()
		if was, known := x.work[h.ID]; known && work[h.ID] >= was { // a decrease means that the replica was replaced
			rate[h.ID] = uint64(float64(work[h.ID]-was) / passed.Seconds())
		}
	}
	x.at, x.work, x.rate = now, work, rate
	return rate
}

// measureLoads measures the load of the data sets since the previous measurement, unless that was too recent to give a useful
// result.
func (x *Usage) measureLoads() {
	now := x.cfg.Clock.Mono()
	if x.measured != 0 && now-x.measured < ReportInterval {
		return
	}
	x.measured = now
	x.cfg.MeasureLoads(x.cpu.Utilization())
}

// updateLoads merges the latest usage reports into the known loads, and returns the result.
func (x *Usage) updateLoads() controller.Loads {
	x.loadsMu.Lock()
	defer x.loadsMu.Unlock()
	x.loads = x.loads.With(x.cfg.Clock.Now().UnixMilli(), x.cfg.Metadata.Table(), x.all())
	return x.loads
}

// ShardLoads returns the loads of a queue's shards, omitting shards whose set has no recent report. q may also be a topic as
// Table.Layout returns it. The load of a single-shard queue is zero unless the queue is among the busiest of its set. Call
// Exchange first to get the newest reports.
func (x *Usage) ShardLoads(q *api.Queue) map[api.ShardID]api.ShardLoad {
	loads, list := x.updateLoads(), map[api.ShardID]api.ShardLoad{}
	for _, shard := range q.Shards {
		if load, known := loads.Shard(x.cfg.Clock.Now().UnixMilli(), shard); known {
			list[shard.ID] = load
		}
	}
	return list
}
