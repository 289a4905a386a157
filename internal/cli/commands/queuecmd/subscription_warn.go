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
// such settings, and programs may rely on that, so only the command line warns. format is the format that the user has given, or "".
func warnAboutSubscription(ctx context.Context, a *app.App, c *client.Client, topic, name, format string) {
	t := c.Topic(topic)
	s, err := t.Subscription(ctx, name)
	if err != nil {
		return // the change has succeeded, and the warnings are optional
	}
	if at, err := t.Attributes(ctx); err == nil {
		if s.Protocol == client.ToQueue {
			warnAboutSmallQueue(ctx, a, c.Queue(s.Endpoint), at.MaxMsgSize)
		}
		if text := settings.IgnoredFilterWarning(at.Filter, &s.Subscription, "--"); text != "" {
			fmt.Fprintf(a.Stderr, "cmq: the topic %s filters by %s: %s\n", topic, settings.FilterName(at.Filter), text)
		}
	}
	settings.WarnAboutCommas(a.Stderr, "tag", s.FilterTags)
	settings.WarnAboutCommas(a.Stderr, "key", s.BindingKeys)
	settings.WarnAboutCommas(a.Stderr, "filter-header", s.FilterHeaders)
	if s.Protocol != client.ToQueue {
		return
	}
	if api.Format(s.NotifyContentFormat).OfSNS() && format != "" && format != s.NotifyContentFormat {
		fmt.Fprintf(a.Stderr, "cmq: --format is ignored, and the subscription keeps the format %s; use sns or sns-raw\n",
			settings.FormatName(s.NotifyContentFormat))
	}
	if _, err := c.Queue(s.Endpoint).Attributes(ctx); errors.Is(err, client.ErrQueueNotExist) {
		create := "cmq queue create " + s.Endpoint
		if api.HasFIFOSuffix(s.Endpoint) {
			create += " --fifo"
		}
		fmt.Fprintf(a.Stderr, "cmq: there is no queue %s yet; %s. Create it with: %s\n", s.Endpoint, settings.MissingQueueEffect(s.NotifyContentFormat), create)
	}
}

// warnAboutSmallQueues warns about the subscribed queues that do not accept the largest messages of a topic.
func warnAboutSmallQueues(ctx context.Context, a *app.App, c *client.Client, t *client.Topic, topicLimit int) {
	all, _ := connection.AllSubscriptions(ctx, t, "") // the warnings are optional
	for _, s := range all {
		if s.Protocol == client.ToQueue && api.ValidQueueName(s.Endpoint) {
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
