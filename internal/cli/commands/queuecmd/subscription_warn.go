package queuecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/notice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// warnAboutSubscription warns if a created or changed subscription probably does not do what the user meant. The service accepts
// such settings, and programs may rely on that, so only the command line warns.
func warnAboutSubscription(ctx context.Context, a *app.App, c *client.Client, topic, name string) {
	t := c.Topic(topic)
	s, err := t.Subscription(ctx, name)
	if err != nil {
		return // the change has succeeded, and the warnings are optional
	}
	if at, err := t.Attributes(ctx); err == nil && usesQueueSizeLimit(&s.Subscription) {
		warnAboutSmallQueue(ctx, a, c.Queue(s.Endpoint), at.MaxMsgSize)
	}
	settings.WarnAboutCommas(a.Stderr, "tag", s.FilterTags)
	settings.WarnAboutCommas(a.Stderr, "key", s.BindingKeys)
	settings.WarnAboutCommas(a.Stderr, "filter-header", s.FilterHeaders)
	if s.Protocol != client.ToQueue {
		return
	}
	_, err = c.Queue(s.Endpoint).Attributes(ctx)
	if errors.Is(err, client.ErrQueueNotExist) {
		create := "cmq queue create " + s.Endpoint
		if api.HasFIFOSuffix(s.Endpoint) {
			create += " --fifo"
		}
		fmt.Fprintf(a.Stderr, "cmq: there is no queue %s yet; %s. Create it with: %s\n", s.Endpoint, settings.MissingQueueEffect(s.NotifyContentFormat), create)
	}
}

// warnAboutSkippedDelay names the subscriptions that skip the delay which the settings have given to a queue. A new queue
// can have subscriptions too.
func warnAboutSkippedDelay(ctx context.Context, a *app.App, c *client.Client, queue string, given *client.Settings) {
	if settings.DerefOrZero(given.Delay) == 0 {
		return
	}
	for _, s := range notice.SubscriptionsInto(ctx, c, queue) {
		printNotices(a, s.SkippedDelay(*given.Delay))
	}
}

func usesQueueSizeLimit(s *client.Subscription) bool {
	return s.Protocol == client.ToQueue && api.Format(s.NotifyContentFormat).OfSNS()
}

// warnAboutSmallQueues warns about the subscribed queues that do not get the largest messages of a topic.
func warnAboutSmallQueues(ctx context.Context, a *app.App, c *client.Client, t *client.Topic, topicLimit int) {
	all, _ := connection.AllSubscriptions(ctx, t, "") // the warnings are optional
	for _, s := range all {
		if s.Protocol != client.ToQueue || !api.ValidQueueName(s.Endpoint) {
			continue
		}
		if at, err := t.Subscription(ctx, s.Name); err == nil && usesQueueSizeLimit(&at.Subscription) {
			warnAboutSmallQueue(ctx, a, c.Queue(s.Endpoint), topicLimit)
		}
	}
}

func warnAboutSmallQueue(ctx context.Context, a *app.App, q *client.Queue, topicLimit int) {
	at, err := q.Attributes(ctx)
	if err != nil {
		return
	}
	if text := notice.SmallQueue(q.Name(), at.MaxMsgSize, topicLimit); text != "" {
		fmt.Fprintln(a.Stderr, "cmq: warning: "+text)
	}
}
