package client

import (
	"context"
	"encoding/json"
	"strconv"
	"time"
)

// States of messages.
const (
	StateReady    = "ready"    // it can be received
	StateLocked   = "locked"   // somebody has received it, until NextVisible
	StateDelayed  = "delayed"  // it was sent with a delay that ends at NextVisible
	StateDead     = "dead"     // it is on its way to the dead-letter queue
	StateDeleted  = "deleted"  // a rewind can bring it back
	StatePrepared = "prepared" // it is of a transaction that is not decided
	StateAll      = "all"      // of PeekOptions: all of them
)

// Why messages die: PeekedMessage.DeadLetterReason and Origin.Reason.
const (
	ReasonReceives = "maxReceiveCount" // it was received as often as the queue allows
	ReasonAge      = "maxTimeToLive"   // it was not deleted in time
	ReasonConsumer = "consumer"        // who had received it gave it up
	ReasonJob      = "job"             // it is not dead: a job moves it to another queue
)

// PeekOptions choose what Peek shows. The zero value is the first page of what can be received, with whole bodies.
type PeekOptions struct {
	State       string // which messages, such as StateLocked; empty: StateReady
	NewestFirst bool   // from the tail of the queue towards its head
	Position    string // Next of the page before, or Position of a message; empty: the head of the queue, or its tail with NewestFirst
	Max         int    // messages at most, up to MaxBatch; 0: as many
	MaxBody     int    // bytes of each body at most; 0: all

	// Only messages of which all this is true are shown.
	Since       time.Time // sent then or later, to the second; zero: whenever
	Until       time.Time // sent before, to the second; zero: whenever
	ID          string    // the one with this id, whatever its state
	Word        string    // it has this somewhere in its body, in any case and with any JSON escapes
	JSONPath    string    // its body is JSON that has a value there, such as order.items[0].sku
	JSONValue   *string   // the value is this text, or this number, true, false or null as it is written there; nil: whatever
	Header      string    // it has a header of this name, in any case
	HeaderValue *string   // with this text; nil: whatever
}

// PeekedMessage is a message as it stands, for somebody who only looks: it has no Handle.
type PeekedMessage struct {
	Message
	State            string // StateReady and so on. There may be others one day
	DeadLetterReason string // why it died, if State is StateDead. There may be others one day
	DeadLetterError  string // what was said by who gave it up, if State is StateDead
	Position         string // its place in the queue, which it keeps
	Size             int    // bytes of its body, of which Body may be the beginning
}

// PeekPage is some messages of a queue. There may be few or none on a page that is not the last.
type PeekPage struct {
	Messages []PeekedMessage
	Next     string // Position of the next page; empty: this is the last
	Searched int    // messages that were looked at for ID, Word or JSONPath
}

// Peek shows messages without receiving them: none is locked, no receive is counted, and the order stays. They come in the
// order in which they were sent; those that were sent with a delay behind the others, as they fall due; those that are prepared last.
//
// One call looks at some 10,000 messages at most. Whoever searches goes on with Next until it is empty.
//
// It is an extension of cmq, over HTTP. Other services refuse it: see Unsupported.
func (q *Queue) Peek(ctx context.Context, o PeekOptions) (*PeekPage, error) {
	var out struct {
		List     []wirePeeked `json:"msgInfoList"`
		Next     string       `json:"nextPosition"`
		Searched int          `json:"searchedMsgNum"`
	}
	if err := q.c.call(ctx, "PeekMessage", o.params(q.name), always, &out); err != nil {
		return nil, err
	}
	page := &PeekPage{Messages: make([]PeekedMessage, len(out.List)), Next: out.Next, Searched: out.Searched}
	for i := range out.List {
		page.Messages[i] = out.List[i].message()
	}
	return page, nil
}

func (o *PeekOptions) params(queue string) []Param {
	params := []Param{{"queueName", queue}}
	add := func(given bool, name, value string) {
		if given {
			params = append(params, Param{name, value})
		}
	}
	add(o.State != "", "state", o.State)
	add(o.NewestFirst, "newestFirst", "1")
	add(o.Position != "", "position", o.Position)
	add(o.Max != 0, "numOfMsg", strconv.Itoa(o.Max))
	add(o.MaxBody != 0, "maxBodySize", strconv.Itoa(o.MaxBody))
	add(!o.Since.IsZero(), "startEnqueueTime", strconv.FormatInt(o.Since.Unix(), 10))
	add(!o.Until.IsZero(), "endEnqueueTime", strconv.FormatInt(o.Until.Unix(), 10))
	add(o.ID != "", "msgId", o.ID)
	add(o.Word != "", "searchWord", o.Word)
	add(o.JSONPath != "", "jsonPath", o.JSONPath)
	if o.JSONValue != nil {
		add(true, "jsonValue", *o.JSONValue)
	}
	add(o.Header != "", "headerName", o.Header)
	if o.HeaderValue != nil {
		add(true, "headerValue", *o.HeaderValue)
	}
	return params
}

type wirePeeked struct {
	State        string          `json:"state"`
	Reason       string          `json:"deadLetterReason"`
	Error        string          `json:"deadLetterError"`
	Position     string          `json:"position"`
	Size         int             `json:"msgSize"`
	ID           string          `json:"msgId"`
	Body         string          `json:"msgBody"`
	Exact        []byte          `json:"msgBodyBase64"`
	Enqueued     int64           `json:"enqueueTime"`
	FirstDequeue int64           `json:"firstDequeueTime"`
	NextVisible  int64           `json:"nextVisibleTime"`
	DequeueCount int             `json:"dequeueCount"`
	From         *string         `json:"originalQueueId"`
	FromEnqueued int64           `json:"originalEnqueueTime"`
	FromCount    int             `json:"originalDequeueCount"`
	FromReason   string          `json:"originalDeadLetterReason"`
	FromError    string          `json:"originalDeadLetterError"`
	Headers      json.RawMessage `json:"msgHeaders"`
}

func (w *wirePeeked) message() PeekedMessage {
	m := PeekedMessage{State: w.State, DeadLetterReason: w.Reason, DeadLetterError: w.Error, Position: w.Position, Size: w.Size, Message: Message{
		ID: w.ID, Body: w.Body, Enqueued: unixOrZero(w.Enqueued), FirstDequeue: unixOrZero(w.FirstDequeue),
		NextVisible: unixOrZero(w.NextVisible), DequeueCount: w.DequeueCount, Headers: Headers(w.Headers),
	}}
	if w.Exact != nil {
		m.Body = string(w.Exact)
	}
	if w.From != nil {
		m.Origin = &Origin{QueueID: *w.From, Enqueued: time.Unix(w.FromEnqueued, 0), DequeueCount: w.FromCount, Reason: w.FromReason, Error: w.FromError}
	}
	return m
}
