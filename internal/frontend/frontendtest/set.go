package frontendtest

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/delivery/dispatch"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

// Sets holds the replica sets of a cluster. Each set has one replica, which is the leader until Lead changes that.
type Sets struct {
	attendance *dispatch.Presence
	control    *replica
	controller *controller.Machine
	data       map[api.SetID]*engine.Service
}

// NewSets creates the replica sets of the plan. The controller publishes its metadata to metadataCache. onMove is called when a
// shard has messages for other queues, and onJob when a shard has a running job. Both may be nil.
func NewSets(c clock.Clock, plan *meta.Bootstrap, metadataCache *controller.MetadataCache, onMove func(set api.SetID, shard, topic api.ShardID), onJob func(api.SetID, api.ShardID)) *Sets {
	s := &Sets{attendance: dispatch.NewPresence(c), data: make(map[api.SetID]*engine.Service)}
	instant := func() time.Time { return clock.Instant(c) }
	s.controller = controller.NewMachine(controller.MachineConfig{Node: Node, MetadataCache: metadataCache, Bootstrap: plan, Instant: instant})
	s.control = newReplica(c)
	s.control.begin(s.controller)
	for _, known := range plan.Sets[1:] {
		r := newReplica(c)
		s.data[known.ID] = &engine.Service{Loop: r, Go: func(f func()) { f() }, Machine: engine.New(engine.Config{
			Set: known.ID, Node: Node, Logger: slog.New(slog.DiscardHandler), Messages: r.messages, Instant: instant,
			Go:      func(work, then func()) { work(); r.Exec(set.TimedFunc(func(int64) { then() })) },
			Exec:    func(call func()) bool { call(); return true },                                                // bodies are read on the loop, too
			Traces:  trace.Open(trace.Config{FS: vfs.NewDisk(rand.New(rand.NewPCG(1, 1))).Mount(), Dir: "traces"}), // nothing is saved, because there are no snapshots
			Holders: func() func(uint64) []api.NodeID { return func(uint64) []api.NodeID { return []api.NodeID{Node} } },
			Read:    func(done func(error)) { done(nil) },
			TransfersPending: func(shard, topic api.ShardID) {
				if onMove != nil {
					onMove(known.ID, shard, topic)
				}
			},
			OnJob: func(shard api.ShardID) {
				if onJob != nil {
					onJob(known.ID, shard)
				}
			},
		})}
		r.begin(s.data[known.ID].Machine)
		s.data[known.ID].Start(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}}, func(*api.Reply, error) {})
	}
	return s
}

// Start implements route.Local.
func (s *Sets) Start(id api.SetID, req api.Request, done func(*api.Reply, error)) api.Pending {
	if data := s.data[id]; data != nil {
		return data.Start(req, done)
	}
	if attend, ok := req.Call.(*api.AgentHeartbeat); ok {
		reply := s.attendance.Heartbeat(attend)
		reply.MembersComplete = true // the list of present agents is complete, as if the replica had been leader for a while
		done(reply, nil)
	} else {
		s.control.Exec(set.TimedFunc(func(int64) { s.controller.Submit(req, done) }))
	}
	return api.Answered{}
}

// Lead starts a new term as leader for the replica of a data set, or makes the replica step down.
func (s *Sets) Lead(id api.SetID, leads bool) { s.data[id].Loop.(*replica).lead(leads) }

// replica is the only replica of its set, so every entry is committed at once. It has no goroutine. The goroutine that calls Exec
// runs its own call and all calls that arrive meanwhile. So a request that need not wait has its reply when Exec returns.
type replica struct {
	machine set.Machine
	clock   clock.Clock
	log     [][]byte // entries from index 1 on
	term    uint64
	timer   clock.Timer

	mu    sync.Mutex
	calls []set.Timed
	busy  bool
}

func newReplica(c clock.Clock) *replica {
	r := &replica{clock: c}
	r.timer = c.AfterFunc(time.Hour, func() { r.Exec(set.TimedFunc(func(int64) {})) })
	return r
}

func (r *replica) begin(m set.Machine) {
	r.machine = m
	r.lead(true)
}

// lead begins a term, or ends one.
func (r *replica) lead(leads bool) {
	r.Exec(set.TimedFunc(func(int64) {
		r.machine.Follow()
		if leads {
			r.term++
			r.commit(nil)
			r.machine.Lead(r.term)
		}
	}))
}

// Exec implements engine.Loop.
func (r *replica) Exec(call set.Timed) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, call)
	if r.busy {
		return true
	}
	r.busy = true
	for len(r.calls) > 0 {
		calls := r.calls
		r.calls = nil
		r.mu.Unlock()
		r.runCalls(calls)
		r.mu.Lock()
	}
	r.busy = false
	return true
}

// ExecForNextEntry implements engine.Loop.
func (r *replica) ExecForNextEntry(call set.Timed) bool { return r.Exec(call) }

// runCalls runs the calls and commits the entries that they produce.
func (r *replica) runCalls(calls []set.Timed) {
	now := r.clock.Now()
	ms := now.UnixMilli()
	for _, call := range calls {
		call.Run(ms)
	}
	for r.machine.Due(ms); r.machine.Waiting() > 0; r.machine.Due(ms) {
		if entry := r.machine.NextEntry(ms, maxEntry); entry != nil {
			r.commit(bytes.Clone(entry))
		}
	}
	r.timer.Stop()
	if wake := r.machine.Wake(); wake != 0 {
		r.timer.Reset(time.UnixMilli(wake).Sub(now))
	}
}

// maxEntry is enough for a batch of the longest messages.
const maxEntry = 2 << 20

func (r *replica) commit(entry []byte) {
	r.log = append(r.log, entry)
	r.machine.Apply(uint64(len(r.log)), r.term, entry)
}

// messages implements engine.Config.Messages.
func (r *replica) messages(refs []store.Ref, got func(int, store.Message, error)) {
	for i, ref := range refs {
		m, err := command.ReadMessage(r.log[ref.Index-1], ref.Slot)
		got(i, store.Message{Ref: ref, Origin: m.Origin, Time: m.Time, Body: m.Body}, err)
	}
}
