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
	cfg          UsageConfig
	usageReports usageReports
	loads        loads
}

// NewUsage returns a Usage without any reports.
func NewUsage(cfg UsageConfig) *Usage { return &Usage{cfg: cfg} }

// Of returns a node's latest report. Its Node field is 0 if there is none.
func (x *Usage) Of(id api.NodeID) api.Usage { return x.usageReports.of(x.cfg.Clock.Mono(), id) }

// usageReports holds the latest usage report of each node.
type usageReports struct {
	mu     sync.Mutex
	byNode map[api.NodeID]timedUsage

	// The counters at this node's last report, from which messageRates computes the next rates. Only Run and admin requests
	// use them.
	at   time.Duration
	work map[api.SetID]uint64
	rate map[api.SetID]uint64
}

type timedUsage struct {
	api.Usage
	at time.Duration // by the monotonic clock
}

// record stores each report, unless a newer report of its node is known.
func (u *usageReports) record(now time.Duration, list ...api.Usage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byNode == nil {
		u.byNode = map[api.NodeID]timedUsage{}
	}
	for _, report := range list {
		if at := now - report.Age; report.Node != 0 && (u.byNode[report.Node].Node == 0 || at >= u.byNode[report.Node].at) {
			u.byNode[report.Node] = timedUsage{report, at}
		}
	}
}

// of returns a node's latest report. Its Node field is 0 if there is none.
func (u *usageReports) of(now time.Duration, id api.NodeID) api.Usage {
	u.mu.Lock()
	defer u.mu.Unlock()
	report := u.byNode[id]
	report.Age = now - report.at
	return report.Usage
}

// Run periodically measures this node's loads and reports its usage to the leader of set 0.
func (x *Usage) Run(ctx context.Context) {
	for wait := controller.MinBackoff; ctx.Err() == nil; {
		changed, delay := x.cfg.Metadata.Changed(), ReportInterval
		x.measureLoads()
		table := x.cfg.Metadata.Table()
		if table.Level() < api.FeatureMembershipChanges {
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
	x.usageReports.record(x.cfg.Clock.Mono(), list...)
	x.updateLoads()
	return err
}

// Receive runs on the leader of set 0. It stores a node's report and responds with the reports of all nodes.
func (x *Usage) Receive(h *hosting.Replica, call *api.ReportUsage) (*api.Reply, error) {
	if err := h.RequireLeader(); err != nil {
		return nil, err
	}
	now := x.cfg.Clock.Mono()
	x.usageReports.record(now, call.Usage)
	list := []api.Usage{}
	for _, o := range x.cfg.Metadata.Table().Nodes() {
		if report := x.usageReports.of(now, o.ID); report.Node != 0 {
			list = append(list, report)
		}
	}
	return &api.Reply{Payload: api.Payload(list)}, nil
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
	u, now := &x.usageReports, x.cfg.Clock.Mono()
	u.mu.Lock()
	defer u.mu.Unlock()
	passed := now - u.at
	if passed < fillingReportInterval && u.work != nil { // too short for a meaningful rate
		return u.rate
	}
	work, rate := map[api.SetID]uint64{}, map[api.SetID]uint64{}
	for _, h := range x.cfg.Replicas.All() {
		if h.Service == nil {
			continue
		}
		k := h.Service.Machine.Stats()
		work[h.ID] = k.Sent.Load() + k.Received.Load() + k.Deleted.Load()
		if was, known := u.work[h.ID]; known && work[h.ID] >= was { // a decrease means that the replica was replaced
			rate[h.ID] = uint64(float64(work[h.ID]-was) / passed.Seconds())
		}
	}
	u.at, u.work, u.rate = now, work, rate
	return rate
}

// loads holds the reported loads of all sets.
type loads struct {
	mu       sync.Mutex
	received controller.Loads

	// These fields are owned by Run.
	measured time.Duration // when this node last measured its sets, by the monotonic clock
	cpu      process.CPUTimes
}

// measureLoads measures the load of the data sets since the previous measurement, unless that was too recent to give a useful
// result.
func (x *Usage) measureLoads() {
	now := x.cfg.Clock.Mono()
	if x.loads.measured != 0 && now-x.loads.measured < ReportInterval {
		return
	}
	x.loads.measured = now
	x.cfg.MeasureLoads(x.loads.cpu.Utilization())
}

// updateLoads merges the latest usage reports into the known loads, and returns the result.
func (x *Usage) updateLoads() controller.Loads {
	x.loads.mu.Lock()
	defer x.loads.mu.Unlock()
	table := x.cfg.Metadata.Table()
	var reports []api.Usage
	for _, o := range table.Nodes() {
		reports = append(reports, x.usageReports.of(x.cfg.Clock.Mono(), o.ID))
	}
	x.loads.received = x.loads.received.With(x.cfg.Clock.Now().UnixMilli(), table, reports)
	return x.loads.received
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
