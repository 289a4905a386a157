package topic

import (
	"cmp"
	"slices"
	"strings"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
)

// Filter is the compiled filter of one subscription. Its criteria never change. It is not safe for concurrent use.
type Filter struct {
	by   api.FilterType
	tags []string
	keys []binding

	headers  []header
	policy   *policy // nil: none
	inactive bool
}

// Inputs is a set of the parts of a message that filters read, apart from its tags and its routing key.
type Inputs uint8

// The parts of a message.
const (
	Headers    Inputs = 1 << iota // Message.Headers
	Attributes                    // Message.Content, without the body
	Body                          // Message.Content, with the body
)

// Message has the Inputs of one message. All filters of a topic share it, so each part is parsed at most once.
type Message struct {
	Headers map[string]string // the result of api.HeadersByLowerName
	Content *filterpolicy.Message
	// BodyDamaged is set if the body does not match its checksum. The only replica of a set can meet such a body when it replays its
	// log. Every policy on the body then accepts the message. If a subscription got fewer messages than before the replay, the
	// deletes that follow in the log would remove undelivered messages. With more messages, it at worst delivers a message twice.
	BodyDamaged bool
}

// NewFilter makes the filter of a subscription.
func NewFilter(s *api.Subscriber) *Filter {
	f := &Filter{by: s.Filter, tags: slices.Clone(s.Tags), headers: headers(s.Headers), policy: newPolicy(s.Policy), inactive: s.Inactive}
	if f.by == api.FilterKeys {
		for _, key := range s.Keys {
			f.keys = append(f.keys, bind(key))
		}
	}
	return f
}

// Inputs returns the parts of a Message that Accepts needs.
func (f *Filter) Inputs() (inputs Inputs) {
	if len(f.headers) > 0 {
		inputs = Headers
	}
	if f.policy != nil {
		inputs |= f.policy.input
	}
	return inputs
}

// Accepts reports whether the subscription gets a message: it is active, and the message passes all its filters.
func (f *Filter) Accepts(p *api.Publication, m *Message) bool {
	return f.AcceptsPublication(p) && f.AcceptsContent(m)
}

// AcceptsStored is Accepts for a message that was read from a subscription's shard or from a history.
func (f *Filter) AcceptsStored(stored *api.Message) bool {
	if !f.AcceptsPublication(cmp.Or(stored.Publication, new(api.Publication))) {
		return false
	}
	var m Message
	if len(f.headers) > 0 {
		m.Headers = stored.Attributes.HeadersByLowerName()
	}
	if f.policy != nil {
		m.Content = filterpolicy.NewMessage(stored.Attributes, stored.Body, new(filterpolicy.Budget))
	}
	return f.AcceptsContent(&m)
}

// AcceptsPublication is the part of Accepts that is the same for all messages of a publish.
func (f *Filter) AcceptsPublication(p *api.Publication) bool {
	return !f.inactive && f.Match(p)
}

// AcceptsContent is the rest of Accepts.
func (f *Filter) AcceptsContent(m *Message) bool {
	return f.MatchHeaders(m.Headers) && (f.policy == nil || f.policy.match(m))
}

// Steps returns upper bounds for the work of AcceptsPublication, and of AcceptsContent without the policy, in the steps of
// filterpolicy.Budget.
func (f *Filter) Steps(p *api.Publication) (publication, content int) {
	words := 1 + strings.Count(p.RoutingKey, ".")
	for i := range f.keys {
		publication += words * (2 + len(f.keys[i].words))
	}
	return 2 + publication + len(f.tags)*len(p.Tags), 2 + 8*len(f.headers)
}

// ParsePolicy parses the filter policy now. Otherwise the first message does it, together with all other policies of its topic. It
// returns the number of bytes that it has parsed, which is 0 from the second call on.
func (f *Filter) ParsePolicy() (bytes int) {
	if f.policy == nil {
		return 0
	}
	return f.policy.parse()
}

// Match reports whether a message's tags or routing key match the subscription.
//
// With FilterKeys, one of the binding keys must match, so a subscription without keys gets nothing. Otherwise the tags decide: a
// subscription without tags gets every message, whatever binding keys it has, and a subscription with tags gets the messages that
// have at least one of them.
func (f *Filter) Match(p *api.Publication) bool {
	if f.by == api.FilterKeys {
		return slices.ContainsFunc(f.keys, func(b binding) bool { return b.match(p.RoutingKey) })
	}
	return len(f.tags) == 0 || slices.ContainsFunc(f.tags, func(tag string) bool { return slices.Contains(p.Tags, tag) })
}
