package sqs

import (
	"context"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awswire"
)

// Limits of SQS, in characters.
const (
	maxTagKey   = 128
	maxTagValue = 256
)

func validTagKey(key string) bool {
	return key != "" && utf8.RuneCountInString(key) <= maxTagKey && awswire.ValidText(key) && !strings.HasPrefix(strings.ToLower(key), "aws:")
}

// readTags returns the change that adds or overwrites the tags.
func (c *call) readTags(tags map[string]string) (*api.MapChange, error) {
	if len(tags) > api.MaxQueueTags {
		return nil, api.ErrQueueTags
	}
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		if !validTagKey(key) {
			return nil, invalidParameter.with("The tag key %s is invalid. It must have 1 to %d characters, and must not begin with aws:.", awswire.Quote(key), maxTagKey)
		}
		if utf8.RuneCountInString(tags[key]) > maxTagValue || !awswire.ValidText(tags[key]) {
			return nil, invalidParameter.with("The value of the tag %s must have at most %d characters. %s", awswire.Quote(key), maxTagValue, allowedCharacters)
		}
	}
	if !c.finalized() {
		return nil, needsUpgrade("tags")
	}
	return &api.MapChange{Set: api.NewTextMap(tags)}, nil
}

type tagInput struct {
	queueInput
	Tags map[string]string `query:"Tag,Key,Value"`
}

func (c *call) tagQueue(ctx context.Context, in *tagInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	if len(in.Tags) == 0 {
		return missing("Tags")
	}
	change, err := c.readTags(in.Tags)
	if err != nil {
		return err
	}
	return c.changeTags(ctx, q, change)
}

type untagInput struct {
	queueInput
	TagKeys []string `query:"TagKey"`
}

// maxUntagKeys keeps the metadata command small. A queue has far fewer tags.
const maxUntagKeys = 4 * api.MaxQueueTags

func (c *call) untagQueue(ctx context.Context, in *untagInput) error {
	q, err := c.queueAt(in.QueueURL)
	switch {
	case err != nil:
		return err
	case len(in.TagKeys) == 0 || len(in.TagKeys) > maxUntagKeys:
		return invalidParameter.with("TagKeys must have 1 to %d keys.", maxUntagKeys)
	case !c.finalized(): // no queue has tags
		return nil
	}
	return c.changeTags(ctx, q, &api.MapChange{Remove: slices.DeleteFunc(in.TagKeys, func(key string) bool { return !validTagKey(key) })})
}

func (c *call) changeTags(ctx context.Context, q *queue, change *api.MapChange) error {
	_, err := c.backend().SetQueueAttributes(ctx, q.target, api.QueueSettings{SQS: api.SQSSettings{Tags: change}})
	return err
}

func (c *call) listQueueTags(ctx context.Context, in *queueInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	current, err := c.backend().FindQueue(ctx, q.target)
	if err != nil {
		return err
	}
	c.result = &struct {
		Tags map[string]string `json:",omitempty" query:"Tag,Key,Value"`
	}{current.Attributes.SQS.Tags.Map()}
	return nil
}
