package route

import (
	"context"
	"errors"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/route/layout"
)

// publish is the slow path of a Publish. It follows the topic through relocations.
//
// If the first attempt found no subscription, the topic may have moved, or may have been deleted and created again under the same name.
// So publish checks a synchronized table before it reports that, or before it lets the set discard the messages. That table has the
// topic of every subscription that was confirmed before the publish began.
func (c *call) publish(ctx context.Context, publish *api.Publish) (*api.Reply, error) {
	if layout.Outdated(c.refusal) {
		c.queue = layout.OfTopic(c.topic)
		reply, err := c.publishAt(ctx, c.topic, c.forTopic)
		if !errors.Is(err, api.ErrTopicNotExist) && !(publish.AllowUnmatched && errors.Is(err, api.ErrNoSubscription)) {
			return reply, err
		}
	}
	t, err := c.r.FindTopic(ctx, c.owner, c.name)
	if err == nil && missing(c.refusal) && c.r.metadataLost() && len(c.r.cfg.Meta.Table().Subscriptions(t.ID)) > 0 {
		err = errMetadataLost // the set contradicts the table, so the topic may have been replaced
	}
	if err == nil {
		err = unpublishable(t, publish)
	}
	if err == nil {
		err = checkPublishWork(c.r.cfg.Meta.Table(), t, publish)
	}
	if err == nil {
		publish, err = c.r.prepareForTopic(t, c.req.By, publish)
	}
	switch {
	case err != nil:
		return nil, err
	case publish.AllowUnmatched:
		return c.publishToCurrentTopic(ctx, t, *publish)
	case c.topic != nil && t.ID == c.topic.ID && t.Placed.Epoch() == c.topic.Placed.Epoch():
		return nil, api.ErrNoSubscription
	}
	return c.publishAt(ctx, t, allowFiltered(c.r.cfg.Meta.Table(), t, publish))
}

// allowFiltered returns the call that carries out Publish.AllowFiltered at the topic's set. With AllowUnmatched, a set
// still refuses a topic without subscriptions, but would discard the messages if no subscription is confirmed.
func allowFiltered(table Table, t *api.Topic, publish *api.Publish) *api.Publish {
	if publish.AllowFiltered == api.FilteredNever {
		return publish
	}
	allowed, subscriptions := *publish, table.Subscriptions(t.ID)
	allowed.AllowUnmatched = slices.ContainsFunc(subscriptions, isConfirmed)
	if publish.AllowFiltered == api.FilteredIfUnwanted && mayBeWanted(t, subscriptions, &publish.Publication) {
		allowed.AllowUnmatched = false
	}
	return &allowed
}

func isConfirmed(s *api.Subscription) bool { return s.SNS.Confirmation.State == api.Confirmed }

// mayBeWanted reports whether a message could lack a match for another reason than a subscriber's choice: its
// subscription is not confirmed yet, or the sender has forgotten the tag. For a missing routing key, see unpublishable.
func mayBeWanted(t *api.Topic, subscriptions []*api.Subscription, p *api.Publication) bool {
	lacksTag := t.Filter == api.FilterTags && len(p.Tags) == 0
	for _, s := range subscriptions {
		if s.SNS.Confirmation.State == api.PendingConfirmation {
			return true
		}
		if isConfirmed(s) && len(s.Tags) == 0 {
			lacksTag = false
		}
	}
	return lacksTag
}

// publishToCurrentTopic publishes to a topic from a synchronized table, whether or not the topic has subscriptions.
func (c *call) publishToCurrentTopic(ctx context.Context, t *api.Topic, publish api.Publish) (reply *api.Reply, err error) {
	publish.AllowNoSubscription = true
	elsewhere, err := c.r.onlyAtOtherSite(ctx, t)
	switch {
	case err != nil:
	case elsewhere:
		reply, err = api.RefusalToError(c.r.There(ctx, api.Request{Shard: t.ID.Shard(), Call: &publish, By: c.req.By}))
	default:
		reply, err = c.publishAt(ctx, t, &publish)
	}
	switch {
	case missing(err): // the topic has been deleted since
		return nil, api.ErrTopicNotExist
	case elsewhere && layout.Outdated(err): // the other site is moving the topic
		return nil, api.ErrBusy
	}
	return reply, err
}

// onlyAtOtherSite reports whether the other site is the topic's home, and this site has no mirror of the topic. This site's set would
// then discard the messages, although the topic may have subscriptions that are not replicated yet.
func (r *Router) onlyAtOtherSite(ctx context.Context, t *api.Topic) (bool, error) {
	if t.Site.Home == 0 || t.Site.Home == r.cfg.Site {
		return false, nil
	}
	reply, err := api.RefusalToError(r.DoHere(ctx, t.Set, api.Request{Shard: t.ID.Shard(), Call: &api.MirrorControl{Step: api.MirrorGetStatus, Topic: true}}))
	if err != nil {
		return false, err
	}
	status, err := api.ReadPayload[api.MirrorStatus](reply.Payload)
	return status.Role == api.MirrorNone, err
}

func (c *call) publishAt(ctx context.Context, topic *api.Topic, publish *api.Publish) (*api.Reply, error) {
	reply, err := c.runWithRetrier(ctx, c.r.newRetrier(layout.OfTopic(topic)), func(ctx context.Context, t *retrier) (*api.Reply, error) {
		return t.atTopic(ctx, api.Request{Shard: topic.ID.Shard(), Call: publish, By: c.req.By})
	})
	if errors.Is(err, api.ErrQueueNotExist) {
		return nil, api.ErrTopicNotExist
	}
	return reply, err
}

// unpublishable returns the reason why the topic cannot accept the messages, or nil.
func unpublishable(t *api.Topic, publish *api.Publish) error {
	if t.Filter == api.FilterKeys && publish.Publication.RoutingKey == "" {
		return api.ErrRoutingKey
	}
	if size := api.LargestMessage(publish); size > t.MaxMsgSize {
		return &api.SizeError{Size: size, Limit: t.MaxMsgSize, Destination: api.Phrasef("topic %s", t.Name)}
	}
	return nil
}
