package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
)

// doubtSubscription warns of a subscription that was made or changed, and will most likely not do what was meant. The service takes it, and so
// do programs that were written for it; only who types it can have made a slip.
func (a *app) doubtSubscription(ctx context.Context, c *client.Client, topic, name string) {
	t := c.Topic(topic)
	s, err := t.Subscription(ctx, name)
	if err != nil {
		return // it is stored; what can be said about it is not worth an error
	}
	if at, err := t.Attributes(ctx); err == nil {
		if text := filterDoubt(at.Filter, len(s.FilterTags), len(s.BindingKeys), "--"); text != "" {
			fmt.Fprintf(a.stderr, "cmq: the topic %s filters by %s: %s\n", topic, asTyped(at.Filter, filters), text)
		}
	}
	a.doubtCommas("tag", s.FilterTags)
	a.doubtCommas("key", s.BindingKeys)
	a.doubtCommas("filter-header", s.FilterHeaders)
	if s.Protocol != client.ToQueue {
		return
	}
	if _, err := c.Queue(s.Endpoint).Attributes(ctx); errors.Is(err, client.ErrQueueNotExist) {
		fmt.Fprintf(a.stderr, "cmq: there is no queue %s yet; messages wait for it until the topic's retention ends. Make it with: cmq queue create %s\n", s.Endpoint, s.Endpoint)
	}
}

// doubtCommas warns of values that are several ones for whoever typed them.
func (a *app) doubtCommas(flag string, values []string) {
	for _, v := range withCommas(values) {
		fmt.Fprintf(a.stderr, "cmq: %q is one %s, with a comma in it; for several repeat --%s\n", v, flag, flag)
	}
}

func withCommas(values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(v string) bool { return !strings.Contains(v, ",") })
}

// doubtPublication warns of tags with commas, and of tags or a key that the topic does not look at. A message may have both: programs publish the same to topics of either
// kind.
func (a *app) doubtPublication(ctx context.Context, t *client.Topic, o *client.PublishOptions) {
	if len(o.Tags) == 0 && o.RoutingKey == "" {
		return
	}
	a.doubtCommas("tag", o.Tags)
	at, err := t.Attributes(ctx)
	switch {
	case err != nil: // publishing says so, if it matters
	case at.Filter == client.ByTags && o.RoutingKey != "":
		fmt.Fprintf(a.stderr, "cmq: the topic %s filters by tags: --key is ignored\n", t.Name())
	case at.Filter == client.ByKey && len(o.Tags) > 0:
		fmt.Fprintf(a.stderr, "cmq: the topic %s filters by keys: --tag is ignored\n", t.Name())
	}
}

// filterDoubt says what becomes of tags and keys that the topic does not look at. dashes is "--" for flags, and empty for a file.
func filterDoubt(by client.Filter, tags, keys int, dashes string) string {
	switch {
	case by == client.ByTags && keys > 0 && tags == 0:
		return dashes + "key is ignored, and the subscription gets every message; narrow it with " + dashes + "tag"
	case by == client.ByTags && keys > 0:
		return dashes + "key is ignored"
	case by == client.ByKey && tags > 0:
		return dashes + "tag is ignored"
	}
	return ""
}
