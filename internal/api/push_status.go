package api

import "time"

// PushStatus describes the latest attempts to deliver the messages of a subscription to its endpoint. Each replica derives it from the
// log entries that it applies, so a new leader knows it too. It is not part of a snapshot. Times are zero if no such attempt is known.
type PushStatus struct {
	LastSuccess  time.Time `json:"lastSuccess,omitzero"`
	LastFailure  time.Time `json:"lastFailure,omitzero"`
	LastError    string    `json:"lastError,omitempty"`   // see PushResult.Answer
	Failures     int64     `json:"failures,omitempty"`    // failed attempts since the last success
	FailingSince time.Time `json:"failingSince,omitzero"` // the first of these attempts
	CircuitOpen  bool      `json:"circuitOpen,omitempty"` // as reported with the last attempt
	Blocked      bool      `json:"blocked,omitempty"`     // likewise

	Concurrency    int       `json:"concurrency,omitempty"`   // likewise; 0: not known
	ThrottledUntil time.Time `json:"throttledUntil,omitzero"` // the end of a pause after status 429
	// Slowdown is Pace.Slowdown of the last attempt. The router removes it unless pacing holds a message back now.
	Slowdown string `json:"slowdown,omitempty"`
	// Oldest is when the oldest undelivered message was published. The router adds it, if there is such a message.
	Oldest time.Time `json:"-"`

	// Discards is not derived like the other fields: the leader adds it from the replicated state. It is the only field that the
	// reply for a queue's shard has.
	Discards Discards `json:"discards,omitzero"`
	// FailedMessages counts the messages in StateFailed. The leader adds it too.
	FailedMessages int64 `json:"failedMessages,omitempty"`
	// Filtered counts the published messages that the subscription's filters did not accept. The leader adds it too.
	Filtered int64 `json:"filtered,omitempty"`
	// Replay describes the latest replay; nil: there was none. The leader adds it too.
	Replay *ReplayStatus `json:"replay,omitempty"`
}

// Record adds the result of an attempt.
func (s *PushStatus) Record(at time.Time, r PushResult) {
	s.CircuitOpen, s.Blocked = r.CircuitOpen, r.Blocked
	s.Concurrency, s.ThrottledUntil = r.Pace.Concurrency, time.Time{}
	s.Slowdown = r.Pace.Slowdown
	if r.Pace.Throttled > 0 {
		s.ThrottledUntil = at.Add(r.Pace.Throttled)
	}
	if r.Accepted {
		s.LastSuccess, s.Failures, s.FailingSince = at, 0, time.Time{}
		return
	}
	if s.Failures == 0 {
		s.FailingSince = at
	}
	s.LastFailure, s.LastError = at, r.Answer
	s.Failures++
}

// failureMemory is how long an endpoint counts as failing after its last attempt, if the subscription has no message left to try.
const failureMemory = 15 * time.Minute

// Failing returns for how long all attempts have failed, or 0 if the endpoint is not known to fail. backlog is the number of the
// subscription's undelivered messages.
func (s *PushStatus) Failing(now time.Time, backlog int64) time.Duration {
	if s.Failures == 0 || backlog == 0 && now.Sub(s.LastFailure) > failureMemory {
		return 0
	}
	return max(now.Sub(s.FailingSince), time.Millisecond)
}

// TopicLoad is the load of a topic. A message counts once for each subscription that gets it.
type TopicLoad struct {
	Load
	Subscriptions        map[SubscriptionID]*Load
	Problems             map[SubscriptionID][]Problem
	FailingSubscriptions int  // subscriptions with a problem that IsFailure
	Known                bool // false: the topic's leader did not reply in time, and the counts are zero
}
