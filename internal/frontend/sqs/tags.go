package sqs

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

// readTags returns the change that adds or overwrites the tags.
func (c call) readTags(tags map[string]string) (*api.MapChange, error) {
	if len(tags) > api.MaxQueueTags {
		return nil, api.ErrQueueTags
	}
	if err := awscall.CheckTags(tags, invalidParameter); err != nil {
		return nil, err
	}
	return &api.MapChange{Set: api.NewTextMap(tags)}, nil
}

type tagInput struct {
	queueInput
	Tags map[string]string `query:"Tag,Key,Value"`
}

func (c call) tagQueue(ctx context.Context, in *tagInput) error {
	c.SetRequestTags(in.Tags)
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

func (c call) untagQueue(ctx context.Context, in *untagInput) error {
	q, err := c.queueAt(in.QueueURL)
	switch {
	case err != nil:
		return err
	case len(in.TagKeys) == 0 || len(in.TagKeys) > awscall.MaxUntagKeys:
		return invalidParameter.With("TagKeys must have 1 to %d keys.", awscall.MaxUntagKeys)
	}
	return c.changeTags(ctx, q, awscall.RemoveTags(in.TagKeys))
}

func (c call) changeTags(ctx context.Context, q *queue, change *api.MapChange) error {
	_, err := c.Backend().SetQueueAttributes(ctx, q.target, api.QueueSettings{SQS: api.SQSSettings{Tags: change}})
	return err
}

func (c call) listQueueTags(ctx context.Context, in *queueInput) error {
	q, err := c.queueAt(in.QueueURL)
	if err != nil {
		return err
	}
	current, err := c.Backend().FindQueue(ctx, q.target)
	if err != nil {
		return err
	}
	c.Result = &struct {
		Tags map[string]string `json:",omitempty" query:"Tag,Key,Value"`
	}{current.Attributes.SQS.Tags.Map()}
	return nil
}
