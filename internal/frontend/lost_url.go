package frontend

import (
	"context"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/secret"
)

// checkResume refuses to resume a subscription whose URL was replaced by cmq cluster reseal --lost. Every delivery
// would fail, and its messages would use up their attempts.
func (b *Backend) checkResume(ctx context.Context, t *Target, change *api.SubscriptionSettings) error {
	if change.Paused == nil || *change.Paused || change.NewEndpoint != nil {
		return nil
	}
	s, err := b.subscriptionOf(ctx, t)
	if err != nil || s.Endpoint != secret.LostAddress { // the change itself reports a missing subscription
		return nil
	}
	return api.ErrUnsupported("the subscription's URL was lost with the cluster secret; " +
		"set its URL before you resume it, or create another subscription")
}
