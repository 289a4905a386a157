package console

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// windowHead is subscriptionHead for the messages in a topic's rewind window, which have the pages of a subscription's.
func (v *pageRequest) windowHead() (*topicHead, error) {
	t, err := v.topicHead()
	if err == nil {
		t.Sub.Subscription = &api.Subscription{Name: frontend.HistoryName}
	}
	return t, err
}

// IsWindow reports whether Sub stands for the topic's rewind window.
func (t *topicHead) IsWindow() bool {
	return t.Sub.Subscription != nil && t.Sub.Name == frontend.HistoryName
}

// PeeksWindow reports whether the topic has a rewind window whose messages the user may see.
func (v *pageRequest) PeeksWindow(t *topicHead) bool {
	return t.Rewind > 0 && !t.Shared &&
		v.Denied("RewindSubscription", t.Name) == "" &&
		v.Denied("PeekSubscriptionMessage", t.Name+"/"+frontend.HistoryName) == ""
}

// windowStatus returns what the topic's rewind window has, or nil if that is unknown.
func (v *pageRequest) windowStatus(t *topicHead) (status *api.HistoryStatus) {
	v.callIfAllowed(frontend.GetTopicAttributes, t.Name, func(ctx context.Context, to frontend.Target) {
		if found, err := v.config.Backend.HistoryStatus(ctx, to, t.Topic); err == nil {
			status = &found
		}
	})
	return status
}

// windowCount returns the number of messages in the topic's rewind window as text.
func (v *pageRequest) windowCount(t *topicHead) string {
	if status := v.windowStatus(t); status != nil {
		return formatNumber(status.Messages)
	}
	return "?"
}

// windowCountSince is windowCount for the messages that a replay from this time reads, if they can be counted in time.
func (v *pageRequest) windowCountSince(t *topicHead, from time.Time) string {
	if v.confirming() || !v.PeeksWindow(t) {
		return v.windowCount(t)
	}
	if from.Nanosecond() != 0 {
		from = from.Add(-api.RewindMargin)
	}
	f, err := v.scan(t.Name+"/"+frontend.HistoryName, api.Peek{Since: from.UnixMilli()}, math.MaxInt, nil)
	if err != nil || f.Next != "" {
		return v.windowCount(t)
	}
	return formatNumber(f.Count)
}

// CannotReplay is about starting and cancelling the replay of the subscription t.Sub.
func (v *pageRequest) CannotReplay(t *topicHead) string {
	if t.Sub.Protocol == api.ProtocolMail || t.Sub.Protocol == api.ProtocolSMS {
		return v.t("replay.notForPeople")
	}
	return cmp.Or(v.Denied("RewindSubscription", t.Name), v.Denied("SetSubscriptionAttributes", t.SubscriptionPath()))
}

// rewindSubscription starts a replay from the time in the form, after a confirmation.
func (v *pageRequest) rewindSubscription(t *topicHead) error {
	start, err := v.readRewindStart(t.Rewind)
	if err != nil {
		return err
	}
	now := v.config.Clock.Now()
	from := start.at(now)
	if refusal := t.CheckReplay(t.Sub.Protocol, from, now); refusal != nil {
		return refusal
	}
	if t.Sub.runningReplay() != nil {
		return api.ErrReplayRunning
	}
	says := []string{v.t("replay.says", formatTimestamp(from), v.windowCountSince(t, from))}
	says = append(says, v.rewindStartNotices(start)...)
	says = append(says, v.t("replay.othersWait"))
	if t.HistoryLacks(from) {
		says = append(says, v.t("window.completeSince", formatTimestamp(time.UnixMilli(t.HistorySince))))
	}
	return v.changeReplay(t, &confirmation{
		Title: t.subscriptionTitle() + " · " + v.t("jobs.rewind"), Button: v.t("jobs.rewind"), Says: says,
		Command: t.command("rewind") + " --to " + start.flagValue(),
	}, func(ctx context.Context, to frontend.Target) (status *api.ReplayStatus, err error) {
		err = start.use(v.config.Clock.Now, func(from time.Time) (err error) {
			status, err = v.config.Backend.RewindSubscription(ctx, to, from)
			return err
		})
		return status, err
	})
}

// subscribeFrom creates a subscription that begins with a replay, and opens its page, which shows the replay.
func (v *pageRequest) subscribeFrom(
	ctx context.Context, t *topicHead, to frontend.Target, s api.SubscriptionSettings,
) error {
	start, err := v.readRewindStart(t.Rewind)
	if err != nil {
		return err
	}
	return start.use(v.config.Clock.Now, func(from time.Time) error {
		s.ReplayFrom = new(from.UnixMilli())
		if _, err := v.config.Backend.Subscribe(ctx, to, s); err != nil {
			return err
		}
		return v.redirectDone("subscribed", pagePath(t.Name+"/"+v.formValue("subscription")))
	})
}

func (v *pageRequest) cancelReplay(t *topicHead) error {
	running := t.Sub.runningReplay()
	if running == nil {
		return api.ErrNoReplay
	}
	c := &confirmation{
		Title: t.subscriptionTitle() + " · " + v.t("replay.cancel"), Button: v.t("replay.cancel"),
		Says: []string{v.t("replay.cancelSays", formatNumber(running.Remaining))}, Command: t.command("rewind") + " --cancel",
	}
	c.actsOn(running.Began.UnixMilli())
	return v.changeReplay(t, c, v.config.Backend.CancelReplay)
}

func (v *pageRequest) changeReplay(
	t *topicHead, c *confirmation, change func(context.Context, frontend.Target) (*api.ReplayStatus, error),
) error {
	c.Why = v.CannotReplay(t)
	if !v.confirmed(c) {
		return nil
	}
	name := t.SubscriptionPath()
	return v.authorizedCall(frontend.SetSubscriptionAttributes, name, func(ctx context.Context, to frontend.Target) error {
		if _, err := change(ctx, to); err != nil {
			return err
		}
		return v.redirectDone("access", pagePath(name))
	})
}
