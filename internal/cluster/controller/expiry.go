package controller

import (
	"context"
	"log/slog"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
)

// expiryInterval is the time between two searches for expired subscriptions. A minute is short compared with
// api.ConfirmationTimeout.
const expiryInterval = time.Minute

// ExpireSubscriptions deletes the subscriptions that stay unconfirmed for api.ConfirmationTimeout, until the context ends. It acts
// only while this node leads set 0 at the site that owns the metadata. The Reconciler drops the subscriptions' shards.
func (m *Meta) ExpireSubscriptions(ctx context.Context, c clock.Clock, log *slog.Logger) {
	for ctx.Err() == nil {
		if table := m.Table(); m.Leading() && !table.IsMetadataFollower() {
			for _, command := range table.ExpiredSubscriptions(c.Now()) {
				call, cancel := clock.WithTimeout(ctx, c, attemptTimeout)
				_, err := m.command(call, command)
				cancel()
				if err != nil { // the next search finds the subscription again, unless it was confirmed or deleted meanwhile
					log.Debug("an unconfirmed subscription was not deleted", "topic", command.Topic, "subscription", command.Name, "err", err)
					continue
				}
				log.Info("an unconfirmed subscription was deleted", "account", command.Owner, "topic", command.Topic, "subscription", command.Name,
					"timeout", api.ConfirmationTimeout)
			}
		}
		clock.Wait(ctx, c, expiryInterval, nil)
	}
}
