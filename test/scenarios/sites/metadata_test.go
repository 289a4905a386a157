package sites

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/vault"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// encryptingSite starts a site with its own cluster secret and its own first access key.
func encryptingSite(t *testing.T, number int, key string) *nodetest.Cluster {
	c := nodetest.StartSite(t, number, 1, fixture.NewSecret(t), func(o *node.Options) { o.Key.ID = key })
	nodetest.Await(t, func() bool { return encrypt.IsEncrypted(c.Node(1).Vault.MaybeEncrypt("secret", vault.OwnerOfPair())) })
	return c
}

func TestBothSitesTakeChanges(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		north, south := encryptingSite(t, 1, "AKIDnorth"), encryptingSite(t, 2, "AKIDsouth")
		a, b := north.Node(1), south.Node(1)
		nodetest.LinkSites(t, a, b)
		create := func(n *nodetest.Node, name string) error {
			_, err := n.Router.CreateQueue(ctx, "1", name, api.QueueSettings{})
			return err
		}
		require.NoError(t, create(b, "asked-at-the-follower"))
		require.EqualValues(t, 1024, b.Meta.Table().Queue("1", "asked-at-the-follower").Shards[0].Set)
		require.EqualValues(t, 1, a.Meta.Table().Queue("1", "asked-at-the-follower").Shards[0].Set)
		require.ErrorIs(t, create(b, "asked-at-the-follower"), api.ErrQueueExists)

		made, err := createRootKey(ctx, b)
		require.NoError(t, err)
		_, err = b.Router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		id, err := b.Router.Subscribe(ctx, "1", "news", "hook", api.SubscriptionSettings{
			Protocol: new(api.ProtocolHTTP), Endpoint: new("http://shop:password@127.0.0.1:1/"), Secret: new("signs deliveries"), Paused: new(true),
		})
		require.NoError(t, err)
		for _, n := range []*nodetest.Node{a, b} {
			key, sub := n.Meta.Table().Key(made.ID), n.Meta.Table().SubscriptionByShard(id.Shard())
			require.True(t, encrypt.IsEncrypted(key.Secret) && encrypt.IsEncrypted(sub.Push.Secret) && encrypt.IsEncrypted(sub.Endpoint))
			key, _ = n.Vault.Key(key)
			sub, _ = n.Vault.Subscription("news", sub)
			require.Equal(t, []string{made.Secret, "signs deliveries", "http://shop:password@127.0.0.1:1/"}, []string{key.Secret, sub.Push.Secret, sub.Endpoint})
			require.NotNil(t, n.Meta.Table().Key("AKIDnorth"))
			require.Equal(t, n == b, n.Meta.Table().Key("AKIDsouth") != nil)
		}
		aside, table := *b.Meta.Table().Topic("1", "news"), b.Meta.Table()
		aside.Name = "being-renamed" // as after an interrupted adoption
		_, err = b.Meta.Commit(ctx, &meta.AdoptRecords{OwnerSince: table.Sites().OwnerSince, After: table.Adoptions(), Records: []meta.GlobalRecord{{Value: &aside}}})
		require.NoError(t, err)
		for _, name := range []string{"one", "two"} {
			require.NoError(t, create(b, name))
		}
		sub, _ := b.Vault.Subscription("news", b.Meta.Table().SubscriptionByShard(id.Shard()))
		require.Equal(t, "signs deliveries", sub.Push.Secret)
		require.NoError(t, b.Router.Unsubscribe(ctx, "1", "news", "hook"))

		order := api.SwitchID(0).Next(1)
		require.NoError(t, a.Site.Syncer.HandOver(ctx, order))
		require.False(t, b.Meta.Table().IsMetadataFollower())
		require.NoError(t, create(a, "born-in-the-south"))
		require.EqualValues(t, 2, a.Meta.Table().Queue("1", "born-in-the-south").Attributes.Site.Home)
		for _, n := range []*nodetest.Node{a, b} {
			behind, err := n.Site.Syncer.Lags(ctx)
			require.NoError(t, err)
			require.False(t, behind)
		}

		north.Stop(1)
		require.NoError(t, create(b, "twice"))
		south.Stop(1)
		a = fixture.StartAgain(north)
		require.ErrorIs(t, create(a, "twice"), api.ErrSiteDown)
		a.MustSwitch(t, adminapi.SwitchChange{To: "site-1", Force: true, OperatorConfirmed: true}, a)
		require.NoError(t, create(a, "twice"))
		b = fixture.StartAgain(south)
		nodetest.Await(t, func() bool { return len(b.Meta.Table().ConflictNotes()) > 0 })
		require.Equal(t, []string{"CreateQueue of queue 1/twice: kept, under the name twice-site2"}, b.Meta.Table().ConflictNotes())
		require.NotNil(t, a.Meta.Table().Queue("1", "twice-site2"))
	})
}

func TestRestoredSiteWaitsForAnOperator(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		ctx := nodetest.Context(t)
		north, south := nodetest.StartSite(t, 1, 1), nodetest.StartSite(t, 2, 1)
		a, b := north.Node(1), south.Node(1)
		nodetest.LinkSites(t, a, b)
		_, err := a.Router.CreateQueue(ctx, "1", "orders", api.QueueSettings{SiteMode: new(api.SiteWait)})
		require.NoError(t, err)
		send := func(n *nodetest.Node) error {
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			_, err := n.Calls().Send(ctx, "1", "orders", [][]byte{[]byte("paid")}, 0)
			return err
		}
		nodetest.Await(t, func() bool { return b.MirrorOf(ctx, "orders").Role == api.MirrorStandby && send(a) == nil })

		place := backup.Dir(t.TempDir())
		_, err = backup.Create(ctx, fixture.BackupSource(b, func() {}), place, backup.Options{})
		require.NoError(t, err)
		var bodies []string
		require.NoError(t, backup.Messages(ctx, place, backup.Queue{Name: "orders", Temp: t.TempDir()}, func(m *api.Message, _ api.State, _ api.IDSalt) error {
			bodies = append(bodies, string(m.Body))
			return nil
		}))
		require.Contains(t, bodies, "paid")
		rehearsed, err := backup.Rehearse(ctx, place, backup.Rehearsal{Temp: t.TempDir(), Secret: b.Options.Secret})
		require.NoError(t, err)
		require.Equal(t, len(bodies), rehearsed.Messages, "a rehearsal reads mirrors too")
		south.Stop(1)
		south.EmptyDisks(1)
		_, err = backup.Restore(ctx, place, backup.Target{FS: south.Machine(1).Disk.Mount(), Dir: nodetest.DataDir, Node: 1})
		require.NoError(t, err)
		_, err = south.TryRestart(1, func(o *node.Options) { o.Site = 1 })
		require.ErrorContains(t, err, "was created as site 2")

		b = fixture.StartAgain(south)
		require.True(t, b.Site.Health.Link().WentBack)
		nodetest.Await(t, func() bool { return a.Site.Health.Link().OtherWentBack })
		require.Error(t, send(b))
		b.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
		nodetest.Await(t, func() bool { return len(b.Meta.Table().Tasks()) == 0 })
		require.Equal(t, api.MirrorNone, b.MirrorOf(ctx, "orders").Role)
		msgs, err := b.Calls().Receive(ctx, "1", "orders", 16, new(time.Duration), 0)
		require.NoError(t, err)
		require.Len(t, msgs, len(bodies))
		nodetest.Await(t, func() bool { return send(b) == nil })
	})
}

// createRootKey creates a key of the first account's root user.
func createRootKey(ctx context.Context, n *nodetest.Node) (adminapi.Key, error) {
	return adminapi.ChangeKey.Call(ctx, n.AdminClient(), &adminapi.KeyChange{Do: "create"})
}
