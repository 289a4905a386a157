package client

import (
	"context"
	"strconv"
	"time"
)

// States of messages.
const (
	StateReady    = "ready"    // it can be received
	StateLocked   = "locked"   // it was received, and is locked until NextVisible
	StateDelayed  = "delayed"  // it was sent with a delay that ends at NextVisible
	StateDead     = "dead"     // it is on its way to the dead-letter queue
	StateDeleted  = "deleted"  // a rewind can bring it back
	StatePrepared = "prepared" // it is a prepared message that is neither committed nor rolled back
	StateFailed   = "failed"   // its subscription keeps it after giving it up; see Topic.RedriveFailed
	StateAll      = "all"      // only in PeekOptions: messages in any state
)

// Reasons why a message was moved to a dead-letter queue, in PeekedMessage.DeadLetterReason and Origin.Reason.
const (
	ReasonReceives = "maxReceiveCount" // it was received as often as the queue allows
	ReasonAge      = "maxTimeToLive"   // it was not deleted in time
	ReasonConsumer = "consumer"        // a consumer called DeadLetter or GiveUp
	ReasonJob      = "job"             // not a dead letter: a job moves it to another queue
)

// PeekOptions selects the messages that Peek returns. The zero value selects the first page of the messages that can be received,
// with complete bodies.
type PeekOptions struct {
	State       string // which messages, such as StateLocked; empty: StateReady
	NewestFirst bool   // from the tail of the queue towards its head
	Position    string // Next of the previous page, or a message's Position; empty: the head, or the tail with NewestFirst
	Max         int    // maximum number of messages, up to MaxWide; 0: MaxBatch, or MaxWide in a Listing
	MaxBody     int    // maximum number of bytes of each body; 0: no limit

	// Filters. A message must match all that are set.
	Since       time.Time // sent at or after this time, to the second
	Until       time.Time // sent before this time, to the second
	ID          string    // has this id; State is then ignored
	Word        string    // the body contains this text, ignoring case and JSON escapes
	JSONPath    string    // the body is JSON with a value at this path, such as order.items[0].sku
	JSONValue   *string   // the value at JSONPath is this string, or is written as this number, true, false or null
	Header      string    // has a header of this name, ignoring case
	HeaderValue *string   // that header has this value
	GroupID     *string   // has this group id; empty: has no group id

	// With these filters, a call fails with ErrFiltersIgnored if the server does not know them.
	IDs  string            // has one of these ids, which are separated by commas; at most 200
	Dead *DeadLetterFilter // is a dead letter that matches this filter

	// Unwrap applies JSONPath and Header to the published message, if a body is an SNS envelope. Header then finds its
	// attributes and its "Subject". Word needs it only for binary messages and attributes.
	// Bodies are returned as they are stored.
	Unwrap bool

	// SkipDeleted makes a peek with StateAll faster, because it passes over the messages that are kept for a rewind.
	SkipDeleted bool

	checkpoint string // see Listing
}

// PeekedMessage is a message that Peek has returned. It is not received, so it has no Handle.
type PeekedMessage struct {
	Message
	State            string // StateReady and so on; later releases may add states
	DeadLetterReason string // set if State is StateDead; later releases may add reasons
	DeadLetterError  string // the text that the consumer passed to DeadLetter, if State is StateDead
	Position         string // its position in the queue; that of a delayed message can change, see Listing
	Size             int    // size of the whole body in bytes; Body may be truncated
	WaitsForRetry    bool   // State is StateLocked, but no consumer has the message: it is delivered again at NextVisible

	// Attributes equals Message.Attributes.
	Attributes MessageAttributes

	FailureReason string // set if State is StateFailed: "undeliverable", "rejected" or "queue-missing"

	mayMove bool // see Listing
}

// PeekPage is one page of a queue's messages. A page may have few or no messages even if it is not the last.
type PeekPage struct {
	Messages []PeekedMessage
	Next     string // Position of the next page; empty: this is the last
	Searched int    // number of messages examined for ID, Word, JSONPath, Header or GroupID

	checkpoint string // see Listing
	mayOmit    bool
}

// Peek returns messages without receiving them: it locks nothing, counts no receive and does not change the order. Messages without
// a delay come first, in the order in which they were sent. Messages that were sent with a delay follow, by due time, then the
// messages of groups, group by group. Prepared messages come last. NewestFirst orders the other messages by time.
//
// One call examines at most about 10,000 messages. To search a whole queue, continue with Next until it is empty.
// A Listing does that, and removes the delayed messages that come a second time.
//
// It is an extension of cmq and needs HTTP. Other services reject it: see Unsupported.
func (q *Queue) Peek(ctx context.Context, o PeekOptions) (*PeekPage, error) {
	return q.c.peek(ctx, "PeekMessage", &o, o.params(q.name))
}

func (c *Client) peek(ctx context.Context, action string, o *PeekOptions, params []Param) (*PeekPage, error) {
	var out struct {
		List     []wirePeeked `json:"msgInfoList"`
		Next     string       `json:"nextPosition"`
		Searched int          `json:"searchedMsgNum"`
		Accepted bool         `json:"filtersAccepted"`

		Checkpoint string `json:"checkpoint"`
		MayOmit    bool   `json:"mayOmitDueMessages"`
	}
	if err := c.call(ctx, action, params, always, &out); err != nil {
		return nil, err
	}
	if o.selectsDeadLetters() && !out.Accepted {
		return nil, ErrFiltersIgnored
	}
	page := &PeekPage{Messages: make([]PeekedMessage, len(out.List)), Next: out.Next, Searched: out.Searched}
	page.checkpoint, page.mayOmit = out.Checkpoint, out.MayOmit
	for i := range out.List {
		page.Messages[i] = PeekedMessage(out.List[i])
	}
	return page, nil
}

func (o *PeekOptions) params(queue string) []Param { return o.appendTo([]Param{{"queueName", queue}}) }

func (o *PeekOptions) appendTo(params []Param) []Param {
	add := func(given bool, name, value string) {
		if given {
			params = append(params, Param{name, value})
		}
	}
	add(o.State != "", "state", o.State)
	add(o.NewestFirst, "newestFirst", "1")
	add(o.Position != "", "position", o.Position)
	if o.Max != 0 {
		params = withMax(params, o.Max)
	}
	add(o.MaxBody != 0, "maxBodySize", strconv.Itoa(o.MaxBody))
	add(!o.Since.IsZero(), "startEnqueueTime", strconv.FormatInt(o.Since.Unix(), 10))
	add(!o.Until.IsZero(), "endEnqueueTime", strconv.FormatInt(o.Until.Unix(), 10))
	add(o.ID != "", "msgId", o.ID)
	add(o.Word != "", "searchWord", o.Word)
	add(o.Unwrap, "searchWord.unwrap", "true")
	add(o.JSONPath != "", "jsonPath", o.JSONPath)
	if o.JSONValue != nil {
		add(true, "jsonValue", *o.JSONValue)
	}
	add(o.Header != "", "headerName", o.Header)
	if o.HeaderValue != nil {
		add(true, "headerValue", *o.HeaderValue)
	}
	if o.GroupID != nil {
		add(true, "groupId", *o.GroupID)
	}
	add(o.IDs != "", "msgIds", o.IDs)
	add(o.SkipDeleted, "skipDeleted", "true")
	add(o.checkpoint != "", "checkpoint", o.checkpoint)
	return o.Dead.appendTo(params)
}

func (o *PeekOptions) selectsDeadLetters() bool { return o.IDs != "" || o.Dead != nil }

// wirePeeked is a message in the response to PeekMessage.
type wirePeeked PeekedMessage

func (w *wirePeeked) UnmarshalJSON(data []byte) error {
	var rest struct {
		State    string `json:"state"`
		Reason   string `json:"deadLetterReason"`
		Error    string `json:"deadLetterError"`
		Position string `json:"position"`
		Size     int    `json:"msgSize"`
		Retry    bool   `json:"waitsForRetry"`
		Failure  string `json:"failureReason"`
		MayMove  bool   `json:"mayMove"`
		wireSource
	}
	m, err := decodeMessage(data, &rest)
	for _, t := range []*time.Time{&m.Enqueued, &m.FirstDequeue, &m.NextVisible} {
		*t = unixOrZero(max(t.Unix(), 0))
	}
	if m.Origin != nil {
		m.Origin.Source = rest.place()
	}
	*w = wirePeeked{m, rest.State, rest.Reason, rest.Error, rest.Position, rest.Size, rest.Retry, m.Attributes, rest.Failure, rest.MayMove}
	return err
}
