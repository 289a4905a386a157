package frontend

import (
	"cmp"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/notification"
)

// FieldLists holds the api.MessageFields of the messages of one request as the client has sent them, in the order of their List. Each list
// is empty, has one value for all messages, or has one value for each message. An empty value means that the message lacks the field.
type FieldLists [api.SentFields][][]byte

// The indexes of the keys in FieldLists.
const groupIDs, dedupIDs, priorities = 1, 2, 3

// HasKeys reports whether the request has group ids, deduplication ids or priorities.
func (l *FieldLists) HasKeys() bool { return len(l[groupIDs])+len(l[dedupIDs])+len(l[priorities]) > 0 }

// ReadAttributes validates the fields of the messages with these bodies, and returns them in the form that calls use. The result does not
// share memory with the lists. Like CheckBatch, it leaves the limit of the specific queue or topic to the router.
func (b *Backend) ReadAttributes(limits *api.Limits, l *FieldLists, bodies [][]byte) (list []api.PackedAttributes, refusal *api.Error) {
	longest, n := 0, len(bodies)
	for i, values := range l {
		if len(values) > 1 && len(values) != n {
			return nil, api.ErrParameterBatch(new(api.MessageFields).List()[i].Name)
		}
		longest = max(longest, len(values))
	}
	switch {
	case longest == 0:
		return nil, nil
	case n > 1 && len(l[dedupIDs]) == 1 && len(l[dedupIDs][0]) > 0:
		return nil, api.ErrUnsupported("a batch needs one deduplication id for each message; with one id for all, only the first message would be stored")
	}
	var packed api.PackedAttributes
	total := 0
	for i, body := range bodies {
		if i < longest {
			packed, refusal = l.of(i).Pack()
		}
		refusal = cmp.Or(refusal, b.CheckAttributes(packed, body))
		if refusal != nil {
			return nil, refusal
		}
		total += api.MessageSize(body, packed)
		if n > 1 && total > limits.BatchBytes {
			return nil, api.ErrBatchSize
		}
		if list == nil && !packed.IsZero() {
			list = make([]api.PackedAttributes, n)
		}
		if list != nil {
			list[i] = packed
		}
	}
	return list, nil
}

// of returns the fields of message i.
func (l *FieldLists) of(i int) *api.MessageFields {
	f := new(api.MessageFields)
	fields := f.List()
	for k, values := range l {
		if len(values) > 0 {
			*fields[k].Value = string(values[min(i, len(values)-1)])
		}
	}
	return f
}

// CheckAttributes checks the rules that involve more than the attributes.
func (b *Backend) CheckAttributes(packed api.PackedAttributes, body []byte) *api.Error {
	if _, structured, _ := packed.Scan(); structured && !notification.HasDefaultText(body) {
		return api.ErrAttributes(`with MessageStructure json, the body must be a JSON object that has a string under the key "default"`)
	}
	return nil
}
