package route

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/topic"
	"github.com/opencmq/cmq/internal/observe/trace"
	"github.com/opencmq/cmq/internal/route/layout"
)

var errNoAttempts = api.ErrUnsupported("the subscription delivers to a queue, so it makes no delivery attempts; " +
	"trace a message to see whether it has arrived")

// createdMargin is how much earlier than a subscription's creation its attempts are searched, because the controller
// and the topic's set have different clocks.
const createdMargin = time.Hour

// ListAttempts returns a page of a subscription's attempts, from the traces of both sites.
func (r *Router) ListAttempts(
	ctx context.Context, owner, topic, name string, outcome api.AttemptOutcome, from api.AttemptPosition, limit int,
) (api.AttemptPage, error) {
	t, s, err := r.findSubscription(ctx, owner, topic, name)
	switch {
	case err != nil:
		return api.AttemptPage{}, err
	case s.Protocol == api.ProtocolQueue:
		return api.AttemptPage{}, errNoAttempts
	case r.SharedLevel() < api.FeatureDeliveryTools:
		return api.AttemptPage{}, api.ErrUpgradePending
	}
	q := &api.AttemptQuery{
		Shard: s.ID.Shard(), Outcome: outcome, Max: limit + from.Skip,
		Since: s.Created.Add(-createdMargin).UnixMilli(), Until: from.Until,
	}
	ctx, cancel := clock.WithTimeout(ctx, r.cfg.Clock, traceTimeout)
	defer cancel()
	var there []api.AttemptList
	var asking sync.WaitGroup
	if r.cfg.Meta.Table().Sites().Linked() {
		asking.Go(func() { there = r.attemptsThere(ctx, q) })
	}
	here, unanswered := r.readAttempts(ctx, t, q)
	asking.Wait()
	page := trace.PageOfAttempts(append(here, there...), from, limit)
	if len(page.Attempts) == 0 {
		return page, unanswered // an empty list is conclusive only if all sets have answered
	}
	return page, nil
}

// readAttempts asks the sets that have, or may have had, a topic. It returns what it got, even with an error.
func (r *Router) readAttempts(ctx context.Context, t *api.Topic, q *api.AttemptQuery) ([]api.AttemptList, error) {
	sets := []api.SetID{t.Set}
	if table := r.cfg.Meta.Table(); t.Placed.Relocations > 0 || table.Relocation(api.QueueID(t.ID)) != nil {
		sets = table.DataSets()
	}
	lists, errs := make([]api.AttemptList, len(sets)), make([]error, len(sets))
	var asking sync.WaitGroup
	for i, set := range sets {
		asking.Go(func() {
			reply, err := api.RefusalToError(r.DoHere(ctx, set, api.Request{Call: &api.ReadTrace{Attempts: q}}))
			if err == nil {
				lists[i], err = api.ReadPayload[api.AttemptList](reply.Payload)
			}
			lists[i].Incomplete = lists[i].Incomplete || err != nil
			errs[i] = err
		})
	}
	asking.Wait()
	return lists, errors.Join(errs...)
}

// attemptsHere answers the other site with a list for each set.
func (r *Router) attemptsHere(ctx context.Context, q *api.AttemptQuery) *api.Reply {
	ctx, cancel := clock.WithTimeout(ctx, r.cfg.Clock, traceTimeout-time.Second) // a partial reply must arrive in time
	defer cancel()
	var lists []api.AttemptList
	table := r.cfg.Meta.Table()
	if s := table.SubscriptionByShard(q.Shard); s != nil && table.TopicByID(s.Topic) != nil {
		lists, _ = r.readAttempts(ctx, table.TopicByID(s.Topic), q) // a failure makes its list incomplete
	}
	return &api.Reply{Payload: api.Payload(lists)}
}

// attemptsThere asks the other site.
func (r *Router) attemptsThere(ctx context.Context, q *api.AttemptQuery) (lists []api.AttemptList) {
	reply, err := api.RefusalToError(r.There(ctx, api.Request{Call: &api.ReadTrace{Attempts: q}}))
	if err == nil {
		lists, err = api.ReadPayload[[]api.AttemptList](reply.Payload)
	}
	if err != nil {
		return []api.AttemptList{{Incomplete: true}}
	}
	return lists
}

// ResendToSubscription gives a subscription a copy of one message of its topic's history.
func (r *Router) ResendToSubscription(
	ctx context.Context, by api.Caller, owner, topicName, name string, id api.MsgID,
) error {
	t, request, err := r.prepareResend(ctx, owner, topicName, name, id)
	if err != nil {
		return err
	}
	request.By = by
	_, err = r.newRetrier(layout.OfTopic(t)).atTopic(ctx, request)
	if errors.Is(err, api.ErrQueueNotExist) {
		return api.ErrSubscriptionNotExist
	}
	return err
}

// CheckResend returns the refusal that ResendToSubscription would return now. It changes nothing.
func (r *Router) CheckResend(ctx context.Context, owner, topicName, name string, id api.MsgID) error {
	_, _, err := r.prepareResend(ctx, owner, topicName, name, id)
	return err
}

// prepareResend returns the topic, and the request that stores the copy.
func (r *Router) prepareResend(
	ctx context.Context, owner, topicName, name string, id api.MsgID,
) (_ *api.Topic, none api.Request, _ error) {
	t, s, err := r.findSubscription(ctx, owner, topicName, name)
	if err != nil {
		return nil, none, err
	}
	if refusal := t.CheckResend(s); refusal != nil {
		return nil, none, refusal
	}
	if r.SharedLevel() < api.FeatureDeliveryTools {
		return nil, none, api.ErrUpgradePending
	}
	position, m, err := r.findInHistory(ctx, t, id)
	if err != nil {
		return nil, none, err
	}
	if !topic.NewFilter(s.Subscriber(t)).AcceptsStored(m) {
		return nil, none, api.ErrResendFiltered
	}
	page := &api.ReplayPage{Resend: true}
	page.Add(position, m)
	return t, api.Request{Shard: s.ID.Shard(), Call: page}, nil
}

// findInHistory returns a message of a topic's history with its position.
func (r *Router) findInHistory(ctx context.Context, t *api.Topic, id api.MsgID) (uint64, *api.Message, error) {
	for look := (api.Peek{ID: id, Max: 1}); ; {
		request := api.Request{Shard: t.ID.HistoryShard(), Call: new(look)}
		reply, err := r.newRetrier(layout.OfTopic(t)).atTopic(ctx, request)
		if errors.Is(err, api.ErrQueueNotExist) { // the set has not opened the shard yet
			return 0, nil, api.ErrNotInHistory
		}
		if err != nil {
			return 0, nil, err
		}
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		switch {
		case err != nil:
			return 0, nil, err
		case len(page.Messages) > 0:
			return page.Messages[0].At.Seq, &reply.Messages[0], nil
		case page.Next == nil:
			return 0, nil, api.ErrNotInHistory
		}
		look.From = page.Next
	}
}

// HurryRetries makes the waiting retries of a subscription due now, and returns their number. Below
// api.FeatureDeliveryTools they keep their times.
func (r *Router) HurryRetries(ctx context.Context, by api.Caller, shard api.ShardID) (n int64, err error) {
	s := r.cfg.Meta.Table().SubscriptionByShard(shard)
	if s == nil || s.Protocol == api.ProtocolQueue || r.SharedLevel() < api.FeatureDeliveryTools {
		return 0, nil
	}
	for upTo := uint64(api.AllRetries); ; {
		call := &api.ChangeFailed{Action: api.HurryRetries, RetriesUpTo: upTo}
		reply, err := r.Follow(ctx, api.Request{Shard: shard, Call: call, By: by})
		if err != nil {
			return n, err
		}
		part, err := api.ReadPayload[api.FailedChanged](reply.Payload)
		n += part.Messages
		if err != nil || part.Next == nil {
			return n, err
		}
		upTo = part.Next.Seq
	}
}
