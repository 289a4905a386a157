package notice

import (
	"context"
	"fmt"

	"github.com/opencmq/cmq/client"
)

// Paused says that a subscription delivers nothing for now, if it is paused.
func Paused(t *client.Topic, name string, at *client.SubscriptionAttributes) []string {
	if at.Push.Paused == nil || !*at.Push.Paused {
		return nil
	}
	return []string{fmt.Sprintf("the subscription is paused, and delivers nothing until you run: "+
		"cmq subscription resume %s %s", t.Name(), name)}
}

// MayHaveRetries reports whether the subscription pushes, and has undelivered messages.
func MayHaveRetries(at *client.SubscriptionAttributes) bool {
	return at.Protocol != client.ToQueue && at.MsgCount > 0
}

// RetriesNeedUpgrade says that a redrive, a resume or a new URL leaves the waiting retries alone, if the cluster's
// feature level is too low. Only operators can read that level, but the list of deliveries needs the same one.
func RetriesNeedUpgrade(ctx context.Context, t *client.Topic, name string, at *client.SubscriptionAttributes) []string {
	if !MayHaveRetries(at) {
		return nil
	}
	if _, err := t.Deliveries(ctx, name, client.DeliveryOptions{Max: 1}); !client.Unsupported(err) {
		return nil
	}
	return []string{"waiting retries keep their times until the upgrade of the cluster is finalized " +
		"(cmq cluster version --finalize)"}
}
