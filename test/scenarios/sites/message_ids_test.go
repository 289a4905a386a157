package sites

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func TestMessageIDsDifferAfterEachRestoreAndStayAcrossSites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), startNumbered(t, 1)
		sqs := func(at *nodetest.Cluster, action string, params ...string) map[string]string {
			response, err := at.AWS(1).Call(ctx, "sqs", action, params...)
			require.NoError(t, err)
			require.False(t, response.Refused(), "%v", response)
			return response
		}
		prefixes := map[string]bool{"636d716d-7367": true} // of release 0.4.0
		send := func(at *nodetest.Cluster) string {
			id := sqs(at, "SendMessage", "QueueUrl", "q", "MessageBody", "m")["MessageId"]
			require.NotContains(t, prefixes, id[:13])
			prefixes[id[:13]] = true
			return id
		}
		receive := func(at *nodetest.Cluster) string {
			return sqs(at, "ReceiveMessage", "QueueUrl", "q", "VisibilityTimeout", "3600")["Message.MessageId"]
		}
		sqs(c, "CreateQueue", "QueueName", "q")
		stored, place := send(c), backup.Dir(t.TempDir())
		_, err := backup.Create(ctx, fixture.BackupSource(c.Node(1), func() {}), place, backup.Options{})
		require.NoError(t, err)
		var latest string
		for range 2 {
			c.Stop(1)
			c.EmptyDisks(1)
			_, err = backup.Restore(ctx, place, backup.Target{FS: c.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1})
			require.NoError(t, err)
			fixture.StartAgain(c)
			foreign := cmp.Or(latest, "636d716d-7367"+stored[13:])
			latest = send(c)
			requireOnlyOwnID(t, c, stored, foreign)
			requireOnlyOwnID(t, c, latest, foreign[:13]+latest[13:])
			require.Equal(t, stored, receive(c))
		}

		other := startNumbered(t, 2)
		a, b := c.Node(1), other.Node(1)
		nodetest.LinkSites(t, a, b)
		b.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, a)
		require.Equal(t, latest, receive(other))
		latest = send(other)
		a.MustSwitch(t, adminapi.SwitchChange{To: "site-1"}, b)
		a.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
		require.Equal(t, latest, receive(c))
	})
}

// requireOnlyOwnID checks that the queue q has a message with the id own, and that the cluster refuses the id foreign.
func requireOnlyOwnID(t *testing.T, c *nodetest.Cluster, own, foreign string) {
	q := c.CMQ(1).Queue("q")
	for _, o := range []client.PeekOptions{{ID: foreign}, {IDs: own + "," + foreign}} {
		_, err := q.Peek(t.Context(), o)
		require.ErrorContains(t, err, "is from another cluster")
	}
	page, err := q.Peek(t.Context(), client.PeekOptions{ID: own})
	require.NoError(t, err)
	require.Len(t, page.Messages, 1)
}
