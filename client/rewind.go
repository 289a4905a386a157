package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// RewindStart is where a rewind begins. Set exactly one field.
type RewindStart struct {
	Time      time.Time // see Queue.Rewind
	MessageID string    // see Queue.RewindToMessage
	Position  string    // see Queue.RewindToPosition
}

// Rewound is the result of RewindFrom.
type Rewound struct {
	// Restored is the number of deleted messages that came back. It is nil if the service does not count them.
	Restored *int64 `json:"restoredMsgNum"`
}

// Rewind makes deleted messages available again, if they were sent at or after start and are still kept for rewinding.
// In a standard queue, a delayed message counts from its due time. start must be within the rewind window, and not in
// the future.
//
// A whole second is exact. For any other time the server goes back one more second, because the send times of messages
// can be that late. If start comes from your own clock, also subtract the amount by which that clock may be ahead.
func (q *Queue) Rewind(ctx context.Context, start time.Time) error {
	_, err := q.rewindToTime(ctx, start)
	return err
}

// RewindToMessage makes deleted messages available again, beginning with the message that has this id. That message must
// be within the rewind window. If the queue has several shards, the others go back to one second before its time.
//
// It is an extension of cmq.
func (q *Queue) RewindToMessage(ctx context.Context, id string) error {
	_, err := q.rewindTo(ctx, "msgId", id)
	return err
}

// RewindToPosition is RewindToMessage for the Position of a PeekedMessage.
func (q *Queue) RewindToPosition(ctx context.Context, position string) error {
	_, err := q.rewindTo(ctx, "position", position)
	return err
}

// RewindFrom is Rewind, RewindToMessage or RewindToPosition, and also reports how many messages came back.
func (q *Queue) RewindFrom(ctx context.Context, start RewindStart) (*Rewound, error) {
	switch byTime, byID, byPosition := !start.Time.IsZero(), start.MessageID != "", start.Position != ""; {
	case byTime && !byID && !byPosition:
		return q.rewindToTime(ctx, start.Time)
	case byID && !byTime && !byPosition:
		return q.rewindTo(ctx, "msgId", start.MessageID)
	case byPosition && !byTime && !byID:
		return q.rewindTo(ctx, "position", start.Position)
	}
	return nil, errors.New("a RewindStart needs exactly one of Time, MessageID and Position")
}

func (q *Queue) rewindToTime(ctx context.Context, start time.Time) (*Rewound, error) {
	return q.rewind(ctx, rewindTimeParams(start)...)
}

func rewindTimeParams(start time.Time) []Param {
	params := []Param{{"startConsumeTime", strconv.FormatInt(start.Unix(), 10)}}
	if start.Nanosecond() != 0 {
		fraction := max(int64(start.Nanosecond())/1e6, 1) // the server must not take a smaller one for a whole second
		params = append(params, Param{"startConsumeTimeMs", strconv.FormatInt(start.Unix()*1000+fraction, 10)})
	}
	return params
}

// rewindTo sends no time, so a server that does not know the parameter refuses the request.
func (q *Queue) rewindTo(ctx context.Context, name, value string) (*Rewound, error) {
	if value == "" {
		return nil, fmt.Errorf("the %s to rewind to is empty", name)
	}
	return q.rewind(ctx, Param{name, value})
}

func (q *Queue) rewind(ctx context.Context, start ...Param) (*Rewound, error) {
	var result Rewound
	if err := q.c.call(ctx, "RewindQueue", append([]Param{{"queueName", q.name}}, start...), onlyUnsent, &result); err != nil {
		return nil, err
	}
	return &result, nil
}
