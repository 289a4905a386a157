package cmqhttp

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

func (c *call) publishMessage() error      { return c.publish(c.oneBody, c.msgID) }
func (c *call) batchPublishMessage() error { return c.publish(c.batchBodies, c.msgList) }

// publish publishes the bodies that read returns, all with the same tags and routing key. answer writes their ids to the response.
func (c *call) publish(read func() ([][]byte, error), answer func(*api.Reply) error) error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	bodies, err := read()
	if err != nil {
		return err
	}
	if err := c.refuseDelay(); err != nil {
		return err
	}
	publication, err := c.publication()
	if err != nil {
		return err
	}
	attributes, err := c.attributes(bodies)
	if err != nil {
		return err
	}
	session, err := c.timedSession()
	if err != nil {
		return err
	}
	allowUnmatched, err := c.boolean("allowUnmatched")
	if err != nil {
		return err
	}
	return c.start(topic, &api.Publish{
		Bodies: bodies, Attributes: attributes, Publication: publication, Session: session,
		ReportUnmatched: allowUnmatched != nil && *allowUnmatched,
	}, answer)
}

var errDelayedPublish = api.ErrUnsupported("a published message cannot have delaySeconds; " +
	"give the subscribed queue a delay, or send the message to the queue")

// refuseDelay refuses a publish that asks for a delay. Wrappers of the published clients send 0 or nothing.
func (c *call) refuseDelay() error {
	text, err := c.find("delaySeconds")
	if err != nil || len(text) == 0 {
		return err
	}
	if seconds, isNumber := parseDecimal(text); !isNumber || seconds > 0 {
		return errDelayedPublish
	}
	return nil
}

func (c *call) publication() (p api.Publication, err error) {
	key, err := c.find("routingKey")
	if err == nil && len(key) == 0 {
		key, err = c.find("routingkey") // the C++ client's spelling in batches
	}
	if err != nil {
		return p, err
	}
	tags, err := c.entries("msgTag", c.server.config.Limits.Tags)
	switch {
	case err == errTooMany:
		return p, api.ErrMsgTags
	case err != nil:
		return p, err
	}
	p, refusal := frontend.ReadPublication(&c.server.config.Limits, tags, key)
	if refusal != nil {
		return p, refusal
	}
	return p, nil
}
