package check

import (
	"cmp"
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations. The comments name the fields of Op that hold the request and, after the arrow, the reply.
const (
	Send             Kind = "send"    // Bodies, Keys, Delay → IDs
	Resend           Kind = "resend"  // Bodies → IDs: a retry of a Send in a producer session
	Prepare          Kind = "prepare" // Bodies → IDs: the messages are invisible until they are committed
	Decide           Kind = "decide"  // Decisions → Done
	Receive          Kind = "receive" // Max, Lock → Messages
	Peek             Kind = "peek"    // State, Max → Messages, without handles and locks
	Delete           Kind = "delete"  // Handles → Done
	Release          Kind = "release" // Handles → Done
	ChangeVisibility Kind = "relock"  // Handles, Lock (from now; 0: at once) → Done
	ChangeDelay      Kind = "redelay" // Target, Cancel or Delay (from now); may be Refused
	ChangeMessage    Kind = "change"  // Target, TargetFrom, Change, Force
	PauseQueue       Kind = "pause"
	ResumeQueue      Kind = "resume" // it may take effect long after its return
	Rewind           Kind = "rewind" // To
	Clear            Kind = "clear"
	Set              Kind = "set"    // Settings; the first one creates the queue
	Status           Kind = "status" // → Counts

	// Operations on a topic, whose name is in Queue.
	Subscribe   Kind = "subscribe"   // Subscription
	Unsubscribe Kind = "unsubscribe" // Subscription, of which only the name is used
	Publish     Kind = "publish"     // Bodies, Keys, Tags → IDs, or Refused

	// Deliver is an endpoint's record of one push attempt: IDs, Handles and Bodies (one of each), and Attempt. OK means that the
	// endpoint accepted the message, and Fail that it did not.
	Deliver Kind = "deliver"
)

// Outcome says what is known about an operation.
type Outcome string

// The outcomes.
const (
	OK   Outcome = "ok"   // it took effect between call and return
	Fail Outcome = "fail" // it did not take effect and never will
	Info Outcome = "info" // it may have taken effect, or may do so at any later time
)

// Phase says in which part of the run an operation was called.
type Phase string

// The parts of a run.
const (
	PhaseLoad  Phase = ""      // clients and faults are active
	PhaseQuiet Phase = "quiet" // faults are healed, locks and delays have expired, and no client sends
	PhaseDrain Phase = "drain" // every queue is consumed until it is empty
)

// Never is the return time of an operation whose outcome is Info.
const Never = time.Duration(math.MaxInt64)

// Op is one operation. Call and Return are true time since the start of the run. Fields marked "ms" are cluster time as the replies
// show it, in Unix milliseconds. The JSON keys are the format of history files, so some differ from the field names.
type Op struct {
	ID      int           `json:"op"`
	Client  int           `json:"client"`
	Kind    Kind          `json:"kind"`
	Queue   string        `json:"queue"`
	Phase   Phase         `json:"phase,omitempty"`
	Call    time.Duration `json:"call"`
	Return  time.Duration `json:"-"` // Never while open and for Info
	Outcome Outcome       `json:"-"`

	Bodies    []string        `json:"bodies,omitempty"`
	Session   bool            `json:"session,omitempty"` // sent in a producer session: stored once, however often it is retried
	Delay     time.Duration   `json:"delay,omitempty"`
	Delays    []time.Duration `json:"delays,omitempty"`     // empty, or in place of Delay one item for each body
	Unlocked  bool            `json:"unlocked,omitempty"`   // of a Receive: its visibility timeout is 0
	SQSRules  bool            `json:"sqs_rules,omitempty"`  // of a Receive: it has api.AllReceiveOptions
	ByReceipt bool            `json:"by_receipt,omitempty"` // of a Delete or ChangeVisibility: it may succeed after the lock has ended
	Late      bool            `json:"late,omitempty"`       // of a Delete ByReceipt: it may succeed while a later delivery holds the lock
	GivesUp   bool            `json:"gives_up,omitempty"`   // a ChangeVisibility dead-letters; a Delete ends a failed push
	Max       int             `json:"max,omitempty"`
	State     api.State       `json:"state,omitempty"`
	Lock      time.Duration   `json:"lock,omitempty"` // 0 means the queue's default, and then the lock is not checked
	Handles   []api.Handle    `json:"handles,omitempty"`
	To        int64           `json:"to,omitempty"` // ms
	Settings  *Settings       `json:"settings,omitempty"`
	Decisions []Decision      `json:"decisions,omitempty"`

	// Keys is empty, or has one item for each body of a Send or Publish.
	Keys []api.MessageKeys `json:"keys,omitempty"`
	// Orders is empty, or has the api.Message.Order for each of the IDs of a Send.
	Orders []uint64 `json:"orders,omitempty"`
	// FirstCall is set if a Receive has an attempt id. It is the call time of the first Receive with that id, whose deliveries this
	// Receive may return. Only one of these operations may have the outcome OK.
	FirstCall time.Duration `json:"first_call,omitempty"`

	// Expires may be set for a Clear with the outcome Info. It takes no effect after that time.
	Expires time.Duration `json:"expires,omitempty"`

	// StopsAges is set for a PauseQueue if the cluster has a feature level at which paused messages do not age.
	StopsAges bool `json:"stops_ages,omitempty"`

	Target api.MsgID `json:"target,omitempty"` // of a ChangeDelay or a ChangeMessage
	Cancel bool      `json:"cancel,omitempty"` // of a ChangeDelay

	TargetFrom string     `json:"target_from,omitempty"` // of a ChangeMessage: as Delivery.From
	Change     api.Change `json:"change,omitempty"`
	Force      bool       `json:"force,omitempty"`
	ByPosition bool       `json:"by_position,omitempty"` // of a Receive: it locks one message for a resend, which a pause does not prevent

	Tags         []string      `json:"tags,omitempty"`
	HasHeaders   []bool        `json:"headed,omitempty"` // of a Publish: which messages have headers; empty if none has
	Subscription *Subscription `json:"subscription,omitempty"`
	Refused      string        `json:"refused,omitempty"` // of a Publish: NoSubscription or NoMatch; of a ChangeDelay: NotDelayed

	AllowUnmatched bool     `json:"allow_unmatched,omitempty"` // of a Publish: its messages need no matching subscription
	Sequences      []uint64 `json:"sequences,omitempty"`       // of a Publish to a FIFO topic: the sequence number for each of the IDs

	ReportUnmatched bool `json:"report_unmatched,omitempty"` // of a Publish: the IDs of unmatched messages are 0

	// TopicTime is, for a Publish, the topic's cluster time (ms) at some moment between its effect and its return. No
	// reply shows it, so it is 0 unless the simulator has recorded it.
	TopicTime int64 `json:"topic_time,omitempty"`

	publish *Op // set in a Send that the checker has derived from a Publish

	Attempt        int           `json:"try,omitempty"`   // of a Deliver: the attempt number that the endpoint was given
	RetryAfter     time.Duration `json:"after,omitempty"` // of a Deliver: the pause that the endpoint asked for
	AnswerReceived time.Duration `json:"heard,omitempty"` // of a Deliver: when the pushing node got the answer; 0 means never

	IDs      []api.MsgID `json:"ids,omitempty"`
	Messages []Delivery  `json:"messages,omitempty"`
	Done     []bool      `json:"done,omitempty"` // per handle or decision: true if applied, false if rejected
	Counts   *Counts     `json:"counts,omitempty"`
	Earlier  []Decision  `json:"earlier,omitempty"` // of a Decide: the remembered decisions that rejected its own
}

// Delivery is one message of a Receive.
type Delivery struct {
	ID       api.MsgID  `json:"id"`
	Handle   api.Handle `json:"handle"` // increases with every delivery of a shard
	Body     string     `json:"body"`
	Count    int        `json:"count"`           // dequeue count
	Enqueued int64      `json:"enqueued"`        // ms
	Until    int64      `json:"until"`           // ms: end of the lock; 0 if the protocol does not show it
	From     string     `json:"from,omitempty"`  // of a dead letter: its source queue
	Order    uint64     `json:"order,omitempty"` // see api.Message; 0 means unknown

	Uncounted time.Duration `json:"uncounted,omitempty"` // see api.Message

	State api.State `json:"state,omitempty"` // of a Peek at messages in all states
}

// The reasons for rejecting a Publish.
const (
	NoSubscription = "no subscription"
	NoMatch        = "no match"
)

// Subscription delivers to a queue the messages that are published with one of its tags, or all messages if it has no tags. The
// queue belongs to this one subscription, and no client sends to it (Settings.Fed). For a push subscription, the queue is the
// subscription's own shard (Settings.Schedule).
type Subscription struct {
	Name  string   `json:"name"`
	Queue string   `json:"queue"`
	Tags  []string `json:"tags,omitempty"`

	RequiresHeaders bool   `json:"headed,omitempty"`        // it matches only messages that have headers
	BodyContains    string `json:"body_contains,omitempty"` // it matches only messages with this text in their body
	Inactive        bool   `json:"inactive,omitempty"`      // it matches no message
}

// Decision commits a prepared message or rolls it back.
type Decision struct {
	ID     api.MsgID `json:"id"`
	Commit bool      `json:"commit"`
}

// Settings are the attributes of a queue that the rules depend on.
type Settings struct {
	Retention   time.Duration `json:"retention"`
	Rewind      time.Duration `json:"rewind,omitempty"`
	Fed         bool          `json:"fed,omitempty"`          // only a subscription delivers to it
	Ordered     bool          `json:"ordered,omitempty"`      // it delivers one message at a time, and has no delays or rewinds
	DeadLetter  string        `json:"dead_letter,omitempty"`  // name of the dead-letter queue
	Moves       bool          `json:"moves,omitempty"`        // jobs may move messages to DeadLetter at any time
	MaxReceives int           `json:"max_receives,omitempty"` // dead-letter policy 0
	MaxAge      time.Duration `json:"max_age,omitempty"`      // dead-letter policy 1
	Schedule    *Schedule     `json:"schedule,omitempty"`     // set if this is the shard of a push subscription

	FIFO                bool          `json:"fifo,omitempty"`
	PassesOnInOrder     bool          `json:"passes_on_in_order,omitempty"` // its groups reach DeadLetter in order
	GivesUpInOrder      bool          `json:"gives_up_in_order,omitempty"`  // so do consumers' dead letters
	MaxInFlightPerGroup int           `json:"max_in_flight_per_group,omitempty"`
	DedupWindow         time.Duration `json:"dedup_window,omitempty"` // with Fed: that of the topic
	DedupPerGroup       bool          `json:"dedup_per_group,omitempty"`
	RetryDelay          time.Duration `json:"retry_delay,omitempty"`
	MaxRetryDelay       time.Duration `json:"max_retry_delay,omitempty"` // must be set with RetryDelay
}

// Counts is the reply to a Status.
type Counts struct {
	Active     int64 `json:"active"`
	Inactive   int64 `json:"inactive"`
	Delayed    int64 `json:"delayed"`
	Rewindable int64 `json:"rewindable"`
	Prepared   int64 `json:"prepared,omitempty"`
}

// Jump is a moment at which cluster time legitimately jumped ahead of true time, because a majority of the replicas had been down
// and the wall clocks had to decide. Locks and delays that span the jump may end early by that much.
type Jump struct {
	At    time.Duration `json:"at"`
	Ahead time.Duration `json:"ahead"`
}

// Omission is a receive whose reply omits messages that it had locked, because the leader could not read them. Their
// dequeue counts have risen, as after a lost reply.
type Omission struct {
	Queue string
	Call  time.Duration
}

// Failover is a forced failover of a topic. It lasts from the promotion to the old site's last reply for the topic.
type Failover struct {
	Topic    string
	From, To time.Duration
}

// History holds the operations of a run in call order, and the jumps of cluster time.
type History struct {
	Ops   []*Op
	Jumps []Jump

	Omissions []Omission

	// Uncertain holds the messages that were in transit between two queues when one of the queues had a forced failover. Such a
	// message may be in both queues or in neither.
	Uncertain map[api.MsgID]bool
	// Failovers may make a topic forget a request of a session, and so store it again.
	Failovers []Failover
	// FailoverUndone, unless it is 0, is when a site may have taken over without the changes of an earlier failover.
	// Its handles may then be lower than earlier ones, but must not repeat them.
	FailoverUndone time.Duration
	// FullAt lists, in ascending order, times at which some set refused sends for lack of disk space. It has the start
	// and the end of each such period, and the times at which the set applied an entry.
	FullAt []time.Duration
}

// Invoke adds an operation that is about to start, and assigns its ID.
func (h *History) Invoke(op *Op) *Op {
	op.ID = len(h.Ops)
	op.Return, op.Outcome = Never, Info
	h.Ops = append(h.Ops, op)
	return op
}

// Retry records that a request is sent again because the outcome of its first attempt is unknown. The first attempt stays in the
// history with the outcome Info, and op continues as a new operation that is called now.
func (h *History) Retry(op *Op, now time.Duration) {
	lost := *op
	h.Ops[op.ID] = &lost
	op.Call = now
	h.Invoke(op)
}

// Finish ends an operation. With the outcome Info its return time stays Never.
func (op *Op) Finish(at time.Duration, o Outcome) {
	op.Outcome = o
	if o != Info {
		op.Return = at
	}
}

// earliestEffect returns the time from which the effect that the reply shows may have happened.
func (op *Op) earliestEffect() time.Duration { return cmp.Or(op.FirstCall, op.Call) }
