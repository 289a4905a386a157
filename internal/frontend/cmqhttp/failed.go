package cmqhttp

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// changeFailed is SetSubscriptionMessageState with the parameter failedMessages. It redrives or deletes the next failed
// messages that match the filters of a peek.
func (c *call) changeFailed(ctx context.Context, subscription frontend.Target, mode string) error {
	if mode != "change" && mode != "count" {
		return api.ErrParameterRange("failedMessages")
	}
	if _, err := c.required("state"); err != nil {
		return err
	}
	look, err := c.readPeek()
	switch {
	case err != nil:
		return err
	case look.State != api.StateReady && look.State != api.StateDeleted:
		return api.ErrParameterRange("state")
	case look.ID != 0:
		return api.ErrUnsupported("failedMessages and msgId cannot be used together; use msgIds")
	}
	change := frontend.FailedChange{Delete: look.State == api.StateDeleted, CountOnly: mode == "count", Filter: look}
	change.Hurry = !change.Delete && !frontend.SelectsFailed(&look)
	done, err := c.backend().ChangeFailed(ctx, subscription, change)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.number("msgCount", done.Messages)
	if done.Hurried > 0 {
		c.number("hurriedMsgCount", done.Hurried)
	}
	if done.Next != nil {
		c.position("nextPosition", *done.Next)
	}
	return nil
}

// groupFailed is PeekSubscriptionMessage with the parameter groupFailed. It counts the failed messages by reason, and
// by reason and error.
func (c *call) groupFailed(ctx context.Context, subscription frontend.Target) error {
	look, err := c.readPeek()
	if err != nil {
		return err
	}
	found, err := c.backend().SummarizeFailed(ctx, subscription, look)
	if err != nil {
		return err
	}
	c.envelope(nil)
	for _, g := range jsonArray(c, "groupList", found.Summary.WithoutErrors()) {
		c.failedGroup(g)
	}
	for _, g := range jsonArray(c, "errorGroupList", found.Summary.Groups) {
		c.failedGroup(g)
	}
	if found.Next != nil {
		c.position("nextPosition", *found.Next)
	}
	return nil
}

func (c *call) failedGroup(g api.DeadLetterGroup) {
	c.out = appendString(append(c.out, `{"originalDeadLetterReason":`...), string(g.Cause))
	if g.Error != "" {
		c.text("originalDeadLetterError", g.Error)
	}
	c.number("msgNum", g.Count)
	c.number("firstTime", g.First/1000)
	c.number("lastTime", g.Last/1000)
	c.out = append(c.out, '}')
}
