package access

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestDeduplicationIDsOfASharedTopicBelongToTheirAccounts(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, operator := startTeamCluster(t)
		ctx, shop, partner, bank := t.Context(), newTeam(c, "shop"), newTeam(c, "partner"), newTeam(c, "bank")
		for name, fifo := range map[string]bool{"standard": false, "ordered": true} {
			_, err := shop.sdk.CreateTopic(ctx, name, client.TopicSettings{Rewind: new(time.Hour), FIFO: &fifo})
			require.NoError(t, err)
			for _, with := range []string{partner.Number, bank.Number} {
				share := adminapi.Share{Topic: name, Owner: shop.Number, With: with, Preset: "producer"}
				mustPost(t, operator, adminapi.ChangeShare, adminapi.ShareChange{Do: "share", Share: share})
			}
			ids, o := make(map[string]bool), client.PublishOptions{GroupID: "g", DedupID: "order-17"}
			for _, sdk := range []*client.Client{partner.sdk, shop.sdk, bank.sdk} {
				first, err := sdk.Topic(name).Publish(ctx, "paid", o)
				require.NoError(t, err)
				again, err := sdk.Topic(name).Publish(ctx, "paid", o)
				require.NoError(t, err)
				require.Equal(t, first, again)
				ids[first] = true
			}
			require.Len(t, ids, 3, name)
			history, err := shop.sdk.Topic(name).Peek(ctx, client.TopicHistory, client.PeekOptions{})
			require.NoError(t, err)
			require.Len(t, history.Messages, 3)
			require.Equal(t, "order-17", history.Messages[0].DedupID)
		}
	})
}
