package topic

import (
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
)

// policy is the filter policy of a subscription. It is parsed on demand, because most readers of a snapshot never match a message.
type policy struct {
	source api.FilterPolicy
	input  Inputs
	parsed *filterpolicy.Policy // nil until parse is called, and if err is set
	err    *api.Error
}

// newPolicy returns nil if p has no text.
func newPolicy(p api.FilterPolicy) *policy {
	if p.Text == "" {
		return nil
	}
	input := Attributes
	if p.OnBody {
		input = Body
	}
	return &policy{source: p, input: input}
}

func (p *policy) parse() (bytes int) {
	if p.parsed != nil || p.err != nil {
		return 0
	}
	p.parsed, p.err = filterpolicy.Parse(p.source)
	return len(p.source.Text)
}

// match reports whether the policy accepts the message. An invalid policy, which the metadata never stores, accepts no message.
func (p *policy) match(m *Message) bool {
	p.parse()
	return p.err == nil && (m.BodyDamaged && p.input == Body || p.parsed.Match(m.Content))
}
