package sns

import (
	"context"
	"maps"
	"slices"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

type tag struct{ Key, Value string }

// readTags returns the change that adds or overwrites the tags, or nil if there are none.
func readTags(list []tag) (*api.MapChange, error) {
	if len(list) == 0 {
		return nil, nil
	}
	tags := make(map[string]string)
	for _, t := range list {
		if _, repeated := tags[t.Key]; repeated {
			return nil, invalid("Tags", "The key %s is given twice.", awswire.Quote(t.Key))
		}
		tags[t.Key] = t.Value
	}
	if len(tags) > api.MaxQueueTags {
		return nil, api.ErrTopicTags
	}
	return &api.MapChange{Set: api.NewTextMap(tags)}, awscall.CheckTags(tags, invalidParameter)
}

// setRequestTags is awscall.Call.SetRequestTags for a list.
func (c call) setRequestTags(list []tag) {
	tags := make(map[string]string)
	for _, t := range list[:min(len(list), api.MaxQueueTags+1)] {
		tags[t.Key] = t.Value
	}
	c.SetRequestTags(tags)
}

type resourceInput struct {
	ResourceARN string `query:"ResourceArn"`
}

// resourceAt is topicAt for the actions on tags, which have their own error for a missing topic.
func (c call) resourceAt(ctx context.Context, arn string) (*topic, error) {
	a, err := parseTopicARN("ResourceArn", arn)
	if err != nil {
		return nil, err
	}
	t, err := c.findTopic(ctx, a, "")
	if isNotFound(err) {
		return nil, resourceNotFound.With("Resource does not exist")
	}
	return t, err
}

type tagInput struct {
	resourceInput
	Tags []tag `query:"Tags.member"`
}

func (c call) tagResource(ctx context.Context, in *tagInput) error {
	c.setRequestTags(in.Tags)
	t, err := c.resourceAt(ctx, in.ResourceARN)
	if err != nil {
		return err
	}
	change, err := readTags(in.Tags)
	if err != nil {
		return err
	}
	return c.changeTags(ctx, t, change)
}

type untagInput struct {
	resourceInput
	TagKeys []string `query:"TagKeys.member"`
}

func (c call) untagResource(ctx context.Context, in *untagInput) error {
	t, err := c.resourceAt(ctx, in.ResourceARN)
	if err != nil {
		return err
	}
	if len(in.TagKeys) > awscall.MaxUntagKeys {
		return invalid("TagKeys", "The list has %d keys. At most %d are allowed.", len(in.TagKeys), awscall.MaxUntagKeys)
	}
	return c.changeTags(ctx, t, awscall.RemoveTags(in.TagKeys))
}

func (c call) changeTags(ctx context.Context, t *topic, change *api.MapChange) error {
	c.Result = &struct{}{} // SDKs require the empty element
	return c.Backend().SetTopicAttributes(ctx, t.target, api.TopicSettings{SNS: api.SNSTopicSettings{Tags: change}})
}

func (c call) listTagsForResource(ctx context.Context, in *resourceInput) error {
	t, err := c.resourceAt(ctx, in.ResourceARN)
	if err != nil {
		return err
	}
	var result struct {
		Tags []tag `query:"Tags.member"`
	}
	tags := t.SNS.Tags.Map()
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		result.Tags = append(result.Tags, tag{key, tags[key]})
	}
	c.Result = &result
	return nil
}
