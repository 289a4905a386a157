package set

import (
	"errors"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	// sliceBytes is how much of a snapshot is encoded per loop iteration: about one millisecond of work.
	sliceBytes = 256 << 10
	// lowSpaceSnapshotInterval is the time between snapshots while the local disk is low on space, so that deleted data is freed
	// soon.
	lowSpaceSnapshotInterval = 2 * time.Second
	// A snapshot costs as much as the whole state, however little has changed. So a timed snapshot of more than cheapSnapshotBytes
	// waits up to maxStretch times as long, if the change is smaller than the state. A released message counts as releasedBytes,
	// and a costly change as costlyBytes: a restart takes about as long to apply the change again as to decode so much of a snapshot.
	cheapSnapshotBytes = 128 << 10
	maxStretch         = 20
	releasedBytes      = 1 << 10
	costlyBytes        = 4 << 10
	// minPause is the shortest sleep of a throttled job. A timer takes a millisecond, and more on a busy machine, so a sleep
	// for each block of the message index would allow only a tenth of the rate.
	minPause = 4 * time.Millisecond
)

// errStop ends a background job early: the host is stopping, the job's files are about to be replaced, or sends wait.
var errStop = errors.New("a background task of the replica was stopped, because the replica is stopping or its files are being replaced")

// snapshotter decides when to take a snapshot, which allows the start of the log to be truncated. The state is encoded in slices
// between loop iterations. The disk work is one background job.
type snapshotter struct {
	bytes     int            // log bytes applied since the newest snapshot
	since     time.Duration  // when the latest job ended
	last      uint64         // index of the newest snapshot
	size      int            // its size in bytes
	released  [2]uint64      // ReleaseCounter.Released at the two newest snapshots, the older first
	costly    uint64         // CostlyChangeCounter.CostlyChanges at the newest snapshot
	sameIndex bool           // the two newest snapshots have the same index
	requested int            // number of snapshots to take regardless of size and time
	scanned   bool           // a part of the daily scan has run since the latest snapshot began
	encoding  bool           // a snapshot is being encoded
	flushing  bool           // nobody requested the snapshot in progress, and the machine's buffers were full
	running   bool           // a job is in progress
	started   bool           // the first job, which creates the ballast, has been started
	unsaved   bool           // the latest snapshot failed
	noSpace   bool           // the latest snapshot or its compaction failed for lack of space
	snapshot  store.Snapshot // the snapshot in progress
	conf      *raftpb.ConfState
	stop      *atomic.Bool // stops the job in progress
	overflow  *atomic.Bool // the machine's buffers have overflowed during the latest job

	limits compactionLimits // of the compaction after the newest snapshot
}

// request makes sure that at least n more snapshots are taken. After two, the log before the newest snapshot can be truncated.
func (c *snapshotter) request(n int) { c.requested = max(c.requested, n) }

// due reports whether it is time for a snapshot. An idle set takes a second snapshot at the same index. Both retained snapshots are
// then current, and the log before them can be truncated. It takes another when its compactionLimits ease, or if the last
// attempt lacked space.
func (c *snapshotter) due(r *Replica, now Now) bool {
	if r.download != nil && r.download.Done || r.repair != nil || r.failed != nil || r.applied == 0 {
		return false
	}
	every := r.cfg.SnapshotEvery * time.Duration(c.stretch(r))
	if r.disks.local > SpaceOK {
		every = min(r.cfg.SnapshotEvery, lowSpaceSnapshotInterval)
	}
	waited := now.Mono-c.since >= every
	switch {
	case c.requested > 0:
		return true
	case r.applied == c.last:
		// A retry does not use the short interval of a low disk, because each snapshot there can restart a running
		// backup.
		retry := c.noSpace && now.Mono-c.since >= r.cfg.SnapshotEvery
		return retry || (waited && (!c.sameIndex || c.limits.eased(r)))
	default:
		mayBeEarly := !c.unsaved || c.bytes >= r.cfg.SnapshotBytes/16
		return waited || c.bytes >= max(r.cfg.SnapshotBytes, 2*c.size) || (mayBeEarly && buffersFull(r.machine))
	}
}

// stretch returns the factor by which the time between snapshots is extended. Only a message that is in neither of the two retained
// snapshots leaves the disk, so releases count since the older one. After a restart, sorting waits for the count that
// follows a snapshot, so that snapshot is not postponed.
func (c *snapshotter) stretch(r *Replica) int {
	if c.size <= cheapSnapshotBytes || !r.sorter.stats.Counted {
		return 1
	}
	changed := c.bytes + releasedBytes*int(released(r.machine)-c.released[0]) + costlyBytes*int(costlyChanges(r.machine)-c.costly)
	return min(max(c.size/max(changed, cheapSnapshotBytes), 1), maxStretch)
}

func released(m Machine) uint64 {
	if counter, ok := m.(ReleaseCounter); ok {
		return counter.Released()
	}
	return 0
}

func costlyChanges(m Machine) uint64 {
	if counter, ok := m.(CostlyChangeCounter); ok {
		return counter.CostlyChanges()
	}
	return 0
}

func buffersFull(m Machine) bool {
	reporter, ok := m.(BufferReporter)
	return ok && reporter.BuffersFull()
}

// step starts a snapshot or the daily scan when it is due, or continues encoding the current snapshot.
func (c *snapshotter) step(r *Replica, now Now) {
	switch {
	case c.running:
		if reporter, ok := r.machine.(BufferReporter); ok && c.overflow != nil && reporter.BuffersOverflow() {
			c.overflow.Store(true)
		}
		if yield := r.completer.daily.yield; yield != nil && c.due(r, now) {
			yield.Store(true)
		}
	case !c.started:
		c.keepBallast(r)
	case c.encoding:
		c.encode(r, now)
	case r.completer.dailyScanDue(r, now) && !(c.scanned && c.due(r, now)):
		c.scanned = true
		r.completer.continueDailyScan(r, now)
	case c.due(r, now):
		c.scanned = false
		c.snapshot = store.Snapshot{Index: r.applied, Term: r.appTerm, Time: r.machine.Time(), ConfState: mustMarshal(r.conf)}
		c.conf, c.flushing = r.conf, c.requested == 0 && buffersFull(r.machine)
		c.requested, c.encoding = max(c.requested-1, 0), true
		c.bytes, c.released = 0, [2]uint64{c.released[1], released(r.machine)}
		c.costly = costlyChanges(r.machine)
		r.machine.StartSnapshot()
		c.encode(r, now)
	}
}

// keepBallast creates the ballast, the space reserved for a full disk, before the first snapshot is taken.
func (c *snapshotter) keepBallast(r *Replica) {
	c.started = true
	keep := r.storage.store.EnsureBallast
	if r.disks.local != SpaceOK {
		keep = r.storage.store.EnsureReservedBallast
	}
	c.running, c.stop = true, new(atomic.Bool)
	r.jobs = append(r.jobs, &Job{Class: Maintenance, run: keep, done: func(_ Now, err error) {
		c.running = false
		switch {
		case err == nil:
		case isResourceExhausted(err):
			r.log.Warn("could not allocate the emergency reserve of disk space, which the replica uses when the disk is full", "error", err)
		default:
			r.fail(err)
		}
	}})
}

func (c *snapshotter) encode(r *Replica, now Now) {
	if !r.machine.StepSnapshot(sliceBytes) {
		return
	}
	c.encoding, c.running = false, true
	c.start(r, now, r.machine.TakeSnapshot())
}

// wake returns the time at which step has work even without input, or 0.
func (c *snapshotter) wake(now Now) time.Duration {
	if c.encoding {
		return now.Mono
	}
	return 0
}

// halt stops the background job, because the files or the state are about to be replaced. It returns true if no job is running.
// Otherwise the job ends soon.
func (c *snapshotter) halt() bool {
	if c.running {
		c.stop.Store(true)
	}
	return !c.running
}

// replaced records that another replica's snapshot has replaced the state.
func (c *snapshotter) replaced(now Now, index uint64, size int) {
	c.bytes, c.since, c.last, c.size, c.sameIndex, c.encoding = 0, now.Mono, index, size, false, false
}

// maintenance holds the inputs and results of the work that the background job does after saving a snapshot.
type maintenance struct {
	keepFrom    uint64
	keepDeleted bool // a backup is running, so deleted data must stay
	damaged     *damagedFile
	scan        *missingScan
	changes     *rangeScan // replaces scan, unless it is nil
	hasSpace    bool       // the disk has space for the ballast

	erasure  *store.Erasure // nil: compact only to free space
	obstacle string         // the result of Store.Erase
}

func (c *snapshotter) start(r *Replica, now Now, job SnapshotJob) {
	snapshot, conf, st := c.snapshot, c.conf, r.storage.store
	c.stop = new(atomic.Bool)
	throttle := r.throttle(r.cfg.MaintainRate, c.stop)
	if r.releaseBackups(now) {
		c.request(compactionsToFree - 1) // after this one
	}
	limits := r.compactionLimits()
	work := &maintenance{keepDeleted: r.pins.HasBackup(), keepFrom: r.keepFrom(), hasSpace: r.disks.local == SpaceOK}
	work.scan = r.completer.newScan(r)
	if f := r.scrub.first(); f != nil && !f.fetching && !work.keepDeleted {
		work.damaged = f
	}
	if work.damaged == nil && !r.completer.needsFullScan(r, c.flushing) {
		work.changes = r.completer.newRangeScan()
	}
	work.erasure = r.eraser.joinSnapshot(r, now)
	if work.erasure != nil { // a lagging follower must not keep deleted messages on this disk
		work.keepFrom = max(work.keepFrom, min(work.erasure.Index+1, r.pins.LowestIndex()))
	}
	overflow := new(atomic.Bool)
	c.overflow = overflow
	canWait := work.hasSpace && work.damaged == nil && work.erasure == nil && r.completeness().Complete()
	saved := false
	r.jobs = append(r.jobs, &Job{
		Class: Maintenance, Bytes: c.bytes,
		run: func() error {
			parts, files, live, err := job.Run(throttle)
			if err == nil {
				snapshot.Parts, snapshot.Refs = parts, files
				if err = st.Reserve(int64(sizeOf(parts))); err == nil || isResourceExhausted(err) { // try anyway: Reserve asks for a little more than most snapshots need
					err = st.SaveSnapshot(snapshot)
				}
			}
			if err == nil {
				saved = true
				if canWait && live != nil {
					live = interruptibleLive{live, overflow}
				}
				err = work.run(st, live, throttle)
			}
			if diskFull(err) {
				st.MakeRoom(!saved) // for the next attempt, which follows soon: only a snapshot frees deleted data
			}
			return err
		},
		done: func(now Now, err error) {
			size := sizeOf(snapshot.Parts)
			snapshot.Parts = nil
			c.running, c.since, c.unsaved = false, now.Mono, !saved
			if !work.keepDeleted && r.backupPause.lasts(now) {
				r.backupPause.compactions--
			}
			if work.erasure != nil {
				r.eraser.filesErased(r, now, work.obstacle, err)
			}
			if !saved {
				job.Done(err)
				c.handleError(r, err)
				return
			}
			job.Done(nil)
			c.sameIndex = snapshot.Index == c.last
			c.last, c.size, c.limits = snapshot.Index, size, limits
			if snapshot.Index >= r.storage.snapshot.Index {
				r.storage.snapshot, r.storage.conf = snapshot, conf
			}
			r.sorter.refresh(r, now)
			r.completer.record(r, work.scan)
			if work.changes != nil {
				r.completer.recordRange(work.changes)
			}
			if work.damaged != nil && !work.scan.finished { // the rewritten file may lack messages
				r.completer.reset()
			}
			c.handleError(r, err)
		},
	})
}

// interruptibleLive ends the walks over the live messages once interrupted is set. With millions of groups they take
// minutes, and only the end of the job frees the machine's buffers. Removing dead files needs no walk, so it goes on.
type interruptibleLive struct {
	store.Live
	interrupted *atomic.Bool
}

// Each implements store.Live.
func (l interruptibleLive) Each(lo, hi uint64, f func(store.Run) error) error {
	if l.interrupted.Load() {
		return errStop
	}
	return l.Live.Each(lo, hi, func(run store.Run) error {
		if l.interrupted.Load() {
			return errStop
		}
		return f(run)
	})
}

func sizeOf(parts [][]byte) (n int) {
	for _, p := range parts {
		n += len(p)
	}
	return n
}

// handleError handles the result of a job. Lack of space is temporary, and the scrubber finds and repairs damage. Other errors stop
// the replica.
func (c *snapshotter) handleError(r *Replica, err error) {
	switch {
	case err == nil:
		c.noSpace = false
	case errors.Is(err, errStop):
	case isResourceExhausted(err):
		if !c.noSpace {
			r.log.Error("no disk space left for a snapshot; retrying until space is free", "error", err)
		}
		c.noSpace = true
	case errors.As(err, new(*msgindex.PartialError)) && len(r.others()) == 0:
		r.log.Warn("the message index is damaged and there is no other replica: files that the damaged part may refer to are kept, so their disk space is not freed; run cmq doctor for advice", "error", err)
	case store.IsDamage(err):
		r.log.Warn("damaged data was found in this replica's files while a snapshot was taken; the files will be checked", "error", err)
		r.scrub.startSoon()
	default:
		r.fail(err)
	}
}

// run does the work that a new snapshot enables: it repairs a damaged file, frees deleted data, and scans for missing messages.
// Damaged references block only the files that they may point to, so their error is returned last.
func (w *maintenance) run(st *store.Store, live store.Live, throttle func(int) error) error {
	var partial *msgindex.PartialError
	if live != nil && w.damaged != nil {
		if err := w.damaged.repair(st, live, throttle); err != nil && !errors.As(err, &partial) {
			return err
		}
	}
	if err := st.EnsureReservedBallast(); err != nil && !isResourceExhausted(err) {
		return err
	}
	if err := w.compact(st, live, throttle); err != nil {
		return err
	}
	if w.hasSpace {
		if err := st.EnsureBallast(); err != nil && !isResourceExhausted(err) {
			return err
		}
	}
	if w.changes != nil && live != nil {
		return w.changes.ended(st.MissingAfterChanges(live, throttle, w.changes.add))
	}
	if err := w.scan.run(st, live, throttle); err != nil {
		return err
	}
	if live != nil && len(w.scan.missing)+len(w.scan.recheck) == 0 {
		if err := st.MarkComplete(); err != nil {
			return err
		}
	}
	if partial != nil {
		return partial
	}
	return nil
}

func (w *maintenance) compact(st *store.Store, live store.Live, throttle func(int) error) (err error) {
	switch {
	case w.keepDeleted:
	case w.erasure != nil:
		w.obstacle, err = st.Erase(*w.erasure, live, w.keepFrom, throttle)
	default:
		_, err = st.Maintain(live, w.keepFrom, throttle)
	}
	return err
}

// keepFrom returns the first index that the log must retain, for slightly lagging followers and for replicas that are being seeded.
// A lagging follower can also be seeded, so a disk that is low on space retains nothing for it.
func (r *Replica) keepFrom() uint64 {
	low := r.pins.LowestIndex()
	if r.rn == nil || r.leader != r.id || r.disks.local != SpaceOK {
		return low
	}
	for _, p := range r.rn.Status().Progress {
		if next := p.Match + 1; next < low && r.storage.bytesFrom(next) <= r.cfg.KeepLag {
			low = next
		}
	}
	return low
}

// throttle returns a function that limits a background job to about rate bytes per second. The function returns errStop once stop is
// set.
func (r *Replica) throttle(rate int, stop *atomic.Bool) func(int) error {
	pause, owed := r.pause, time.Duration(0)
	return func(bytes int) error {
		if stop != nil && stop.Load() {
			return errStop
		}
		if pause == nil || rate <= 0 {
			return nil
		}
		owed += time.Duration(bytes) * time.Second / time.Duration(rate)
		due := owed.Truncate(minPause)
		owed -= due
		return pause(due) // a pause of 0 only checks whether the host is stopping
	}
}
