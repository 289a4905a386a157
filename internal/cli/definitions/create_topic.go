package definitions

import (
	"context"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/settings"
)

// create creates the topic. A cluster below level 10 accepts no deduplication window, but its standard topics already
// have what the window 0 stands for: they refuse ids, and ignore Idempotency-Key.
func (t *topicDefinition) create(ctx context.Context, c *client.Client) error {
	s := t.settings
	_, err := settings.CreateTopic(ctx, c, t.name, s)
	if s.DedupWindow != nil && *s.DedupWindow == 0 && advice.HasReason(err, api.ErrUpgradePending) {
		s.DedupWindow = nil
		_, err = settings.CreateTopic(ctx, c, t.name, s)
	}
	return err
}
