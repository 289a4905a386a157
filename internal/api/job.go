package api

import (
	"cmp"
	"time"
)

// Job controls or reads the job of a shard. A job moves or deletes messages, and the leader carries it out in batches. The field
// that is set selects the action. If none is set, the call returns the job's progress (a linearizable read).
//
// Reply: Payload is a JobStatus, or a list with the status of every shard of the set if the request names no shard. The call and the
// reply are encoded as JSON, so they can gain fields without a new wire format.
type Job struct {
	ID    uint64    `json:"id,omitempty"`    // chosen by the caller, so that the request can be retried
	Spec  *JobSpec  `json:"order,omitempty"` // start a job
	State JobState  `json:"state,omitempty"` // pause, resume or end the job
	Batch *JobBatch `json:"pick,omitempty"`  // move or delete the next batch of messages
	// TakeBack is used when the destination queue has been deleted. The messages that the job is moving, with transfer numbers below
	// this one, stay in the shard.
	TakeBack uint64 `json:"takeBack,omitempty"`

	WithStandby bool `json:"withStandby,omitempty"` // the list also includes shards that the set does not serve
}

// JobSpec says which messages a job selects and what it does with them.
type JobSpec struct {
	Delete bool    `json:"delete,omitempty"`
	To     QueueID `json:"to,omitempty"`     // 0 without Delete: redrive each message to its source queue
	From   QueueID `json:"from,omitempty"`   // only dead letters from this source queue
	Target string  `json:"target,omitempty"` // the name of To
	Source string  `json:"source,omitempty"` // the name of From
	Filter Peek    `json:"which,omitzero"`   // only messages that this Peek matches; its start and its maximum are ignored
	Rate   int     `json:"rate,omitempty"`   // messages per second, for the whole queue; 0: no limit

	// Expected is the number of messages that were ready when the job started. It is only shown to clients. The
	// router sets it; release 0.9.0 did so only for SQS.
	Expected int64 `json:"expected,omitempty"`

	// Permitted are the queues and subscriptions to which a redrive without From may return messages: those to which the user who started
	// it may send. Jobs that release 0.2.0 has stored lack it.
	Permitted *QueueSet `json:"permitted,omitempty"`

	// The router fills these in, as it does To and From. Jobs that release 0.2.0 has stored lack them.
	Shards        []ShardID `json:"shards,omitempty"`        // of the queue, when the job was started in this shard
	Subscriptions []QueueID `json:"subscriptions,omitempty"` // with From: the subscriptions whose dead letters go to the queue

	// ToSubscriptions makes a redrive return the dead letters of subscriptions too. The router sets it.
	// Jobs that were stored below level 3 lack it.
	ToSubscriptions bool `json:"toSubscriptions,omitempty"`

	// TakesRetries makes the job treat a message that waits for its retry as ready. The router sets it.
	// Jobs that were stored below level 4 lack it.
	TakesRetries bool `json:"takesRetries,omitempty"`
}

// Redrives reports whether the job moves each dead letter back to its source queue.
func (o *JobSpec) Redrives() bool { return !o.Delete && o.To == 0 }

// Redact removes the filters that may quote a message, and reports whether there were any. The job must not run afterwards.
func (o *JobSpec) Redact() bool {
	f, before := &o.Filter, len(Payload(o.Filter))
	*f = Peek{
		Max: f.Max, State: f.State, Since: f.Since, Until: f.Until, ID: f.ID, IDs: f.IDs, Copies: f.Copies, Dead: f.Dead,
	}
	if f.Dead != nil {
		f.Dead = &DeadLetterFilter{Source: f.Dead.Source, Cause: f.Dead.Cause}
	}
	return len(Payload(o.Filter)) < before
}

// MatchesSource reports whether a message passes the filter From.
func (o *JobSpec) MatchesSource(m *Message) bool {
	return o.From == 0 || m.Source != nil && m.Source.Queue == o.From
}

// ShardIDs lists the ids of shards.
func ShardIDs(shards []Shard) []ShardID {
	ids := make([]ShardID, len(shards))
	for i := range shards {
		ids[i] = shards[i].ID
	}
	return ids
}

// JobBatch is one batch of a job: the messages to move or delete among those from position From up to Next.
type JobBatch struct {
	From     Position   `json:"place"` // must be the job's current position; otherwise the batch is ignored
	Next     Position   `json:"next"`
	Examined int        `json:"looked"`
	Ranges   []JobRange `json:"picked,omitempty"`
	Retries  bool       `json:"retries,omitempty"` // some of the messages wait for their retries; see JobSpec.TakesRetries
}

// JobRange is N consecutive messages with the same destination.
type JobRange struct {
	To QueueID  `json:"to,omitempty"` // 0: they are deleted
	At Position `json:"at"`
	N  uint64   `json:"n"`
}

// JobStatus is the progress of a job in one shard. ID is 0 if the shard has had no job.
type JobStatus struct {
	Shard     ShardID  `json:"shard,omitempty"`
	ID        uint64   `json:"id,omitempty"`
	State     JobState `json:"state,omitempty"`
	Spec      JobSpec  `json:"order,omitzero"`
	Created   int64    `json:"made,omitempty"` // cluster time of the start; messages due later are excluded
	Tail      uint64   `json:"tail,omitempty"` // undelayed messages from this sequence number on are excluded
	Next      Position `json:"next,omitzero"`
	Examined  uint64   `json:"looked,omitempty"`  // messages that the job has examined
	Processed uint64   `json:"taken,omitempty"`   // examined messages that were moved or deleted
	Returned  uint64   `json:"back,omitempty"`    // messages that a job had moved and that came back as dead letters during this job
	Leaving   uint64   `json:"leaving,omitempty"` // messages in transit to their destination

	Began   int64   `json:"began,omitempty"`   // Created on the clock of messages' send times
	Standby bool    `json:"standby,omitempty"` // the set does not serve the shard, so this status may be out of date
	Skipped Skipped `json:"skipped,omitzero"`  // set only by Add; complete when State is JobDone

	GroupsEnd int64 `json:"groupsEnd,omitempty"` // the shard's group lanes were below this lane when the job started; 0: it had none
	FIFO      bool  `json:"fifo,omitempty"`      // the shard belongs to a FIFO queue

	// WaitReason says why a running job has made no progress for some time. Only the leader's node knows it.
	WaitReason string `json:"waitReason,omitempty"`
}

// JobState is the state of a job. The numbers are stored in the log and must not change.
type JobState uint8

// The states of a job.
const (
	JobRunning JobState = iota + 1
	JobPaused
	JobDone      // it has examined all its messages
	JobCancelled // a user ended it; messages that it has moved stay at their destination
	JobStopped   // it stopped itself, because moved messages came back as dead letters
	JobFailed    // it stopped itself, because its destination queue was deleted; unmoved messages stay
)

// Valid reports whether s is one of the defined states.
func (s JobState) Valid() bool { return s >= JobRunning && s <= JobFailed }

// Over reports whether the job has ended.
func (s JobState) Over() bool { return s >= JobDone }

// combine returns the state of a job that is in state s in one shard and in state o in another. s is 0 before the first shard is
// added.
func (s JobState) combine(o JobState) JobState {
	switch {
	case s == 0 || s.Over() && !o.Over():
		return o
	case s.Over() == o.Over() && (o < s) != s.Over():
		return o
	}
	return s
}

// TransferListInfo is the JSON Payload of the reply to a TransferList. It says why the listed messages leave the queue.
type TransferListInfo struct {
	Moved           bool             `json:"moved,omitempty"`      // a job is moving the messages; they are not dead letters
	Policy          DeadLetterPolicy `json:"policy,omitzero"`      // the policy under which the messages were dead-lettered
	Now             time.Time        `json:"now,omitzero"`         // the time for computing their age
	ConsumerReasons map[int]string   `json:"givenUp,omitempty"`    // by index in Messages: the reason of a consumer that dead-lettered the message
	PushErrors      map[int]string   `json:"pushErrors,omitempty"` // by index in Messages: the last PushResult.Answer, or the last reported error of a handler

	FIFO bool `json:"fifo,omitempty"` // the messages leave a FIFO queue or subscription

	// Replayed says that the messages are the copies of a replay, so they are not stored where their ids say.
	Replayed bool `json:"replayed,omitempty"`
}

// CauseOf returns why message i was dead-lettered, and the consumer's reason or the last error if there is one.
func (d *TransferListInfo) CauseOf(i int, m *Message) (Cause, string) {
	if why, ok := d.ConsumerReasons[i]; ok {
		return CauseConsumer, why
	}
	if d.Policy.Queue == 0 {
		return "", ""
	}
	return d.Policy.Cause(m.DequeueCount, d.Now.Sub(m.Enqueued)), d.PushErrors[i]
}

// Add adds the status of another shard. The job is running as long as it is running in any shard.
func (s *JobStatus) Add(part *JobStatus) {
	if s.ID != 0 && part.ID != s.ID { // the shard has another job, or none
		return
	}
	sum := *part
	if s.ID != 0 && !s.State.Over() && part.State.Over() { // see JobSpec.Redact
		sum.Spec = s.Spec
	}
	sum.State = s.State.combine(part.State)
	sum.Examined, sum.Processed, sum.Returned, sum.Leaving = s.Examined+part.Examined, s.Processed+part.Processed, s.Returned+part.Returned, s.Leaving+part.Leaving
	sum.WaitReason = cmp.Or(s.WaitReason, part.WaitReason)
	sum.Skipped = s.Skipped.plus(part.skippedInShard())
	*s = sum
}

// Covers reports whether a message was in the queue, and due, when the job started.
func (s *JobStatus) Covers(m *PeekedMessage) bool {
	switch {
	case m.At.Lane == 0:
		return m.At.Seq < s.Tail
	case IsGroupLane(m.At.Lane):
		return m.At.Lane < s.GroupsEnd && m.Arrived <= s.Began
	}
	return m.At.Lane <= s.Created
}

// QueueJob is the newest job of a queue.
type QueueJob struct {
	Queue string // its name
	Lost  *Error // if it is set, the queue has a shard on a lost set, and its job is unknown
	JobStatus
}
