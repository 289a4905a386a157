package set

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/base/wake"
	"github.com/opencmq/cmq/internal/observe/slow"
	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/raft/maintain"
)

// TickInterval is the interval of Raft's clock. With an election timeout of 12 ticks, a silent leader is replaced 0.65 s after its
// last message.
const TickInterval = 50 * time.Millisecond

// maxInbox is the maximum number of peer messages that wait for the loop. Further messages are dropped, and Raft resends them.
const maxInbox = 4096

// HostConfig holds the dependencies of a Host other than the Replica.
type HostConfig struct {
	Clock clock.Clock
	// Send hands messages to the connections; it must not block.
	Send func(Envelope)
	// Failed is called once when the replica had to stop: its disk failed or its data is damaged.
	Failed func(error)
	// Slow records requests that are answered late. It may be nil.
	Slow *slow.Recorder
}

// Host runs one Replica. One goroutine, the loop, drives the replica. A second appends to the store, and a third writes snapshots
// and maintains the files. Temporary goroutines scrub the files and read data for other replicas.
type Host struct {
	cfg HostConfig
	r   *Replica

	inbox         inbox
	peers         atomic.Int32 // number of peer messages in inbox
	wakeThreshold atomic.Int64 // how many more ExecForNextEntry requests may arrive without waking the loop
	wake          chan struct{}

	disk        chan *disk.Job
	maintenance chan *disk.Job
	status      atomic.Pointer[Status]
	changed     atomic.Pointer[chan struct{}] // see Changed
	stop        context.CancelFunc
	stopped     <-chan struct{}
	done        sync.WaitGroup
	dropped     atomic.Uint64
	timeline    timeline         // belongs to the loop
	arrival     atomic.Int64     // arrival time of the oldest call in inbox; 0 if unknown
	utilization utilizationMeter // belongs to the loop
	noSuccessor bool             // Resign has given up; belongs to the loop
}

// delivery is a message from another replica.
type delivery struct {
	Link
	from api.NodeID
	msg  Message
}

// Timed is a call that needs the cluster time, in milliseconds. It is an interface so that a request can itself be the call, which
// saves allocating a closure per request. An implementation embeds a Link and can be in only one inbox at a time.
type Timed interface {
	Run(now int64)
	link() *Link
}

// TimedFunc adapts a function to Timed.
func TimedFunc(f func(now int64)) Timed { return &timedFunc{f: f} }

type timedFunc struct {
	Link
	f func(now int64)
}

func (t *timedFunc) Run(now int64) { t.f(now) }

// NewHost starts the goroutines. The Replica belongs to the Host from now on.
func NewHost(r *Replica, cfg HostConfig) *Host {
	ctx, stop := context.WithCancel(context.Background())
	h := &Host{
		cfg: cfg, r: r, wake: make(chan struct{}, 1), stop: stop, stopped: ctx.Done(),
		disk: make(chan *disk.Job, 64), maintenance: make(chan *disk.Job, 16),
	}
	r.files.Pause = h.pauser(ctx)
	ch := make(chan struct{})
	h.changed.Store(&ch)
	h.publish(h.now(), true)
	h.done.Add(3)
	go h.loop(ctx)
	go h.work(ctx, h.disk)
	go h.work(ctx, h.maintenance)
	return h
}

func (h *Host) now() Now {
	return Now{Mono: h.cfg.Clock.Mono(), Wall: h.cfg.Clock.Now().UnixMilli()}
}

// Status is the newest published state of the replica.
func (h *Host) Status() Status { return *h.status.Load() }

// Leader returns the leader in the latest published status, or 0 if none was known. It is cheaper than Status.
func (h *Host) Leader() api.NodeID { return h.status.Load().Leader }

// Dropped is how many messages of peers were dropped because the loop was behind.
func (h *Host) Dropped() uint64 { return h.dropped.Load() }

// Changed returns a channel that is closed when the leader changes, when the replica has caught up, or when a membership change
// starts or ends.
func (h *Host) Changed() <-chan struct{} { return *h.changed.Load() }

// Deliver queues a message from another replica. It never blocks.
func (h *Host) Deliver(from api.NodeID, m Message) {
	d := &delivery{from: from, msg: m}
	if h.peers.Add(1) > maxInbox || !h.inbox.put(&d.Link, d) {
		h.peers.Add(-1)
		h.dropped.Add(1)
		return
	}
	h.signal()
}

// Exec runs call on the loop. It reports false, and does not run it, when the host is stopping.
func (h *Host) Exec(call func(now Now)) bool { return h.enqueue(new(Link), call, true) }

// ExecTimed is like Exec, for a Timed call.
func (h *Host) ExecTimed(call Timed) bool { return h.enqueue(call.link(), call, true) }

// ExecForNextEntry is like ExecTimed, for a call that has no effect until the next entry is proposed. It does not wake the loop
// while an entry is being replicated or the leader is lingering, so all requests of that period cost one loop iteration.
func (h *Host) ExecForNextEntry(call Timed) bool { return h.enqueue(call.link(), call, false) }

func (h *Host) enqueue(l *Link, input any, wake bool) bool {
	requests := 1 + int64(l.Joined)
	if h.arrival.Load() == 0 {
		h.arrival.CompareAndSwap(0, int64(h.cfg.Clock.Mono()))
	}
	if !h.inbox.put(l, input) {
		return false
	}
	if wake || h.wakeThreshold.Add(-requests) < 0 { // updateWakeThreshold stores and then checks the inbox, so one of the two sees the call
		h.signal()
	}
	return true
}

// PeerDown reports that another node's process is known to have died.
func (h *Host) PeerDown(id api.NodeID) {
	h.Exec(func(now Now) { h.r.PeerDown(now, id) })
}

func (h *Host) signal() {
	wake.Signal(h.wake)
}

func (h *Host) loop(ctx context.Context) {
	defer h.done.Done()
	// The runtime sees a channel's timer only while the loop waits for it, and would wake its poller after each iteration.
	timer, timerAt := h.cfg.Clock.AfterFunc(TickInterval, h.signal), time.Duration(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			h.close()
			return
		case <-h.wake:
		}
		now := h.now()
		ticked := h.r.TickTo(now, int64(now.Mono/TickInterval))
		h.drain(now)
		out := h.r.Ready(h.now())
		h.dispatch(ctx, out)
		h.publish(now, ticked)
		h.updateWakeThreshold()
		ended := h.cfg.Clock.Mono()
		h.recordTurn(now.Mono, ended)
		h.utilization.turn(now.Mono, ended, h.r.pipeline(), h.r.disk != nil)
		if out.Failed != nil {
			h.close()
			h.cfg.Failed(out.Failed)
			return
		}
		wake := time.Duration(h.r.NextTick()) * TickInterval // the same instants for all sets of the node
		if out.Wake != 0 {
			wake = min(wake, out.Wake)
		}
		if wake != timerAt || wake <= ended {
			timerAt = wake
			timer.Reset(max(wake-h.cfg.Clock.Mono(), 0))
		}
	}
}

func (h *Host) drain(now Now) {
	arrival := cmp.Or(time.Duration(h.arrival.Swap(0)), now.Mono)
	h.inbox.take(func(input any) {
		if d, ok := input.(*delivery); ok {
			h.peers.Add(-1)
			h.r.Step(now, d.from, d.msg)
			return
		}
		h.call(input, now, arrival)
	})
}

// call runs a call from the inbox.
func (h *Host) call(input any, now Now, arrival time.Duration) {
	switch call := input.(type) {
	case func(Now):
		call(now)
	case Timed:
		call.link().arrival = arrival
		call.Run(h.r.Time(now))
	}
}

// close refuses further inputs and ends the requests that the machine still holds.
func (h *Host) close() {
	now := h.now()
	h.inbox.close(func(input any) { h.call(input, now, now.Mono) }) // peer messages are dropped
	h.r.Close()
}

func (h *Host) dispatch(ctx context.Context, out Output) {
	for i := range out.Envelopes {
		h.cfg.Send(out.Envelopes[i])
	}
	for _, j := range out.Jobs {
		switch j.Class {
		case disk.Reader, disk.Scrub:
			h.done.Go(func() {
				h.finish(j)
			})
		case disk.Maintenance:
			submitJob(ctx, h.maintenance, j)
		case disk.Write:
			submitJob(ctx, h.disk, j)
		}
	}
}

func submitJob(ctx context.Context, to chan<- *disk.Job, j *disk.Job) {
	select {
	case to <- j:
	case <-ctx.Done():
	}
}

// work runs jobs, one after the other.
func (h *Host) work(ctx context.Context, jobs <-chan *disk.Job) {
	defer h.done.Done()
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-jobs:
			h.finish(j)
		}
	}
}

// pauser returns the sleep function for background jobs. That function fails when the host stops.
func (h *Host) pauser(ctx context.Context) func(time.Duration) error {
	return func(d time.Duration) error {
		if d <= 0 {
			return ctx.Err()
		}
		if clock.Sleep(ctx, h.cfg.Clock, d) != nil {
			return disk.ErrStop
		}
		return nil
	}
}

// Serial runs f on the goroutine that appends to the log, and waits for it. Background jobs use it through store.Options.Serial.
func (h *Host) Serial(f func() error) error {
	done := make(chan error, 1)
	j := &disk.Job{Class: disk.Write, Work: func() error { done <- f(); return nil }, Done: func(Now, error) {}}
	select {
	case h.disk <- j:
	case <-h.stopped:
		return disk.ErrStop
	}
	select {
	case err := <-done:
		return err
	case <-h.stopped:
		return disk.ErrStop
	}
}

func (h *Host) finish(j *disk.Job) {
	j.Run()
	h.Exec(func(now Now) { h.r.Done(now, j) })
}

// updateWakeThreshold sets how many requests may arrive without waking the loop. If no proposal is pending any more, it wakes the
// loop for calls that were queued without a wakeup.
func (h *Host) updateWakeThreshold() {
	h.wakeThreshold.Store(int64(h.r.wakeThreshold()))
	if !h.r.HasPendingProposal() && !h.inbox.empty() {
		h.signal()
	}
}

// publish updates the status that other goroutines read: at every tick, and at once when the leader or CaughtUp changes.
func (h *Host) publish(now Now, ticked bool) {
	old := h.status.Load()
	if old != nil && !ticked && old.Leader == h.r.Leader() && old.Leading == h.r.Leading() && old.CaughtUp == h.r.catchUp.done {
		return
	}
	s := h.r.Status(now)
	h.status.Store(&s)
	if old != nil && (old.Leader != s.Leader || old.Leading != s.Leading || old.CaughtUp != s.CaughtUp || old.Outside != s.Outside || old.Members.Changing != s.Members.Changing) {
		ch := make(chan struct{})
		close(*h.changed.Swap(&ch))
	}
}

// CheckFiles checks the replica for lost files. If it returns nil, Status includes the result.
func (h *Host) CheckFiles(ctx context.Context) error {
	var check *maintain.FileCheck
	if err := h.execAndWait(ctx, func(now Now) { check = h.r.files.CheckFiles(now) }); err != nil {
		return err
	}
	if err := h.await(ctx, check.Done); err != nil {
		return err
	}
	return errors.Join(check.Err, h.execAndWait(ctx, func(now Now) { h.publish(now, true) }))
}

func (h *Host) execAndWait(ctx context.Context, call func(Now)) error {
	done := make(chan struct{})
	queued := h.Exec(func(now Now) {
		defer close(done)
		call(now)
	})
	if !queued {
		return api.ErrStopping
	}
	return h.await(ctx, done)
}

func (h *Host) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-h.stopped:
		return api.ErrStopping
	case <-ctx.Done():
		return ctx.Err()
	}
}
