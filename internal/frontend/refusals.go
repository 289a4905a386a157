package frontend

import (
	"cmp"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/iam/quota"
)

const (
	// refusalGap is the time without a refusal that ends a series of refusals.
	refusalGap = time.Minute
	// maxSeries limits the series that name a queue, topic or account. Further ones are combined by reason.
	maxSeries = 100
)

// scopeTopic names a topic in texts. Neither alarm rules nor the stored history have this scope.
const scopeTopic api.Scope = "topic"

// Refusals measures for how long limits have refused the sends of this node's clients. It is safe for concurrent use,
// and recording in a nil value does nothing.
type Refusals struct {
	clock  clock.Clock
	mu     sync.Mutex
	series map[refusalCause]refusalSeries
}

type refusalCause struct {
	subject api.Subject // zero for a limit of the nodes
	reason  string
}

type refusalSeries struct{ first, last time.Duration }

// NewRefusals returns an empty Refusals.
func NewRefusals(c clock.Clock) *Refusals {
	return &Refusals{clock: c, series: map[refusalCause]refusalSeries{}}
}

// RecordRefusal notes the failure of a request, if it is an authenticated send that has met a limit. It also logs a
// refusal for the size, which no retry can overcome. to is zero if it is not known yet.
func (b *Backend) RecordRefusal(action Action, by *Caller, to Target, err error) {
	if !action.Sends() {
		return
	}
	refusal, _ := Refusal(action, err)
	if isForSize(refusal) {
		text := "the message or its batch is too large"
		if size, known := errors.AsType[*api.SizeError](err); known {
			text = size.Wording().Text
		}
		b.LogRefusal(by, RefusedSend{Action: action, To: to, Reason: refusal.Reason, Text: text})
		subject, exists := b.destinationOf(action, &to)
		if !exists { // the largest size is checked before the name
			return
		}
		to.name = subject.Name
	}
	b.Refusals.record(action, by, to, refusal)
}

func isForSize(refusal *api.Error) bool {
	return refusal.Is(api.ErrMsgSize) || refusal.Is(api.ErrBatchSize)
}

func subjectOfSend(action Action, to *Target) api.Subject {
	subject := api.Subject{Scope: api.ScopeQueue, Account: to.owner, Name: to.name}
	if action == PublishMessage || action == BatchPublishMessage {
		subject.Scope = scopeTopic
	}
	return subject
}

// record recognizes limits by their codes, so a new reason needs no change here.
func (r *Refusals) record(action Action, by *Caller, to Target, refusal *api.Error) {
	if r == nil || by.Principal == nil {
		return
	}
	cause := refusalCause{reason: cmp.Or(refusal.Reason, api.ErrThrottled.Reason)}
	switch code := refusal.Code; {
	case cause.reason == "rate_quota", cause.reason == "connection_quota":
		cause.subject = api.Subject{Scope: api.ScopeAccount, Account: by.Principal.Account()}
	case quota.IsBacklogQuota(refusal):
		cause.subject = api.Subject{Scope: api.ScopeAccount, Account: to.owner}
	case code == api.ErrDiskFull.Code, refusal.Is(api.ErrThrottled):
	case code == api.ErrHeapFull.Code, code == api.ErrTooMany.Code, code == api.ErrDedupFull.Code, isForSize(refusal):
		cause.subject = subjectOfSend(action, &to)
	default:
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.series[cause]; !known && len(r.series) >= maxSeries {
		cause.subject = api.Subject{}
	}
	now := r.clock.Mono()
	series, known := r.series[cause]
	if !known || now-series.last > refusalGap {
		series.first = now
	}
	r.series[cause] = refusalSeries{series.first, now}
}

// DisksFull reports whether a series of refusals for full disks has not ended.
func (r *Refusals) DisksFull() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	series, known := r.series[refusalCause{reason: api.ErrDiskFull.Reason}]
	return known && r.clock.Mono()-series.last <= refusalGap
}

// Current returns the length of each series that has not ended, by a name such as "queue orders (heap_full)".
func (r *Refusals) Current() map[string]time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, lengths := r.clock.Mono(), map[string]time.Duration{}
	maps.DeleteFunc(r.series, func(_ refusalCause, s refusalSeries) bool { return now-s.last > refusalGap })
	for cause, s := range r.series {
		subject := cmp.Or(cause.subject, api.Subject{Scope: api.ScopeCluster})
		lengths[subject.String()+" ("+cause.reason+")"] = s.last - s.first
	}
	return lengths
}
