package hosting

import (
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/raft/set"
)

// measureTimeout limits the wait for a replica whose loop does not respond.
const measureTimeout = time.Second

// loadMeter holds the load that was measured for a data set while this node led it.
type loadMeter struct {
	term   uint64 // the term in which the node led at the last measurement, or 0; owned by MeasureLoads
	newest atomic.Pointer[timedLoad]
}

type timedLoad struct {
	*api.SetLoad
	at time.Duration // by the monotonic clock
}

// NewestLoad returns the latest load to report for the set, or nil if there is none or the node no longer leads it.
func (h *Replica) NewestLoad(now time.Duration) *api.SetLoad {
	newest := h.load.newest.Load()
	if newest == nil || !h.Host.Status().Leading {
		return nil
	}
	load := *newest.SetLoad
	load.Age = now - newest.at
	return &load
}

// MeasureLoads measures the load of the data sets since the previous call; see Replica.NewestLoad. processors is the CPU utilization
// in that time, from 0 to 1. Calls must not overlap.
func (m *Manager) MeasureLoads(processors float64) {
	for _, h := range m.cfg.Replicas.All() {
		if h.Service == nil {
			continue
		}
		if load := m.measureLoad(h); load != nil {
			load.Processors = processors
			h.load.newest.Store(&timedLoad{load, m.cfg.Clock.Mono()})
		} else {
			h.load.newest.Store(nil)
		}
	}
}

// measureLoad returns the load of a set since the last call. It returns nil if this node has not led the set for all that time, or
// if the loop does not respond.
func (m *Manager) measureLoad(h *Replica) *api.SetLoad {
	ctx, cancel := clock.WithTimeout(m.cfg.Context, m.cfg.Clock, measureTimeout)
	defer cancel()
	machine, before := h.Service.Machine, h.load.term
	measured := controller.Measurement{Set: h.ID, MaxRate: m.cfg.SetRate}
	var sync time.Duration
	h.load.term = 0
	if h.onLoop(ctx, func(now set.Now) {
		measured.Strain, measured.Work, sync = h.Host.TakeUtilization(), machine.TakeWork(), h.Raft.Report(now).Sync
		measured.Forwarded = machine.TakeForwarded()
	}) != nil {
		return nil
	}
	if status := h.Host.Status(); status.Leading {
		h.load.term = status.Term
	}
	if before == 0 || before != h.load.term {
		return nil
	}
	load := measured.Load(m.cfg.Meta.Table())
	load.Sync = sync
	if h.onLoop(ctx, func(set.Now) {
		for i := range load.Shards {
			s := &load.Shards[i]
			s.Backlog, s.Drained = machine.MessageCount(s.Shard), machine.MayRetire(s.Shard)
			if s.Topic != 0 {
				s.HeldBytes = machine.HeldBytes(s.Shard)
			}
		}
	}) != nil {
		return nil
	}
	return load
}
