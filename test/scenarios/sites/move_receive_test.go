package sites

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/site/link"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// startWithOneReceive starts two sites with the queue orders, which dead-letters a message after one receive. A message
// that is missing from a reply therefore never reaches a consumer. The dead-letter queue is synchronous.
func startWithOneReceive(t *testing.T, settings client.Settings) (a, b *nodetest.Cluster, orders *client.Queue) {
	a, b = nodetest.StartSite(t, 1, 3, nodetest.Quiet), nodetest.StartSite(t, 2, 1, nodetest.Quiet)
	nodetest.LinkSites(t, a.Node(1), b.Node(1))
	ctx, sdk := nodetest.Context(t), a.CMQ(1)
	_, err := sdk.CreateQueue(ctx, "dead", client.Settings{Site: client.SiteSync})
	require.NoError(t, err)
	settings.DeadLetter = &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 1}
	_, err = sdk.CreateQueue(ctx, "orders", settings)
	require.NoError(t, err)
	nodetest.Await(t, func() bool {
		status := a.Node(1).MirrorOf(ctx, "dead")
		return status.Replicating && !status.Degraded && !a.Node(1).Site.Health.Status(ctx, true).Degraded()
	})
	return a, b, sdk.Queue("orders")
}

// moveOrders moves the queue orders to the next set.
func moveOrders(t *testing.T, c *nodetest.Cluster) {
	currentSet := func() api.SetID { return c.Node(1).Meta.Table().Queue("1", "orders").Shards[0].Set }
	sets := c.Node(1).Meta.Table().DataSets()
	target := sets[(slices.Index(sets, currentSet())+1)%len(sets)]
	move := adminapi.PlacementChange{Name: "orders", Do: "move", To: []api.SetID{target}}
	_, err := adminapi.ChangePlacement.Call(c.Context(), c.Admin(1), &move)
	require.NoError(t, err)
	nodetest.Await(t, func() bool {
		table := c.Node(1).Meta.Table()
		return currentSet() == target && table.Relocation(table.Queue("1", "orders").ID) == nil
	})
}

func TestMoveKeepsTheMessagesOfRepliesThatWaitForTheMirror(t *testing.T) {
	for _, lag := range []time.Duration{10 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(fmt.Sprint(lag), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				const messages = 60
				a, b, orders := startWithOneReceive(t, client.Settings{Site: client.SiteSync})
				ctx := nodetest.Context(t)
				for range messages {
					_, err := orders.Send(ctx, "order")
					require.NoError(t, err)
				}
				nodetest.Lag(b.Machines(1), link.Replication, lag)
				var consumers sync.WaitGroup
				defer consumers.Wait()
				for i := range messages {
					consumers.Go(func() {
						<-time.After(time.Duration(i) * lag / 4)
						_, err := orders.ReceiveWith(ctx, client.ReceiveOptions{Max: 1})
						assert.NoError(t, err, "receive %d", i)
					})
				}
				moveOrders(t, a)
			})
		})
	}
}

func TestMoveKeepsTheMessagesOfRepliesThatWaitForDeadLetters(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a, b, orders := startWithOneReceive(t, client.Settings{})
		ctx := nodetest.Context(t)
		sendAndReceive := func(body, visibility string) {
			_, err := orders.Send(ctx, body)
			assert.NoError(t, err)
			response, err := a.AWS(1).Call(ctx, "sqs", "ReceiveMessage", "QueueUrl", "orders", "VisibilityTimeout", visibility)
			assert.NoError(t, err)
			assert.Equal(t, body, response["Message.Body"], response)
		}
		sendAndReceive("dead-lettered by the next receive", "0")
		nodetest.Lag(b.Machines(1), link.Replication, 400*time.Millisecond)
		var consumer sync.WaitGroup
		defer consumer.Wait()
		consumer.Go(func() { sendAndReceive("order", "30") })
		synctest.Wait()
		moveOrders(t, a)
	})
}
