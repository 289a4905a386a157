package plainpost

import (
	"bytes"
	"context"
	"errors"
	"net/http"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/http1"
)

// message converts the request to a send or a publish. The result does not point into the request's buffer.
func (c *call) message(to frontend.Target) (api.Call, error) {
	if err := c.checkBody(); err != nil {
		return nil, err
	}
	o, err := c.readOptions()
	if err != nil {
		return nil, err
	}
	if c.request.Encoded && !o.keeps("content-encoding") {
		return nil, errEncoded
	}
	attributes, err := c.attributes(to, &o)
	if err != nil {
		return nil, err
	}
	bodies := [][]byte{bytes.Clone(c.request.Body)}
	if c.Action == frontend.SendMessage {
		return &api.Send{Bodies: bodies, Attributes: attributes, Delay: o.delay, Unordered: true}, nil
	}
	c.filtered = o.filtered
	publication := api.Publication{Tags: frontend.CopyStrings(o.tags), RoutingKey: string(o.routingKey)}
	return &api.Publish{
		Bodies: bodies, Attributes: attributes, Publication: publication, Unordered: true, AllowFiltered: o.filtered,
	}, nil
}

func (c *call) checkBody() error {
	r, limits := &c.request, &c.config.Limits
	slow, isSlow := errors.AsType[http1.SlowBodyError](r.Err)
	switch {
	case r.Err == nil:
		return frontend.CheckBody(limits, r.Body)
	case r.Err == http1.ErrTooLarge:
		return newFailure(http.StatusRequestEntityTooLarge, api.ErrMsgSize.Reason,
			"the body is too large; no queue or topic accepts more than %d bytes", limits.MaxMsgSize.Max)
	case r.Err == http1.ErrNoMemory:
		return frontend.ErrNoRequestMemory
	case isSlow:
		return api.ErrBodyTimeout(slow.Error())
	}
	return errIncomplete
}

// attributes returns the list for a call with one message, which is nil if the message has only a body.
func (c *call) attributes(to frontend.Target, o *options) (list []api.PackedAttributes, err error) {
	fields := api.MessageFields{GroupID: o.group}
	fields.Headers, err = c.keptHeaders(o.keep)
	if err != nil {
		return nil, err
	}
	fields.DedupID, err = c.dedupID(to)
	if err != nil || fields == (api.MessageFields{}) {
		return nil, err
	}
	packed, refusal := fields.Pack()
	if refusal == nil {
		refusal = c.config.Backend.CheckAttributes(packed, c.request.Body)
	}
	if refusal != nil {
		return nil, refusal
	}
	return []api.PackedAttributes{packed}, nil
}

// dedupID returns the deduplication id for the header Idempotency-Key. The owner of the queue usually cannot change
// what a sender puts there. So the header is ignored if the target does not deduplicate, and a value is hashed if
// it is not a valid id, or would show the secret to consumers.
func (c *call) dedupID(to frontend.Target) (string, error) {
	key := c.request.Headers.Get("idempotency-key")
	if key == nil {
		return "", nil
	}
	deduplicates, err := c.deduplicates(to)
	switch {
	case err != nil || !deduplicates:
		return "", err
	case api.ValidKey(string(key)) && !c.key.appearIn(key):
		return string(key), nil
	}
	return api.ContentDedupID(key), nil
}

// deduplicates asks the other nodes only if this node's copy of the metadata lacks the queue or topic.
func (c *call) deduplicates(to frontend.Target) (bool, error) {
	b := c.config.Backend
	ctx, cancel := context.WithTimeout(context.Background(), c.config.Port.CallTimeout)
	defer cancel()
	var err error
	if c.Action == frontend.SendMessage {
		q := b.KnownQueue(to)
		if q == nil {
			q, err = b.FindQueue(ctx, to)
		}
		return err == nil && q.Attributes.Dedup.Window > 0, err
	}
	t := b.KnownTopic(to)
	if t == nil {
		t, err = b.FindTopic(ctx, to)
	}
	return err == nil && t.UsesIdempotencyKey(), err
}
