package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/connection"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// Commands accept a subscription in the forms in which alarms, traces and the console print it: TOPIC/NAME, its id, or
// its destination. A name always wins, and a destination that several subscriptions have is refused.

// anyTopic stands for a topic that the user has omitted. No argument can have this value, whereas an unset shell
// variable would give an empty one.
const anyTopic = "\x00"

// splitSubscription splits "TOPIC/NAME" or "TOPIC → DESTINATION".
func splitSubscription(text string) (topic, name string, ok bool) {
	for _, separator := range []string{" → ", "/"} {
		topic, name, ok = strings.Cut(strings.TrimPrefix(text, "subscription "), separator)
		if ok && api.ValidTopicName(topic) {
			name, _, _ = strings.Cut(name, " (to ") // see api.WithDestination
			return topic, name, true
		}
	}
	return "", "", false
}

func isSubscriptionID(text string) bool {
	id, ok := api.ParseSourceID(text)
	return ok && text == api.SubscriptionID(id).String()
}

// isDestination reports whether a text is "queue NAME", a URL, a mail address or a phone number. No name is.
func isDestination(text string) bool {
	return strings.HasPrefix(text, "queue ") || strings.Contains(text, "://") || strings.ContainsAny(text, "@+")
}

// resolveSubscription returns the names of a subscription. topic may be anyTopic.
func (r addressResolver) resolveSubscription(topic, text string) (foundTopic, name string, err error) {
	if topic != anyTopic && !isSubscriptionID(text) && !isDestination(text) {
		return topic, text, nil
	}
	found, err := r.findSubscriptions(topic, text)
	switch {
	case len(found) == 0 && topic != anyTopic && api.ValidName(text): // a name can look like an id
		return topic, text, nil
	case err != nil:
		return "", "", err
	case len(found) == 0: // the text is not quoted, because a URL may be a secret
		return "", "", errors.New("no subscription has this id or destination; list them with: cmq subscription list TOPIC")
	case len(found) > 1:
		return "", "", exit.Usagef("%d subscriptions match; give one of: %s", len(found), strings.Join(found, ", "))
	}
	foundTopic, name, _ = strings.Cut(found[0], "/")
	return foundTopic, name, nil
}

// findSubscriptions returns TOPIC/NAME of the subscriptions with this name, or else with this id or destination.
func (r addressResolver) findSubscriptions(topic, text string) (found []string, err error) {
	err = r.WithClient(r.cmd, func(ctx context.Context, c *client.Client) error {
		topics := []client.TopicInfo{{Name: topic}}
		if topic == anyTopic {
			topics, err = connection.AllTopics(ctx, c, client.ListOptions{IncludeShared: true})
			if err != nil {
				return err
			}
		}
		for _, t := range topics {
			list, err := connection.AllSubscriptions(ctx, c.Topic(t.Name), "")
			if err != nil {
				return err
			}
			for _, name := range matchingNames(list, text) {
				found = append(found, t.Name+"/"+name)
			}
		}
		return nil
	})
	return found, err
}

func matchingNames(list []client.SubscriptionInfo, text string) (names []string) {
	for _, s := range list {
		if strings.EqualFold(s.Name, text) {
			return []string{s.Name}
		}
		printed := api.Subscription{Format: api.FormatSNS, Protocol: api.Protocol(s.Protocol), Endpoint: s.Endpoint}
		if s.ID == text || (isDestination(text) && s.Endpoint == text) || strings.EqualFold(printed.Destination(), text) {
			names = append(names, s.Name)
		}
	}
	return names
}

// nameOfQueue returns the generated name of the subscription to a queue, after a command has found no subscription
// with the queue's name. It returns "" for commands that delete or have read input. Those need the form "queue NAME",
// so that an unchanged script deletes no more than before.
func (r addressResolver) nameOfQueue(topic, queue string) string {
	repeatable := []string{"show", "peek", "failed-messages", "redrive", "pause", "resume", "test"}
	if !slices.Contains(repeatable, r.cmd.Name()) {
		return ""
	}
	_, name, err := r.resolveSubscription(topic, "queue "+queue)
	if err != nil || !api.IsGeneratedName(name) {
		return "" // the command's own error says what to do
	}
	return name
}

// resolveSource resolves a subscription that is given where a queue could be too.
func (r addressResolver) resolveSource(text string) (string, error) {
	topic, name, ok := splitSubscription(text)
	if !ok {
		return text, nil
	}
	topic, name, err := r.resolveSubscription(topic, name)
	return topic + "/" + name, err
}
