package definitions

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/connection"
)

// A topic of another account is in a file with "shared: true", and has only this account's subscriptions. A plan never
// creates, changes or deletes such a topic, and prunes its subscriptions only if the file lists the topic.

// FetchShared adds the topics of other accounts to which this account has subscribed, each under one of its names.
func (all *Set) FetchShared(ctx context.Context, c *client.Client) error {
	topics, err := subscribableTopics(ctx, c)
	added := make(map[string]bool)
	for _, info := range topics {
		t, err := fetchSharedTopic(ctx, c, info.Name)
		switch {
		case errors.Is(err, client.ErrNoRights): // the key may be limited to the account's own topics
		case err != nil:
			return err
		case len(t.subscriptions) > 0 && !added[info.ID]:
			all.topics[api.FoldName(t.name)], added[info.ID] = t, true
		}
	}
	return err
}

// fetchSharedIn adds the shared topics that want lists.
func (all *Set) fetchSharedIn(ctx context.Context, c *client.Client, want *Set) error {
	if want.countShared() == 0 {
		return nil
	}
	topics, err := subscribableTopics(ctx, c)
	for _, info := range topics {
		name := api.FoldName(info.Name)
		if t := want.topics[name]; t != nil && t.shared && err == nil {
			all.topics[name], err = fetchSharedTopic(ctx, c, info.Name)
		}
	}
	return err
}

func (all *Set) countShared() (n int) {
	for _, t := range all.topics {
		if t.shared {
			n++
		}
	}
	return n
}

func subscribableTopics(ctx context.Context, c *client.Client) ([]client.TopicInfo, error) {
	topics, err := connection.AllTopics(ctx, c, client.ListOptions{IncludeShared: true})
	return slices.DeleteFunc(topics, func(t client.TopicInfo) bool {
		return !slices.Contains(api.SplitPresets(t.SharedPreset), api.SubscriberPreset)
	}), err
}

func fetchSharedTopic(ctx context.Context, c *client.Client, name string) (*topicDefinition, error) {
	t := &topicDefinition{name: name, shared: true}
	err := t.fetchSettings(ctx, c)
	// A node of release 0.9.0 lists the owner's subscriptions too, without their endpoints.
	maps.DeleteFunc(t.subscriptions, func(_ string, d *subscriptionDefinition) bool { return d.settings.Endpoint == "" })
	return t, err
}

// checkSharedTopic returns a step that blocks the plan, or nil if old is the shared topic that the file expects.
func checkSharedTopic(t, old *topicDefinition) *planStep {
	if old != nil && old.shared {
		return nil
	}
	return &planStep{verb: "create", kind: "topic", def: &t.definition,
		blocker: "it has shared: true, but no account shares a topic under this name with the preset subscriber; see: cmq share list"}
}
