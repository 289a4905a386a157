package sim

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/internal/sim/check"
)

// In some seeds the cluster is backed up under load and faults. Package backup runs unchanged, as a coroutine that resumes when the
// network delivers a response. At the end of the run the backup is restored into a one-node cluster, which is simulated without
// faults until its queues are empty. The messages that it delivers must agree with what the clients of the first cluster were told.

// backupRun is the state of one backup.
type backupRun struct {
	w        *world
	rng      stream
	client   *client
	storage  memoryStorage
	resume   func() (backupWait, bool) // runs the backup until it waits again
	stop     func()
	response []byte // to the request for which the backup waited
	failed   error
	table    *meta.Table // the metadata at the moment when the backup read the end of set 0's log

	began, ended time.Duration // ended is 0 until the backup has completed successfully
	time         int64         // cluster time at the end of the backup
	done         bool          // the backup has succeeded or failed, and sends no more requests
}

// backupWait says what a suspended backup waits for: the response of a set, or the end of a pause.
type backupWait struct {
	set     api.SetID
	request *api.AskReplica
	pause   time.Duration
}

// planBackup schedules a backup, in some seeds.
func (w *world) planBackup() {
	s := newStream(w.cfg.Seed, "backup")
	if at := s.between(300*time.Millisecond, 4*time.Second); s.chance(w.knobs.backupPercent) && w.cfg.Mode == Safety && w.placement == nil {
		w.after(at, func() {
			if w.phase == loading {
				w.startBackup(s)
			}
		})
	}
}

// backupClientID is the network address of the client that makes the backup.
const backupClientID = 98

func (w *world) startBackup(s stream) {
	c := &backupRun{w: w, rng: s, client: &client{w: w, id: backupClientID, rng: s, leaders: map[api.SetID]api.NodeID{}}, storage: memoryStorage{}, began: w.now}
	w.backup = c
	c.resume, c.stop = iter.Pull(func(yield func(backupWait) bool) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		work := &backupWorker{backupRun: c, wait: func(next backupWait) {
			if !yield(next) { // the run has ended and time stands still, so no retry would ever time out
				cancel()
			}
		}}
		_, err := backup.Create(ctx, work, c.storage, backup.Options{Runtime: work})
		c.failed = err
	})
	w.trace.logf(w.now, "a backup begins")
	c.advance()
}

// advance runs the backup until it waits again, and arranges for it to be resumed.
func (c *backupRun) advance() {
	next, more := c.resume()
	switch {
	case !more:
		c.end()
	case next.request == nil:
		c.w.after(next.pause, c.advance)
	default:
		c.client.call(next.set, api.Request{Call: next.request}, 2*time.Second, func(a answer) {
			c.response, c.failed = nil, backup.ErrBusy
			if a.outcome == check.OK {
				c.response, c.failed = a.reply.Payload, nil
				if len(c.response) == 0 {
					c.failed = backup.ErrNotKept
				}
			}
			c.advance()
		})
	}
}

func (c *backupRun) end() {
	w := c.w
	c.done = true
	w.trace.logf(w.now, "the backup has ended: %v", c.failed)
	switch {
	case c.failed != nil && strings.Contains(c.failed.Error(), "did not all keep a leader"), errors.Is(c.failed, backup.ErrNotKept):
		w.stats.hit("backups given up")
	case c.failed != nil:
		w.violation("backup", "%v", c.failed)
	default:
		w.stats.hit("backups")
		w.nodes[0].hitIfCrowded("backups")
		c.ended = w.now
		w.metadata.do(&meta.RecordBackup{Run: 1, Elapsed: (w.now - c.began).Milliseconds(), Scheduled: true})
		for _, n := range w.nodes {
			for _, p := range n.replicas {
				c.time = max(c.time, p.r.Time(n.now()))
			}
		}
	}
}

// askReplica answers a request of a backup, as package hosting does.
func (p *replica) askReplica(ask *api.AskReplica, done func(*api.Reply, error)) {
	n := p.node
	m, err := transport.Decode(ask.Message)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	reply := func(a *fetch.Response) { done(&api.Reply{Payload: transport.Encode(&set.Message{Response: a})}, nil) }
	if !p.m.HoldTransfers(ask.RequesterID, ask.HoldTransfers, n.after) {
		reply(&fetch.Response{ID: m.Request.ID, Kind: m.Request.Kind, Verdict: fetch.Retry})
		return
	}
	p.r.Ask(n.now(), serve.RequesterID(ask.RequesterID), m.Request, func(a *fetch.Response, err error) {
		switch {
		case errors.Is(err, set.ErrNotPinned):
			done(&api.Reply{}, nil)
		case err != nil:
			done(nil, err)
		default:
			reply(a)
		}
	})
}

// backupWorker is the environment of package backup: the simulated cluster and simulated time. It runs
// parallel work sequentially, with random pauses.
type backupWorker struct {
	*backupRun
	wait func(backupWait)
}

// Cluster implements backup.Source.
func (c *backupWorker) Cluster(context.Context) (*backup.Cluster, error) {
	out := &backup.Cluster{Name: clusterName, ID: 1, Stamp: cluster, Level: c.w.home().level(), Sets: []api.SetID{api.ControllerSet}}
	out.Sets = append(out.Sets, c.w.setIDs()...)
	return out, nil
}

// Ask implements backup.Source. For set 0 it returns a stub state. The real metadata is saved separately, in backupRun.table.
func (c *backupWorker) Ask(_ context.Context, id api.SetID, question *api.AskReplica) ([]byte, error) {
	if id == api.ControllerSet {
		return c.answerAsController(question)
	}
	c.wait(backupWait{set: id, request: question})
	return c.response, c.failed
}

func (c *backupWorker) answerAsController(question *api.AskReplica) ([]byte, error) {
	m, err := transport.Decode(question.Message)
	if err != nil {
		return nil, err
	}
	if m.Request.Kind == fetch.LogEnd {
		c.table = c.w.metadata.table()
	}
	state, nodes := meta.New(), []api.Node{{ID: 1}}
	plan := controller.Plan(cluster, nodes, api.AccessKey{}, &api.Limits{})
	state.ApplyBatch(&meta.Batch{Level: api.FirstLevel, Commands: []meta.Command{plan}})
	snapshot := state.Table().Encode()
	a := &fetch.Response{ID: m.Request.ID, Kind: m.Request.Kind, Verdict: fetch.Found, Index: 2, Term: 1, Commit: 2, Size: uint64(len(snapshot)), Sum: codec.Checksum(snapshot)}
	if m.Request.Kind == fetch.File { // the list of messages, which is empty
		a.Size = 0
	}
	if m.Request.Kind == fetch.Snapshot {
		a.Data = snapshot[m.Request.Offset:]
	}
	return transport.Encode(&set.Message{Response: a}), nil
}

// Now implements backup.Worker.
func (c *backupWorker) Now() time.Time { return time.UnixMilli(epoch).Add(c.w.now) }

// Sleep implements backup.Worker.
func (c *backupWorker) Sleep(_ context.Context, d time.Duration) error {
	c.wait(backupWait{pause: d})
	return nil
}

// Parallel implements backup.Worker.
func (c *backupWorker) Parallel(n int, f func(i int) error) error {
	var errs []error
	for i := range n {
		c.wait(backupWait{pause: c.rng.skewedLow(0, 500*time.Millisecond)})
		errs = append(errs, f(i))
	}
	return errors.Join(errs...)
}

// Background implements backup.Worker. The background work only renews the replicas' holds on their files. It is not run, because a run
// is shorter than such a hold.
func (c *backupWorker) Background(context.Context, func(context.Context)) (end func()) {
	return func() {}
}

// memoryStorage is an in-memory destination for a backup.
type memoryStorage map[string][]byte

func (s memoryStorage) String() string { return "the shelf" }

// Put implements backup.Place.
func (s memoryStorage) Put(_ context.Context, name string, data []byte) error {
	s[name] = slices.Clone(data)
	return nil
}

// Get implements backup.Place.
func (s memoryStorage) Get(_ context.Context, name string) ([]byte, error) {
	if data, ok := s[name]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

// List implements backup.Place.
func (s memoryStorage) List(_ context.Context, prefix string) (names []string, err error) {
	for name := range s {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Remove implements backup.Place.
func (s memoryStorage) Remove(_ context.Context, name string) error {
	delete(s, name)
	return nil
}

// restore returns a new world with a one-node cluster whose disk is restored from the backup.
func (c *backupRun) restore() (*world, error) {
	w := c.w
	r := newWorld(Config{Seed: w.cfg.Seed, Nodes: 1, Faults: []string{}, Trace: w.cfg.Trace, Verbose: w.cfg.Verbose})
	r.knobs = w.knobs
	r.knobs.firstVoter, r.knobs.lateNode, r.knobs.backupPercent = 0, 0, 0
	r.oracle = newOracle(r)
	for id, t := range r.oracle.sets {
		r.memberships[id], t.level = &membership{}, api.NewestLevel
	}
	r.offTime = time.Duration(c.time-epoch) * time.Millisecond
	r.headers, r.imported, r.topics, r.restored = w.headers, w.imported, w.topics, true
	var err error
	r.metadata.state, err = meta.DecodeState(c.table.Encode())
	if err != nil {
		return nil, err
	}
	r.metadata.state.ResetToSingleNode(r.nodes[0].id)
	for _, q := range w.queues {
		again := *q
		again.w, again.push, again.handles, again.sendTimes, again.drained, again.decided = r, nil, nil, nil, false, true
		// A queue that was paused at the backup is restored as paused, so endOfFaults must resume it. The metadata decides, as it does
		// for an operator: a shard that is paused without its record is still reported.
		if record := c.table.QueueByID(q.id); record != nil && record.Attributes.Paused {
			again.attrs = record.Attributes.ShardAttributes
		}
		r.queues = append(r.queues, &again)
	}
	for _, q := range r.queues {
		if q.deadLetterQueue != nil {
			q.deadLetterQueue = r.queueByID(q.deadLetterQueue.id)
		}
	}
	if w.home().relocator != nil {
		r.home().newRelocator()
	}
	// The numbers of the restored sets depend on the cluster's id, so a random id would prevent a replay.
	target := backup.Target{FS: r.nodes[0].disk.Mount(), Dir: dataDir, Node: 1, Cluster: clusterName, ID: 1}
	_, err = backup.Restore(context.Background(), c.storage, target)
	return r, err
}

// checkBackup restores the backup, drains the restored cluster and compares its messages with the clients' history.
func (w *world) checkBackup() {
	c := w.backup
	if c == nil || c.ended == 0 {
		return
	}
	r, err := c.restore()
	if err != nil {
		w.violation("restore", "%v", err)
		return
	}
	r.nodes[0].start()
	r.metadata.runTasks()
	r.keepComparing()
	r.endOfFaults()
	r.loop()
	r.nodes[0].endCoroutines()
	sum(w.stats.exemptions, r.stats.exemptions)
	w.stats.hits["relocations restored"] += len(c.table.Relocations())
	for _, v := range r.violations {
		w.violation("restored cluster", "%s", v)
	}
	for _, v := range check.RestoredGroups(&w.history, &r.history) {
		w.violation("restored cluster", "%s", v)
	}
	restored := map[string]int{}
	for _, op := range r.history.Ops {
		for _, m := range op.Messages {
			if op.Kind == check.Receive {
				restored[m.Body]++
			}
		}
	}
	w.stats.hits["messages restored"] += len(restored)
	for body, must := range c.expectedBodies() {
		if n := restored[body]; n > 1 {
			w.violation("backup", "message %.12q is there %d times after a restore", body, n)
		} else if must && n == 0 {
			w.violation("backup", "message %.12q, confirmed before the backup began at %v, is not there after a restore", body, c.began)
		}
	}
}

// expectedBodies maps the bodies that clients sent to queues to whether the backup must contain them. It must if the send was
// acknowledged before the backup began, and no client tried to delete or cancel it before the backup ended. No message is required if
// it may have been cleared or may have expired. Transactional queues and messages with a deduplication id are left out.
func (c *backupRun) expectedBodies() map[string]bool {
	w, known, body, sent := c.w, map[string]bool{}, map[string]string{}, map[api.MsgID]string{}
	unsure := w.offTime > 0 || slices.ContainsFunc(w.history.Jumps, func(j check.Jump) bool { return j.Ahead.Abs() > time.Minute })
	key := func(op *check.Op, h api.Handle) string { return sprint(op.Queue, " ", h) }
	for _, op := range w.history.Ops {
		for _, m := range op.Messages {
			body[key(op, m.Handle)] = m.Body
		}
		q := w.queueNamed(op.Queue)
		if q == nil || !q.hasProducers || q.attrs.Transaction.On || op.Kind != check.Send && op.Kind != check.Resend {
			continue
		}
		must := op.Outcome == check.OK && op.Return < c.began &&
			!w.exempt(unsure || q.attrs.MsgRetention != time.Hour, "a send may have expired before the backup") &&
			!w.exempt(w.knobs.clears, "a send may have been purged before the backup")
		for i, b := range op.Bodies {
			if !mayBeDuplicate(op, i) {
				known[b] = known[b] || must
			}
			if i < len(op.IDs) && !mayBeDuplicate(op, i) {
				sent[op.IDs[i]] = b
			}
		}
	}
	for _, op := range w.history.Ops {
		removes := op.Cancel || op.Change == api.ChangeDelete
		if b := sent[op.Target]; removes && op.Outcome != check.Fail && op.Call < c.ended && known[b] {
			known[b] = false
		}
		for _, h := range op.Handles {
			if b := body[key(op, h)]; op.Kind == check.Delete && op.Call < c.ended && known[b] {
				known[b] = false
			}
		}
	}
	return known
}

func (w *world) queueNamed(name string) *queue {
	for _, q := range w.queues {
		if q.name == name {
			return q
		}
	}
	return nil
}
