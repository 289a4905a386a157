package client

import (
	"context"
	"time"
)

// ReceiveActivity tells whether a queue has consumers, also while it has no messages. An extension of cmq.
type ReceiveActivity struct {
	// Waiting counts the long polls that wait for a message. A busy consumer has none. If AtLeast is set, there may be
	// more, because a queue with several shards counts all polls at one node as one.
	Waiting int64
	AtLeast bool

	// Last is when the latest receive came, even one that found no message. It is zero if none has come since the last
	// restart or change of the queue's leader.
	Last time.Time
}

// ReceiveActivity returns nil without an error if the service does not report it.
func (q *Queue) ReceiveActivity(ctx context.Context) (*ReceiveActivity, error) {
	var out struct {
		Waiting *int64 `json:"waitingReceiveNum"`
		AtLeast bool   `json:"waitingReceiveAtLeast"`
		Last    int64  `json:"lastReceiveTime"`
	}
	params := []Param{{"queueName", q.name}, {"withReceives", "true"}}
	err := q.c.call(ctx, "GetQueueAttributes", params, always, &out)
	if err != nil || out.Waiting == nil {
		return nil, err
	}
	return &ReceiveActivity{Waiting: *out.Waiting, AtLeast: out.AtLeast, Last: unixOrZero(out.Last)}, nil
}
