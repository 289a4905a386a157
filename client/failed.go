package client

import (
	"context"
	"strings"
)

// FailedOptions selects the failed messages of a subscription; see StateFailed. The zero value selects all.
type FailedOptions struct {
	Which  PeekOptions // only its filters are used
	DryRun bool        // check the permissions and count the messages, but change nothing

	Hurried *int64 // unless it is nil, RedriveFailed adds the number of waiting retries that it has made due
}

// RedriveFailed makes a subscription deliver its failed messages again, in the order of each group. It returns their
// number. It may need many requests: after an error, at least that number were redriven, and another call takes the rest.
// Without filters, it also makes all waiting retries of the subscription due now.
//
// It is an extension of cmq, and needs HTTP.
func (t *Topic) RedriveFailed(ctx context.Context, subscription string, o FailedOptions) (int64, error) {
	return t.changeFailed(ctx, subscription, ChangeRelease, o)
}

// DeleteFailed is like RedriveFailed, but deletes the messages.
func (t *Topic) DeleteFailed(ctx context.Context, subscription string, o FailedOptions) (int64, error) {
	return t.changeFailed(ctx, subscription, ChangeDelete, o)
}

// FailedGroups is like Queue.DeadLetterGroups for the failed messages of a subscription. A group has a Reason, but no
// source or error, and its times are publish times. DeadLetterSummary.ByError has the errors.
func (t *Topic) FailedGroups(ctx context.Context, subscription string, o PeekOptions) (*DeadLetterSummary, error) {
	params := t.params(Param{"subscriptionName", subscription}, Param{"groupFailed", "true"})
	return t.c.summarize(ctx, "PeekSubscriptionMessage", o, params)
}

func (t *Topic) changeFailed(ctx context.Context, subscription, state string, o FailedOptions) (n int64, err error) {
	look, mode, retry := o.Which, "change", onlyUnsent
	if o.DryRun {
		mode, retry = "count", always
	}
	look.State, look.Position = state, ""
	if look.ID != "" { // msgId asks this action to change one message, in any state and without a dry run
		if look.IDs != "" && !strings.Contains(","+look.IDs+",", ","+look.ID+",") {
			return 0, nil
		}
		look.ID, look.IDs = "", look.ID
	}
	for {
		var out struct {
			Count   int64  `json:"msgCount"`
			Next    string `json:"nextPosition"`
			Hurried int64  `json:"hurriedMsgCount"`
		}
		params := look.appendTo(t.params(Param{"subscriptionName", subscription}, Param{"failedMessages", mode}))
		err = t.c.call(ctx, "SetSubscriptionMessageState", params, retry, &out)
		n += out.Count
		if o.Hurried != nil {
			*o.Hurried += out.Hurried
		}
		if err != nil || out.Next == "" {
			return n, err
		}
		look.Position = out.Next
	}
}
