package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/engine"
	"github.com/opencmq/cmq/internal/raft/maintain"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/store"
)

// Queue selects the queue whose messages Messages reads from a backup.
type Queue struct {
	Name  string
	Owner string // account, by name or number; may be empty if only one account has a queue of that name
	Temp  string // directory with space for one set of the backup; empty: the system's default

	Generation int // of the backup; Newest if zero
}

// pageMessages is how many messages are read at a time.
const pageMessages = 200

// Messages calls f for each message that a queue had at the time of the backup. That includes messages that were locked, delayed or
// on their way to a dead-letter queue. It excludes deleted messages and prepared messages that were not committed.
// If the backup lacks some of the messages, Messages calls f for all others and then fails.
func Messages(ctx context.Context, from Destination, q Queue, f func(*api.Message, api.State, api.IDSalt) error) error {
	m, err := Read(ctx, from, q.Generation)
	if err != nil {
		return err
	}
	if err := m.restorable(); err != nil {
		return err
	}
	return explainDamage(ctx, from, m, q.read(ctx, from, m, f))
}

func (q *Queue) read(ctx context.Context, from Destination, m *Manifest, f func(*api.Message, api.State, api.IDSalt) error) error {
	var table *meta.Table
	err := q.withSet(ctx, from, m, m.set(api.ControllerSet), func(r *setRestore) error {
		_, _, err := set.ReplayLog(r.store, r.machine)
		table = r.metadataCache.Table()
		return err
	})
	if err != nil {
		return err
	}
	queue, err := find(table, q)
	if err != nil {
		return err
	}
	lost := store.RefSet{}
	var missingSets []api.SetID
	visit := func(m *api.Message, state api.State) error { return f(m, state, table.Sites().IDSalts.Of(m.ID)) }
	err = eachShard(queue, table.Relocation(queue.ID), func(shard api.Shard, handedOver bool) error {
		s := m.set(shard.Set)
		if s == nil {
			missingSets = append(missingSets, shard.Set)
			return nil
		}
		return q.withSet(ctx, from, m, s, func(r *setRestore) error { return r.messages(ctx, shard.ID, handedOver, lost, visit) })
	})
	if err == nil && len(missingSets) > 0 {
		return fmt.Errorf("generation %d lacks the messages of the queue %s on %s; an older generation may have them: "+
			"see cmq backup list", m.Generation, q.Name, nameSets(missingSets))
	}
	if err == nil && len(lost) > 0 {
		return fmt.Errorf("generation %d lacks some messages of the queue %s, because no node could read them when the "+
			"backup was created; an older generation may have them: see cmq backup list", m.Generation, q.Name)
	}
	return err
}

// maxSetInMemory is the size of the largest set that is unpacked in memory when there is no directory for temporary files.
const maxSetInMemory = 128 << 20

// withSet unpacks a set into temporary files, which exist while f runs.
func (q *Queue) withSet(ctx context.Context, from Destination, m *Manifest, s *Set, f func(*setRestore) error) error {
	scratch := tempDir(q.Temp).scratch
	size := (&Manifest{Sets: []Set{*s}}).Size()
	if size > maxSetInMemory {
		scratch = tempDir(q.Temp).scratchOnDisk
	}
	fsys, dir, remove, err := scratch()
	if err != nil {
		return fmt.Errorf("set %d needs about %d MiB for temporary files: %w; name a writable directory with --temp-dir", s.ID, size>>20+1, err)
	}
	defer remove()
	r, err := unpack(ctx, from, Target{FS: fsys, Dir: dir, Node: 1}, m, s)
	if err != nil {
		return err
	}
	err = f(r)
	return cmp.Or(r.store.Close(), err)
}

// eachShard calls read for each shard of a queue, on the set that had the shard. The metadata may not know how far a relocation r
// had come, so eachShard tries the target set first and then the source. A set rejects reads of a shard that it does not serve,
// unless handedOver asks for the state that it has handed over.
func eachShard(q *api.Queue, r *api.Relocation, read func(shard api.Shard, handedOver bool) error) error {
	if r != nil && r.Method != api.Retiring {
		q = q.AfterRelocation(r)
	}
	for _, shard := range q.Shards {
		err := read(shard, false)
		switch missing := errors.Is(err, api.ErrMoved) || errors.Is(err, api.ErrQueueNotExist); {
		case !missing || r == nil:
		case r.Method == api.Copying && shard.ID == r.From[0].ID:
			err = read(r.From[0], true)
		case r.Creates(shard), r.Method == api.Retiring && shard.ID == r.From[0].ID:
			err = nil // the shard has no messages yet, or no messages any more
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// find looks the queue up in the backup's metadata.
func find(table *meta.Table, q *Queue) (*api.Queue, error) {
	all := slices.DeleteFunc(table.AllQueues(), func(o *api.Queue) bool { return api.FoldName(o.Name) != api.FoldName(q.Name) })
	if len(all) == 0 {
		return nil, fmt.Errorf("the backup has no queue %s", q.Name)
	}
	var owners []string
	for _, o := range all {
		name := cmp.Or(table.AccountName(o.Owner), o.Owner)
		if q.Owner == o.Owner || strings.EqualFold(q.Owner, name) || q.Owner == "" && len(all) == 1 {
			return o, nil
		}
		owners = append(owners, name)
	}
	return nil, fmt.Errorf("several accounts have a queue named %s: %s; select one with --account", q.Name, strings.Join(owners, ", "))
}

// messages reads the messages of a shard. It adds the messages that the backup lacks to lost.
func (r *setRestore) messages(
	ctx context.Context, shard api.ShardID, handedOver bool, lost store.RefSet, f func(*api.Message, api.State) error,
) error {
	s, stop, err := r.serve(map[api.ShardID]bool{shard: handedOver}, lost)
	if err != nil {
		return err
	}
	defer stop()
	return peekAll(ctx, s, shard, f)
}

// serve runs the set's state machine as a leader, without Raft and without other replicas. It serves the given shards
// even if they are mirrors, and those with the value true even if it has handed them over.
func (r *setRestore) serve(shards map[api.ShardID]bool, lost store.RefSet) (_ *engine.Service, stop func(), err error) {
	l := new(loop)
	l.mu.Lock() // calls wait until the machine leads
	defer l.mu.Unlock()
	cfg := r.cfg
	cfg.Messages = func(refs []store.Ref, got func(int, store.Message, error)) { r.store.Messages(refs, got) }
	cfg.Fetch = func(refs []store.Ref, done func([]store.Message, error)) {
		for _, ref := range refs {
			lost.Add(ref)
		}
		done(nil, maintain.ErrLost)
	}
	cfg.Read = func(done func(error)) { done(nil) }
	cfg.Go = func(work, then func()) {
		l.background.Go(func() {
			work()
			l.run(then)
		})
	}
	cfg.Exec = l.run
	cfg.TransfersPending = func(api.ShardID, api.ShardID) {}
	m := engine.New(cfg)
	_, term, err := set.ReplayLog(r.store, m)
	if err != nil {
		return nil, nil, err
	}
	for shard, handedOver := range shards {
		ownership := m.Broker().Ownership(shard)
		if (handedOver && ownership.Role == broker.HandedOver) || ownership.Role == broker.Standby || ownership.Role == broker.Demoted {
			ownership.Role = broker.Active
			m.SetOwnership(ownership)
		}
	}
	m.Lead(term + 1)
	l.machine = m
	return &engine.Service{Machine: m, Loop: l, Go: func(read func()) { go read() }}, l.stop, nil
}

// peekAll calls f for each message of a shard that is neither deleted nor uncommitted.
func peekAll(ctx context.Context, s *engine.Service, shard api.ShardID, f func(*api.Message, api.State) error) error {
	for at := (*api.Position)(nil); ; {
		req := api.Request{Shard: shard, Call: &api.Peek{Max: pageMessages, State: api.StateAll, From: at}}
		reply, err := api.Await(ctx, func(done func(*api.Reply, error)) api.Pending { return s.Start(req, done) })
		reply, err = api.RefusalToError(reply, err)
		if err != nil {
			return err
		}
		seen, err := api.ReadPayload[api.PeekResult](reply.Payload)
		if err != nil {
			return err
		}
		for i := range reply.Messages {
			if state := seen.Messages[i].State; state != api.StateDeleted && state != api.StatePrepared {
				if err := f(&reply.Messages[i], state); err != nil {
					return err
				}
			}
		}
		at = seen.Next
		if at == nil {
			return nil
		}
	}
}

// loop is the event loop for a state machine that runs without a replica. Its time does not advance.
type loop struct {
	mu      sync.Mutex      // held during each call
	machine *engine.Machine // nil if the loop has stopped

	background sync.WaitGroup // the machine's own reads, such as those of a replay
}

// run runs a call and returns true, unless the loop has stopped.
func (l *loop) run(call func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.machine == nil {
		return false
	}
	call()
	return true
}

// stop returns when the store may be closed.
func (l *loop) stop() {
	l.run(func() { l.machine = nil })
	l.background.Wait()
}

// Exec implements engine.Loop. It may be called from the loop itself, so it must not block.
func (l *loop) Exec(call set.Timed) bool {
	go l.run(func() { call.Run(l.machine.Time()) })
	return true
}

// ExecForNextEntry implements engine.Loop.
func (l *loop) ExecForNextEntry(call set.Timed) bool { return l.Exec(call) }
