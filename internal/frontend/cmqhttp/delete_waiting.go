package cmqhttp

import (
	"context"
	"math"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

var errWaitingFilter = api.ErrUnsupported(
	"waitingMessages selects messages only by publishedBeforeMs and groupId; remove the other filters")

// deleteWaiting is SetSubscriptionMessageState with the parameter waitingMessages.
func (c *call) deleteWaiting(ctx context.Context, subscription frontend.Target, mode string) error {
	if mode != "change" && mode != "count" {
		return api.ErrParameterRange("waitingMessages")
	}
	if _, err := c.required("state"); err != nil {
		return err
	}
	look, err := c.readPeek()
	group := look.GroupID
	look.GroupID = nil
	switch {
	case err != nil:
		return err
	case look.State != api.StateDeleted:
		return api.ErrParameterRange("state")
	case look.Searches() || look.Since != 0 || look.Until != 0:
		return errWaitingFilter
	}
	deletion := frontend.WaitingDeletion{CountOnly: mode == "count", From: look.From, GroupID: group}
	deletion.Until, err = c.integerOr("publishedBeforeMs", api.Range{Min: 1, Max: math.MaxInt64}, 0)
	if err != nil {
		return err
	}
	n, err := c.backend().DeleteWaiting(ctx, subscription, &deletion)
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.number("msgCount", n)
	c.number("publishedBeforeMs", deletion.Until)
	if deletion.SkipsUnread {
		c.flag("skipsUnreadMessages", true)
	}
	if deletion.From != nil {
		c.position("nextPosition", *deletion.From)
	}
	return nil
}
