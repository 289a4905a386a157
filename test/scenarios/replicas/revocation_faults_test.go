package replicas

import (
	"encoding/xml"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/controller"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/iam/oidc"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/store/datadir"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// failCopy makes the operations fail whose file name begins with that of the node's metadata copy and the suffix.
func (c *linkedCluster) failCopy(id api.NodeID, suffix string, err error) {
	c.Machine(id).Disk.OnOp(func(op vfs.Op) error {
		if strings.Contains(op.Name, datadir.MetadataCopy(nodetest.DataDir)+suffix) {
			return err
		}
		return nil
	})
}

// Node 5 misses a revocation, and node 4 forgets it. Together they are the majority of a data set.
func TestNodeWithoutItsCopyDoesNotReviveARevokedKey(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startLinkedCluster(t, 5)
		queue, _ := c.queueOfLastTwo()
		key := c.newKey("")
		c.Stop(5)
		c.failCopy(4, "", syscall.EIO)
		require.ErrorIs(t, c.Node(1).Meta.Change(c.Context(), &meta.EnableKey{ID: key.ID, Enabled: false}), controller.ErrNotEnforced, "the old copy stays")
		c.failCopy(4, vfs.TempSuffix, syscall.ENOSPC)
		require.NoError(t, c.Node(1).Meta.Change(c.Context(), &meta.EnableKey{ID: key.ID, Enabled: false}), "a full disk prevents no revocation")

		c.Crash(4, vfs.LoseAll)
		c.Machine(4).Disk.OnOp(nil)
		c.cut(func(a, b api.NodeID) bool { return a <= 3 && b > 3 })
		c.Restart(5)
		for range 2 { // the first start must not store metadata that the second would trust
			c.Restart(4)
			<-time.After(8 * time.Second)
			require.False(t, c.Node(5).Contact.HasLease())
			require.Error(t, c.sendAt(5, key, queue))
			c.Stop(4)
		}
		c.heal()
		c.Restart(4)
		c.AwaitReady()
		require.Error(t, c.sendAt(5, key, queue))
		nodetest.Await(t, func() bool { return c.Machine(4).Disk.Size(datadir.MetadataCopy(nodetest.DataDir)) > 0 })
	})
}

func TestMetadataCopyIsSealedAndReturnsAfterAFullDisk(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		line := secret.New()
		c := startLinkedCluster(t, 3, func(o *node.Options) { o.Secret = fixture.NewRingFile(t, line).Ring })
		stored := func() string {
			data, _ := vfs.ReadFile(c.Machine(2).Disk.Mount(), datadir.MetadataCopy(nodetest.DataDir))
			return string(data)
		}
		c.failCopy(2, vfs.TempSuffix, syscall.ENOSPC)
		key := c.newKey("")
		nodetest.Await(t, func() bool { return stored() == "" })
		c.Machine(2).Disk.OnOp(nil)
		sealed := c.Node(2).Meta.Table().Key(key.ID).Secret
		nodetest.Await(t, func() bool { return strings.Contains(stored(), sealed) })
		require.NotContains(t, stored(), key.Secret)
		require.NotContains(t, stored(), nodetest.Key().Secret)
		require.NoError(t, c.Node(1).Meta.Change(c.Context(), &meta.DeleteKey{ID: key.ID}))
		require.NotContains(t, stored(), sealed)
	})
}

func TestOnlyRevocationsAndTheirRepetitionsNeedEverySet(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startLinkedCluster(t, 5)
		ctx, admin, metadata, key := t.Context(), c.Node(1).AdminClient(), c.Node(1).Meta, c.newKey("")
		user, err := adminapi.ChangeUser.Call(ctx, admin, &adminapi.UserChange{Do: "create", User: "orders"})
		require.NoError(t, err)
		shop, err := adminapi.ChangeAccount.Call(ctx, admin, &adminapi.AccountChange{Do: "create", Account: "shop"})
		require.NoError(t, err)
		share := func(do, preset string) error {
			change := adminapi.ShareChange{Do: do, Queue: "q1", With: "shop", Preset: preset}
			_, err := adminapi.ChangeShare.Call(ctx, admin, &change)
			return err
		}
		attach := func(effect string) error {
			text := `{"version":"2.0","statement":[{"effect":"` + effect + `","action":"*","resource":"*"}]}`
			require.NoError(t, metadata.Change(ctx, &meta.PutPolicy{Policy: api.Policy{Account: "1", Name: effect, Document: text, Version: 1}}))
			return metadata.Change(ctx, &meta.SetGrant{User: user.Number, Grant: api.Grant{Policy: effect}, Given: true})
		}
		deleteKey := func() error {
			_, err := adminapi.ChangeKey.Call(ctx, admin, &adminapi.KeyChange{Do: "delete", ID: key.ID, Force: true})
			return err
		}
		confirm := func() error {
			_, err := adminapi.ListTrustRules.Call(ctx, admin, url.Values{"enforced": {""}})
			return err
		}
		c.cut(func(a, b api.NodeID) bool { return a <= 3 && b > 3 })
		c.stayReady(3*time.Second, c.ids...)

		offered := api.Sharing{Owner: "1", With: shop.Number, Name: "q1", Preset: "consumer"}
		require.NoError(t, metadata.Change(ctx, &meta.PutShare{Share: *offered.Offer()}))
		require.NoError(t, share("accept", ""))
		require.NoError(t, attach("allow"))
		require.ErrorIs(t, attach("deny"), controller.ErrNotEnforced)
		for i, revoke := range []func() error{
			deleteKey, confirm,
			func() error { return share("share", "viewer") },
			func() error { return share("unshare", "") },
		} {
			for range 2 {
				err := revoke()
				require.ErrorContains(t, err, "node 4, 5 did not confirm", i)
				require.Equal(t, adminapi.CodeUnavailable, adminapi.CodeOf(err), i)
			}
		}
		c.heal()
		nodetest.Await(t, func() bool { return confirm() == nil })
		require.Equal(t, adminapi.CodeUnknownKey, adminapi.CodeOf(deleteKey()))
	})
}

func TestCredentialsAreExchangedWithoutSetZero(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		issuer := oidctest.New(t)
		issuers := []oidc.Config{issuer.FileConfig("k8s")}
		c := startLinkedCluster(t, 5, fixture.KeepAudit, func(o *node.Options) { o.Issuers = issuers })
		queue, _ := c.queueOfLastTwo()
		for _, do := range []string{"create", "grant"} {
			change := adminapi.UserChange{Do: do, User: "orders", Grant: adminapi.Grant{Policy: "producer"}}
			_, err := adminapi.ChangeUser.Call(c.Context(), c.Admin(1), &change)
			require.NoError(t, err)
		}
		trusts := adminapi.TrustConditions{Issuer: "k8s", Audience: "cmq", Claims: map[string]string{"sub": "pod"}}
		rule, err := adminapi.AddTrustRule.Call(c.Context(), c.Admin(1), &adminapi.NewTrustRule{User: "orders", TrustConditions: trusts})
		require.NoError(t, err)
		require.NoError(t, c.Node(1).Meta.Enforce(c.Context()))
		for _, m := range c.Machines(1, 2, 3) {
			m.Silence()
		}
		c.Crash(4, vfs.LoseAll)
		c.Restart(4)
		require.NoError(t, c.Node(4).Ready(c.Context()))

		aws, began := c.AWS(4), time.Now()
		aws.KeyID, aws.Secret = "", ""
		_, body, err := aws.Post(c.Context(), "", url.Values{
			"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleSessionName": {"test"},
			"RoleArn": {rule.RoleARN}, "WebIdentityToken": {issuer.Sign(map[string]any{"sub": "pod"})},
		}.Encode())
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second)
		var got struct {
			ID     string `xml:"AssumeRoleWithWebIdentityResult>Credentials>AccessKeyId"`
			Secret string `xml:"AssumeRoleWithWebIdentityResult>Credentials>SecretAccessKey"`
		}
		require.NoError(t, xml.Unmarshal([]byte(body), &got))
		require.NotEmpty(t, got.ID, body)
		require.NoError(t, c.sendAt(5, api.AccessKey{ID: got.ID, Secret: got.Secret}, queue))
	})
}
