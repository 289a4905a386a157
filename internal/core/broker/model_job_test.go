package broker

import (
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// The reference model's jobs.

func (s *modelShard) work(now int64, call api.Call) (n int, err *api.Error) {
	switch {
	case s.level < api.Level2:
		return 0, api.ErrUpgradePending
	case s.sub != nil:
		return 0, api.ErrParameters
	}
	j := &s.job
	is := func(id uint64) bool { return j.ID != 0 && j.ID == id }
	switch c := call.(type) {
	case *command.Reclaim:
		n = s.takeBack(func(m *message) bool { return m.to != 0 && m.number < c.Number })
		if n > 0 && j.ID != 0 {
			j.Taken -= min(j.Taken, uint64(n))
			if c.State != 0 && j.State <= api.JobDone {
				j.State = c.State
			}
		}
		return n, nil
	case *command.StartJob:
		leaving := s.count(func(m *message) bool { return m.state == dead && m.to != 0 })
		switch {
		case is(c.ID):
			return 0, nil
		case j.ID != 0 && j.State < api.JobDone || leaving > 0:
			return 0, api.ErrJobRunning
		}
		*j = Job{ID: c.ID, State: api.JobRunning, Spec: string(c.Spec), Created: now, Tail: s.lanes[0].tail}
	case *command.SetJobState:
		if !is(c.ID) || j.State >= api.JobDone && j.State != c.State {
			return 0, api.ErrNoJob
		}
		j.State = c.State
		if c.State >= api.JobDone && c.Spec != "" {
			j.Spec = c.Spec
		}
	case *command.Pick:
		if !is(c.ID) || j.State != api.JobRunning || j.Next != c.From {
			return 0, api.ErrNoJob
		}
		for _, p := range c.Picked {
			n += s.pick(p)
		}
		j.Next, j.Scanned, j.Taken = c.Next, j.Scanned+c.Scanned, j.Taken+uint64(n)
	}
	return n, nil
}

// pick removes the receivable messages of p, beginning with those that were received before.
func (s *modelShard) pick(p command.Picked) (n int) {
	for _, st := range []state{returned, fresh} {
		s.each(func(m *message) {
			if m.lane != p.Lane || m.seq < p.Seq || m.seq >= p.Seq+p.N || m.state != st {
				return
			}
			n++
			if st == fresh {
				m.count, m.first = 0, 0
			}
			if p.To == 0 {
				s.remove(m)
				return
			}
			s.die(m)
			m.to = p.To
		})
	}
	return n
}

func (s *modelShard) takeBack(is func(*message) bool) (n int) {
	s.each(func(m *message) {
		if m.state == dead && is(m) {
			m.state, n = returned, n+1
		}
	})
	return n
}

// job draws a job id, usually that of the shard's job if it has one.
func (h *history) job(op *command.Op) (j Job, id uint64) {
	if s := h.m.shards[op.Shard]; s != nil {
		j = s.job
	}
	if h.below("another job", 10) == 0 {
		return j, 1 + uint64(h.below("job", 3))
	}
	return j, j.ID
}

func (h *history) startJob(*command.Op) api.Call {
	return &command.StartJob{ID: 1 + uint64(h.below("job", 3)), Spec: []byte("order")[:h.below("order", 5)]}
}

func (h *history) steerJob(op *command.Op) api.Call {
	_, id := h.job(op)
	states := rapid.SampledFrom([]api.JobState{api.JobRunning, api.JobRunning, api.JobPaused, api.JobDone, api.JobCancelled})
	return &command.SetJobState{ID: id, State: states.Draw(h.T, "state"), Spec: "{}"[:h.below("redacted", 3)]}
}

func (h *history) takeBack(*command.Op) api.Call {
	return &command.Reclaim{Number: uint64(h.below("below", 25)), State: rapid.SampledFrom([]api.JobState{0, api.JobFailed}).Draw(h.T, "state")}
}

func (h *history) pick(op *command.Op) api.Call {
	position := func() command.LaneSeq {
		return command.LaneSeq{Lane: h.lane(), Seq: uint64(h.below("position", 25))}
	}
	j, id := h.job(op)
	c := &command.Pick{ID: id, From: j.Next, Next: position(), Scanned: uint64(h.below("looked", 9))}
	if h.below("elsewhere", 10) == 0 {
		c.From.Seq++
	}
	for range h.below("picked", 4) {
		p := command.Picked{To: rapid.SampledFrom([]api.QueueID{0, 8, 9}).Draw(h.T, "to"), LaneSeq: position(), N: uint64(h.below("of them", 6))}
		if p.Lane > j.Created { // a leader picks only from lanes that were due when the job began, and these get no new messages
			p.Lane = 0
		}
		c.Picked = append(c.Picked, p)
	}
	return c
}

func (h *history) compareJob(asked *Broker, id api.ShardID, s *modelShard) {
	listed := false
	asked.Jobs(func(with api.ShardID) bool {
		listed = listed || with == id
		return true
	})
	if listed != (s.job.ID != 0) || asked.JobRunning(id) != (s.job.State == api.JobRunning) {
		h.Fatalf("shard %d among those with jobs: %v, works: %v, model %+v", id, listed, asked.JobRunning(id), s.job)
	}
	got, leaving := asked.Job(id)
	if got != s.job || leaving != uint64(s.count(func(m *message) bool { return m.state == dead && m.to != 0 })) {
		h.Fatalf("job %+v, %d on their way, model %+v", got, leaving, s.job)
	}
}
