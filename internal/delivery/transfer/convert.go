package transfer

import (
	"errors"
	"fmt"
	"slices"

	"github.com/opencmq/cmq/internal/api"
)

// Converter returns a published message in the form that a subscription's queue gets. It does no I/O and does not modify m. After an
// error, the transfer is retried.
//
// Transfer numbers identify the messages, so each arrives once even if two attempts convert it differently. But the group id of the
// result must always be the same, because it chooses the shard.
type Converter func(m *api.Message) (Converted, error)

// Converted is the result of a Converter.
type Converted struct {
	Body       []byte
	Attributes api.PackedAttributes
	Changed    bool // Body or Attributes differ from the stored message
	Marked     bool // the only change is the api.SharedCopy in Attributes, so the result is the same for all subscriptions that add it
	Size       int  // the bytes that count against the queue's maximum message size
	// Placeholder is an offset in Body. Only Shared.Convert sets it.
	Placeholder int
	// Refusal says why the subscription's queue must not get the message. A dead-letter queue still gets Body and Attributes. Only the
	// Converter of a Destination with FailFast may set it.
	Refusal error
}

// Unchanged returns the result for a message that needs no conversion.
func Unchanged(m *api.Message) Converted {
	return Converted{Body: m.Body, Attributes: m.Attributes, Size: len(m.Body)}
}

func (to *Destination) convert(m *api.Message) (Converted, error) {
	if to.Convert == nil {
		return Unchanged(m), nil
	}
	return to.Convert(m)
}

// change says how much a conversion has changed a list of messages.
type change uint8

const (
	unchanged change = iota
	marked           // see Converted.Marked
	rewritten
)

// convertPrefix converts the longest prefix of an outbox's messages that the queue accepts and that fits into one transfer. If a message
// ends the prefix, refusal or err says why.
func (to *Destination) convertPrefix(messages []api.Message) (fit []Converted, refusal, err error) {
	all, errs := make([]Converted, len(messages)), make([]error, len(messages))
	size, converted := 0, 0
	for i := range messages {
		if i == converted { // the steps grow with the prefix, so that little work is wasted if it ends early
			converted = min(2*i+4, len(messages))
			to.forEach(converted-i, func(k int) { all[i+k], errs[i+k] = to.convert(&messages[i+k]) })
		}
		size += len(all[i].Body)
		switch {
		case errs[i] != nil:
			return all[:i], nil, errs[i]
		case all[i].Refusal != nil:
			return all[:i], all[i].Refusal, nil
		case to.MaxMsgSize > 0 && all[i].Size > to.MaxMsgSize:
			return all[:i], sizeError{all[i].Size, to.MaxMsgSize}, nil
		case i > 0 && size > moveBytes:
			return all[:i], nil, nil
		}
	}
	return all, nil, nil
}

// sizeError is errTooLarge with its values. Its text leaves them out, because users select dead letters by that text.
type sizeError struct{ size, limit int }

func (sizeError) Error() string { return errTooLarge.Error() }
func (sizeError) Unwrap() error { return errTooLarge }

// causeOf says for a trace why the queue cannot get a message. The reader of a trace may not be allowed to see the
// queue's name, so the text has none.
func causeOf(reason error) string {
	if e, ok := errors.AsType[sizeError](reason); ok {
		return fmt.Sprintf("the message has %d bytes; the destination queue accepts %d", e.size, e.limit)
	}
	return reason.Error()
}

// forEach calls do for the numbers below n.
func (to *Destination) forEach(n int, do func(i int)) {
	if to.Parallel != nil {
		to.Parallel(n, do)
		return
	}
	for i := range n {
		do(i)
	}
}

// deliverable returns the messages of convertPrefix in their converted form. It does not modify messages.
func deliverable(messages []api.Message, to *Destination) (fit []api.Message, changed change, refusal, err error) {
	converted, refusal, err := to.convertPrefix(messages)
	fit = messages[:len(converted)]
	for i, c := range converted {
		if !c.Changed {
			continue
		}
		if changed == unchanged {
			fit, changed = slices.Clone(fit), marked
		}
		if !c.Marked {
			changed = rewritten
		}
		fit[i].Body, fit[i].Attributes = c.Body, c.Attributes
	}
	return fit, changed, refusal, err
}

// convertDeadLetters converts the messages in place. A dead-letter queue accepts every message.
func convertDeadLetters(messages []api.Message, from api.ShardID, to *Destination) error {
	for i := range messages {
		c, err := to.convert(&messages[i])
		if err != nil {
			return err
		}
		messages[i].Body, messages[i].Attributes = c.Body, c.Attributes.InQueue(from.Queue())
	}
	return nil
}
