package replicas

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// A backup of release 0.2.0 shows whether the cluster had a secret, but not whether it had certificates.
func TestRestoreNamesTheCredentialsOfTheNodes(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		setting     string
		asRelease02 bool
	}{{"cluster.secret_file", false}, {"cluster.secret_file", true}, {"peer.cert_file", false}} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				m := nodetest.New(t)
				place, bodies := backupOfOneNode(m, peerCredentials[row.setting](t), row.asRelease02)
				restored := restoreOn(m, 1, place)
				require.Equal(t, []string{row.setting}, restored.Protections)
				require.Len(t, restored.Credentials, 1)
				require.Regexp(t, `^key \w+ of \w+/root$`, restored.Credentials[0].String())

				if row.setting == "peer.cert_file" { // without the secret, the access keys would be lost as well
					n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutSecret)
					m.AwaitReady()
					require.Equal(t, bodies, fixture.ReceiveBodies(m, n, "orders", len(bodies)))
				}
			})
		})
	}
}

func TestRestoreListsEverySecuritySetting(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m := nodetest.New(t)
		place, _ := backupOfOneNode(m, configured(t, "CMQ_AUTH_UNSIGNED_ADMIN=off", "CMQ_CONSOLE_KEY_SIGN_IN=off",
			"CMQ_PROXY_TRUSTED=10.0.0.0/8", "CMQ_STORAGE_KEY_FILE=storage.key", "CMQ_MONITOR_INTERVAL=5s"), false)
		want := []string{
			"auth.unsigned_admin", "cluster.secret_file", "console.key_sign_in", "proxy.trusted", "storage.key_file",
		}
		require.ElementsMatch(t, want, restoreOn(m, 1, place).Protections)
	})
}

func TestRestoredSubscriptionKeepsItsHeadersSignatureAndPacing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, secret, place := nodetest.New(t), fixture.NewSecret(t), backup.Dir(t.TempDir())
		start := func() *nodetest.Node {
			n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers, nodetest.AllowLoopback, secret)
			m.AwaitReady()
			return n
		}
		n := start()
		awaitNewestLevel(m, n)
		nodetest.Await(t, func() bool { return len(n.Meta.Table().EncryptionKeysOf(1)) > 0 })
		merchant := fixture.NewMerchant(t, m.CMQ(1), "")
		merchant.AwaitOutage(m.CMQ(1))
		paused := func(is bool) {
			change := client.Subscription{Push: client.PushSettings{Paused: &is}}
			if is {
				change.Push.Pacing = new(client.FixedPacing)
			}
			require.NoError(t, m.CMQ(1).Topic("payments").SetSubscription(m.Context(), "shop", change))
		}
		paused(true)
		merchant.Move(m.CMQ(1))
		_, err := backup.Create(m.Context(), fixture.BackupSource(n, func() {}), place, backup.Options{})
		require.NoError(t, err)
		m.Stop(1)

		restoreOn(m, 1, place)
		require.True(t, start().Meta.Table().PushSubscriptions()[0].Push.FixedPacing)
		paused(false)
		merchant.AwaitNotices()
	})
}
