package set

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/store"
	"github.com/opencmq/cmq/internal/store/msgindex"
)

const (
	// fileCheckPause is the time between two checks that the files exist. One check reads one directory. It is also the
	// time after which a repair that has not brought a file back starts again.
	fileCheckPause = time.Minute
	// lostFilePause replaces fileCheckPause while files are lost, because only a check ends the loss.
	lostFilePause = time.Second
)

// fileChecker finds files that another program has deleted, and repairs them. The replica would not notice otherwise:
// it keeps writing to an open file, and a scrub takes hours or is turned off. See "Lost files" in DESIGN.md.
type fileChecker struct {
	next      time.Duration // when the next check is due; 0 before the first turn
	running   bool
	requested *fileCheck // for callers that wait; it starts after their call, so never while running is set

	lost    int                   // files that the latest check has missed, except those that await the operator
	known   map[string]store.Kind // the lost files that have been logged, and whose repair has been started
	retryAt time.Duration         // when the repair of the known files starts again

	// The work for the next job of startRepairJob.
	segments []uint64
	refs     bool
}

// fileCheck is one requested check. err is valid once done is closed.
type fileCheck struct {
	done chan struct{}
	err  error
}

// request returns a check that has not started yet. Concurrent callers share it.
func (c *fileChecker) request() *fileCheck {
	if c.requested == nil {
		c.requested = &fileCheck{done: make(chan struct{})}
	}
	return c.requested
}

// checkSoon makes a check start as soon as possible.
func (c *fileChecker) checkSoon() { c.request() }

// mayRepairFiles reports whether the files are at rest. A repair of the log or a download replaces files itself.
func (r *Replica) mayRepairFiles() bool {
	return r.intact() && r.pendingRepair == nil
}

// step starts the repair job or the check that is due.
func (c *fileChecker) step(r *Replica, now Now) {
	if c.next == 0 {
		c.next = now.Mono + fileCheckPause
	}
	hasWork := len(c.segments) > 0 || c.refs
	// A compaction would close a deleted segment, and with it the only way to read the segment.
	if hasWork && r.mayRepairFiles() && r.snapshotter.halt() && !r.snapshotter.encoding {
		c.startRepairJob(r)
	}
	due := now.Mono >= c.next && r.mayRepairFiles()
	if !c.running && (due || c.requested != nil) {
		c.startCheck(r)
	}
}

func (c *fileChecker) startCheck(r *Replica) {
	check, st := c.request(), r.storage.store
	c.requested = nil
	c.running = true
	var lost []store.Damage
	r.jobs = append(r.jobs, &Job{
		Class: Reader,
		run: func() (err error) {
			lost, err = st.LostFiles()
			return err
		},
		done: func(now Now, err error) {
			c.running = false
			c.next = now.Mono + fileCheckPause
			if err == nil {
				c.record(r, now, lost)
			} else {
				r.log.Warn("could not check that this replica's files exist; retrying later", "error", err)
			}
			check.err = err
			close(check.done)
		},
	})
}

// record takes the result of a check, and starts the repairs.
func (c *fileChecker) record(r *Replica, now Now, lost []store.Damage) {
	c.lost = 0
	for _, d := range lost {
		if !d.AwaitingRestore {
			c.lost++
			c.next = now.Mono + lostFilePause
		}
	}
	if !r.mayRepairFiles() {
		return
	}
	retry := now.Mono >= c.retryAt
	if retry {
		c.retryAt = now.Mono + fileCheckPause
	}
	known := make(map[string]store.Kind, len(lost))
	for _, d := range lost {
		before := c.known[d.File]
		known[d.File] = d.Kind
		if before == 0 {
			r.scrub.logDamage(r, d)
		}
		if !d.AwaitingRestore {
			c.repair(r, d, retry || before != d.Kind)
		}
	}
	c.known = known
}

// repair continues the repair of a lost file. start is false if that repair was started a short time ago.
func (c *fileChecker) repair(r *Replica, d store.Damage, start bool) {
	switch {
	case d.Kind == store.KindArchive:
		r.scrub.enqueue(d) // if the queue is full, a later check finds the file again
	case !start:
	case d.Kind == store.KindLog:
		c.segments = append(c.segments, d.Number)
	case d.Kind == store.KindRefs:
		c.refs = c.refs || r.scrub.refsFetches == 0
	default:
		r.snapshotter.request(keptSnapshots)
	}
}

// startRepairJob copies the lost log segments from their open files, and lists the references that were in lost index
// files. It runs as the snapshotter's job, so that no snapshot replaces these files meanwhile.
func (c *fileChecker) startRepairJob(r *Replica) {
	s, st, segments := &r.snapshotter, r.storage.store, c.segments
	s.running = true
	s.stop = new(atomic.Bool)
	throttle := r.throttle(r.cfg.MaintainRate, s.stop)
	refs, hasRefs := r.machine.(References)
	verifyRefs := c.refs && hasRefs
	c.segments = nil
	c.refs = false
	var unreadable []uint64
	var why, refsErr error
	var lanes []laneDamage
	r.jobs = append(r.jobs, &Job{
		Class: Maintenance,
		run: func() error {
			for _, number := range segments {
				err := st.RecreateSegment(number)
				if store.IsDamage(err) {
					unreadable = append(unreadable, number)
					why = err
				} else if err != nil {
					return err
				}
			}
			if verifyRefs {
				refsErr = refs.VerifyRefs(throttle, func(key msgindex.Key, lo, hi uint64) {
					lanes = append(lanes, laneDamage{key, lo, hi})
				})
			}
			return nil
		},
		done: func(now Now, err error) {
			s.running = false
			s.request(1) // replaces a snapshot that step has stopped
			c.checkSoon()
			r.scrub.handleDamagedRefs(r, now, lanes)
			if len(unreadable) > 0 {
				r.scheduleRepair(now, unreadable, why)
			}
			switch {
			case errors.Is(err, errStop), errors.Is(refsErr, errStop):
			case err != nil && !isResourceExhausted(err):
				r.fail(err)
			case err != nil || refsErr != nil:
				r.log.Error("a missing file could not be repaired; retrying later", "error", errors.Join(err, refsErr))
			}
		},
	})
}

// CheckFiles checks that the replica's files exist. If it returns nil, Status includes the result.
func (h *Host) CheckFiles(ctx context.Context) error {
	var check *fileCheck
	if err := h.execAndWait(ctx, func(Now) { check = h.r.files.request() }); err != nil {
		return err
	}
	if err := h.await(ctx, check.done); err != nil {
		return err
	}
	return errors.Join(check.err, h.execAndWait(ctx, func(now Now) { h.publish(now, true) }))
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
