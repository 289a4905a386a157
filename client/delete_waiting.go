package client

import (
	"context"
	"strconv"
	"time"
)

// WaitingOptions selects the messages for Topic.DeleteWaiting. The zero value selects all that wait when the call begins.
type WaitingOptions struct {
	Until  time.Time // only messages that were published before this time
	DryRun bool      // check the permissions and count the messages, but change nothing

	GroupID *string // only messages with this group id; empty: those without a group id
}

// WaitingResult is the result of Topic.DeleteWaiting.
type WaitingResult struct {
	Messages int64
	// Until is the limit that the server has used, which is never in the future. Pass it on after a dry run, so that the
	// deletion spares the messages that were published since.
	Until time.Time
	// SkipsUnread says that the subscription replays, and that the deletion includes the selected messages that the
	// replay has not read yet. Messages does not count them.
	SkipsUnread bool
}

// DeleteWaiting permanently deletes the messages that a subscription has yet to deliver. Its failed messages and dead
// letters stay, and so do the messages of other subscriptions. A delivery that has begun may still arrive.
// It may need many requests: after an error, at least Messages were deleted, and another call takes the rest.
// While the subscription replays, it needs a GroupID and feature level 10; see also CancelReplay.
//
// It is an extension of cmq, and needs HTTP.
func (t *Topic) DeleteWaiting(ctx context.Context, subscription string, o WaitingOptions) (WaitingResult, error) {
	mode, retry := "change", onlyUnsent
	if o.DryRun {
		mode, retry = "count", always
	}
	result, look := WaitingResult{Until: o.Until}, PeekOptions{State: ChangeDelete, GroupID: o.GroupID}
	for {
		var out struct {
			Count int64  `json:"msgCount"`
			Until int64  `json:"publishedBeforeMs"`
			Next  string `json:"nextPosition"`
			Skips bool   `json:"skipsUnreadMessages"`
		}
		params := look.appendTo(t.params(Param{"subscriptionName", subscription}, Param{"waitingMessages", mode}))
		if !result.Until.IsZero() {
			params = append(params, Param{"publishedBeforeMs", strconv.FormatInt(max(result.Until.UnixMilli(), 1), 10)})
		}
		if err := t.c.call(ctx, "SetSubscriptionMessageState", params, retry, &out); err != nil {
			return result, err
		}
		result.Messages, result.Until = result.Messages+out.Count, time.UnixMilli(out.Until)
		result.SkipsUnread = result.SkipsUnread || out.Skips
		if out.Next == "" {
			return result, nil
		}
		look.Position = out.Next
	}
}
