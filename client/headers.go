package client

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/opencmq/cmq/client/internal/wire"
)

// Headers holds the headers that were sent with a message, as a JSON object of strings. It is empty if there are none.
type Headers string

// Get returns the value of a header, or "" if there is none. The name is case-insensitive.
func (h Headers) Get(name string) string {
	for n, text := range h.All() {
		if strings.EqualFold(n, name) {
			return text
		}
	}
	return ""
}

// All returns the headers by name, or nil if there are none.
func (h Headers) All() map[string]string {
	var all map[string]string
	if h == "" || json.Unmarshal([]byte(h), &all) != nil {
		return nil
	}
	return all
}

// SendOptions holds the optional parameters of a send.
type SendOptions struct {
	Delay time.Duration // the messages cannot be received until the delay has passed; whole seconds

	// Headers are stored with each message and stay with it when it moves. The limits are 16 headers and 4 KiB in total. A name has
	// up to 64 bytes and consists of letters, digits, "-", "_" and ".". Headers are an extension of cmq; other services
	// ignore them.
	Headers map[string]string

	// Attributes are typed attributes, which SQS and SNS clients see as message attributes. A header is an attribute of the type String,
	// so the two lists must not give a name different values. Beyond about 4 KiB, attributes count towards the size of the message.
	// Attributes and System are extensions of cmq: see ErrAttributesUnsupported.
	Attributes []MessageAttribute
	System     SystemAttributes

	// GroupID names the group of the messages. A FIFO queue delivers each group in order, and any other queue shares its consumers
	// fairly between groups. Like DedupID, it has up to 128 ASCII letters, digits and punctuation characters. GroupID, DedupID and
	// Priority are extensions of cmq: see ErrKeysIgnored. A queue that does not support them returns ErrUnsupportedCombination.
	GroupID string

	// DedupID makes a send idempotent, in a queue with a DedupWindow: within that time, a further message with this id is not stored,
	// and its send returns the id of the first message. The Client therefore retries a send after an unknown outcome if each of its
	// messages has a DedupID. For a batch, use Keys.
	DedupID string

	Priority Priority // not for FIFO queues

	// Keys has an element for each message of a batch, or is empty. Its empty fields take their values from the fields above.
	Keys []MessageKeys

	FirstQuery time.Duration // only for prepared messages: see SendPrepared
}

// defaults returns the fields that apply to all messages.
func (o *SendOptions) defaults() *Content {
	return &Content{"", o.Headers, o.Attributes, o.System, MessageKeys{o.GroupID, o.DedupID, o.Priority}, 0}
}

func (o *SendOptions) request(messages ...Content) *sendOptions {
	request := &sendOptions{delay: o.Delay, fields: requestFields(o.defaults(), o.Keys, messages)}
	if len(messages) > 0 {
		delays := make([]time.Duration, len(messages))
		for i := range messages {
			delays[i] = cmp.Or(messages[i].Delay, o.Delay)
		}
		request.setDelays(delays)
	}
	return request
}

// SendWith is Send with options.
func (q *Queue) SendWith(ctx context.Context, body string, o SendOptions) (string, error) {
	return q.send(ctx, body, o.request())
}

// BatchSendWith is BatchSend with options. In a queue that has several shards and chooses them by the keys of the messages, each shard
// stores its part of the batch separately, so after an unknown outcome the batch may be stored in part.
func (q *Queue) BatchSendWith(ctx context.Context, bodies []string, o SendOptions) ([]string, error) {
	return q.batchSend(ctx, bodies, o.request())
}

// SendNumberedWith is SendNumbered with options for all messages.
func (q *Queue) SendNumberedWith(ctx context.Context, s Session, number uint64, bodies []string, o SendOptions) ([]string, error) {
	request := o.request()
	request.session = &wire.Session{ID: s.ID, Epoch: s.Epoch, Number: number}
	return q.batchSend(ctx, bodies, request)
}

// SendPreparedWith is SendPrepared with options. A prepared message cannot be delayed.
func (q *Queue) SendPreparedWith(ctx context.Context, body string, o SendOptions) (string, error) {
	return q.send(ctx, body, o.prepared())
}

// BatchSendPreparedWith is BatchSendPrepared with options for all messages.
func (q *Queue) BatchSendPreparedWith(ctx context.Context, bodies []string, o SendOptions) ([]string, error) {
	return q.batchSend(ctx, bodies, o.prepared())
}

func (o *SendOptions) prepared() *sendOptions {
	request := o.request()
	request.prepared, request.firstQuery = true, o.FirstQuery
	return request
}
