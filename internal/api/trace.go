package api

// ReadTrace asks a set for the history of a message in its shards (a linearizable read). Request.Shard is not used. Reply: Payload
// is a trace.Findings. Sent to the other site, it asks all sets there; see route.siteFindings.
type ReadTrace struct {
	ID MsgID
	// Attempts, if it is set, replaces ID. Payload is then an AttemptList. It needs FeatureDeliveryTools.
	Attempts *AttemptQuery `json:",omitempty"`
}

// Kind implements Call.
func (*ReadTrace) Kind() Kind { return KindReadTrace }

// Trace is the history of a message.
type Trace struct {
	Steps  []Step      `json:"steps,omitempty"`  // oldest first; none: nothing is known of the message
	Copies []TraceCopy `json:"copies,omitempty"` // its current or final state: one item, or one for each matching subscription
	// Incomplete is set if steps may be missing: a set did not reply, its leader is missing a part of the index, or there are too
	// many steps. It is also set if a forced failover may have undone the last step.
	Incomplete bool `json:"incomplete,omitempty"`
	// Unrecorded is set if the trace index does not cover the log entry that the id names, or if this site does not know
	// the message's queue or subscription yet. It says nothing about whether the message exists.
	Unrecorded bool `json:"unrecorded,omitempty"`
	// OtherSiteMissing is set, together with Incomplete, if the linked site or one of its sets did not reply. Copies may
	// then be out of date.
	OtherSiteMissing bool `json:"-"`
}

// TraceLocation is a queue, a subscription or a topic. Sets know only the shard; the router adds the names.
type TraceLocation struct {
	Shard        ShardID `json:"shard"`
	Queue        string  `json:"-"`
	Topic        string  `json:"-"`
	Subscription string  `json:"-"`
	Destination  string  `json:"-"` // see Subscription.Destination
	Deleted      bool    `json:"-"` // it was deleted while it had the message, and its names are unknown
}

// String returns the name of the queue or topic, or TOPIC/SUBSCRIPTION. It is empty if the location has no name, or the reader may not see
// the name.
func (p TraceLocation) String() string {
	if p.Subscription != "" {
		return p.Topic + "/" + p.Subscription
	}
	return p.Queue + p.Topic
}

// Step is one thing that happened to a message. Times are Unix milliseconds.
type Step struct {
	Time  int64         `json:"time"`
	Kind  StepKind      `json:"kind"`
	At    TraceLocation `json:"at"`
	By    CallerInfo    `json:"by,omitzero"`
	Other TraceLocation `json:"other,omitzero"`  // the message's source or destination
	Count int           `json:"count,omitempty"` // the number of this delivery, attempt or query
	Until int64         `json:"until,omitempty"` // end of the lock or delay, or time of the next attempt
	Cause Cause         `json:"cause,omitempty"`
	Text  string        `json:"text,omitempty"`  // the endpoint's response, or the consumer's reason
	Nodes []NodeID      `json:"nodes,omitempty"` // for a step that stores the message: the nodes known to have it in their logs

	// Related links a dead letter and the copy that was sent to its source. In StepSent it is the dead letter, and in StepDeleted the copy.
	Related MsgID `json:"related,omitempty"`
	// Import is Caller.Import for a step that stores the message.
	Import string `json:"-"`
	// OtherSite is set if the linked site has recorded the step. Nodes are then nodes of that site.
	OtherSite bool `json:"-"`
	// Rejecting is the first and the last shard of a range of subscriptions, in a StepFiltered whose At is still their
	// topic. The router replaces that step by one for each subscription.
	Rejecting [2]ShardID `json:"-"`
}

// StepKind says what happened.
type StepKind string

// The kinds of steps, each with the fields that it has beside Time and At.
const (
	StepSent        StepKind = "sent"        // By, Nodes; Until if it is delayed
	StepPublished   StepKind = "published"   // By, Nodes
	StepPrepared    StepKind = "prepared"    // By, Nodes
	StepQueried     StepKind = "queried"     // Count: its producer was asked to decide
	StepCommitted   StepKind = "committed"   // By
	StepRolledBack  StepKind = "rolledBack"  // By
	StepArrived     StepKind = "arrived"     // Other, Nodes: from a subscription, as a dead letter, or moved by a job
	StepReceived    StepKind = "received"    // By, Count, Until
	StepLockChanged StepKind = "lockChanged" // By, Until
	StepLockEnded   StepKind = "lockEnded"   // By if the consumer ended the lock; otherwise it expired
	StepReleased    StepKind = "released"    // the delivery is undone and does not count; By, unless it reached no client
	StepDeleted     StepKind = "deleted"     // By; or CauseJob
	StepPushing     StepKind = "pushing"     // By, Count: an attempt begins
	StepPushed      StepKind = "pushed"      // By, Text
	StepPushFailed  StepKind = "pushFailed"  // By, Text; Until if there will be another attempt
	StepDropped     StepKind = "dropped"     // Text: it was discarded, and Text is the name of the Removal; By has the owner of a deleted queue
	StepDied        StepKind = "died"        // Other, Cause: it was dead-lettered; By and Text if a consumer did that
	StepMoved       StepKind = "moved"       // Other: a job moved it
	StepKept        StepKind = "kept"        // it stays in the queue, because its destination was deleted
	StepRewound     StepKind = "rewound"     // By
	StepExpired     StepKind = "expired"     // its retention is over
	StepCleared     StepKind = "cleared"     // By
	StepFailed      StepKind = "failed"      // Text: its subscription gave it up and keeps it; Text is "REASON" or "REASON: CAUSE"
	StepRedriven    StepKind = "redriven"    // By: a failed message is delivered again

	StepHandlerFailed StepKind = "handlerFailed" // By, Count, Text: the consumer has reported an error

	StepRescheduled StepKind = "rescheduled" // By; Until unless it is due at once: a delayed message got another delay

	StepFiltered  StepKind = "filtered"  // the subscription's filters did not accept it
	StepUnmatched StepKind = "unmatched" // By: it was published to the topic At, and no subscription got it

	StepReplayed StepKind = "replayed" // Nodes: a replay has copied it from its topic's history to the subscription At
)

// CauseRewindWindow is the Cause of a StepUnmatched whose message the topic has kept in its history.
const CauseRewindWindow Cause = "rewindWindow"

// TraceCopy is the state of a message in one queue or subscription.
type TraceCopy struct {
	At    TraceLocation `json:"at"`
	State State         `json:"state"`
	Until int64         `json:"until,omitempty"` // end of the lock or delay, or time of the next attempt; Unix milliseconds
	By    CallerInfo    `json:"by,omitzero"`     // the holder of the lock
}

// States that occur only in traces.
const (
	StateMoving     State = "moving"     // it is in transit to a queue, from a subscription or by a job
	StateRetrying   State = "retrying"   // a push has failed, and the next attempt is not due yet
	StatePushed     State = "pushed"     // the endpoint has accepted it
	StateDropped    State = "dropped"    // it could not be delivered or read, and was discarded
	StateRolledBack State = "rolledBack" // it was prepared, and then rolled back
	StateExpired    State = "expired"    // it was not deleted within its retention
	StateCleared    State = "cleared"    // its queue was emptied
	StateFiltered   State = "filtered"   // no subscription of its topic got it
)

// Filter removes the steps and copies at locations for which known returns false, and clears such locations in Step.Other. known may
// fill in the names of a location.
func (t *Trace) Filter(known func(*TraceLocation) bool) {
	steps, copies := t.Steps[:0], t.Copies[:0]
	for _, s := range t.Steps {
		if s.Other.Shard != 0 && !known(&s.Other) {
			s.Other = TraceLocation{}
		}
		if known(&s.At) {
			steps = append(steps, s)
		}
	}
	for _, c := range t.Copies {
		if known(&c.At) {
			copies = append(copies, c)
		}
	}
	t.Steps, t.Copies = steps, copies
}

// MaxListedFiltered is the number of StepFiltered up to which tables and pages show each. Above it, they show the count.
const MaxListedFiltered = 500
