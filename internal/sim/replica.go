package sim

import (
	"log/slog"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

// replica is a replica of a set on a running node.
type replica struct {
	node            *node
	set             api.SetID
	r               *set.Replica
	m               *machine
	fs              vfs.FS
	st              *store.Store
	traces          *trace.Index
	diskJobs        jobQueue
	maintenanceJobs jobQueue
	wakeAt          time.Duration // time of the scheduled wake-up, by the monotonic clock
	knewClusterTime bool
	divergeNext     bool          // one of the next entries makes its state diverge
	fenced          bool          // its disk was last seen to mark its state as wrong
	lastMembersPoll time.Duration // by the monotonic clock
	sorted          int64         // see noticeSorting
	scrubs          uint64        // see noticeScrubbing
	removed         bool          // the node has removed it

	wasLeader bool // it was the leader at the last check
	pushers   []*pusher

	// fullMirrors has the units whose mirrors have told this replica that they are full, and have not caught up since. The
	// value is the unit's position at the mirror's latest answer.
	fullMirrors map[api.ShardID]api.ReplicationPosition
}

// drive lets the replica process its input, and carries out its output: messages, disk jobs and wake-ups. It reports whether the
// node is still up.
func (p *replica) drive() bool {
	n := p.node
	if p.removed {
		return n.up
	}
	out := p.r.Ready(n.now())
	for i := range out.Envelopes {
		n.w.net.sendEnvelope(p, out.Envelopes[i])
	}
	if out.Failed != nil {
		n.replicaFailed(p, out.Failed)
		return false
	}
	for _, j := range out.Jobs {
		p.submitJob(j)
	}
	p.planWake(out.Wake)
	p.knewClusterTime = p.r.Time(n.now()) != 0
	p.noticeLeading()
	return p.watchFence()
}

func (p *replica) planWake(at time.Duration) {
	mono := p.node.now().Mono
	if at == 0 || p.wakeAt > mono && p.wakeAt <= at {
		return
	}
	p.wakeAt = at
	// Wake up a little late, because the monotonic clock may run slow.
	wait := max(at-mono, 0)
	p.node.after(wait+wait/1000+time.Microsecond, func() { p.drive() })
}

// jobQueue holds disk jobs that run one after another.
type jobQueue struct {
	jobs []*disk.Job
	busy bool
}

// submitJob starts a disk job. Jobs that modify the disk run sequentially within their class. Reads and scrubs run concurrently with
// them.
func (p *replica) submitJob(j *disk.Job) {
	n, l := p.node, &p.diskJobs
	switch j.Class {
	case disk.Reader, disk.Scrub:
		n.after(n.diskLatency(j.Bytes), func() { p.run(j, func() { p.finish(j) }) })
		return
	case disk.Maintenance:
		l = &p.maintenanceJobs
	}
	l.jobs = append(l.jobs, j)
	p.nextJob(l)
}

// nextJob runs the next job of the queue. The job takes effect on the disk at a random moment between its start and its completion.
// So a crash can find it either not done, or done but not yet reported to the replica.
func (p *replica) nextJob(l *jobQueue) {
	if l.busy || len(l.jobs) == 0 {
		return
	}
	l.busy = true
	j := l.jobs[0]
	l.jobs = l.jobs[1:]
	n := p.node
	total := n.diskLatency(j.Bytes)
	part := n.rng.between(0, total)
	n.after(part, func() {
		p.run(j, func() {
			n.after(total-part, func() {
				l.busy = false
				p.finish(j)
				p.nextJob(l)
			})
		})
	})
}

// run performs a job's disk operations. An armed crash may kill the node during them, and then is not called in that case.
func (p *replica) run(j *disk.Job, then func()) {
	n := p.node
	if p.removed {
		return
	}
	n.w.trace.mix(3, uint64(n.w.now), uint64(n.id), uint64(p.set), uint64(j.Bytes))
	j.Run()
	if n.crashed {
		n.terminate("power cut in the middle of a disk job")
		return
	}
	then()
}

func (p *replica) finish(j *disk.Job) {
	if p.removed {
		return
	}
	p.r.Done(p.node.now(), j)
	if j.Class == disk.Maintenance {
		p.noticeSorting()
	}
	p.noticeScrubbing()
	p.drive()
}

// machine wraps a replica's state machine, so that the oracle sees every call.
type machine struct {
	*engine.Machine
	p      *replica
	newest map[api.ShardID]newestChanges // see checkNotLate

	imbalance map[api.ShardID]int64    // since the replica last began to lead; see checkConservation
	listed    map[api.ShardID]api.Load // likewise; see checkChangedLoads

	leads bool
	space set.Space // as last passed to SetSpace
}

// A method of the wrapper hides the engine's, so one with another signature would remove an optional interface.
var (
	_ set.ClockOffsetKeeper   = (*machine)(nil)
	_ set.WallOffsetKeeper    = (*machine)(nil)
	_ set.MemoryUser          = (*machine)(nil)
	_ maintain.BufferReporter = (*machine)(nil)
	_ maintain.ReleaseCounter = (*machine)(nil)
	_ maintain.References     = (*machine)(nil)
	_ maintain.Erasable       = (*machine)(nil)
	_ set.RequestCounter      = (*machine)(nil)
	_ set.ArrivalReporter     = (*machine)(nil)
)

// Apply implements set.Machine.
func (m *machine) Apply(index, term uint64, data []byte) {
	m.p.node.w.pair.stampHeldReplies(m.p)
	m.Machine.Apply(index, term, m.p.corruptEntry(data))
	m.p.node.w.pair.stampHeldReplies(m.p)
	m.p.node.w.oracle.checkApplied(m.p, index, term, data)
	m.noteFullSet()
	m.checkConservation(index)
	m.checkChangedLoads(index)
}

// Restore implements set.Machine.
func (m *machine) Restore(index uint64, snapshot []byte, files []msgindex.File) error {
	if err := m.Machine.Restore(index, snapshot, files); err != nil {
		return err
	}
	m.p.node.w.oracle.checkRestored(m.p, index)
	return nil
}

// SetPeerPressure implements set.MemoryUser. In some seeds, every second node leads as if memory were short.
func (m *machine) SetPeerPressure(pressure set.Pressure, budget int64) {
	if n := m.p.node; n.w.knobs.lowMemory && n.id%2 == 1 {
		pressure = set.MemoryLow
	}
	m.Machine.SetPeerPressure(pressure, budget)
}

// Lead implements set.Machine.
func (m *machine) Lead(term uint64) {
	m.p.node.w.oracle.checkLeader(m.p, term)
	m.leads = true
	m.Machine.Lead(term)
	m.imbalance, m.listed = make(map[api.ShardID]int64), make(map[api.ShardID]api.Load)
}

func (w *world) engineConfig(p *replica) engine.Config {
	n := p.node
	return engine.Config{
		Set: p.set, Node: n.id, Logger: slog.New(logWatcher{n.logger().Handler(), w}),
		FS: p.fs, Dir: directory(p.set), Refs: msgindex.Options{Cluster: cluster, Set: uint16(p.set), TailBytes: w.knobs.tailBytes},
		Messages: func(refs []store.Ref, got func(int, store.Message, error)) { p.st.Messages(refs, got) },
		Fetch: func(refs []store.Ref, done func([]store.Message, error)) {
			p.r.FetchMessages(refs, done)
		},
		RepairRefs: func(key msgindex.Key, lo, hi uint64, done func(error)) { p.r.FetchRefs(key, lo, hi, done) },
		Go: func(work, then func()) {
			n.after(n.diskLatency(64<<10), func() {
				if p.removed {
					return
				}
				work()
				then()
				p.drive()
			})
		},
		Link:          w.pair.linkOf(p),
		ClusterTime:   true,
		SharedLevel:   w.sharedLevel,
		Traces:        p.traces,
		ExportBytes:   w.knobs.exportBytes,
		PageRanges:    w.knobs.pageRanges,
		TurnThreshold: w.knobs.turnThreshold,
		MinFoldLanes:  w.knobs.minFoldLanes,
		Exec:          func(call func()) bool { call(); return true },
		Instant:       func() time.Time { return n.instant(w.now) },
		Read: func(done func(error)) {
			p.r.Read(func(_ set.Now, err error) { done(err) })
		},
		TransfersPending: func(shard, _ api.ShardID) {
			if !shard.Internal() { // the simulator runs no mover for internal shards
				w.movers.notify(p, shard)
			}
		},
		OnJob: func(shard api.ShardID) { w.jobRunners.notify(p, shard) },

		ReportBudget:     n.newReportBudget(),
		FewReportEntries: w.knobs.fewReportEntries(),
	}
}
