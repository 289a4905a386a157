package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// ErrCannotRewindToMessage means that the server can only rewind to a time, and has changed nothing.
var ErrCannotRewindToMessage = errors.New("the server can only rewind to a time; finish the upgrade of the cluster to 0.6")

// Rewind makes deleted messages available again, if they were sent at or after start and are still kept for rewinding.
// start counts to the millisecond. Servers before release 0.6.0 go back to the beginning of its second.
func (q *Queue) Rewind(ctx context.Context, start time.Time) error {
	params := []Param{{"queueName", q.name}, {"startConsumeTime", strconv.FormatInt(start.Unix(), 10)}}
	if millis := start.UnixMilli(); millis%1000 != 0 {
		params = append(params, Param{"startConsumeTimeMs", strconv.FormatInt(millis, 10)})
	}
	return q.c.call(ctx, "RewindQueue", params, onlyUnsent, nil)
}

// RewindToMessage makes deleted messages available again, beginning with the message that has this id. That message must
// be within the rewind window. If the queue has several shards, the others go back to its send time.
//
// It is an extension of cmq. Before feature level 6, it fails with ErrCannotRewindToMessage.
func (q *Queue) RewindToMessage(ctx context.Context, id string) error {
	return q.rewindTo(ctx, "msgId", id)
}

// RewindToPosition is RewindToMessage for the Position of a PeekedMessage.
func (q *Queue) RewindToPosition(ctx context.Context, position string) error {
	return q.rewindTo(ctx, "position", position)
}

// rewindTo sends no time, so a server that does not know the parameter refuses the request.
func (q *Queue) rewindTo(ctx context.Context, name, value string) error {
	if value == "" {
		return fmt.Errorf("the %s to rewind to is empty", name)
	}
	const upgradePending = 10430
	err := q.c.call(ctx, "RewindQueue", []Param{{"queueName", q.name}, {name, value}}, onlyUnsent, nil)
	var refused *Error
	if errors.As(err, &refused) && (refused.Module == missingParameter || refused.Module == upgradePending) {
		return fmt.Errorf("%w: %w", ErrCannotRewindToMessage, err)
	}
	return err
}
