package dispatch

import (
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/jobplan"
)

const (
	// stallAfter is how long a job fails or waits without progress before it says why. An election takes less.
	stallAfter = 10 * time.Second
	// stallLogPeriod is how often the log repeats the reason.
	stallLogPeriod = time.Minute
)

// stall is a period in which a job has had to wait, and has made no progress. Only the job's goroutine uses it.
type stall struct {
	progress jobplan.Progress
	since    time.Time // zero: the job has not had to wait since it made this progress
	logged   time.Time // zero: the stall is not reported
}

// watch updates the job's stall and its WaitReason before a step.
func (j *Jobs) watch(s *stall, r *jobplan.Run, step jobplan.Step) {
	if progress := r.Progress(); progress != s.progress {
		if !s.logged.IsZero() {
			j.setWaitReason(r, "")
			j.log.Info("a job continues", "set", r.Set, "shard", r.Shard)
		}
		*s = stall{progress: progress}
	}
	if step.Err == nil {
		return
	}
	now := j.clock.Now()
	if s.since.IsZero() {
		s.since = now
	}
	if now.Sub(s.since) < stallAfter {
		return
	}
	j.setWaitReason(r, api.ErrorText(step.Err))
	if s.logged.IsZero() || now.Sub(s.logged) >= stallLogPeriod {
		s.logged = now
		j.log.Warn("a job makes no progress, and keeps trying", "set", r.Set, "shard", r.Shard,
			"for", now.Sub(s.since).Round(time.Second), "error", step.Err)
	}
}

func (j *Jobs) setWaitReason(r *jobplan.Run, reason string) {
	if reason == "" {
		j.waitReasons.Delete(shardOnSet{r.Set, r.Shard})
	} else {
		j.waitReasons.Store(shardOnSet{r.Set, r.Shard}, reason)
	}
}

// WaitReason returns api.JobStatus.WaitReason for the job of a shard. It never blocks.
func (j *Jobs) WaitReason(set api.SetID, shard api.ShardID) string {
	stored, _ := j.waitReasons.Load(shardOnSet{set, shard})
	reason, _ := stored.(string)
	return reason
}
