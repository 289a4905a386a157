package route

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/converge"
	"github.com/opencmq/cmq/internal/route/layout"
)

// RewindSubscription starts a replay of the topic's history from this time.
func (r *Router) RewindSubscription(
	ctx context.Context, by api.Caller, owner, topic, name string, from time.Time,
) (*api.ReplayStatus, error) {
	t, s, err := r.findSubscription(ctx, owner, topic, name)
	if err != nil {
		return nil, err
	}
	if refusal := t.CheckReplay(s.Protocol, from, r.cfg.Clock.Now()); refusal != nil {
		return nil, refusal
	}
	return r.changeReplay(ctx, by, t, s, &api.Replay{Start: t.ReplayStart(from.UnixMilli(), r.SharedLevel())})
}

// CancelReplay ends a subscription's replay. The messages that were published since it began are then delivered.
func (r *Router) CancelReplay(ctx context.Context, by api.Caller, owner, topic, name string) (*api.ReplayStatus, error) {
	t, s, err := r.findSubscription(ctx, owner, topic, name)
	switch {
	case err != nil:
		return nil, err
	case !t.HasHistoryShard():
		return nil, api.ErrNoReplay
	}
	return r.changeReplay(ctx, by, t, s, &api.Replay{Cancel: true})
}

func (r *Router) changeReplay(
	ctx context.Context, by api.Caller, t *api.Topic, s *api.Subscription, call *api.Replay,
) (*api.ReplayStatus, error) {
	reply, err := r.newRetrier(layout.OfTopic(t)).atTopic(ctx, api.Request{Shard: s.ID.Shard(), Call: call, By: by})
	if errors.Is(err, api.ErrQueueNotExist) {
		return nil, api.ErrSubscriptionNotExist
	}
	if err != nil {
		return nil, err
	}
	status, err := api.ReadPayload[api.ReplayStatus](reply.Payload)
	return &status, err
}

// HistoryStatus describes what the history of a topic has.
func (r *Router) HistoryStatus(ctx context.Context, t *api.Topic) (status api.HistoryStatus, err error) {
	if t.Rewind == 0 {
		return status, nil
	}
	reply, err := r.newRetrier(layout.OfTopic(t)).atTopic(ctx, api.Request{Shard: t.ID.HistoryShard(), Call: &api.Status{}})
	switch {
	case errors.Is(err, api.ErrQueueNotExist): // the set has not opened the shard yet
		return status, nil
	case err != nil:
		return status, err
	}
	status.Messages = reply.Status.Active
	if status.Messages > 0 {
		status.Oldest = reply.Status.MinMsgTime
	}
	return status, nil
}

// notifyHistory is notifySubscription for the history shard of a topic, if it has one.
func (r *Router) notifyHistory(ctx context.Context, kind api.Kind, t *api.Topic) error {
	if !t.HasHistoryShard() {
		return nil
	}
	record := converge.Record{Shard: t.ID.HistoryShard(), Spec: t.HistorySpec(), Owner: t.Owner}
	retry := r.metadataRetrier(layout.OfTopic(t))
	err := retry.repeat(ctx, func() error { return r.reconcile(ctx, kind, retry.q.Shards[0].Set, record) })
	switch {
	case errors.Is(err, api.ErrQueueNotExist):
		return api.ErrTopicNotExist
	case err != nil:
		return api.AfterChange(err)
	}
	if err := r.cfg.Meta.Done(ctx, record.Shard, t.Version); err != nil {
		r.log.Info("the topic's history is ready, but the controller (the leader of replica set 0) could not be notified of that",
			"topic", t.Name, "err", err)
	}
	return nil
}
