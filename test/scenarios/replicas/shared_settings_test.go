package replicas

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/ops/doctor"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/support/nodetest"
	"github.com/opencmq/cmq/test/support/tier"
)

// configured makes a node report the default configuration, changed by environment variables.
func configured(t *testing.T, environ ...string) nodetest.Option {
	c := config.Default()
	_, err := config.Override(&c, environ)
	require.NoError(t, err)
	return func(o *node.Options) { o.SharedSettings = func() []drift.Setting { return c.Shared() } }
}

// awaitSettings waits until all running nodes report their settings to the node.
func awaitSettings(m *nodetest.Cluster, id api.NodeID) {
	require.Eventually(m.T, func() bool { return len(m.Node(id).Settings.Collect(m.Context()).Nodes) == len(m.Nodes()) }, nodetest.StepTimeout, 10*time.Millisecond)
}

func compareSettings(t *testing.T, n *nodetest.Node) *adminapi.Settings {
	state, err := adminapi.GetState.Call(nodetest.Context(t), n.AdminClient(), url.Values{adminapi.CompareSettings: {""}})
	require.NoError(t, err)
	return state.Settings
}

func tempFile(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	return path
}

// hiddenText is in every value that must not be shown.
const hiddenText = "hunter2"

// otherValue returns a value of the setting that is not its default.
func otherValue(k *config.Key) string {
	value, listed := map[string]string{
		"sqs.account_numbers": "1=123456789012", "proxy.trusted": "10.0.0.9", "push.allow": "10.0.0.0/8", "tls.required": "true",
		"push.sms_url": "https://sms.example/?k=" + hiddenText, "push.sms_body": hiddenText, "auth.issuers": "{name: k8s, url: 'https://k8s.test'}",
		"trace.otlp_endpoint": "http://user:" + hiddenText + "@collector", "tls.admin_required": "true",
	}[k.Name]
	_, notDuration := time.ParseDuration(k.Default)
	switch {
	case listed:
		return value
	case k.Secret:
		return hiddenText
	case len(k.Values()) > 0:
		return k.Values()[slices.IndexFunc(k.Values(), func(v string) bool { return v != k.Default })]
	case notDuration == nil && k.Default != "0":
		return "77s"
	}
	return "77"
}

func TestEverySettingThatMustAgreeIsReported(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		var third atomic.Pointer[node.Options]
		configure := func(environ ...string) {
			o := new(node.Options)
			configured(t, environ...)(o)
			third.Store(o)
		}
		asThird := func(o *node.Options) {
			o.SharedSettings = func() []drift.Setting { return third.Load().SharedSettings() }
		}
		configure()
		m.StartNode(1, three, configured(t))
		m.StartNode(2, three, configured(t))
		m.StartNode(3, three, asThird)
		m.AwaitReady()
		secretFile := tempFile(t, []byte(hiddenText))
		for _, k := range config.Keys() {
			name, environ := k.Name, []string{k.Env + "=" + otherValue(&k)}
			switch name {
			case "tls.key_file", "peer.key_file": // a key is valid only with its certificate
				continue
			case "tls.cert_file": // by itself, it would also change the effect of tls.required
				environ = append(environ, "CMQ_TLS_REQUIRED=false")
			case "storage.key_file", "storage.key_command": // nodes may have different keys, so only the effect is compared
				name = drift.StorageEncryption
			case drift.StorageEncryption: // "on" is valid only with a key
				environ = []string{k.Env + "=on", "CMQ_STORAGE_KEY_FILE=" + secretFile}
			case "push.smtp_password_file", "push.sms_authorization_file", "trace.otlp_authorization_file":
				name, environ = name[:len(name)-len("_file")], []string{k.Env + "=" + secretFile}
			}
			if k.Scope == config.Local {
				continue
			}
			configure(environ...)
			if tier.Large() { // the restarts take seconds
				m.Stop(3)
				m.StartNode(3, three, asThird)
			}
			awaitSettings(m, 1)
			warnings, notices := doctor.JudgeSettings(compareSettings(t, m.Node(1)), doctor.Warning)
			found := append(warnings, notices...)
			require.Len(t, found, 1, k.Name)
			require.Regexp(t, "^the setting "+name+" differs: .* on node 1, 2; .* on node 3$", found[0].What)
			require.NotContains(t, found[0].What, hiddenText)
		}
	})
}

func TestSecretsAndAuthoritiesAreComparedByContent(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		_, ca, _, err := peerauth.NewAuthority(time.Hour)
		require.NoError(t, err)
		_, otherCA, _, err := peerauth.NewAuthority(time.Hour)
		require.NoError(t, err)
		m.StartNode(1, three, configured(t, "CMQ_PUSH_SMTP_PASSWORD="+hiddenText, "CMQ_TLS_CLIENT_CA_FILE="+tempFile(t, ca),
			"CMQ_PUSH_ALLOW=10.0.0.1,10.1.0.0/16", "CMQ_LOG_LEVEL=debug"))
		m.StartNode(2, three, configured(t, "CMQ_PUSH_SMTP_PASSWORD_FILE="+tempFile(t, []byte(hiddenText+"\n")), "CMQ_TLS_CLIENT_CA_FILE="+tempFile(t, ca),
			"CMQ_PUSH_ALLOW=10.1.0.0/16,10.0.0.1/32"))
		m.StartNode(3, three, configured(t, "CMQ_PUSH_SMTP_PASSWORD="+hiddenText+"x", "CMQ_TLS_CLIENT_CA_FILE="+tempFile(t, otherCA),
			"CMQ_PUSH_ALLOW=10.0.0.1,10.1.0.0/16"))
		m.AwaitReady()
		awaitSettings(m, 2)
		settings := compareSettings(t, m.Node(2))
		require.Len(t, settings.Differences, 2)
		require.Equal(t, "tls.client_ca_file", settings.Differences[0].Setting)
		require.Equal(t, "the setting push.smtp_password differs: hidden value 1 on node 1, 2; hidden value 2 on node 3", settings.Differences[1].What())
		response, err := json.Marshal(settings)
		require.NoError(t, err)
		require.NotContains(t, string(response), hiddenText)
		for _, s := range m.Node(3).SharedSettings() {
			if s.Hidden {
				require.NotContains(t, string(response), s.Digest)
			}
		}
	})
}

func TestOnlyOperatorsSeeTheTextOfSettings(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a := nodetest.StartSite(t, 1, 1, configured(t, "CMQ_PUSH_ALLOW=10.7.0.0/16", "CMQ_TLS_REQUIRED=true")).Node(1)
		b := nodetest.StartSite(t, 2, 1, configured(t, "CMQ_PUSH_SMS_URL=https://sms.example/token/?to={to}")).Node(1)
		nodetest.LinkSites(t, a, b)
		remote := &adminapi.Client{URL: "http://node", Transport: adminapi.HandlerTransport(a.AdminHandler().ServeHTTP)}
		for _, client := range []*adminapi.Client{remote, remote.Via(1)} {
			state, err := adminapi.GetState.Call(nodetest.Context(t), client, url.Values{adminapi.CompareSettings: {""}})
			require.NoError(t, err)
			require.Equal(t, `the setting tls.required differs: "true" on node 1 of site-1; "false" on node 1 of site-2. `+
				"Also, the setting push.allow differs: hidden value 1 on node 1 of site-1; not set on node 1 of site-2. "+
				"Also, the setting push.sms_url differs: not set on node 1 of site-1; hidden value 1 on node 1 of site-2",
				drift.Summary(state.Settings.Differences))
		}
		require.Contains(t, drift.Summary(compareSettings(t, a).Differences), "10.7.0.0/16")
	})
}

func TestNewNodeGetsEverySettingThatMustAgree(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		password, file := tempFile(t, []byte(hiddenText)), tempFile(t, []byte("no certificate"))
		clusterSecret := tempFile(t, []byte(secret.New()))
		environ := []string{
			"CMQ_CLUSTER_NAME=test", "CMQ_CLUSTER_SECRET_FILE=" + clusterSecret, "CMQ_CLUSTER_BALANCE=off", "CMQ_SITE_NUMBER=2", "CMQ_SITE_ADDR=:7000",
			"CMQ_TLS_CERT_FILE=" + file, "CMQ_TLS_KEY_FILE=" + file, "CMQ_TLS_CLIENT_CA_FILE=" + file, "CMQ_TLS_REQUIRED=true",
			"CMQ_PUSH_ALLOW=10.0.0.0/8,fd00::/8", "CMQ_PUSH_SMTP_PASSWORD_FILE=" + password, "CMQ_PUSH_SMS_URL=https://sms.example/?to={to}&t={text}",
			"CMQ_SQS_ACCOUNT_NUMBERS=1=123456789012", "CMQ_LIMITS_REQUEST_BYTES=1MiB", "CMQ_STORAGE_SCRUB_RATE=0",
		}
		configOf := func(environ ...string) (*nodetest.Node, adminapi.NodeConfig) {
			m := nodetest.New(t)
			n := m.StartNode(1, []api.NodeID{1}, nodetest.WithoutPeers, configured(t, environ...))
			m.AwaitReady()
			c, err := adminapi.GetNodeConfig.Call(m.Context(), n.AdminClient(), url.Values{"node": {"2"}, "peer": {"10.0.0.2:7672"}})
			require.NoError(t, err)
			require.NotContains(t, c.YAML, hiddenText)
			return n, c
		}
		n, printed := configOf(environ...)
		require.Len(t, printed.Steps, 5)
		require.Contains(t, printed.Steps, "cluster.secret_file: copy "+clusterSecret+" from another node")
		joiner, err := config.Load(config.Sources{File: tempFile(t, []byte(printed.YAML))})
		require.NoError(t, err, printed.YAML)
		require.Empty(t, drift.Compare(drift.Site{Nodes: []drift.Node{{ID: 1, Settings: n.SharedSettings()}, {ID: 2, Settings: joiner.Shared()}}}, drift.Site{}))
		require.Equal(t, "10.0.0.2:7000", joiner.Site.Addr)
		require.Equal(t, config.Default().Storage, joiner.Storage, "local settings are not copied")

		_, printed = configOf("CMQ_PUSH_SMS_BODY=key="+hiddenText, "CMQ_PUSH_SMS_AUTHORIZATION="+hiddenText)
		_, err = config.Load(config.Sources{File: tempFile(t, []byte(printed.YAML))})
		require.ErrorContains(t, err, "push.sms_body has no value", "the node does not start without the hidden values")
		require.ErrorContains(t, err, "push.sms_authorization_file")
	})
}

func TestDrainToANodeWithHarmfulSettingsIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, three := nodetest.New(t), []api.NodeID{1, 2, 3}
		const allow, required = "CMQ_PUSH_ALLOW=10.0.0.0/8", "CMQ_TLS_REQUIRED=true"
		for _, id := range three {
			m.StartNode(id, three, configured(t, allow, required))
		}
		m.AwaitReady()
		require.Eventually(t, func() bool {
			_, ok, err := m.Node(1).Upgrade.Finalize(m.Context())
			return ok && err == nil
		}, nodetest.StepTimeout, 10*time.Millisecond)
		drain := func(ignore bool, environ ...string) (adminapi.Nodes, error) {
			joinCluster(m, 4, 1, configured(t, environ...))
			defer m.Stop(4)
			m.AwaitReady()
			awaitSettings(m, 1)
			change := &adminapi.NodeChange{Do: "drain", Node: 3, Successor: 4, DryRun: !ignore, IgnoreSettings: ignore}
			return adminapi.ChangeNode.Call(m.Context(), m.Node(1).AdminClient(), change)
		}
		_, err := drain(false, required)
		require.Equal(t, adminapi.CodeSettingsDiffer, adminapi.CodeOf(err))
		require.ErrorContains(t, err, `push.allow differs: "10.0.0.0/8" on node 1, 2, 3; not set on node 4`)

		nodes, err := drain(false, allow, required, "CMQ_AUTH_UNSIGNED_ADMIN=off", "CMQ_PUSH_SMTP_ADDR=mail:25", "CMQ_CLUSTER_BALANCE=off")
		require.NoError(t, err, "a node with more protection and more abilities is accepted")
		require.Len(t, nodes.Warnings, 3)

		joinCluster(m, 4, 1, configured(t, required))
		m.AwaitReady()
		awaitSettings(m, 1)
		nodes, err = adminapi.ChangeNode.Call(m.Context(), m.Node(1).AdminClient(), &adminapi.NodeChange{Do: "drain", Node: 3, DryRun: true})
		require.NoError(t, err)
		require.Len(t, nodes.Warnings, 1, "a drain without a target may move replicas to node 4 too")
		m.Stop(4)

		m.Stop(3)
		_, err = drain(false, allow)
		require.ErrorContains(t, err, "tls.required", "a lost node's successor is compared with the remaining nodes")

		nodes, err = drain(true, allow)
		require.NoError(t, err)
		require.Contains(t, nodes.Warnings[0], "tls.required")
		require.True(t, m.Node(1).Meta.Table().StateOf(3).Draining)
	})
}

func TestSwitchoverToASiteWithHarmfulSettingsIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		a := nodetest.StartSite(t, 1, 1, configured(t, "CMQ_PUSH_ALLOW=10.0.0.0/8", "CMQ_PUSH_SMTP_ADDR=north:25", "CMQ_SQS_PUBLIC_URL=https://north")).Node(1)
		b := nodetest.StartSite(t, 2, 1, configured(t, "CMQ_PUSH_SMTP_ADDR=south:25", "CMQ_SITE_NUMBER=2")).Node(1)
		nodetest.LinkSites(t, a, b)
		const difference = `the setting push.allow differs: "10.0.0.0/8" on node 1 of site-1; not set on node 1 of site-2`
		for _, n := range []*nodetest.Node{a, b} {
			p, err := n.Site.Switches.Switch(nodetest.Context(t), &adminapi.SwitchChange{To: "site-2"})
			require.NoError(t, err)
			require.False(t, p.Started)
			require.Contains(t, p.Checks, api.SwitchCheck{
				Name:    api.SettingsCheck,
				Problem: difference + ". A switchover could lose messages or lower security. Correct the configuration, or add --ignore-settings",
			})
		}
		status := a.Site.Health.Status(nodetest.Context(t), false)
		require.True(t, status.Degraded())
		require.Equal(t, difference, status.Troubles[len(status.Troubles)-1].What)
		warnings, notices := doctor.JudgeSettings(compareSettings(t, a), doctor.Warning)
		require.Empty(t, notices)
		require.Len(t, warnings, 1, "each site may have its own mail server, URL and number")

		p := b.MustSwitch(t, adminapi.SwitchChange{To: "site-2", IgnoreSettings: true}, a)
		require.Contains(t, p.Checks, api.SwitchCheck{Name: api.SettingsCheck, Problem: difference, Warning: true})
	})
}
