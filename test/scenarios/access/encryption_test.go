package access

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/observe/health"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// encodingsOf returns the forms in which a secret could appear: as it is, in hex, and in base64 at each of the three possible
// alignments.
func encodingsOf(secret string) (list []string) {
	list = append(list, secret, hex.EncodeToString([]byte(secret)), strings.ToUpper(hex.EncodeToString([]byte(secret))))
	for _, enc := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		for shift := range 3 {
			whole := (len(secret) - (3-shift)%3) / 3 * 3 // the bytes that fill complete base64 groups
			from := (3 - shift) % 3
			list = append(list, enc.EncodeToString([]byte(secret[from:from+whole])))
		}
	}
	return list
}

// findLeaks searches the files, logs and responses of the nodes for the secrets.
func findLeaks(c *nodetest.Cluster, log *fixture.LogBuffer, secrets ...string) (found []string) {
	look := func(where string, data []byte) {
		for _, s := range secrets {
			for i, form := range encodingsOf(s) {
				if bytes.Contains(data, []byte(form)) {
					found = append(found, fmt.Sprintf("%s has form %d of %s", where, i, s))
				}
			}
		}
	}
	look("the log", []byte(log.String()))
	for _, m := range c.Machines() {
		files := m.Disk.Files()
		require.NotEmpty(c.T, files)
		for _, name := range files {
			if data, err := vfs.ReadFile(m.Disk.Mount(), name); err == nil { // or else it has just been removed
				look(fmt.Sprintf("%s of node %d", name, m.Addr.ID), data)
			}
		}
		if c.Node(m.Addr.ID) == nil {
			continue
		}
		for _, page := range []string{"/metrics", "/debug/state", "/readyz?verbose", "/debug/pprof/cmdline", adminapi.ListKeys.Path, adminapi.GetEncryption.Path} {
			resp, err := nodetest.HTTPClient().Get("http://" + m.Addr.Admin + page)
			require.NoError(c.T, err)
			data, err := io.ReadAll(resp.Body)
			require.NoError(c.T, err)
			require.NoError(c.T, resp.Body.Close())
			look(page, data)
		}
	}
	return found
}

func restartAndWait(c *nodetest.Cluster, id api.NodeID, changes ...nodetest.Option) {
	c.Restart(id, changes...)
	require.NoError(c.T, c.Node(id).Ready(nodetest.Context(c.T)))
}

func callEncryption(c *nodetest.Cluster, method string) (s adminapi.EncryptionStatus, status int, text string) {
	req, err := http.NewRequest(method, "http://"+c.Machine(1).Addr.Admin+adminapi.GetEncryption.Path, nil)
	require.NoError(c.T, err)
	resp, err := nodetest.HTTPClient().Do(req)
	require.NoError(c.T, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	require.NoError(c.T, err)
	if resp.StatusCode == http.StatusOK {
		require.NoError(c.T, json.Unmarshal(data, &s))
	}
	return s, resp.StatusCode, string(data)
}

// TestNoSecretRemainsInPlaintext gives a cluster its first secret, and later replaces it. Afterwards no file or output of the nodes
// may contain an access key's secret.
func TestNoSecretRemainsInPlaintext(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		var log fixture.LogBuffer
		first := api.AccessKey{ID: "AKIDfirst", Secret: "the-first-secret-of-all-0123456789", Owner: "1", Enabled: true}
		certificates := fixture.NewNodeCertificates(t)
		c := nodetest.Start(t, 3, certificates, func(o *node.Options) {
			o.Key, o.PushAllow, o.Logger = first, []string{"127.0.0.0/8"}, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		ctx := nodetest.Context(t)
		old := createKey(c, false)
		owner := c.CMQWithKey(1, old)
		_, err := owner.CreateTopic(ctx, "news", client.TopicSettings{})
		require.NoError(t, err)
		subscribe := func(name, secret string) {
			url := "http://127.0.0.1:40999/" + name
			headers := &client.Entries{Values: map[string]string{"X-Key": secret, "Referer": url}} // equal texts must not be confused
			_, err := owner.Topic("news").Subscribe(ctx, name, client.Subscription{
				Protocol: "http", Endpoint: url, Push: client.PushSettings{Secret: &secret, Headers: headers}})
			require.NoError(t, err)
		}
		push := "a-push-secret-that-signs-deliveries"
		subscribe("old", push)
		secrets := []string{first.Secret, old.Secret, push}
		require.NotEmpty(t, findLeaks(c, &log, first.Secret), "the search finds what is there")
		require.NotEmpty(t, findLeaks(c, &log, push), "the search finds what is there")

		one, two := secret.New(), secret.New()
		var files []*fixture.RingFile
		for _, id := range c.IDs() {
			files = append(files, fixture.NewRingFile(t, one))
			restartAndWait(c, id, func(o *node.Options) { certificates(o); o.Secret = files[id-1].Ring })
		}
		clean := func() {
			t.Helper()
			var found []string
			require.Eventually(t, func() bool { found = findLeaks(c, &log, secrets...); return len(found) == 0 }, nodetest.TestTimeout, 1e8, "%v", found)
		}
		clean()
		later := createKey(c, false)
		subscribe("later", "another-push-secret-for-deliveries")
		secrets = append(secrets, later.Secret, "another-push-secret-for-deliveries", one, two)
		clean()
		s, _, _ := callEncryption(c, http.MethodGet)
		require.Equal(t, adminapi.EncryptionStatus{Key: s.Key, Encrypted: []adminapi.EncryptedWith{{Key: s.Key, Secrets: 9}}, Without: []api.NodeID{}}, s)

		files[0].Write(two, one) // on one node too early
		var text string
		require.Eventually(t, func() bool {
			_, status, why := callEncryption(c, http.MethodPost)
			text = why
			return status == http.StatusConflict && strings.Contains(text, "node 2, 3 would be unable to decrypt")
		}, nodetest.TestTimeout, 1e7, "%s", &text)
		files[1].Write(one, two)
		files[2].Write(two, one)
		require.Eventually(t, func() bool { s, _, _ := callEncryption(c, http.MethodGet); return len(s.Without) == 0 }, nodetest.TestTimeout, 1e7)
		var again adminapi.EncryptionStatus
		require.Eventually(t, func() bool {
			var status int
			again, status, text = callEncryption(c, http.MethodPost)
			return status == http.StatusOK && again.Left() == 0
		}, nodetest.TestTimeout, 1e7, "%s", &text)
		require.NotEqual(t, s.Key, again.Key)
		require.Equal(t, []adminapi.EncryptedWith{{Key: again.Key, Secrets: 9}}, again.Encrypted)
		files[1].Write(two, one)
		<-time.After(keystore.UseCheckInterval) // until the other nodes have seen the change
		for i := range files {
			files[i].Write(two)
			require.NoError(t, c.Nodes()[i].Ready(ctx))
		}
		clean()
		for _, k := range []adminapi.Key{{ID: first.ID, Secret: first.Secret}, old, later} {
			for _, id := range c.IDs() {
				_, err := c.CMQWithKey(id, k).ListTopics(ctx, client.ListOptions{})
				require.NoError(t, err)
			}
		}
		stored, ok := c.Node(1).Vault.Subscription("news", c.Node(1).Meta.Table().PushSubscriptions()[0])
		require.True(t, ok)
		require.Equal(t, []string{push, stored.Endpoint, push}, stored.Push.Secrets())

		files[2].Ring.SetGuard(nil) // a node that has lost the line, while its connections stay open
		files[2].Write(one)
		require.ErrorContains(t, firstError(c.Node(3).ReadyChecks()), again.Key)
		_, err = c.CMQWithKey(3, createKey(c, false), client.WithRetries(0)).ListTopics(ctx, client.ListOptions{})
		require.Error(t, err)
		require.NotErrorIs(t, err, client.ErrKeyUnknown, "the client asks elsewhere")
	})
}

func firstError(checks []health.Check) error {
	i := slices.IndexFunc(checks, func(c health.Check) bool { return c.Err != nil })
	if i < 0 {
		return nil
	}
	return checks[i].Err
}

// TestNewClusterEncryptsFromTheStart checks that the initial key's secret never appears in a log in plaintext.
func TestNewClusterEncryptsFromTheStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		file := fixture.NewRingFile(t, secret.New())
		var log fixture.LogBuffer
		key := api.AccessKey{ID: "AKIDfirst", Secret: "the-first-secret-of-all-0123456789", Owner: "1", Enabled: true}
		c := nodetest.Start(t, 1, func(o *node.Options) {
			o.Key, o.Secret, o.Logger = key, file.Ring, slog.New(slog.NewTextHandler(&log, nil))
		})
		require.Empty(t, findLeaks(c, &log, key.Secret))
		require.True(t, encrypt.IsEncrypted(c.Node(1).Meta.Table().Key(key.ID).Secret))
		require.Empty(t, c.Node(1).KeyProblem())
		made := createKey(c, true)
		require.Empty(t, findLeaks(c, &log, key.Secret, made.Secret))
		status, _ := keyCall(c, 1, nil, nil, func(r *http.Request, body []byte) {
			adminapi.Sign(r, body, adminapi.SecretID, file.Ring.Key(adminapi.SecretUse), time.Now())
		})
		require.Equal(t, http.StatusOK, status)
	})
}

// TestStopWhilePlaintextIsPurged stops the node at some point while it purges the data from before the encryption.
func TestStopWhilePlaintextIsPurged(t *testing.T) {
	t.Parallel() // in real time: on virtual time, the node would be idle at every stop
	m, one := nodetest.New(t), []api.NodeID{1}
	ours := fixture.NewSecret(t)
	for i := range 20 {
		n := m.StartNode(1, one, nodetest.WithoutPeers, ours)
		require.NoError(t, n.Ready(m.Context()), "start %d", i)
		<-time.After(time.Duration(i) * 5 * time.Millisecond)
		m.Stop(1)
	}
}

func TestReencryptRightAfterTheFirstStart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		n := nodetest.StartSite(t, 1, 1, func(o *node.Options) { o.Secret = fixture.NewRingFile(t, secret.New()).Ring }).Node(1)
		require.NoError(t, n.Vault.ReencryptAll(nodetest.Context(t)))
	})
}
