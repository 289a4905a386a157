package engine

import (
	"encoding/json"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// job handles a call about the job of a shard. A call that only asks for the progress needs no log entry.
func (m *Machine) job(c *Call, call *api.Job) {
	if call.Spec != nil || call.State != 0 || call.Batch != nil || call.TakeBack != 0 {
		m.enqueue(c)
		return
	}
	m.cfg.Read(c.unlessFailed(func() { m.answerJob(c, nil) }))
}

// jobCall converts a call about a job into the command for the log.
func (m *Machine) jobCall(shard api.ShardID, call *api.Job) (api.Call, *api.Error) {
	switch {
	case call.TakeBack != 0:
		back := &command.Reclaim{Number: call.TakeBack}
		if m.jobStatus(shard).Spec.To != 0 { // only a job with a single target fails; other messages of a redrive may return to queues that still exist
			back.State = api.JobFailed
		}
		return back, nil
	case call.ID == 0:
	case call.Spec != nil:
		return &command.StartJob{ID: call.ID, Spec: api.Payload(call.Spec)}, nil
	case call.Batch != nil:
		p := &command.Pick{ID: call.ID, From: toLaneSeq(call.Batch.From), Next: toLaneSeq(call.Batch.Next), Scanned: uint64(max(call.Batch.Examined, 0))}
		p.Retries = call.Batch.Retries
		for _, picked := range call.Batch.Ranges {
			p.Picked = append(p.Picked, command.Picked{To: picked.To, LaneSeq: toLaneSeq(picked.At), N: picked.N})
		}
		if m.waitsForHoles(shard, p) {
			return nil, api.ErrMemoryFullOfHoles()
		}
		return p, nil
	case call.State.Valid():
		c := &command.SetJobState{ID: call.ID, State: call.State}
		if call.State.Over() {
			c.Spec = string(m.redactedSpec(shard, call.ID))
		}
		return c, nil
	}
	return nil, api.ErrParameters
}

// toLaneSeq converts an API position to a position within its shard.
func toLaneSeq(p api.Position) command.LaneSeq { return command.LaneSeq{Lane: p.Lane, Seq: p.Seq} }

// answerJob answers with the status of the shard's job, or of all jobs if the request names no shard.
func (m *Machine) answerJob(c *Call, refusal *api.Error) {
	if c.req.Shard == 0 && refusal == nil {
		r := &Result{jobs: m.jobs(c.req.Call.(*api.Job).WithStandby)}
		if len(r.jobs) == 0 {
			r.encodeJobs()
		}
		c.finish(r, nil)
		return
	}
	if refusal == nil {
		refusal = m.b.WhyNotServed(c.req.Shard)
	}
	if refusal != nil {
		c.refuse(refusal)
		return
	}
	c.finish(&Result{Reply: api.Reply{Payload: api.Payload(m.jobStatus(c.req.Shard))}}, nil)
}

// jobs lists the jobs of the shards that are served here and, if asked, of mirrors and of shards that are being relocated.
func (m *Machine) jobs(withStandby bool) (list []storedJob) {
	m.b.Jobs(func(id api.ShardID) bool {
		if withStandby || m.b.Serves(id) {
			job := m.storedJob(id)
			mirror, mirrored := m.b.Mirror(id)
			job.status.Standby = !m.b.Serves(id) || mirrored && m.mirrors.Fenced(&mirror)
			list = append(list, job)
		}
		return true
	})
	return list
}

// maxQuickJobs is the length up to which a list of jobs is encoded by the readers of messages. A longer list counts as a search.
const maxQuickJobs = 16

// storedJob is the status of a job with its specification still as JSON, which may have many kilobytes.
type storedJob struct {
	status api.JobStatus
	spec   string
}

func (j storedJob) decode() api.JobStatus {
	if json.Unmarshal([]byte(j.spec), &j.status.Spec) != nil {
		j.status.Spec = api.JobSpec{} // cannot happen with an order that jobCall wrote
	}
	return j.status
}

// encodeJobs completes the reply that lists all jobs. Unless the list is empty, it must be called off the loop.
func (r *Result) encodeJobs() {
	var list []api.JobStatus
	for _, j := range r.jobs {
		list = append(list, j.decode())
	}
	r.Reply.Payload, r.jobs = api.Payload(list), nil
}

func (m *Machine) jobStatus(id api.ShardID) api.JobStatus { return m.storedJob(id).decode() }

func (m *Machine) storedJob(id api.ShardID) storedJob {
	j, leaving := m.b.Job(id)
	s := api.JobStatus{
		Shard: id,
		ID:    j.ID, State: j.State, Created: j.Created, Tail: j.Tail, Examined: j.Scanned, Processed: j.Taken, Returned: j.Returned, Leaving: leaving,
		Next: api.Position{Ordinal: id.Ordinal(), Lane: j.Next.Lane, Seq: j.Next.Seq}, GroupsEnd: j.GroupsEnd,
	}
	if j.ID != 0 {
		s.Began = m.displayClockOf(id).At(j.Created)
		s.FIFO = m.b.GroupPolicy(id).FIFO
	}
	if j.State == api.JobRunning && m.cfg.JobWaitReason != nil {
		s.WaitReason = m.cfg.JobWaitReason(id)
	}
	return storedJob{s, j.Spec}
}

// announceJob calls Config.OnJob if the shard has a running job.
func (m *Machine) announceJob(id api.ShardID) {
	if m.cfg.OnJob == nil {
		return
	}
	if m.b.JobRunning(id) {
		m.cfg.OnJob(id)
	}
}
