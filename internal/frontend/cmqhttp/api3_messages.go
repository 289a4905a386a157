package cmqhttp

import (
	"context"
	"errors"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// maxMsgTagLength is the length of a MsgTag that TDMQ documents, in characters. Filter tags are shorter.
const maxMsgTagLength = 64

func messageParams(c *call, given api3Params) error {
	_ = renamed("MsgContent", "msgBody")(c, given)
	c.addListParam("msgTag", given.takeList("MsgTag"))
	return lowered("QueueName", "TopicName", "DelaySeconds")(c, given)
}

// publishApi3Message publishes with MsgTag as the tags or, if the topic filters by routing keys, as the routing key. Such a topic refuses a
// message without a key before it stores anything, so the filter type needs no lookup of its own.
func (c *call) publishApi3Message(_ context.Context, given api3Params) (any, error) {
	if err := c.translateAll(given, messageParams); err != nil {
		return nil, err
	}
	topic, err := c.topic()
	if err != nil {
		return nil, err
	}
	bodies, err := c.oneBody()
	if err != nil {
		return nil, err
	}
	if err := c.refuseDelay(); err != nil {
		return nil, err
	}
	limits := c.server.config.Limits
	limits.TagLength = maxMsgTagLength
	tags, err := c.entries("msgTag", limits.Parameters)
	if err != nil {
		return nil, err
	}
	publish := func(tags [][]byte, key []byte) error {
		publication, refusal := frontend.ReadPublication(&limits, tags, key)
		if refusal != nil {
			return refusal
		}
		reply, err := c.startAndWait(topic, &api.Publish{Bodies: bodies, Publication: publication})
		if err != nil {
			return err
		}
		return c.msgID(reply)
	}
	if err := publish(tags, nil); !errors.Is(err, api.ErrRoutingKey) {
		return nil, err
	}
	if len(tags) != 1 {
		return nil, &api3Error{"InvalidParameterValue", api.ErrRoutingKey.Error() + ": the topic filters by routing keys; send the key as exactly one MsgTag"}
	}
	return nil, publish(nil, tags[0])
}

// firstMillisecondTime separates the two units of StartConsumeTime. It is a time in 1973 as milliseconds, and in the year 5138 as seconds.
const firstMillisecondTime = 100_000_000_000

// rewindApi3Queue accepts seconds and milliseconds. The SDKs do not document the unit, and the other times of TDMQ are in milliseconds.
func (c *call) rewindApi3Queue(_ context.Context, given api3Params) (any, error) {
	if err := c.translateAll(given, lowered("QueueName", "StartConsumeTime")); err != nil {
		return nil, err
	}
	start, _, err := c.decimal("startConsumeTime")
	if err != nil || start < firstMillisecondTime {
		return nil, c.rewindQueue()
	}
	queue, err := c.queue("queueName")
	if err != nil {
		return nil, err
	}
	return nil, c.runWithoutResult(queue, &api.Rewind{Time: time.UnixMilli(min(start, maxUnixTime*1000))})
}
