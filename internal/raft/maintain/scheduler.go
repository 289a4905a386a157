package maintain

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/opencmq/cmq/internal/raft/disk"
	"github.com/opencmq/cmq/internal/store"
)

// task is a kind of work that changes the archive or the snapshots, or needs them to stay as they are. Tasks take
// turns, so one runs at a time, and together they use the disk at no more than MaintainRate.
type task struct {
	// due reports whether the task has work, and could do it now. A task that waits for something is not due, so it
	// holds up no other.
	due func(*Maintainer, Now) bool
	// start begins one turn, by Maintainer.runInTurn.
	start func(*Maintainer, Now)

	preempts bool // it stops the running job, and does not wait for the next round
	atTicks  bool // due costs too much for each iteration of the loop, so only ticks call it
	served   bool // it has had its turn in this round
}

// newTasks lists the tasks, the most urgent first.
func newTasks(m *Maintainer) []task {
	return []task{
		// Until a deleted segment is copied, a crash loses its entries, including the ones that it still gets.
		{due: m.files.segmentsDue, start: m.files.startRepairJob, preempts: true},
		{due: m.snapshotter.ballastDue, start: m.snapshotter.keepBallast},
		{due: m.files.refsDue, start: m.files.startRepairJob},
		{due: m.snapshotter.due, start: m.snapshotter.begin},
		{due: m.completer.scanDue, start: m.completer.scanNewestSnapshot},
		{due: m.completer.dailyScanDue, start: m.completer.continueDailyScan},
		{due: m.sorter.due, start: m.sorter.start, atTicks: true},
	}
}

// scheduler gives the turn to the most urgent task that is due and has not had one in this round. A round ends when
// there is no such task. So a task that stays due waits for at most one turn of each other task.
type scheduler struct {
	tasks []task
	turn  *turn // of the running job; nil if there is none
}

// turn has the signals from the loop to the running job. Each job obeys stop, and those of the others that it can.
type turn struct {
	stop     atomic.Bool // end at once; the job's throttle returns disk.ErrStop
	yield    atomic.Bool // a snapshot is due, so end after the current files
	overflow atomic.Bool // the machine's buffers have overflowed, and sends wait for the end of the job
}

// step signals the running job, or continues encoding a snapshot, or starts the next task.
func (s *scheduler) step(m *Maintainer, now Now) {
	switch {
	case s.turn != nil:
		s.signal(m, now)
	case m.snapshotter.encoding:
		m.snapshotter.encode(m, now)
	default:
		s.startNext(m, now, false)
	}
}

func (s *scheduler) signal(m *Maintainer, now Now) {
	if slices.ContainsFunc(s.tasks, func(t task) bool { return t.preempts && t.due(m, now) }) {
		s.turn.stop.Store(true)
	}
	if !s.turn.yield.Load() && m.snapshotter.due(m, now) {
		s.turn.yield.Store(true)
	}
	if reporter, ok := m.Machine.(BufferReporter); ok && reporter.BuffersOverflow() {
		s.turn.overflow.Store(true)
	}
}

// startNext starts the task whose turn it is, if any. The Maintainer must not be busy.
func (s *scheduler) startNext(m *Maintainer, now Now, tick bool) {
	if t := s.next(m, now, tick); t != nil {
		t.served = true
		t.start(m, now)
	}
}

func (s *scheduler) next(m *Maintainer, now Now, tick bool) *task {
	var again *task
	for i := range s.tasks {
		t := &s.tasks[i]
		switch {
		case (t.atTicks && !tick) || !t.due(m, now):
		case !t.served || t.preempts:
			return t
		case again == nil:
			again = t
		}
	}
	for i := range s.tasks {
		s.tasks[i].served = false
	}
	return again
}

// running reports whether a job has the turn.
func (s *scheduler) running() bool { return s.turn != nil }

// runInTurn starts the job of a task. The turn has ended when the job's Done is called.
func (m *Maintainer) runInTurn(t *turn, job disk.Job) {
	if m.scheduler.running() {
		panic("BUG: two maintenance jobs run at once")
	}
	m.scheduler.turn = t
	st := m.Store
	var damage []store.Damage
	m.Loop.Start(&disk.Job{
		Class: disk.Maintenance, Bytes: job.Bytes,
		Work: func() error {
			err := job.Work()
			damage = st.Damage()
			return err
		},
		Done: func(now Now, err error) {
			m.scheduler.turn = nil
			m.damage = damage
			job.Done(now, err)
		},
	})
}

// minPause is the shortest sleep of a throttled job. A timer takes a millisecond, and more on a busy machine, so a
// sleep for each block of the message index would allow only a tenth of the rate.
const minPause = 4 * time.Millisecond

// throttle returns a function that limits a background job to about rate bytes per second. The function returns
// disk.ErrStop once stop is set.
func (m *Maintainer) throttle(rate int, stop *atomic.Bool) func(int) error {
	pause := m.Pause
	owed := time.Duration(0)
	return func(bytes int) error {
		if stop != nil && stop.Load() {
			return disk.ErrStop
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
