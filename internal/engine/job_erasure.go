package engine

import "github.com/opencmq/cmq/internal/api"

// A job's filter may quote messages, such as the card number by which they are deleted. A shard keeps its last job, so the
// command that ends a job replaces its specification. An erasure then removes the original from the log and the snapshots.

// redactionPause is the time in milliseconds before each attempt to redact a job that has ended.
const redactionPause = 1000

// redactedSpec returns the specification that a job keeps after its end, or nil if the stored one stays.
func (m *Machine) redactedSpec(shard api.ShardID, id uint64) []byte {
	job := m.jobStatus(shard)
	redacted := job.Spec.Redact()
	if job.ID != id || !redacted {
		return nil
	}
	return api.Payload(job.Spec)
}

// maybeRedactJob repeats the end of a job that still has its filter, because a Reclaim has ended it, or because it
// ended below the floor.
func (m *Machine) maybeRedactJob(s *shard) {
	job, ended := m.b.EndedJob(s.id)
	if !ended || s.checkedJobSpec == job.Spec {
		return
	}
	s.checkedJobSpec = job.Spec
	if m.redactedSpec(s.id, job.ID) == nil {
		return
	}
	m.alarms.set(m.now+redactionPause, func(now int64) {
		if !m.leading || m.views.byID[s.id] != s || !m.b.Serves(s.id) {
			s.checkedJobSpec = ""
			return
		}
		m.Submit(now, api.Request{Shard: s.id, Call: &api.Job{ID: job.ID, State: job.State}}, func(*Result, error) {
			s.checkedJobSpec = ""
			m.maybeRedactJob(s)
		})
	})
}

// jobErasureHold describes a job whose filter may quote deleted messages, or returns "". The job needs its filter to
// continue, and cancelling it would leave messages that were to be deleted, so the operator must decide.
func (m *Machine) jobErasureHold() (why string) {
	m.b.Jobs(func(id api.ShardID) bool {
		if _, ended := m.b.EndedJob(id); ended {
			return true
		}
		job := m.jobStatus(id)
		quotes, hasDeleted := job.Spec.Redact(), job.Spec.Delete && job.Processed > 0
		if quotes && (job.State == api.JobPaused || hasDeleted) {
			why = "the filter of an unfinished job may quote deleted messages; let the job finish, or cancel it (see cmq job list)"
		}
		return why == ""
	})
	return why
}
