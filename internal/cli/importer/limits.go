package importer

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
)

// messageLimits is the part of the response of CheckLimits that applies to a message.
type messageLimits struct {
	MaxDelaySeconds                                 int64
	MaxTags, MaxTagLength, MaxKeyLength, MaxKeyDots int
}

// newCheck returns inputMessage.check with the server's limits. It fetches them when the first message exceeds those of this
// release, which also apply to a server that reports none.
func (in *Input) newCheck(ctx context.Context, maxSize int) func(*inputMessage) error {
	l, fetched := api.DefaultLimits(), false
	limits := &messageLimits{l.DelaySeconds.Max, l.Tags, l.TagLength, l.KeyLength, l.KeyDots}
	return func(m *inputMessage) error {
		err := m.check(maxSize, limits)
		if err == nil || fetched || in.fetchLimits == nil {
			return err
		}
		fetched = true
		if in.fetchLimits(ctx, limits) != nil {
			return err
		}
		return m.check(maxSize, limits)
	}
}
