package replicas

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/cluster/drift"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/internal/raft/transport/peerauth"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

const cardNumber = "card 4711-0815"

// protectedCluster has three nodes that share a configuration file, a storage key, a secret and a certificate.
type protectedCluster struct {
	*nodetest.Cluster
	dir string
}

func startProtected(t *testing.T) protectedCluster {
	c := protectedCluster{dir: t.TempDir()}
	c.Cluster = nodetest.New(t, func(o *node.Options) { c.configure(o) })
	c.write("key", secret.New())
	c.write("secret", secret.New())
	c.issueCertificate(1000 * time.Hour)
	c.write("cmq.yaml", strings.ReplaceAll(`data_dir: data
auth: {secret_id: a, secret_key: long-enough-secret}
cluster: {name: test, secret_file: DIR/secret}
tls: {cert_file: DIR/tls.crt, key_file: DIR/tls.key}
storage: {key_file: DIR/key}
`, "DIR", c.dir))
	three := []api.NodeID{1, 2, 3}
	for _, id := range three {
		c.StartNode(id, three)
	}
	c.AwaitReady()
	c.AwaitNewestLevel()
	_, err := c.CMQ(1).CreateQueue(c.Context(), "pay", client.Settings{})
	require.NoError(t, err)
	_, err = c.CMQ(1).Queue("pay").SendWith(c.Context(), cardNumber, client.SendOptions{})
	require.NoError(t, err)
	awaitCanStop(c.Cluster, 3, http.StatusOK, "can stop")
	return c
}

// configure reads the files as cmq server does.
func (c protectedCluster) configure(o *node.Options) {
	from := config.Sources{File: filepath.Join(c.dir, "cmq.yaml"), Environ: []string{
		fmt.Sprint("CMQ_NODE_ID=", o.ID), "CREDENTIALS_DIRECTORY=" + filepath.Join(c.dir, "credentials"),
	}}
	cfg, err := config.Load(from)
	require.NoError(c.T, err)
	o.Secret, err = secret.Read(cfg.Cluster.SecretFile)
	require.NoError(c.T, err)
	o.Storage.Keys, err = cfg.Storage.KeySource().Read(c.T.Context())
	require.NoError(c.T, err)
	o.ClientTLS.Cert, o.ClientTLS.Key = cfg.TLS.CertFile, cfg.TLS.KeyFile
	o.Storage.Decrypt, o.Balance, o.NextStart = cfg.Storage.Encryption == "off", true, from.NextStart
	o.SharedSettings = func() []drift.Setting { return cfg.Shared() }
}

// write replaces a file by swapping a symbolic link, as Kubernetes does.
func (c protectedCluster) write(name, content string) {
	version := filepath.Join(c.T.TempDir(), name)
	require.NoError(c.T, os.WriteFile(version, []byte(content), 0o600))
	require.NoError(c.T, os.Symlink(version, version+".link"))
	require.NoError(c.T, os.Rename(version+".link", filepath.Join(c.dir, name)))
}

func (c protectedCluster) read(name string) string {
	content, err := os.ReadFile(filepath.Join(c.dir, name))
	require.NoError(c.T, err)
	return string(content)
}

// replace edits a file, and returns the function that restores it.
func (c protectedCluster) replace(name, from, to string) (undo func()) {
	before := c.read(name)
	c.write(name, strings.Replace(before, from, to, 1))
	return func() { c.write(name, before) }
}

func (c protectedCluster) issueCertificate(validity time.Duration) {
	authority, _, _, err := peerauth.NewAuthority(validity)
	require.NoError(c.T, err)
	cert, key, err := authority.IssueServer([]string{"localhost"}, validity)
	require.NoError(c.T, err)
	c.write("tls.crt", string(cert))
	c.write("tls.key", string(key))
}

// whyCannotStop asks node 1 once.
func (c protectedCluster) whyCannotStop(id string) string {
	_, why := fixture.StatusAndBody(adminapi.CanStop.Call(c.Context(), c.Node(1).AdminClient(), url.Values{"node": {id}}))
	return why
}

func (c protectedCluster) awaitAlarm(rule string) {
	require.Eventually(c.T, func() bool {
		list, _ := c.Node(1).Monitoring.Monitor.Alarms(c.Context(), "")
		return slices.ContainsFunc(list, func(a api.Alarm) bool { return a.Rule == rule })
	}, 3*time.Minute, time.Second, "the alarm %s", rule)
}

func hasPlaintext(m *nodetest.Machine) bool {
	return slices.ContainsFunc(m.Disk.Files(), func(name string) bool {
		if strings.Contains(name, "ballast") {
			return false
		}
		content, _ := vfs.ReadFile(m.Disk.Mount(), name) // the node may have removed the file
		return strings.Contains(string(content), cardNumber)
	})
}

func TestMistakeIsReportedBeforeAnyDamage(t *testing.T) {
	for _, row := range []struct {
		name, refusal, alarm string
		make                 func(c protectedCluster) (refusal string, repair func())
	}{
		{"overwritten key", "files of this node still need it", "restart-blocked", func(c protectedCluster) (string, func()) {
			undo := c.replace("key", c.read("key"), secret.New())
			<-time.After(2 * time.Minute)
			require.ErrorContains(c.T, c.Node(3).Options.Storage.Keys.Reload(), "# lost-key: ", "SIGHUP is no consent")
			return c.whyCannotStop("3"), undo
		}},
		{"lost key", "files of this node still need it", "restart-blocked", func(c protectedCluster) (string, func()) {
			c.write("key", secret.New()+"\n# lost-key: another\n")
			return c.whyCannotStop("3"), func() { c.replace("key", "another", c.Node(3).Encryption.Status().Key) }
		}},
		{"expired certificate", "the certificate has expired", "restart-blocked", func(c protectedCluster) (string, func()) {
			c.issueCertificate(30 * time.Second)
			c.Node(3).Certs.Reload()
			c.awaitAlarm("certificate-expiring")
			require.Contains(c.T, c.whyCannotStop("3"), "can stop")
			<-time.After(30 * time.Second)
			require.Contains(c.T, c.whyCannotStop("3"), "can stop", "a restart loses nothing, and may bring a new certificate")
			expiredCert, expiredKey := c.read("tls.crt"), c.read("tls.key")
			c.issueCertificate(1000 * time.Hour)
			c.Node(3).Certs.Reload()
			synctest.Wait()
			c.write("tls.crt", expiredCert) // the node now has the only valid copy
			c.write("tls.key", expiredKey)
			return c.whyCannotStop("3"), func() { c.issueCertificate(1000 * time.Hour) }
		}},
		{"broken configuration", "the configuration is invalid", "restart-blocked", func(c protectedCluster) (string, func()) {
			undo := c.replace("cmq.yaml", "storage:", "storge:")
			return c.whyCannotStop("1"), undo
		}},
		{"node without a key", "node 4 has no storage key", "", func(c protectedCluster) (string, func()) {
			n := joinCluster(c.Cluster, 4, 1, func(o *node.Options) { o.Storage.Keys = nil })
			<-time.After(20 * time.Second)
			return n.Waits(), func() { c.Stop(4) }
		}},
		{"lost secret", "cluster.secret_file lacks the line", "restart-blocked", func(c protectedCluster) (string, func()) {
			undo := c.replace("secret", c.read("secret"), secret.New())
			return c.whyCannotStop("3"), undo
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := startProtected(t)
				refusal, repair := row.make(c)
				require.Contains(t, refusal, row.refusal)
				if row.alarm != "" {
					c.awaitAlarm(row.alarm)
				}
				t.Logf("alarm %q, refusal: %s", row.alarm, refusal)
				repair()
				for id := api.NodeID(1); id <= 3; id++ {
					awaitCanStop(c.Cluster, id, http.StatusOK, "can stop")
				}
				for id := api.NodeID(1); id <= 3; id++ {
					c.Crash(id, vfs.LoseAll)
					c.Restart(id, c.configure)
				}
				c.AwaitReady()
				got, err := c.CMQ(1).Queue("pay").Receive(c.Context(), 10*time.Second)
				require.NoError(t, err)
				require.Equal(t, cardNumber, got.Body)
				require.False(t, slices.ContainsFunc(c.Machines(c.IDs()...), hasPlaintext))
			})
		})
	}
}

func TestCanStopJudgesTheEditedConfiguration(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startProtected(t)
		c.write("copy", c.read("key"))
		for _, edit := range [][3]string{
			{"/key}", "/copy}", "can stop"},
			{"/key}", "/credentials/key}", "can stop\nnot checked: storage.key_file."},
			{"/secret}", "/credentials/secret}", "can stop\nnot checked: cluster.secret_file."},
			{"/tls.key", "/credentials/tls.key", "can stop\nnot checked: tls.key_file."},
			{"/key}", "/secret}", "still need it"},
			{"/key}", "/missing}", "invalid (storage.key_file)"},
			{"storage:", "#", "still need it"},
			{"/secret}", "/missing}", "invalid (cluster.secret_file)"},
			{", secret_file", "} #", "neither cluster.secret_file"},
			{"/tls.key", "/key", "a certificate or its key"},
			{"name: test", "name: other", "no longer matches"},
			{"data_dir: data", "data_dir: other", "data_dir no longer"},
			{"storage:", "push: {sms_url: 'http://sms.test/'}\nstorage:", "SMS gateway"},
		} {
			undo := c.replace("cmq.yaml", edit[0], edit[1])
			why := c.whyCannotStop("2")
			require.Contains(t, why, edit[2])
			require.NotContains(t, why, c.dir, "the request needs no permission")
			undo()
		}
	})
}

func TestRestartCheckDoesNotBlockTheRepair(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startProtected(t)
		ignoringFiles := func() error {
			_, err := adminapi.CanStop.Call(c.Context(), c.Admin(1), url.Values{"node": {"3"}, adminapi.IgnoreFiles: {""}})
			return err
		}
		c.write("saved", c.read("secret"))
		c.write("secret", secret.New())
		require.Error(t, c.Node(3).Options.Secret.Reload())
		require.Contains(t, c.whyCannotStop("3"), "cluster.secret_file lacks the line")
		require.NoError(t, ignoringFiles())

		c.replace("cmq.yaml", "/secret}", "/saved}")
		require.Contains(t, c.whyCannotStop("3"), "can stop", "the next start does not read the rejected file")
		c.Stop(2)
		require.Error(t, ignoringFiles(), "the majority is still checked")
	})
}

// exportedAlarms returns the value of cmq_alarms_firing for a rule.
func (c protectedCluster) exportedAlarms(rule string) string {
	series := regexp.MustCompile(`cmq_alarms_firing\{.*rule="` + rule + `",runbook="https:.+",severity="\w+"\} (\d+)`)
	found := series.FindAllSubmatch(fixture.MustGet(c.T, c.Admin(1), adminapi.GetMetrics, ""), -1)
	require.Len(c.T, found, 1)
	return string(found[0][1])
}

func TestKeyCommandRaisesAnAlarmOnlyIfItsRetryFails(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startProtected(t)
		key := filepath.Join(c.dir, "key")
		c.replace("cmq.yaml", "key_file: "+key, "key_command: 'read k <"+key+"; echo $k'")
		c.Stop(3) // for the other nodes, the command is a newly configured source
		c.Restart(3, c.configure)
		awaitCanStop(c.Cluster, 3, http.StatusOK, "can stop")
		fail := func() (undo func()) {
			<-time.After(20 * time.Second) // until can-stop runs the command again
			undo = c.replace("key", c.read("key"), "")
			require.Contains(t, c.whyCannotStop("2"), "cannot be read")
			require.Contains(t, c.whyCannotStop("3"), "the key command failed")
			return undo
		}
		undo := fail()
		undo()
		for range 3 {
			<-time.After(30 * time.Second)
			require.Equal(t, "0", c.exportedAlarms("restart-blocked"))
		}
		fail()
		<-time.After(2 * time.Minute)
		require.Equal(t, "2", c.exportedAlarms("restart-blocked"))
	})
}

func TestShortLivedCertificateRaisesAnAlarmInItsLastQuarter(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startProtected(t)
		c.issueCertificate(6 * 24 * time.Hour)
		<-time.After(2 * time.Minute)
		require.Equal(t, "0", c.exportedAlarms("certificate-expiring"))
		c.issueCertificate(10 * time.Minute) // it began an hour ago
		<-time.After(2 * time.Minute)
		require.Equal(t, "3", c.exportedAlarms("certificate-expiring"))
	})
}

func TestRotationNeedsNoSignalAndRemembersAStoppedNode(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startProtected(t)
		old := c.Node(3).Encryption.Status().Key
		nodetest.Await(t, func() bool { return c.Node(1).Meta.Table().StateOf(3).Storage.Keys == old })
		c.Stop(3)
		c.write("key", secret.New()+"\n"+c.read("key"))
		nodetest.Await(t, func() bool { return !slices.Contains(c.Node(1).Encryption.Status().Needed, old) })
		c.Stop(1)
		c.Restart(1, c.configure)
		c.AwaitReady()
		awaitSettings(c.Cluster, 1)
		require.Equal(t, []adminapi.KeyUse{{Node: "node 3", Keys: old, Unknown: true}}, compareSettings(t, c.Node(1)).KeysElsewhere)
	})
}
