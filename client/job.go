package client

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"strconv"
)

// The values of Job.Type.
const (
	JobRedrive = "redrive" // dead letters go back to their source queues
	JobMove    = "move"    // messages go to another queue
	JobDelete  = "delete"
)

// States of jobs.
const (
	JobRunning   = "running"
	JobPaused    = "paused"
	JobDone      = "done"
	JobCancelled = "cancelled"
	JobStopped   = "stopped" // stopped automatically, because moved messages came back as dead letters
	JobFailed    = "failed"  // stopped because Target was deleted; messages that had not arrived stay in Queue
)

// JobOptions selects the messages of a job and limits its rate. The zero value selects all messages that can be received now,
// without a rate limit.
type JobOptions struct {
	Which  PeekOptions // filter; GroupID, IDs and Dead also need the permission to Peek
	Source string      // only dead letters that came from this queue
	Rate   int         // maximum number of messages per second; 0: unlimited
}

// Job describes a task that moves or deletes messages of a queue. The servers run it, and it survives their failures. Each message
// leaves the queue exactly once.
type Job struct {
	ID     string
	Queue  string // the queue whose messages the job processes
	Type   string // JobRedrive, JobMove or JobDelete
	State  string // JobRunning and so on; later releases may add states
	Target string // the target queue of a JobMove
	Source string // as in JobOptions
	Rate   int    // as in JobOptions

	Searched int64 // messages examined so far
	Moved    int64 // messages that have arrived in their new queue, or were deleted
	Leaving  int64 // messages in transit
	Returned int64 // dead letters that have arrived in Queue since the job started

	// These fields count the messages that match the job's filters and were in Queue when the job started, but that it has skipped.
	// They are set when State is JobDone.
	NotDead    int64 // a redrive has no destination for them, because they are not dead letters
	SourceGone int64 // dead letters whose source was deleted, or to whose source the job's user may not send
	Locked     int64 // in flight when the job reached them, or behind such a message of their group
	Delayed    int64 // they were not due when the job started

	WaitReason string // why a running job has made no progress for 10 seconds or more; the text may change between releases
}

// Skipped returns the number of messages that a finished job has left in its queue, for any reason.
func (j *Job) Skipped() int64 { return j.NotDead + j.SourceGone + j.Locked + j.Delayed }

// Over reports whether the job has ended, in any state.
func (j *Job) Over() bool { return j.State != JobRunning && j.State != JobPaused }

// Redrive starts a job that moves dead letters from this queue back to their queues and subscriptions. The messages keep their ids and send
// times, and their receive counts and retention start over. Messages that a consumer has are skipped. If many messages come back as dead letters
// while the job runs, it stops.
//
// A queue has one job at a time. The job runs on the servers, independently of the caller: see Jobs. Jobs are an extension of cmq
// and need HTTP; other services reject them: see Unsupported.
func (q *Queue) Redrive(ctx context.Context, o JobOptions) (*Job, error) {
	return q.startJob(ctx, o, Param{"jobType", JobRedrive})
}

// MoveMessages starts a job that moves messages to another queue. See Redrive for the rules.
func (q *Queue) MoveMessages(ctx context.Context, target string, o JobOptions) (*Job, error) {
	return q.startJob(ctx, o, Param{"jobType", JobMove}, Param{"targetQueueName", target})
}

// DeleteMessages starts a job that deletes messages, except those that a consumer has. A rewind can bring them back like other deleted messages.
// Options without a filter, such as only an empty Word, are rejected; use Clear to delete all messages.
func (q *Queue) DeleteMessages(ctx context.Context, o JobOptions) (*Job, error) {
	return q.startJob(ctx, o, Param{"jobType", JobDelete})
}

func (q *Queue) startJob(ctx context.Context, o JobOptions, params ...Param) (*Job, error) {
	var random [8]byte
	rand.Read(random[:])
	// The client chooses the id, so that a retried request refers to the same job.
	params = append(params, Param{"jobId", strconv.FormatUint(binary.LittleEndian.Uint64(random[:])>>1|1, 10)})
	which := PeekOptions{Since: o.Which.Since, Until: o.Which.Until, ID: o.Which.ID, Word: o.Which.Word, JSONPath: o.Which.JSONPath, JSONValue: o.Which.JSONValue, Header: o.Which.Header, HeaderValue: o.Which.HeaderValue}
	which.IDs, which.Dead, which.GroupID, which.Unwrap = o.Which.IDs, o.Which.Dead, o.Which.GroupID, o.Which.Unwrap
	params = append(params, which.params(q.name)...)
	if o.Source != "" {
		params = append(params, Param{"sourceQueueName", o.Source})
	}
	if o.Rate != 0 {
		params = append(params, Param{"messagesPerSecond", strconv.Itoa(o.Rate)})
	}
	// A server without dry runs would ignore some filters, and move or delete all messages.
	if err := q.c.tryFirst(ctx, "StartJob", params, nil); err != nil {
		return nil, err
	}
	return q.c.onJob(ctx, "StartJob", params)
}

// PauseJob pauses a job of the queue. Messages in transit still arrive.
func (q *Queue) PauseJob(ctx context.Context, id string) (*Job, error) {
	return q.setJob(ctx, id, JobPaused)
}

// ResumeJob resumes a paused job.
func (q *Queue) ResumeJob(ctx context.Context, id string) (*Job, error) {
	return q.setJob(ctx, id, JobRunning)
}

// CancelJob ends a job. Messages that were already moved or deleted are not restored, messages in transit still arrive, and no
// further message leaves the queue.
func (q *Queue) CancelJob(ctx context.Context, id string) (*Job, error) {
	return q.setJob(ctx, id, JobCancelled)
}

func (q *Queue) setJob(ctx context.Context, id, state string) (*Job, error) {
	return q.c.onJob(ctx, "SetJobState", []Param{{"queueName", q.name}, {"jobId", id}, {"state", state}})
}

func (c *Client) onJob(ctx context.Context, action string, params []Param) (*Job, error) {
	var out struct {
		Job wireJob `json:"jobInfo"`
	}
	if err := c.call(ctx, action, params, idempotent, &out); err != nil {
		return nil, err
	}
	job := out.Job.job()
	return &job, nil
}

// Jobs lists the newest job of each queue that has had one, sorted by queue name. If a replica set has lost its
// majority, Jobs returns the jobs of the other queues together with an error that names the set.
func (c *Client) Jobs(ctx context.Context) ([]Job, error) {
	var out struct {
		List    []wireJob `json:"jobList"`
		Partial string    `json:"partialBecause"`
	}
	if err := c.call(ctx, "ListJob", []Param{{"allowPartial", "true"}}, always, &out); err != nil {
		return nil, err
	}
	jobs := make([]Job, len(out.List))
	for i := range out.List {
		jobs[i] = out.List[i].job()
	}
	if out.Partial != "" {
		return jobs, &Error{Code: 4420, Module: 10250, Reason: "set_lost", Action: "ListJob", Message: out.Partial}
	}
	return jobs, nil
}

type wireJob struct {
	ID       string `json:"jobId"`
	Queue    string `json:"queueName"`
	Type     string `json:"jobType"`
	State    string `json:"state"`
	Target   string `json:"targetQueueName"`
	Source   string `json:"sourceQueueName"`
	Rate     int    `json:"messagesPerSecond"`
	Searched int64  `json:"searchedMsgNum"`
	Moved    int64  `json:"doneMsgNum"`
	Leaving  int64  `json:"leavingMsgNum"`
	Returned int64  `json:"returnedMsgNum"`

	NotDead    int64 `json:"notDeadMsgNum"`
	SourceGone int64 `json:"sourceGoneMsgNum"`
	Locked     int64 `json:"lockedMsgNum"`
	Delayed    int64 `json:"delayedMsgNum"`

	WaitReason string `json:"waitReason"`
}

func (w *wireJob) job() Job {
	return Job{
		ID: w.ID, Queue: w.Queue, Type: w.Type, State: w.State, Target: w.Target, Source: w.Source, Rate: w.Rate,
		Searched: w.Searched, Moved: w.Moved, Leaving: w.Leaving, Returned: w.Returned, WaitReason: w.WaitReason,
		NotDead: w.NotDead, SourceGone: w.SourceGone, Locked: w.Locked, Delayed: w.Delayed,
	}
}
