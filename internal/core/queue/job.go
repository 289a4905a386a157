package queue

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/codec"
	"github.com/opencmq/cmq/internal/core/command"
	"github.com/opencmq/cmq/internal/core/event"
)

// Job is a request to move or delete messages of the shard, with its progress. The leader reads and selects messages, and proposes
// the positions that leave (Pick). The progress is replicated, so the next leader continues from there and no message is selected
// twice.
//
// A job covers the messages that are receivable when it starts: the main lane below Tail, the lanes that are due by then, and the
// messages that were sent by then to the groups below GroupsEnd.
type Job struct {
	ID      uint64 // chosen by the requester, so that the request can be retried
	State   api.JobState
	Spec    string // the job's request, which only leaders interpret
	Created int64  // cluster time at which the job started
	Tail    uint64

	GroupsEnd int64 // 0: the shard had no groups

	Next     command.LaneSeq // all earlier positions have been scanned
	Scanned  uint64          // number of messages scanned
	Taken    uint64          // number of scanned messages that were moved or deleted
	Returned uint64          // dead letters that arrived here since the job started, and that a job had moved before
}

// Job returns the shard's newest job, finished or not, and the number of messages in transit to a job's target.
func (s *Shard) Job() (j Job, leaving uint64) {
	if s.job == nil {
		return Job{}, 0
	}
	for _, r := range s.transfers.list() {
		if r.ofJob() {
			leaving += r.n
		}
	}
	return *s.job, leaving
}

// HasJob reports whether the shard has a job, finished or not.
func (s *Shard) HasJob() bool { return s.job != nil }

// JobRunning reports whether the shard has a running job.
func (s *Shard) JobRunning() bool { return s.job != nil && s.job.State == api.JobRunning }

// EndedJob returns the shard's newest job if it has ended.
func (s *Shard) EndedJob() (Job, bool) {
	if s.job == nil || !s.job.State.Over() {
		return Job{}, false
	}
	return *s.job, true
}

// StartJob begins a job. It returns ErrJobRunning while another job is unfinished or has messages in transit. A repeated request
// changes nothing.
func (s *Shard) StartJob(id uint64, order []byte) *api.Error {
	j, leaving := s.Job()
	switch {
	case j.ID == id && s.job != nil:
		return nil
	case s.job != nil && !j.State.Over() || leaving > 0:
		return api.ErrJobRunning
	}
	s.job = &Job{ID: id, State: api.JobRunning, Spec: string(order), Created: s.now, Tail: s.main.tail}
	if s.groups != nil {
		s.job.GroupsEnd = api.FirstGroupLane + int64(s.sent)
	}
	return nil
}

// SetJobState pauses, resumes or ends the job. It returns ErrNoJob if the job is not the newest or has finished.
func (s *Shard) SetJobState(c *command.SetJobState) *api.Error {
	j := s.job
	if j == nil || j.ID != c.ID || (j.State.Over() && j.State != c.State) {
		return api.ErrNoJob
	}
	j.State = c.State
	if c.Spec != "" && c.State.Over() {
		j.Spec = c.Spec
	}
	return nil
}

// Pick applies one step of the job and returns the number of messages that left. Of the selected positions, only those leave whose
// messages are receivable or delayed; a message that a consumer has locked in the meantime stays. If the job is not running or is
// not at c.From, Pick returns ErrNoJob and changes nothing.
func (s *Shard) Pick(c *command.Pick) (n int, err *api.Error) {
	j := s.job
	if j == nil || j.ID != c.ID || j.State != api.JobRunning || j.Next != c.From {
		return 0, api.ErrNoJob
	}
	taken := uint64(0)
	for _, p := range c.Picked {
		p = s.beforeLocks(p, c.Retries)
		if c.Retries {
			s.endRetryWaits(p)
		}
		taken += s.pick(p)
	}
	j.Next, j.Scanned, j.Taken = c.Next, j.Scanned+c.Scanned, j.Taken+taken
	return int(taken), nil
}

// beforeLocks shortens a selection that moves messages of a FIFO group, so that they do not overtake a locked message of the group. With
// retries, a selected message that waits for its retry does not count as locked.
func (s *Shard) beforeLocks(p command.Picked, retries bool) command.Picked {
	g := s.openedGroup(p.Lane)
	if g == nil || p.To == 0 {
		return p
	}
	for _, lock := range g.locks {
		if !retries || lock.seq < p.Seq || s.flights.get(lock.counter).isHeld(s.now) {
			p.N = min(p.N, lock.seq-min(p.Seq, lock.seq))
			break
		}
	}
	return p
}

// endRetryWaits makes the selected messages that wait for their retries receivable, so that pick takes them.
func (s *Shard) endRetryWaits(p command.Picked) {
	for _, f := range s.flightsWithin(p.LaneSeq, min(p.N, maxPosition)) {
		if !f.isHeld(s.now) {
			s.removeFlight(f.counter)
			s.returned.add(f.run())
		}
	}
}

// pick puts the receivable messages of p on the transfer list for p.To, or deletes them if p.To is 0.
func (s *Shard) pick(p command.Picked) (n uint64) {
	if p.To == 0 {
		return s.takeOut(p.LaneSeq, p.N, event.Discarded, transferRun{})
	}
	return s.takeOut(p.LaneSeq, p.N, 0, transferRun{to: p.To})
}

// takeOut takes the receivable and the delayed messages among count positions from p on, and returns their number. It deletes them with
// the event deletion or, if that is 0, puts them on the transfer list with the target and the reason of leaving.
func (s *Shard) takeOut(p command.LaneSeq, count uint64, deletion event.Kind, leaving transferRun) (n uint64) {
	hi := p.Seq + min(count, maxPosition)
	s.returned.within(p.Lane, p.Seq, hi, func(r run) {
		n += r.n
		if deletion != 0 {
			s.report(deletion, r)
			s.removeLive(r)
		} else {
			leaving.run = r
			s.addToTransferList(leaving)
		}
	})
	s.markGroup(p.Lane)
	l := s.lane(p.Lane)
	if w, ok := s.delayed.get(p.Lane); l == nil && ok && w.First < hi && p.Seq < w.First+w.N {
		l = s.openDelayedLane(p.Lane)
	}
	if l == nil {
		return n
	}
	fresh := l.skip().gaps(max(p.Seq, l.cursor), min(hi, l.tail))
	if fresh.n == 0 {
		return n
	}
	before := l.pending()
	l.setSkip(l.skip().with(fresh))
	if deletion != 0 {
		s.reportSpans(deletion, l.id, fresh)
	} else {
		for _, f := range fresh.list {
			l.addLive(f.lo, f.hi-f.lo)
			leaving.run = run{lane: l.id, seq: f.lo, n: f.hi - f.lo}
			s.addToTransferList(leaving)
		}
	}
	l.seek(l.cursor)
	s.updatePending(l, before)
	s.compactLane(l)
	return n + fresh.n
}

// Reclaim makes the messages that a job or a ChangeMessage is moving, numbered below number, receivable here again, because their target
// queue is gone. Those of the job no longer count as taken.
// The job gets the given state, unless that is 0 or the job has ended in a state other than JobDone.
func (s *Shard) Reclaim(number uint64, state api.JobState) (n int) {
	_, before := s.Job()
	s.transfers.reclaim(number, func(to api.QueueID) bool { return to != 0 }, func(r run) {
		s.returnToQueue(r)
		n += int(r.n)
	})
	_, after := s.Job()
	if j := s.job; after < before { // no newer job can start while these messages are in transit
		j.Taken -= min(j.Taken, before-after)
		if state != 0 && (!j.State.Over() || j.State == api.JobDone) {
			j.State = state
		}
	}
	return n
}

// CountReturned counts messages that became dead letters again after a job had moved them.
func (s *Shard) CountReturned(n int) {
	if s.job != nil && !s.job.State.Over() {
		s.job.Returned += uint64(n)
	}
}

// AppendJob appends the snapshot section for jobs, written from level 2 on:
//
//	n, n × (index in the transfer list, queue)   runs that a job moves
//	state; unless that is 0: id, spec, created, tail, next, scanned, taken, returned
//
// If the state has the flag jobHasGroups, the job's GroupsEnd follows it.
func (s *Shard) AppendJob(b []byte) []byte {
	moved := 0
	for _, r := range s.transfers.list() {
		if r.to != 0 {
			moved++
		}
	}
	b = appendNumbers(b, uint64(moved))
	for i, r := range s.transfers.list() {
		if r.to != 0 {
			b = appendNumbers(b, uint64(i), uint64(r.to))
		}
	}
	j := s.job
	if j == nil {
		return append(b, 0)
	}
	if j.GroupsEnd != 0 {
		b = appendNumbers(append(b, byte(j.State)|jobHasGroups), uint64(j.GroupsEnd))
	} else {
		b = append(b, byte(j.State))
	}
	b = appendNumbers(b, j.ID)
	b = codec.AppendText(b, j.Spec)
	return appendNumbers(b, uint64(j.Created), j.Tail, uint64(j.Next.Lane), j.Next.Seq, j.Scanned, j.Taken, j.Returned)
}

const jobHasGroups = 0x80

// ReadJob reads what AppendJob wrote.
func (s *Shard) ReadJob(r *codec.Reader) {
	next, runs := uint64(0), s.transfers.list()
	for n := r.Count(2); n > 0; n-- {
		i, to := r.Uvarint(), api.QueueID(r.Uvarint())
		if i < next || i >= uint64(len(runs)) || to == 0 {
			r.Fail()
			return
		}
		runs[i].to, next = to, i+1
	}
	state := api.JobState(r.Byte())
	if state == 0 {
		return
	}
	groupsEnd := int64(0)
	if state&jobHasGroups != 0 {
		state, groupsEnd = state-jobHasGroups, r.Int()
		if groupsEnd == 0 {
			r.Fail()
		}
	}
	s.job = &Job{
		GroupsEnd: groupsEnd, State: state, ID: r.Uvarint(), Spec: r.Text(), Created: r.Int(), Tail: r.Uvarint(),
		Next: command.LaneSeq{Lane: r.Int(), Seq: r.Uvarint()}, Scanned: r.Uvarint(), Taken: r.Uvarint(), Returned: r.Uvarint(),
	}
	if !state.Valid() {
		r.Fail()
	}
}
