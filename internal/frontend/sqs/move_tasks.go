package sqs

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// A message move task is a job of its source queue: a move if it has a destination, and otherwise a redrive. cmq keeps only the newest
// job of each queue.

// taskHandle is encoded as the Base64 of its JSON.
type taskHandle struct {
	Task   string `json:"taskId"` // the id of the job, written like that of a message
	Source string `json:"sourceArn"`
}

func formatTaskHandle(job uint64, sourceARN string) string {
	return base64.StdEncoding.EncodeToString(awswire.EncodeJSON(taskHandle{api.MsgID(job).UUID(0), sourceARN}))
}

// queueOfTask finds a queue that a request about a task names by its ARN.
func (c call) queueOfTask(parameter, arn string) (*queue, error) {
	a, err := parseTaskARN(parameter, arn)
	if err != nil {
		return nil, err
	}
	q, err := c.findQueue(a, true)
	if e, is := errors.AsType[*awscall.Error](err); is && e.ErrorType == queueDoesNotExist || errors.Is(err, api.ErrQueueNotExist) {
		return nil, noSuchResource(parameter)
	}
	return q, err
}

func parseTaskARN(parameter, arn string) (address, error) {
	if arn == "" {
		return address{}, missing(parameter)
	}
	a, ok := parseARN(arn)
	if !ok {
		return a, invalidParameter.With("%s must be the ARN of a queue, in the form arn:aws:sqs:REGION:ACCOUNT:NAME.", parameter)
	}
	return a, nil
}

func noSuchResource(parameter string) error {
	return resourceNotFound.With("The queue that %s names does not exist.", parameter)
}

type startTaskInput struct {
	SourceArn                    string
	DestinationArn               string
	MaxNumberOfMessagesPerSecond *int64
}

func (c call) startMessageMoveTask(ctx context.Context, in *startTaskInput) error {
	source, err := c.queueOfTask("SourceArn", in.SourceArn)
	if err != nil {
		return err
	}
	spec, err := c.readTask(ctx, in, source)
	if err != nil {
		return err
	}
	isDeadLetter, err := c.Backend().IsDeadLetterQueue(ctx, source.target)
	if err != nil {
		return err
	}
	if !isDeadLetter {
		return invalidParameter.With("The source queue must be the dead-letter queue of another queue or of a subscription.")
	}
	id := 1 + uint64(rand.Int64N(math.MaxInt64))
	_, err = c.StartAndWait(c.Backend(), source.target, &api.Job{ID: id, Spec: spec})
	if errors.Is(err, api.ErrQueueNotExist) {
		return noSuchResource("DestinationArn")
	}
	c.Result = &struct{ TaskHandle string }{formatTaskHandle(id, c.arn(source.address))}
	return err
}

func (c call) readTask(ctx context.Context, in *startTaskInput, source *queue) (*api.JobSpec, error) {
	spec := new(api.JobSpec)
	if err := inRange("MaxNumberOfMessagesPerSecond", in.MaxNumberOfMessagesPerSecond, api.Range{Min: 1, Max: 500}); err != nil {
		return nil, err
	}
	if in.MaxNumberOfMessagesPerSecond != nil {
		spec.Rate = int(*in.MaxNumberOfMessagesPerSecond)
	}
	if in.DestinationArn == "" {
		return spec, nil
	}
	destination, err := parseTaskARN("DestinationArn", in.DestinationArn)
	if err != nil {
		return nil, err
	}
	if !c.isOwn(destination) || !api.ValidQueueName(destination.name) {
		return nil, noSuchResource("DestinationArn")
	}
	spec.Target = destination.name
	return spec, c.checkDestination(ctx, destination.name, source.Attributes.Groups.FIFO, noSuchResource("DestinationArn"))
}

type listTasksInput struct {
	SourceArn  string
	MaxResults *int64
}

type task struct {
	TaskHandle                        string `json:",omitempty"`
	Status                            string
	SourceArn                         string
	DestinationArn                    string `json:",omitempty"`
	MaxNumberOfMessagesPerSecond      int64  `json:",omitempty"`
	ApproximateNumberOfMessagesMoved  int64
	ApproximateNumberOfMessagesToMove int64  `json:",omitempty"`
	FailureReason                     string `json:",omitempty"`
	StartedTimestamp                  int64  `json:",omitempty"`
}

var taskStates = map[api.JobState]struct{ status, reason string }{
	api.JobRunning:   {status: "RUNNING"},
	api.JobPaused:    {status: "RUNNING"},
	api.JobDone:      {status: "COMPLETED"},
	api.JobCancelled: {status: "CANCELLED"},
	api.JobStopped:   {"FAILED", "The moved messages were dead-lettered again."},
	api.JobFailed:    {"FAILED", queueDoesNotExist.Code},
}

func movedBy(job *api.JobStatus) int64 { return int64(job.Processed - min(job.Leaving, job.Processed)) }

func (c call) listMessageMoveTasks(ctx context.Context, in *listTasksInput) error {
	source, err := c.queueOfTask("SourceArn", in.SourceArn)
	if err != nil {
		return err
	}
	if err := inRange("MaxResults", in.MaxResults, api.Range{Min: 1, Max: 10}); err != nil {
		return err
	}
	jobs, err := c.Backend().Jobs(ctx, source.target)
	if err != nil {
		return err
	}
	result := &struct {
		Results []task `query:"ListMessageMoveTasksResultEntry"`
	}{[]task{}}
	for i := range jobs {
		if job := &jobs[i]; job.Queue == source.Name && !job.Spec.Delete {
			if job.Lost != nil {
				return job.Lost
			}
			result.Results = append(result.Results, c.taskOf(source, &job.JobStatus))
		}
	}
	c.Result = result
	return nil
}

func (c call) taskOf(source *queue, job *api.JobStatus) task {
	state := taskStates[job.State]
	t := task{
		Status: state.status, FailureReason: state.reason, SourceArn: c.arn(source.address), StartedTimestamp: job.Began,
		MaxNumberOfMessagesPerSecond: int64(job.Spec.Rate), ApproximateNumberOfMessagesMoved: movedBy(job),
		ApproximateNumberOfMessagesToMove: job.Spec.Expected,
	}
	if left := job.Skipped.NotDead + job.Skipped.SourceGone; job.State == api.JobDone && left > 0 {
		t.Status = "FAILED"
		t.FailureReason = fmt.Sprintf("CouldNotDetermineMessageSource: %d messages stay in the queue. Start a task with a DestinationArn to move them.", left)
	}
	if left := job.Skipped.Total(); t.Status == "COMPLETED" && job.FIFO && left > 0 { // one message in flight can hold back a whole group
		t.Status = "FAILED"
		t.FailureReason = fmt.Sprintf("%d messages stay in the queue, because they or earlier messages of their groups were in flight or delayed. "+
			"Start another task later.", left)
	}
	if job.Spec.Target != "" {
		t.DestinationArn = c.arn(c.ownAddress(job.Spec.Target))
	}
	if !job.State.Over() {
		t.TaskHandle = formatTaskHandle(job.ID, t.SourceArn)
	}
	return t
}

func (c call) cancelMessageMoveTask(in *struct{ TaskHandle string }) error {
	if in.TaskHandle == "" {
		return missing("TaskHandle")
	}
	var handle taskHandle
	text, err := base64.StdEncoding.DecodeString(in.TaskHandle)
	if err != nil || json.Unmarshal(text, &handle) != nil || handle.Task == "" {
		return invalidParameter.With("%s is not a task handle.", awswire.Quote(in.TaskHandle))
	}
	source, err := c.queueOfTask("TaskHandle", handle.Source)
	if err != nil {
		return err
	}
	id, ok := api.ParseMsgID(handle.Task)
	if !ok || id == 0 { // such as the UUID of a task at Amazon
		return api.ErrNoJob
	}
	reply, err := c.StartAndWait(c.Backend(), source.target, &api.Job{ID: uint64(id), State: api.JobCancelled})
	if err != nil {
		return err
	}
	job, err := api.ReadPayload[api.JobStatus](reply.Payload)
	c.Result = &struct{ ApproximateNumberOfMessagesMoved int64 }{movedBy(&job)}
	return err
}
