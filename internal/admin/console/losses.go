package console

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/ops/expiry"
)

// queueLosses describes the messages that a shorter retention or rewind window deletes at once, or may delete because
// they cannot be checked.
func (v *pageRequest) queueLosses(q *queueHead, s *api.QueueSettings) (losses []string) {
	retention, shorter := retentionAfter(q.Attributes.MsgRetention, s.MsgRetentionSeconds)
	window, shorterWindow := retentionAfter(q.Attributes.Rewind, s.RewindSeconds)
	if (shorter || shorterWindow) && q.Status.Partial {
		return []string{v.t("loss.unknown", q.Name)}
	}
	ctx, cancel := clock.WithTimeout(v.r.Context(), v.config.Clock, expiry.SearchTime)
	defer cancel()
	b := v.queueBacklog(q)
	if shorter {
		losses = v.lossText("loss.retention", q.Name, b, b.Loss(ctx, v.config.Clock.Now(), retention))
	}
	if shorterWindow {
		b = &expiry.Backlog{Messages: q.Status.Rewindable, OfQueueWindow: true, Peek: b.Peek}
		losses = append(losses, v.lossText("loss.window", q.Name, b, b.Loss(ctx, v.config.Clock.Now(), window))...)
	}
	return losses
}

// topicLosses is queueLosses for a topic's rewind window, and the waiting and failed messages of its subscriptions.
func (v *pageRequest) topicLosses(t *topicHead, s *api.TopicSettings) []string {
	ctx, cancel := clock.WithTimeout(v.r.Context(), v.config.Clock, expiry.SearchTime)
	defer cancel()
	losses := v.lossOfHistory(ctx, t, s)
	retention, shorter := retentionAfter(t.MsgRetention, s.MsgRetentionSeconds)
	if !shorter {
		return losses
	}
	list, err := v.subscriptions(t)
	if err != nil {
		return append(losses, v.t("loss.unknown", t.Name))
	}
	for _, one := range list {
		name := t.Name + "/" + one.Name
		label := subscriptionLabel(name, one.Destination())
		row, err := v.subscriptionNamed(t, one.Name)
		if err != nil {
			losses = append(losses, v.t("loss.unknown", label))
			continue
		}
		b := v.subscriptionBacklog(name, row.stored())
		lifetime := expiry.SubscriptionLifetime(retention, row.Push.DeadLetter != 0, row.Push.Status.FailedMessages)
		losses = append(losses, v.lossText("loss.retention", label, b, b.Loss(ctx, v.config.Clock.Now(), lifetime))...)
	}
	return losses
}

func (v *pageRequest) lossOfHistory(ctx context.Context, t *topicHead, s *api.TopicSettings) []string {
	window, shorter := retentionAfter(t.Rewind, s.RewindSeconds)
	if !shorter {
		return nil
	}
	status := v.windowStatus(t)
	if status == nil {
		return []string{v.t("loss.unknown", t.Name)}
	}
	b := v.subscriptionBacklog(t.Name+"/"+frontend.HistoryName, status.Messages)
	losses := v.lossText("loss.window", t.Name, b, b.Loss(ctx, v.config.Clock.Now(), window))
	for i := range losses {
		losses[i] += " " + v.t("window.shorter")
	}
	return losses
}

func (v *pageRequest) lossText(key, name string, b *expiry.Backlog, lost int64) []string {
	if lost == 0 {
		return nil
	}
	return []string{v.t(key, name, formatNumber(b.Messages), formatNumber(lost))}
}
