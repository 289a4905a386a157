package sns

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
)

type createTopicInput struct {
	Name                 string
	Attributes           map[string]string `query:"Attributes.entry,key,value"`
	Tags                 []tag             `query:"Tags.member"`
	DataProtectionPolicy string
}

func (in *createTopicInput) checkName() error {
	fifo := strings.HasSuffix(in.Name, api.FIFOSuffix)
	if !api.ValidTopicName(in.Name) || fifo != api.HasFIFOSuffix(in.Name) || fifo != strings.EqualFold(in.Attributes[fifoAttribute], "true") {
		return invalid("Topic Name", "A topic name must have 1 to %d letters, digits, hyphens or underscores. It must end with .fifo if and only if FifoTopic is true.",
			api.MaxTopicNameLength)
	}
	return nil
}

// settings validates the rest of the input, and returns the settings of the new topic.
func (in *createTopicInput) settings() (*topicChange, error) {
	if in.DataProtectionPolicy != "" {
		return nil, invalid("DataProtectionPolicy", "cmq does not support data protection policies.")
	}
	fifo := api.HasFIFOSuffix(in.Name)
	change, err := readTopicAttributes(in.Attributes, fifo)
	if err != nil {
		return nil, err
	}
	change.Groups.FIFO = &fifo
	change.SNS.Tags, err = readTags(in.Tags)
	return change, err
}

// createTopic succeeds for an existing topic if the given attributes and tags equal its current ones.
func (c call) createTopic(ctx context.Context, in *createTopicInput) error {
	if err := in.checkName(); err != nil {
		return err
	}
	c.setRequestTags(in.Tags)
	t, err := c.authorize(address{c.ownAccount(), in.Name}, "")
	if err != nil {
		return err
	}
	change, err := in.settings()
	if err != nil {
		return err
	}
	c.Result = &topicInput{c.arn(t.address)}
	// An existing topic is looked up first, because a lookup is cheaper than a refused change. Many clients create a topic to get its ARN.
	t.Topic, err = c.Backend().FindTopic(ctx, t.target)
	if errors.Is(err, api.ErrTopicNotExist) {
		_, err = c.Backend().CreateTopic(ctx, t.target, change.TopicSettings)
		if errors.Is(err, api.ErrTopicExists) { // a concurrent request has created it, or another account shares a topic under the name
			t.Topic, _ = c.Backend().FindTopic(ctx, t.target)
		}
	}
	if t.Topic == nil {
		return err
	}
	return c.compareTopic(t, in, change)
}

// compareTopic returns an error unless the existing topic t fits the input of CreateTopic. Some clients search its messages for the words
// "Topic already exists with different".
func (c call) compareTopic(t *topic, in *createTopicInput, change *topicChange) error {
	if t.Name != in.Name {
		return invalid("Topic Name", "There is a topic %s, whose name differs only in case. cmq ignores the case of names.", t.Name)
	}
	if len(in.Attributes)+len(in.Tags) > 0 { // the result of the comparison reveals the topic's attributes
		if _, denied := c.Backend().Authorize(&c.Caller, frontend.GetTopicAttributes, in.Name, ""); denied != nil {
			return denied
		}
	}
	current := c.topicAttributes(t)
	current[deliveryAttribute] = WithTopicDefaults(current[deliveryAttribute])
	if seconds := change.RewindSeconds; seconds != nil && time.Duration(*seconds)*time.Second != t.Rewind {
		return invalid("Attributes", "Topic already exists with different attributes: %s differs.", archiveAttribute)
	}
	current[archiveAttribute] = change.values[archiveAttribute] // an empty policy fits every window; see hasArchivePolicy
	for _, name := range slices.Sorted(maps.Keys(change.values)) {
		if value := change.values[name]; !awscall.SameValue(value, current[name]) && (current[name] != "" || value != topicDefaults[name]) {
			return invalid("Attributes", "Topic already exists with different attributes: %s differs.", name)
		}
	}
	tags := t.SNS.Tags.Map()
	for _, given := range in.Tags {
		if value, found := tags[given.Key]; !found || value != given.Value {
			return invalid("Tags", "Topic already exists with different tags: %s differs.", given.Key)
		}
	}
	return nil
}

func (c call) deleteTopic(ctx context.Context, in *topicInput) error {
	t, err := c.topicAt(ctx, in.TopicARN)
	if err != nil {
		return ignoreNotFound(err)
	}
	if t.Rewind > 0 {
		return archiveInUse(t.Topic)
	}
	return ignoreNotFound(c.Backend().ForceDeleteTopic(ctx, t.target))
}
