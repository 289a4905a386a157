package scheduler

import (
	"cmp"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/backoff"
	"github.com/opencmq/cmq/internal/delivery/pacing"
	"github.com/opencmq/cmq/internal/delivery/push/retry"
)

// Attempt is one attempt to deliver one message. The message's lock is extended while the attempt is in flight. Afterwards the
// outcome is recorded in the shard, with retries for as long as the lock holds.
type Attempt struct {
	Message      *api.Message
	Subscription *api.Subscription // the settings at the start of the attempt
	Extra        bool              // the attempt runs only because the concurrency has grown by itself
	// Held is set if the open circuit does not allow a call for the message. The caller then only sends Release, and
	// passes the reply to OnWriteReply.
	Held bool

	scheduler    *Scheduler
	call         pacing.Call
	probe        bool // it began while the circuit was open
	retries      api.RetryPolicy
	received     time.Time
	locked       time.Time // the lock holds until this time, unless clocks disagree
	firstBlocked bool      // the attempt was blocked, and the previous one was not
	verdict      Verdict
	pause        time.Duration // backoff before the next request to record the outcome
	maybeWritten bool          // an earlier request to record the outcome may have succeeded
}

// Extend returns the request that extends the lock. The caller sends it every ExtendEvery.
func (t *Attempt) Extend() api.Request {
	return t.setVisibility(LockTime)
}

// OnExtendReply takes the reply to the request from Extend, which was sent at the time asked.
func (t *Attempt) OnExtendReply(asked time.Time, reply *api.Reply, err error) {
	if succeeded(reply, err) {
		t.locked = asked.Add(LockTime)
	}
}

// succeeded reports whether a request with one handle succeeded.
func succeeded(reply *api.Reply, err error) bool {
	return err == nil && len(reply.Errors) == 1 && reply.Errors[0] == nil
}

func (t *Attempt) setVisibility(lock time.Duration) api.Request {
	return api.Request{Shard: t.scheduler.shard, Call: &api.ChangeVisibility{Handles: []api.Handle{t.Message.Handle}, Lock: lock}}
}

// RecordResponse returns the request that adds the endpoint's error response to the trace. It must precede the request
// of the verdict.
func (t *Attempt) RecordResponse(text string) api.Request {
	call := &api.ChangeVisibility{Handles: []api.Handle{t.Message.Handle}, Failure: text}
	return api.Request{Shard: t.scheduler.shard, Call: call}
}

// deadLetter moves the message to the dead-letter queue. If the shard cannot do that at once, the message is retried after wait.
func (t *Attempt) deadLetter(wait time.Duration) api.Request {
	return api.Request{Shard: t.scheduler.shard, Call: &api.ChangeVisibility{Handles: []api.Handle{t.Message.Handle}, Lock: wait, DeadLetter: true}}
}

// Release returns the request that unlocks the message, and does not count the attempt.
func (t *Attempt) Release() api.Request {
	return api.Request{Shard: t.scheduler.shard, Call: &api.Release{Handles: []api.Handle{t.Message.Handle}}}
}

func (t *Attempt) remove() api.Request {
	return api.Request{Shard: t.scheduler.shard, Call: &api.Delete{Handles: []api.Handle{t.Message.Handle}}}
}

// Outcome is the result of an attempt.
type Outcome struct {
	Accepted bool          // the endpoint has accepted the message
	Final    bool          // the failure is permanent, so no retry can succeed
	Blocked  bool          // the cluster's own configuration prevented the attempt
	Cause    pacing.Result // of a failure
	After    time.Duration // the delay that the endpoint requested before a retry; 0: none
	Answer   string        // for the trace of the message
	Random   float64       // a new random number in [0, 1)
}

// Disposition is what happens to a message after an attempt.
type Disposition int

// The dispositions.
const (
	Undecided Disposition = iota // the attempt has not ended
	Delivered                    // the message is deleted
	Retry                        // the message stays locked until its retry is due
	Dead                         // out of attempts or time, or failed permanently: it goes to the subscription's dead-letter queue
	Dropped                      // like Dead, but there is no dead-letter queue, so the leader keeps the message as failed, or deletes it
	Blocked                      // the message is released, so the attempt does not count
)

// Verdict is the decision about a finished attempt. Write is the request that records it in the shard.
type Verdict struct {
	Disposition Disposition
	Wait        time.Duration // until the next attempt
	Write       api.Request
}

// OnOutcome takes the outcome and returns the verdict. The caller sends the verdict's request and passes the reply to Written.
func (t *Attempt) OnOutcome(now time.Time, o Outcome) Verdict {
	if o.Blocked {
		release := t.Release()
		release.By = release.By.WithPushResult(api.PushResult{Answer: o.Answer, Blocked: true})
		t.firstBlocked = t.scheduler.blockedPause == 0
		t.verdict = Verdict{Disposition: Blocked, Wait: t.scheduler.block(now), Write: release}
		return t.verdict
	}
	t.scheduler.blockedPause = 0
	if o.Accepted {
		o.Cause = pacing.Succeeded
		t.scheduler.delivered++
	}
	if t.Subscription.Endpoint == t.scheduler.subscription.Endpoint {
		t.scheduler.flow.record(now, t, pacing.Outcome{
			Result: o.Cause, Retry: t.number() > 1, Probe: t.probe,
			HasRetryAfter: o.After > 0, SlowProbes: t.scheduler.oneAttempt,
		})
	}
	t.verdict = t.decide(now, o)
	t.verdict.Write.By = t.verdict.Write.By.WithPushResult(api.PushResult{
		Accepted: o.Accepted, Answer: o.Answer, CircuitOpen: t.scheduler.CircuitOpen(), Pace: t.scheduler.flow.pace(now),
	})
	return t.verdict
}

func (t *Attempt) decide(now time.Time, o Outcome) Verdict {
	if o.Accepted {
		return Verdict{Disposition: Delivered, Write: t.remove()}
	}
	s, took := t.Subscription, now.Sub(t.received)
	f := retry.Failure{Strategy: s.Strategy, Policy: t.retries, Attempt: t.number(), Age: t.age() - t.dayStart() + took, Took: took, After: o.After, Random: o.Random}
	f.Margin = t.margin(took)
	wait, again := f.Next()
	switch {
	case again && !o.Final:
		return Verdict{Disposition: Retry, Wait: wait, Write: t.setVisibility(wait)}
	case again && s.Push.DeadLetter != 0:
		return Verdict{Disposition: Dead, Write: t.deadLetter(max(wait, time.Second))}
	case s.Push.DeadLetter != 0 && f.HasAttemptsLeft() && !t.isOverdue(took): // too late for a retry, but the shard would still deliver it again
		maxAge := min(cmp.Or(t.scheduler.retention, retry.Day), retry.Day) // a lock beyond it would block an ordered subscription
		return Verdict{Disposition: Dead, Write: t.deadLetter(max(maxAge-f.Age, time.Second))}
	case s.Push.DeadLetter != 0: // release the lock; the shard then dead-letters the message because of its receive count or age
		return Verdict{Disposition: Dead, Write: t.setVisibility(0)}
	}
	return Verdict{Disposition: Dropped, Write: t.remove()}
}

// dayStart returns the age of the message at which its day of retries begins. The time before the first attempt, as in
// a backlog, does not count as far as the topic retains the message for more than a day.
func (t *Attempt) dayStart() time.Duration {
	waited := t.Message.FirstDequeue.Sub(t.Message.Enqueued.Add(t.Message.Uncounted))
	return max(min(waited, t.scheduler.retention-retry.Day), 0)
}

// isOverdue reports whether the shard certainly dead-letters the message for its age, after an attempt that took this long.
func (t *Attempt) isOverdue(took time.Duration) bool {
	return t.scheduler.retention > 0 && t.age()+took >= max(t.scheduler.retention, retry.Day)
}

// maxReserve limits the part of the retention that margin reserves. The 177 attempts of exponential backoff leave 385 s of a day.
const maxReserve = 5 * time.Minute

// margin returns retry.Failure.Margin for an attempt that took this long. The messages that wait behind a failing message may be as old
// as it is, and would expire with it. So its retries end before the last tenth of the retention.
func (t *Attempt) margin(took time.Duration) time.Duration {
	flow, retention := t.scheduler.flow, t.scheduler.retention-t.dayStart()
	if retention == 0 || !flow.ordered && !flow.limitsGroupOf(t.Message) {
		return 0
	}
	return max(retry.Day-retention+min(retention/10, maxReserve)+took, 0)
}

// number returns the attempt's number. The shard counts the attempts, so those of earlier leaders are included.
func (t *Attempt) number() int {
	return t.Message.DequeueCount
}

// age returns the message's age when it was received. It uses only the set's timestamps, because this node's clock may be wrong.
func (t *Attempt) age() time.Duration {
	return t.Message.NextVisible.Add(-LockTime).Sub(t.Message.Enqueued) - t.Message.Uncounted
}

// OnWriteReply takes the reply to the verdict's request. If the request failed and the lock still holds, it returns a pause after which
// the caller repeats the request. A pause of 0 means that the attempt is over.
func (t *Attempt) OnWriteReply(now time.Time, reply *api.Reply, err error) (pause time.Duration, end End) {
	switch {
	case succeeded(reply, err):
		if t.verdict.Disposition == Retry {
			t.scheduler.flow.scheduleRetry(now.Add(t.verdict.Wait))
		}
		return 0, t.finish(false)
	case errors.Is(err, api.ErrQueueNotExist): // the subscription was deleted with all its messages
		return 0, t.finish(false)
	case err == nil, !now.Before(t.locked):
		return 0, t.finish(!t.maybeWritten)
	}
	t.maybeWritten = t.maybeWritten || errors.Is(err, api.ErrUnknownOutcome)
	pause = t.pause
	t.pause = backoff.Next(t.pause, minBackoff, maxBackoff)
	return pause, End{}
}

// Abort ends an attempt whose outcome is missing or unrecorded because the node is shutting down. The lock expires by itself.
func (t *Attempt) Abort() End { return t.finish(!t.maybeWritten) }

// End describes the effects of a finished attempt.
type End struct {
	// Lost means that the endpoint accepted the message but the delivery was certainly not recorded, because the lock was lost or
	// the shard was unreachable until it expired. The message will be delivered again.
	Lost    bool
	Blocked bool // the attempt was blocked, and the previous one was not
}

// finish reports the end of the attempt to flow control.
func (t *Attempt) finish(unwritten bool) End {
	t.scheduler.flow.inFlight--
	t.scheduler.flow.bytes -= len(t.Message.Body)
	if t.Extra {
		t.scheduler.flow.extra--
	}
	return End{Lost: unwritten && t.verdict.Disposition == Delivered, Blocked: t.firstBlocked}
}
