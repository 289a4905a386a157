package topic

import (
	"sync"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
)

// policy is the filter policy of a subscription. It is parsed for the first message, because most readers of a snapshot never match one.
type policy struct {
	input  Inputs
	parsed func() (*filterpolicy.Policy, *api.Error)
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
	return &policy{input, sync.OnceValues(func() (*filterpolicy.Policy, *api.Error) { return filterpolicy.Parse(p) })}
}

// match reports whether the policy accepts the message. An invalid policy, which the metadata never stores, accepts no message.
func (p *policy) match(m *Message) bool {
	parsed, err := p.parsed()
	return err == nil && (m.BodyDamaged && p.input == Body || parsed.Match(m.Content))
}
