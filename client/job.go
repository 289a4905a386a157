package client

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"strconv"
)

// What jobs do: Job.Type.
const (
	JobRedrive = "redrive" // dead letters go back to the queues in which they died
	JobMove    = "move"    // messages go to another queue
	JobDelete  = "delete"
)

// States of jobs.
const (
	JobRunning   = "running"
	JobPaused    = "paused"
	JobDone      = "done"
	JobCancelled = "cancelled"
	JobStopped   = "stopped" // it ended itself, because what it moved came back dead
	JobFailed    = "failed"  // it ended itself, because Target was deleted; what had not arrived there stays in Queue
)

// JobOptions choose which messages a job is about, and how fast it is. The zero value is all that can be received now, as fast as it goes.
type JobOptions struct {
	Which  PeekOptions // messages that this would show: Since, Until, ID, Word, JSONPath, JSONValue, Header and HeaderValue count
	Source string      // only dead letters that died in this queue
	Rate   int         // messages a second at most; 0: as fast as it goes
}

// Job moves or deletes messages of a queue. The servers carry it out, whoever of them fails, and each message leaves once.
type Job struct {
	ID     string
	Queue  string // whose messages it is about
	Type   string // JobRedrive and so on
	State  string // JobRunning and so on. There may be others one day
	Target string // of JobMove
	Source string // as in JobOptions
	Rate   int    // as in JobOptions

	Searched int64 // messages that were looked at
	Moved    int64 // messages that are in their new queue, or deleted
	Leaving  int64 // messages that are on their way
	Returned int64 // dead letters that came to Queue since the job was begun

	// Messages that match the job's filters and were in Queue when it started, but that it has left there. They are counted when State is JobDone.
	NotDead    int64 // a redrive has no destination for them, because they are not dead letters
	SourceGone int64 // dead letters of a deleted queue, of a subscription, or of a queue to which the job's user may not send
	Locked     int64 // a consumer had received them when the job reached them
	Delayed    int64 // they were not due when the job started

	SkippedUnknown bool // the job is done, but the four counts are missing: a node of release 0.2.0 ran the job or answered the request
}

// Skipped is the number of messages that a job which is done has left in its queue, for any reason. It is 0 if SkippedUnknown is set.
func (j *Job) Skipped() int64 { return j.NotDead + j.SourceGone + j.Locked + j.Delayed }

// Over reports whether the job is at an end.
func (j *Job) Over() bool { return j.State != JobRunning && j.State != JobPaused }

// Redrive begins to put dead letters back into the queues in which they died. They keep their ids and send times, and begin anew with receive count
// and retention. What somebody has received at the moment stays. If many come back dead meanwhile, the job stops.
//
// A queue has one job at a time. It goes on without the caller: see Jobs. Jobs are an extension of cmq, over HTTP; other services refuse them: see
// Unsupported.
func (q *Queue) Redrive(ctx context.Context, o JobOptions) (*Job, error) {
	return q.startJob(ctx, o, Param{"jobType", JobRedrive})
}

// MoveMessages begins to move messages to another queue, as Redrive does.
func (q *Queue) MoveMessages(ctx context.Context, target string, o JobOptions) (*Job, error) {
	return q.startJob(ctx, o, Param{"jobType", JobMove}, Param{"targetQueueName", target})
}

// DeleteMessages begins to delete messages that nobody has received at the moment. A rewind can bring them back as any other.
// Options that choose no messages are refused, as an empty Word alone: Clear deletes all.
func (q *Queue) DeleteMessages(ctx context.Context, o JobOptions) (*Job, error) {
	return q.startJob(ctx, o, Param{"jobType", JobDelete})
}

func (q *Queue) startJob(ctx context.Context, o JobOptions, params ...Param) (*Job, error) {
	var random [8]byte
	rand.Read(random[:])
	// With an id of ours a repetition is the same job.
	params = append(params, Param{"jobId", strconv.FormatUint(binary.LittleEndian.Uint64(random[:])>>1|1, 10)})
	which := PeekOptions{Since: o.Which.Since, Until: o.Which.Until, ID: o.Which.ID, Word: o.Which.Word, JSONPath: o.Which.JSONPath, JSONValue: o.Which.JSONValue, Header: o.Which.Header, HeaderValue: o.Which.HeaderValue}
	params = append(params, which.params(q.name)...)
	if o.Source != "" {
		params = append(params, Param{"sourceQueueName", o.Source})
	}
	if o.Rate != 0 {
		params = append(params, Param{"messagesPerSecond", strconv.Itoa(o.Rate)})
	}
	return q.c.onJob(ctx, "StartJob", params)
}

// PauseJob lets a job of the queue rest. What is on its way arrives.
func (q *Queue) PauseJob(ctx context.Context, id string) (*Job, error) {
	return q.setJob(ctx, id, JobPaused)
}

// ResumeJob lets a job go on that rests.
func (q *Queue) ResumeJob(ctx context.Context, id string) (*Job, error) {
	return q.setJob(ctx, id, JobRunning)
}

// CancelJob ends a job. What it has moved or deleted stays so, what is on its way arrives, and no other message leaves.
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

// Jobs lists the newest job of each queue that had one, by the queue's name.
func (c *Client) Jobs(ctx context.Context) ([]Job, error) {
	var out struct {
		List []wireJob `json:"jobList"`
	}
	if err := c.call(ctx, "ListJob", nil, always, &out); err != nil {
		return nil, err
	}
	jobs := make([]Job, len(out.List))
	for i := range out.List {
		jobs[i] = out.List[i].job()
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

	NotDead    *int64 `json:"notDeadMsgNum"` // nil: the answer has none of the four counts
	SourceGone int64  `json:"sourceGoneMsgNum"`
	Locked     int64  `json:"lockedMsgNum"`
	Delayed    int64  `json:"delayedMsgNum"`
}

func (w *wireJob) job() Job {
	j := Job{
		ID: w.ID, Queue: w.Queue, Type: w.Type, State: w.State, Target: w.Target, Source: w.Source, Rate: w.Rate,
		Searched: w.Searched, Moved: w.Moved, Leaving: w.Leaving, Returned: w.Returned,
		SourceGone: w.SourceGone, Locked: w.Locked, Delayed: w.Delayed, SkippedUnknown: w.State == JobDone && w.NotDead == nil,
	}
	if w.NotDead != nil {
		j.NotDead = *w.NotDead
	}
	return j
}
