package console

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// deleteWaiting deletes the messages that a subscription has yet to deliver, or those of a rewind window: all, or those
// before the time and of the group in the form.
func (v *pageRequest) deleteWaiting(t *topicHead) error {
	name, deletion := t.SubscriptionPath(), frontend.WaitingDeletion{CountOnly: true}
	if text := v.formValue("until"); text != "" {
		at, ok := v.parseTime(text)
		if !ok {
			return v.localizedError("bad.moment")
		}
		deletion.Until = max(at.UnixMilli(), 1)
	}
	look := api.Peek{Until: deletion.Until}
	v.endSelection(&look, v.config.Clock.Now)
	deletion.Until = look.Until
	group, err := v.selectedGroup("waitingGroup")
	if err != nil {
		return err
	}
	if group != "" {
		deletion.GroupID = &group
	}
	n, err := v.applyDeletion(name, &deletion)
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Reason == api.ErrReplayRunning.Reason {
		return v.localizedError("waiting.replays")
	}
	if err != nil {
		return err
	}
	until := formatTimestamp(time.UnixMilli(deletion.Until))
	c := &confirmation{
		Title: t.subscriptionTitle() + " · " + v.t("waiting.delete"), Button: v.t("waiting.delete"), Type: t.Sub.Name,
		Says:    []string{v.t("waiting.confirm", n, until), v.t("waiting.shared")},
		Command: t.command("delete-messages") + " --waiting" + formatFlags("group", group, "until", until),
	}
	if group != "" {
		c.Says = append(c.Says, v.t("waiting.ofGroup", group))
	} else {
		c.Says = append(c.Says, v.t("waiting.ofAllGroups"))
	}
	if deletion.SkipsUnread {
		c.destroys(loss{"unread", v.t("waiting.skipsUnread")})
	}
	if t.IsWindow() {
		c.Title, c.Button, c.Type = t.Name+" · "+v.t("window.delete"), v.t("window.delete"), t.Name
		c.Says = []string{v.t("window.confirm", n, until), v.t("window.copiesStay")}
		c.destroys(v.replayLosses(t)...)
	}
	c.selects(n)
	if !v.confirmed(c) {
		return nil
	}
	deletion.CountOnly = false
	if _, err := v.applyDeletion(name, &deletion); err != nil {
		return err
	}
	return v.redirectDone("access", pagePath(name)+"/messages")
}

// applyDeletion executes all parts of a deletion, and returns the number of its messages.
func (v *pageRequest) applyDeletion(name string, deletion *frontend.WaitingDeletion) (n int64, err error) {
	next := func(ctx context.Context, to frontend.Target) error {
		part, err := v.config.Backend.DeleteWaiting(ctx, to, deletion)
		if err != nil && n > 0 && !deletion.CountOnly {
			return api.AfterChange(err)
		}
		n += part
		return err
	}
	for more := true; more && err == nil; more = deletion.From != nil {
		err = v.authorizedCall(frontend.SetSubscriptionMessageState, name, next)
	}
	return n, err
}
