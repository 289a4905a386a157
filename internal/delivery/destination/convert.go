package destination

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
	"github.com/opencmq/cmq/internal/delivery/transfer"
)

const (
	// maxRawAttributes is the number of attributes that SQS allows on a message.
	maxRawAttributes = 10
	// maxEnvelope is the largest maximum message size that a queue can have. The sizes of replies rely on it.
	maxEnvelope = 1 << 20
)

// converter converts the messages of one subscription for one queue.
type converter struct {
	sub       *api.Subscription
	formatter *notification.Formatter // nil unless the subscription gets envelopes
	dropKeys  bool                    // as at AWS, a FIFO topic passes the group id and the deduplication id only to FIFO queues
	dropID    bool                    // a standard topic passes no deduplication id to a queue without a window
	ownID     bool                    // the copy gets its own UUID, even if a CMQ client has published the message
}

// convert is a transfer.Converter.
func (c *converter) convert(m *api.Message) (transfer.Converted, error) {
	if c.formatter == nil {
		return c.raw(m)
	}
	return c.envelope(m)
}

// shared returns the conversion to envelopes that the subscription can share with others, or nil.
func (c *converter) shared() *transfer.Shared {
	formatter, form := c.formatter.Shared()
	if formatter == nil {
		return nil
	}
	common := *c
	common.formatter = formatter
	convert := func(m *api.Message) (transfer.Converted, error) {
		out, err := common.envelope(m)
		if err == nil && out.Refusal == nil {
			out.Placeholder = notification.PlaceholderIn(out.Body)
		}
		return out, err
	}
	form = fmt.Sprintf("%s %t %t %t", form, c.dropKeys, c.dropID, c.ownID)
	return &transfer.Shared{Form: form, Convert: convert, Text: c.sub.SNS.UUID}
}

// onAllProcessors is the Parallel of a transfer.Destination.
func onAllProcessors(n int, do func(i int)) {
	var taken atomic.Int64
	work := func() {
		for i := int(taken.Add(1)) - 1; i < n; i = int(taken.Add(1)) - 1 {
			do(i)
			runtime.Gosched() // a signature takes about a millisecond, and requests must not wait for a series of them
		}
	}
	var helpers sync.WaitGroup
	for range min(n, runtime.GOMAXPROCS(0)) - 1 {
		helpers.Go(work)
	}
	work()
	helpers.Wait()
}

// raw returns the message's text for the subscription, with its attributes. Most messages stay unchanged, and are not even decoded.
func (c *converter) raw(m *api.Message) (transfer.Converted, error) {
	out := transfer.Unchanged(m)
	typed, structured, isCopy := m.Attributes.Scan()
	// The headers of a CMQ client, which has no Sender, are delivered in any number.
	if typed > maxRawAttributes && c.sub.Format == api.FormatSNSRaw && m.Attributes.Unpack().Sender != "" {
		out.Refusal = fmt.Errorf("the message has %d attributes; raw delivery to a queue allows %d", typed, maxRawAttributes)
	}
	dropsID := c.dropID && m.Attributes.HasDedupID()
	if !structured && !c.dropKeys && (!c.ownID || isCopy) {
		if dropsID { // the rest must arrive as in a message that has no id
			keys := m.Attributes.Keys()
			out.Attributes = m.Attributes.WithKeys(api.MessageKeys{GroupID: keys.GroupID, Priority: keys.Priority})
			out.Changed = true
		}
		return out, nil
	}
	out.Body, out.Attributes, out.Changed = notification.Text(c.sub, m), c.forQueue(m.Attributes.Unpack()), true
	out.Size, out.Marked = len(out.Body), !structured && !c.dropKeys && !dropsID
	return out, nil
}

// envelope returns the message's envelope, without attributes. Only the text in it counts against the queue's maximum message size.
func (c *converter) envelope(m *api.Message) (transfer.Converted, error) {
	content, err := c.formatter.Notification(m)
	if err != nil {
		return transfer.Converted{}, err
	}
	if len(content.Body) > maxEnvelope { // no queue can hold it, so a dead-letter queue gets the text
		out, err := c.raw(m)
		out.Refusal = fmt.Errorf("the envelope of the message has %d bytes; a queue can hold %d", len(content.Body), maxEnvelope)
		return out, err
	}
	attributes := m.Attributes.Unpack()
	attributes.Typed = nil
	return transfer.Converted{Body: content.Body, Attributes: c.forQueue(attributes), Changed: true, Size: content.TextSize}, nil
}

// unwrap is the transfer.Converter for dead letters that return to their subscription of SNS.
func unwrap(m *api.Message) (transfer.Converted, error) {
	body, attributes := notification.Unwrap(m.ID, m.Body, m.Attributes)
	return transfer.Converted{Body: body, Attributes: attributes, Changed: true, Size: len(body)}, nil
}

// forQueue returns the attributes of a converted message. They omit the values that only a topic uses.
func (c *converter) forQueue(a api.MessageAttributes) api.PackedAttributes {
	a.Subject, a.Structure, a.Sequence = "", "", 0
	if c.ownID && a.Copy == "" {
		a.Copy = api.SharedCopy
	}
	if c.dropKeys {
		a.GroupID = ""
	}
	if c.dropKeys || c.dropID {
		a.DedupID, a.DedupScope = "", ""
	}
	return a.Pack()
}
