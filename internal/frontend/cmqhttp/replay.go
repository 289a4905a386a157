package cmqhttp

import (
	"context"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// rewindSubscription starts or cancels the replay of a topic's history to a subscription, or resends one message
// of it. It is an extension.
func (c *call) rewindSubscription(ctx context.Context) error {
	subscription, err := c.subscription()
	if err != nil {
		return err
	}
	from, err := c.optionalRewindTime()
	if err != nil {
		return err
	}
	cancel, err := c.boolean("cancel")
	if err != nil {
		return err
	}
	resent, err := c.find("msgId")
	if err != nil {
		return err
	}
	var status *api.ReplayStatus
	switch cancels := cancel != nil && *cancel; {
	case resent != nil && (cancels || !from.IsZero()):
		return api.ErrUnsupported("msgId cannot be used together with startConsumeTime or cancel")
	case resent != nil:
		err = c.resendToSubscription(ctx, subscription, string(resent))
	case cancels && !from.IsZero():
		return api.ErrUnsupported("startConsumeTime and cancel cannot be used together")
	case cancels:
		status, err = c.backend().CancelReplay(ctx, subscription)
	case from.IsZero():
		return api.ErrParameterMissing("startConsumeTime")
	default:
		status, err = c.backend().RewindSubscription(ctx, subscription, from)
	}
	if err != nil {
		return err
	}
	c.envelope(nil)
	c.replayStatus(status)
	return nil
}

// readReplayFrom reads the start time of a new subscription. The response confirms it.
func (c *call) readReplayFrom(s *api.SubscriptionSettings) error {
	from, err := c.optionalRewindTime()
	if err == nil && !from.IsZero() {
		s.ReplayFrom = new(from.UnixMilli())
		c.accepted = append(c.accepted, "startConsumeTime")
	}
	return err
}

// replayStatus writes the state of a subscription's latest replay, if it has had one.
func (c *call) replayStatus(s *api.ReplayStatus) {
	if s == nil {
		return
	}
	c.text("replayState", string(s.State))
	c.unix("replayFromTime", s.From)
	c.unix("replayBeginTime", s.Began)
	if !s.HistoryBegins.IsZero() {
		c.unix("replayHistoryBeginTime", s.HistoryBegins)
	}
	if !s.Position.IsZero() {
		c.unix("replayPositionTime", s.Position)
	}
	if s.WaitsFor != "" {
		c.text("replayWaitsFor", s.WaitsFor)
	}
	c.number("replayMsgNum", s.Total)
	c.number("replayRemainingMsgNum", s.Remaining)
	c.number("replayAcceptedMsgNum", s.Accepted)
	c.number("replayMissedMsgNum", s.Missed)
	if s.SkippedGroups > 0 {
		c.number("replaySkippedGroupNum", s.SkippedGroups)
		c.texts("replaySkippedGroupIds", s.SkippedGroupIDs)
	}
}

// historyStatus writes what the history of a topic has, if the topic has a rewind window.
func (c *call) historyStatus(topic *api.Topic, s *api.HistoryStatus) {
	if topic.Rewind == 0 {
		return
	}
	if topic.HistoryLacks(topic.Created) {
		c.unix("rewindCompleteTime", time.UnixMilli(topic.HistorySince+999)) // rounded up
	}
	if s == nil {
		return
	}
	c.number("rewindMsgNum", s.Messages)
	if !s.Oldest.IsZero() {
		c.unix("oldestRewindMsgTime", s.Oldest)
	}
}
