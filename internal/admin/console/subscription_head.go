package console

import (
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// subscriptionHead is topicHead with the subscription that the URL names. A user may see the messages of a
// subscription without the permission to read its attributes; Sub then has only its name.
func (v *pageRequest) subscriptionHead() (*topicHead, error) {
	t, err := v.topicHead()
	if err != nil {
		return nil, err
	}
	t.Sub.Subscription = &api.Subscription{Name: v.r.PathValue("subscription")}
	if v.Denied("GetSubscriptionAttributes", t.SubscriptionPath()) != "" {
		return t, nil
	}
	t.Sub, err = v.subscriptionNamed(t, t.Sub.Name)
	if err != nil {
		return nil, err
	}
	t.Sub.Problems = problemsOf(t.Sub.Subscription, &v.topicLoads(t.Topic)[0])
	return t, nil
}

// problemsOf returns the problems of a subscription. Without its load, they are only those that its settings show.
func problemsOf(s *api.Subscription, topic *api.TopicLoad) []api.Problem {
	if problems, known := topic.Problems[s.ID]; known {
		return problems
	}
	return s.Problems(new(api.Load), &api.QueueLoad{Queue: new(api.Queue)}, "")
}

// SubscriptionPath returns TOPIC/SUBSCRIPTION.
func (t *topicHead) SubscriptionPath() string { return t.Name + "/" + t.Sub.Name }

func (t *topicHead) subscriptionTitle() string {
	if t.IsWindow() {
		return t.Name
	}
	return subscriptionLabel(t.SubscriptionPath(), t.Sub.Destination())
}

// command returns a subcommand of cmq subscription for Sub.
func (t *topicHead) command(verb string) string {
	return "cmq subscription " + verb + " " + t.Name + " " + t.Sub.Name
}

// subscriptionLabel replaces a generated name in NAME or TOPIC/NAME with the subscription's destination, if the user
// may see that. Commands accept the result.
func subscriptionLabel(path, destination string) string {
	start := strings.LastIndex(path, "/") + 1
	isVisible := strings.Contains(destination, "://") || strings.ContainsAny(destination, "@+")
	if queue, found := strings.CutPrefix(destination, "queue "); found {
		isVisible = queue != "" && queue != api.Mask
	}
	if !isVisible || !api.IsGeneratedName(path[start:]) {
		return path
	}
	if start == 0 {
		return escapeControls(destination)
	}
	return path[:start-1] + " → " + escapeControls(destination)
}

// isSubscription reports whether name is TOPIC/SUBSCRIPTION, and not the name of a queue.
func isSubscription(name string) bool { return strings.Contains(name, "/") }

// pagePath returns the path of the page of a queue, or of TOPIC/SUBSCRIPTION. A rewind window has its topic's page.
func pagePath(name string) string {
	if topic, isWindow := strings.CutSuffix(name, "/"+frontend.HistoryName); isWindow {
		return "topic/" + topic
	}
	if isSubscription(name) {
		return "topic/" + strings.Replace(name, "/", "/subscription/", 1)
	}
	return "queue/" + name
}
