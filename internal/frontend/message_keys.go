package frontend

import "github.com/opencmq/cmq/internal/api"

// KeyLists holds the group ids, deduplication ids and priorities of the messages of one request, as the client has sent them. Each list
// is empty, has one value for all messages, or has one value for each message. An empty value means that the message has no such key.
type KeyLists struct {
	GroupIDs, DedupIDs, Priorities [][]byte
}

// Given reports whether the request has any of the lists.
func (l KeyLists) Given() bool { return len(l.GroupIDs)+len(l.DedupIDs)+len(l.Priorities) > 0 }

// AddTo validates the keys of n messages for a queue or a topic, and adds them to headers, which is a result of ReadHeaders. The
// result does not share memory with the lists.
func (l KeyLists) AddTo(headers [][]byte, n int) ([][]byte, *api.Error) {
	fits := func(list [][]byte) bool { return len(list) <= 1 || len(list) == n }
	switch {
	case !l.Given():
		return headers, nil
	case !fits(l.GroupIDs):
		return nil, api.ErrParameterBatch("groupId")
	case !fits(l.DedupIDs):
		return nil, api.ErrParameterBatch("dedupId")
	case !fits(l.Priorities):
		return nil, api.ErrParameterBatch("priority")
	case n > 1 && len(l.DedupIDs) == 1 && len(l.DedupIDs[0]) > 0:
		return nil, api.ErrUnsupported("a batch needs one deduplication id for each message; with one id for all, only the first message would be stored")
	}
	for i := range n {
		keys, refusal := l.keysOf(i)
		if refusal != nil {
			return nil, refusal
		}
		if keys == (api.MessageKeys{}) {
			continue
		}
		if headers == nil {
			headers = make([][]byte, n)
		}
		headers[i] = api.WithKeys(headers[i], keys)
	}
	return headers, nil
}

// keysOf returns the validated keys of message i.
func (l KeyLists) keysOf(i int) (api.MessageKeys, *api.Error) {
	value := func(list [][]byte) string {
		if len(list) == 0 {
			return ""
		}
		return string(list[min(i, len(list)-1)])
	}
	priority, refusal := api.ParsePriority(value(l.Priorities))
	if refusal != nil {
		return api.MessageKeys{}, refusal
	}
	keys := api.MessageKeys{GroupID: value(l.GroupIDs), DedupID: value(l.DedupIDs), Priority: priority}
	return keys, keys.Check()
}
