package client

import (
	"context"
	"encoding/json"
	"strconv"
	"time"
)

// DeadLetterPolicy moves messages that are not deleted in time to another queue.
type DeadLetterPolicy struct {
	Queue           string // name of the dead-letter queue
	ByAge           bool   // false: after MaxReceiveCount receives; true: MaxTimeToLive after the send
	MaxReceiveCount int    // 1..1000
	MaxTimeToLive   time.Duration
}

// Settings are the attributes of a queue that can be set. SetAttributes leaves a nil field unchanged, and CreateQueue gives it the
// service's default. Durations are rounded up to whole seconds.
type Settings struct {
	MaxMsgHeapNum     *int64         // maximum number of messages that are not yet deleted
	PollingWait       *time.Duration // wait time of a receive that does not specify one
	VisibilityTimeout *time.Duration // how long a received message is locked
	MaxMsgSize        *int           // bytes
	MsgRetention      *time.Duration // a message expires this long after its send, whether received or not
	Rewind            *time.Duration // deleted messages can be rewound this long after their send
	MaxInFlight       *int           // maximum number of locked messages; 1 to 10,000,000. An extension of cmq
	Delay             *time.Duration // of messages that are sent without a delay. An extension of cmq
	DeadLetter        *DeadLetterPolicy
	Site              SiteMode // 0 has the effect of nil

	// Transactional says whether the queue accepts prepared messages; see Queue.SendPrepared. An extension of cmq.
	Transactional *bool
	FirstQuery    *time.Duration // time before the producer is asked for a missing decision, and between queries; 1 s to 1 h
	MaxQueryCount *int           // maximum number of queries; 1 to 100

	// The settings for groups, deduplication and retries are extensions of cmq; see SendOptions for the keys of a message. A number
	// that is 0 turns its feature off, or selects the default. A service without these settings changes nothing, and the call fails: see
	// Unsupported.
	FIFO                *bool          // each group is delivered in order, one message at a time; cannot be changed later
	MaxInFlightPerGroup *int           // maximum number of locked messages of each group, in a queue that is not FIFO
	MaxGroups           *int           // groups that each shard schedules separately; further groups are combined
	DedupWindow         *time.Duration // how long a deduplication id is remembered; up to 24 h
	DedupByContent      *bool          // a message without a deduplication id gets the SHA-256 of its body as its id
	DedupPerGroup       *bool          // equal deduplication ids in different groups are different messages
	MaxDedupIDs         *int           // deduplication ids that each shard remembers; see ErrDedupFull
	RetryDelay          *time.Duration // pause after a lock has ended without a delete; it doubles with each delivery
	MaxRetryDelay       *time.Duration // limit of that pause; default 15 minutes

	// Shards is the number of shards, 1 to 32, of a queue that is FIFO, deduplicates or has MaxInFlightPerGroup. Such a queue is not
	// split automatically. Only CreateQueue accepts it.
	Shards *int
}

// Attributes holds the settings and the message counts of a queue.
type Attributes struct {
	MaxMsgHeapNum     int64
	PollingWait       time.Duration
	VisibilityTimeout time.Duration
	MaxMsgSize        int
	MsgRetention      time.Duration
	Rewind            time.Duration
	MaxInFlight       int               // see Settings; 0: the service does not report it
	Delay             time.Duration     // see Settings
	DeadLetter        *DeadLetterPolicy // nil: none
	Site              SiteMode          // 0: the service has only one site and does not report it
	Created           time.Time
	Modified          time.Time
	ActiveMsgNum      int64     // can be received now
	InactiveMsgNum    int64     // locked
	DelayMsgNum       int64     // not due yet
	RewindMsgNum      int64     // deleted, can be rewound
	MinMsgTime        time.Time // send time of the oldest message not deleted; the current time if there is none

	Transactional   bool          // the queue accepts prepared messages; otherwise the next two fields are zero
	FirstQuery      time.Duration // see Settings
	MaxQueryCount   int
	PreparedMsgNum  int64 // neither committed nor rolled back
	UndecidedMsgNum int64 // prepared messages with MaxQueryCount unanswered queries; they wait for Confirm

	Discards *Discards // nil if the queue has discarded no message

	// See Settings for these fields.
	FIFO                bool
	MaxInFlightPerGroup int
	MaxGroups           int
	DedupWindow         time.Duration
	DedupByContent      bool
	DedupPerGroup       bool
	MaxDedupIDs         int
	RetryDelay          time.Duration
	MaxRetryDelay       time.Duration
	Shards              int // 0: the service chooses the number
}

// QueueInfo is one entry in a list of queues.
type QueueInfo struct {
	ID   string `json:"queueId"`
	Name string `json:"queueName"`
	// SharedBy is the name of the account that owns the queue and shares it with this account. It is empty for the account's own queues.
	SharedBy string `json:"sharedBy,omitempty"`
}

// QueueList is one page of a list.
type QueueList struct {
	Total  int         `json:"totalCount"` // queues that match, on all pages
	Queues []QueueInfo `json:"queueList"`
}

// ListOptions selects a page of a list. The zero value selects the first page, unfiltered, with the service's default size (20).
type ListOptions struct {
	Search string // part of the name
	Offset int
	Limit  int // at most 50; 0: the service's default
	// IncludeShared also lists the queues or topics that other accounts share with this account. It is an extension of cmq.
	IncludeShared bool

	WithLoad bool // also return the backlog and the rate; only for lists of topics and subscriptions
}

// CreateQueue creates a queue and returns its id. It returns ErrQueueExists if a queue with this name exists.
func (c *Client) CreateQueue(ctx context.Context, name string, s Settings) (string, error) {
	var out struct {
		QueueID string `json:"queueId"`
	}
	err := c.callWithSettings(ctx, "CreateQueue", s.params(name), onlyUnsent, &out)
	return out.QueueID, err
}

// ListQueues returns one page of the account's queues.
func (c *Client) ListQueues(ctx context.Context, o ListOptions) (QueueList, error) {
	var out QueueList
	err := c.call(ctx, "ListQueue", o.params(nil), always, &out)
	return out, err
}

// DeleteQueue deletes a queue with all its messages.
func (c *Client) DeleteQueue(ctx context.Context, name string) error {
	return c.call(ctx, "DeleteQueue", []Param{{"queueName", name}}, onlyUnsent, nil)
}

// Attributes reads the queue's settings and counters.
func (q *Queue) Attributes(ctx context.Context) (*Attributes, error) {
	var out wireAttributes
	if err := q.c.call(ctx, "GetQueueAttributes", []Param{{"queueName", q.name}}, always, &out); err != nil {
		return nil, err
	}
	return out.attributes(), nil
}

// SetAttributes changes the fields of s that are not nil.
func (q *Queue) SetAttributes(ctx context.Context, s Settings) error {
	return q.c.callWithSettings(ctx, "SetQueueAttributes", s.params(q.name), idempotent, nil)
}

// Rewind makes deleted messages available again, if they were sent at or after start and are still kept for rewinding.
func (q *Queue) Rewind(ctx context.Context, start time.Time) error {
	at := strconv.FormatInt(start.Unix(), 10)
	return q.c.call(ctx, "RewindQueue", []Param{{"queueName", q.name}, {"startConsumeTime", at}}, onlyUnsent, nil)
}

// Clear deletes every message of the queue, including those that are kept for rewinding.
func (q *Queue) Clear(ctx context.Context) error {
	return q.c.call(ctx, "ClearQueue", []Param{{"queueName", q.name}}, onlyUnsent, nil)
}

// DeadLetterSources lists the queues that use this queue as their dead-letter queue.
func (q *Queue) DeadLetterSources(ctx context.Context, o ListOptions) (QueueList, error) {
	var out QueueList
	err := q.c.call(ctx, "ListDeadLetterSourceQueues", o.params([]Param{{"deadLetterQueueName", q.name}}), always, &out)
	return out, err
}

// UnbindDeadLetter removes the dead-letter policy of this queue.
func (q *Queue) UnbindDeadLetter(ctx context.Context) error {
	return q.c.call(ctx, "UnbindDeadLetterQueue", []Param{{"queueName", q.name}}, onlyUnsent, nil)
}

// Route returns the TCP addresses ("host:port") for this queue.
func (q *Queue) Route(ctx context.Context) ([]string, error) {
	var out struct {
		Addr []string `json:"addr"`
	}
	err := q.c.call(ctx, "QueryQueueRoute", []Param{{"queueName", q.name}}, always, &out)
	return out.Addr, err
}

func (o ListOptions) params(p []Param) []Param {
	if o.Search != "" {
		p = append(p, Param{"searchWord", o.Search})
	}
	if o.Offset != 0 {
		p = append(p, Param{"offset", strconv.Itoa(o.Offset)})
	}
	if o.Limit != 0 {
		p = append(p, Param{"limit", strconv.Itoa(o.Limit)})
	}
	if o.IncludeShared {
		p = append(p, Param{"includeShared", "true"})
	}
	if o.WithLoad {
		p = append(p, Param{"withLoad", "true"})
	}
	return p
}

func (s Settings) params(name string) []Param {
	p := []Param{{"queueName", name}}
	duration := func(key string, d *time.Duration) {
		if d != nil {
			p = append(p, Param{key, seconds(*d)})
		}
	}
	count := func(key string, n *int) {
		if n != nil {
			p = append(p, Param{key, strconv.Itoa(*n)})
		}
	}
	boolean := func(key string, on *bool) {
		if on != nil {
			p = append(p, Param{key, strconv.FormatBool(*on)})
		}
	}
	if s.MaxMsgHeapNum != nil {
		p = append(p, Param{"maxMsgHeapNum", strconv.FormatInt(*s.MaxMsgHeapNum, 10)})
	}
	count("maxMsgSize", s.MaxMsgSize)
	duration("pollingWaitSeconds", s.PollingWait)
	duration("visibilityTimeout", s.VisibilityTimeout)
	duration("msgRetentionSeconds", s.MsgRetention)
	if s.MsgRetention != nil && *s.MsgRetention < time.Minute {
		p = append(p, Param{"shortRetention", "1"}) // an extension of cmq: the published minimum is a minute
	}
	duration("rewindSeconds", s.Rewind)
	duration("delaySeconds", s.Delay)
	count("maxInFlight", s.MaxInFlight)
	if s.DeadLetter != nil {
		p = append(p, Param{"deadLetterPolicy", s.DeadLetter.wire()})
	}
	if s.Transactional != nil {
		p = append(p, Param{"transaction", map[bool]string{false: "0", true: "1"}[*s.Transactional]})
	}
	duration("firstQueryInterval", s.FirstQuery)
	count("maxQueryCount", s.MaxQueryCount)
	boolean("fifo", s.FIFO)
	count("maxInFlightPerGroup", s.MaxInFlightPerGroup)
	count("maxGroups", s.MaxGroups)
	duration("dedupWindowSeconds", s.DedupWindow)
	boolean("dedupByContent", s.DedupByContent)
	boolean("dedupPerGroup", s.DedupPerGroup)
	count("maxDedupIds", s.MaxDedupIDs)
	duration("retryDelaySeconds", s.RetryDelay)
	duration("maxRetryDelaySeconds", s.MaxRetryDelay)
	count("shards", s.Shards)
	return s.Site.params(p)
}

// wirePolicy is the JSON text inside the parameter deadLetterPolicy.
type wirePolicy struct {
	Queue           string `json:"deadLetterQueue"`
	Policy          int    `json:"policy"`
	MaxReceiveCount int    `json:"maxReceiveCount,omitempty"`
	MaxTimeToLive   int64  `json:"maxTimeToLive,omitempty"`
}

func (d *DeadLetterPolicy) wire() string {
	w := wirePolicy{Queue: d.Queue, MaxReceiveCount: d.MaxReceiveCount}
	if d.ByAge {
		w = wirePolicy{Queue: d.Queue, Policy: 1, MaxTimeToLive: int64((d.MaxTimeToLive + time.Second - 1) / time.Second)}
	}
	text, err := json.Marshal(w)
	if err != nil {
		panic("BUG: a struct of strings and numbers cannot be marshalled: " + err.Error())
	}
	return string(text)
}

type wireAttributes struct {
	MaxMsgHeapNum       int64  `json:"maxMsgHeapNum"`
	PollingWaitSeconds  int64  `json:"pollingWaitSeconds"`
	VisibilityTimeout   int64  `json:"visibilityTimeout"`
	MaxMsgSize          int    `json:"maxMsgSize"`
	MsgRetentionSeconds int64  `json:"msgRetentionSeconds"`
	RewindSeconds       int64  `json:"rewindSeconds"`
	MaxInFlight         int    `json:"maxInFlight"`
	DelaySeconds        int64  `json:"delaySeconds"`
	DeadLetterPolicy    string `json:"deadLetterPolicy"`
	CreateTime          int64  `json:"createTime"`
	LastModifyTime      int64  `json:"lastModifyTime"`
	ActiveMsgNum        int64  `json:"activeMsgNum"`
	InactiveMsgNum      int64  `json:"inactiveMsgNum"`
	DelayMsgNum         int64  `json:"delayMsgNum"`
	RewindMsgNum        int64  `json:"rewindmsgNum"`
	MinMsgTime          int64  `json:"minMsgTime"`
	Transaction         int    `json:"transaction"`
	FirstQueryInterval  int64  `json:"firstQueryInterval"`
	MaxQueryCount       int    `json:"maxQueryCount"`
	PreparedMsgNum      int64  `json:"preparedMsgNum"`
	UndecidedMsgNum     int64  `json:"undecidedMsgNum"`
	wireSite
	wireDiscards

	FIFO                 bool  `json:"fifo"`
	MaxInFlightPerGroup  int   `json:"maxInFlightPerGroup"`
	MaxGroups            int   `json:"maxGroups"`
	DedupWindowSeconds   int64 `json:"dedupWindowSeconds"`
	DedupByContent       bool  `json:"dedupByContent"`
	DedupPerGroup        bool  `json:"dedupPerGroup"`
	MaxDedupIDs          int   `json:"maxDedupIds"`
	RetryDelaySeconds    int64 `json:"retryDelaySeconds"`
	MaxRetryDelaySeconds int64 `json:"maxRetryDelaySeconds"`
	Shards               int   `json:"shards"`
}

func (w *wireAttributes) attributes() *Attributes {
	a := &Attributes{
		MaxMsgHeapNum:     w.MaxMsgHeapNum,
		PollingWait:       time.Duration(w.PollingWaitSeconds) * time.Second,
		VisibilityTimeout: time.Duration(w.VisibilityTimeout) * time.Second,
		MaxMsgSize:        w.MaxMsgSize,
		MsgRetention:      time.Duration(w.MsgRetentionSeconds) * time.Second,
		Rewind:            time.Duration(w.RewindSeconds) * time.Second,
		MaxInFlight:       w.MaxInFlight,
		Delay:             time.Duration(w.DelaySeconds) * time.Second,
		Site:              w.mode(),
		Created:           time.Unix(w.CreateTime, 0),
		Modified:          time.Unix(w.LastModifyTime, 0),
		ActiveMsgNum:      w.ActiveMsgNum,
		InactiveMsgNum:    w.InactiveMsgNum,
		DelayMsgNum:       w.DelayMsgNum,
		RewindMsgNum:      w.RewindMsgNum,
		MinMsgTime:        time.Unix(w.MinMsgTime, 0),
		Transactional:     w.Transaction == 1,
		FirstQuery:        time.Duration(w.FirstQueryInterval) * time.Second,
		MaxQueryCount:     w.MaxQueryCount,
		PreparedMsgNum:    w.PreparedMsgNum,
		UndecidedMsgNum:   w.UndecidedMsgNum,
		Discards:          w.discards(),

		FIFO:                w.FIFO,
		MaxInFlightPerGroup: w.MaxInFlightPerGroup,
		MaxGroups:           w.MaxGroups,
		DedupWindow:         time.Duration(w.DedupWindowSeconds) * time.Second,
		DedupByContent:      w.DedupByContent,
		DedupPerGroup:       w.DedupPerGroup,
		MaxDedupIDs:         w.MaxDedupIDs,
		RetryDelay:          time.Duration(w.RetryDelaySeconds) * time.Second,
		MaxRetryDelay:       time.Duration(w.MaxRetryDelaySeconds) * time.Second,
		Shards:              w.Shards,
	}
	var p wirePolicy
	if w.DeadLetterPolicy != "" && json.Unmarshal([]byte(w.DeadLetterPolicy), &p) == nil && p.Queue != "" {
		a.DeadLetter = &DeadLetterPolicy{
			Queue:           p.Queue,
			ByAge:           p.Policy == 1,
			MaxReceiveCount: p.MaxReceiveCount,
			MaxTimeToLive:   time.Duration(p.MaxTimeToLive) * time.Second,
		}
	}
	return a
}
