package node

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/encrypt"
	"github.com/opencmq/cmq/internal/iam/keystore"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/internal/observe/health"
)

// ringFile is one node's file with the cluster secret.
type ringFile struct {
	t    *testing.T
	path string
	ring *secret.Ring
}

func newRingFile(t *testing.T, lines ...string) *ringFile {
	f := &ringFile{t: t, path: filepath.Join(t.TempDir(), "secret")}
	require.NoError(t, os.WriteFile(f.path, []byte(strings.Join(lines, "\n")), 0o600))
	var err error
	f.ring, err = secret.Read(f.path)
	require.NoError(t, err)
	return f
}

// write replaces the secret as an operator does: it writes the file and triggers a reload.
func (f *ringFile) write(lines ...string) {
	require.NoError(f.t, os.WriteFile(f.path, []byte(strings.Join(lines, "\n")), 0o600))
	require.NoError(f.t, f.ring.Reload())
}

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

// leaks searches the files, logs and responses of the nodes for the secrets.
func (c *cluster) leaks(log *logBuffer, secrets ...string) (found []string) {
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
	for i, n := range c.nodes {
		require.NoError(c.t, filepath.WalkDir(c.opts[i].DataDir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil // the file has just been removed
			}
			if data, err := os.ReadFile(path); err == nil {
				look(strings.TrimPrefix(path, filepath.Dir(c.opts[i].DataDir)), data)
			}
			return nil
		}))
		if n == nil {
			continue
		}
		for _, page := range []string{"/metrics", "/debug/state", "/readyz?verbose", "/debug/pprof/cmdline", adminapi.ListKeys.Path, adminapi.GetEncryption.Path} {
			resp, err := httpClient().Get("http://" + c.opts[i].Admin.Addr().String() + page)
			require.NoError(c.t, err)
			data, err := io.ReadAll(resp.Body)
			require.NoError(c.t, err)
			require.NoError(c.t, resp.Body.Close())
			look(page, data)
		}
	}
	return found
}

func (c *cluster) restart(i int, change func(*Options)) {
	c.stop(i)
	change(&c.opts[i])
	c.start(i, listen(c.t, c.addrs[i]))
	require.NoError(c.t, c.nodes[i].Ready(timeout(c.t)))
}

func (c *cluster) callEncryption(method string) (s adminapi.EncryptionStatus, status int, text string) {
	req, err := http.NewRequest(method, "http://"+c.opts[0].Admin.Addr().String()+adminapi.GetEncryption.Path, nil)
	require.NoError(c.t, err)
	resp, err := httpClient().Do(req)
	require.NoError(c.t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	if resp.StatusCode == http.StatusOK {
		require.NoError(c.t, json.Unmarshal(data, &s))
	}
	return s, resp.StatusCode, string(data)
}

// TestNoSecretRemainsInPlaintext gives a cluster its first secret, and later replaces it. Afterwards no file or output of the nodes
// may contain an access key's secret.
func TestNoSecretRemainsInPlaintext(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var log logBuffer
		first := api.AccessKey{ID: "AKIDfirst", Secret: "the-first-secret-of-all-0123456789", Owner: "1", Enabled: true}
		c := startCluster(t, 3, func(o *Options) {
			o.Key, o.PushAllow, o.Logger = first, []string{"127.0.0.0/8"}, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		ctx := timeout(t)
		c.ready(ctx)
		old := c.createKey(false)
		owner := c.client(0, old)
		_, err := owner.CreateTopic(ctx, "news", client.TopicSettings{})
		require.NoError(t, err)
		subscribe := func(name, secret string) {
			_, err := owner.Topic("news").Subscribe(ctx, name, client.Subscription{
				Protocol: "http", Endpoint: "http://127.0.0.1:40999/" + name, Push: client.PushSettings{Secret: &secret}})
			require.NoError(t, err)
		}
		push := "a-push-secret-that-signs-deliveries"
		subscribe("old", push)
		secrets := []string{first.Secret, old.Secret, push}
		require.NotEmpty(t, c.leaks(&log, first.Secret), "the search finds what is there")
		require.NotEmpty(t, c.leaks(&log, push), "the search finds what is there")

		one, two := secret.New(), secret.New()
		var files []*ringFile
		for i := range c.nodes {
			files = append(files, newRingFile(t, one))
			c.restart(i, func(o *Options) { o.Secret = files[i].ring })
		}
		clean := func() {
			t.Helper()
			var found []string
			require.Eventually(t, func() bool { found = c.leaks(&log, secrets...); return len(found) == 0 }, testTimeout, 1e8, "%v", found)
		}
		clean()
		owner = c.client(0, old) // the node has a new address
		later := c.createKey(false)
		subscribe("later", "another-push-secret-for-deliveries")
		secrets = append(secrets, later.Secret, "another-push-secret-for-deliveries", one, two)
		clean()
		s, _, _ := c.callEncryption(http.MethodGet)
		require.Equal(t, adminapi.EncryptionStatus{Key: s.Key, Encrypted: []adminapi.EncryptedWith{{Key: s.Key, Secrets: 5}}, Without: []api.NodeID{}}, s)

		files[0].write(two, one) // on one node too early
		var text string
		require.Eventually(t, func() bool {
			_, status, why := c.callEncryption(http.MethodPost)
			text = why
			return status == http.StatusConflict && strings.Contains(text, "node 2, 3 would be unable to decrypt")
		}, testTimeout, 1e7, "%s", &text)
		files[1].write(one, two)
		files[2].write(two, one)
		require.Eventually(t, func() bool { s, _, _ := c.callEncryption(http.MethodGet); return len(s.Without) == 0 }, testTimeout, 1e7)
		var again adminapi.EncryptionStatus
		require.Eventually(t, func() bool {
			var status int
			again, status, text = c.callEncryption(http.MethodPost)
			return status == http.StatusOK && again.Left() == 0
		}, testTimeout, 1e7, "%s", &text)
		require.NotEqual(t, s.Key, again.Key)
		require.Equal(t, []adminapi.EncryptedWith{{Key: again.Key, Secrets: 5}}, again.Encrypted)
		files[1].write(two, one)
		c.nodes[0].pause(nil, keystore.UseCheckInterval) // until the other nodes have seen the change
		for i := range files {
			files[i].write(two)
			require.NoError(t, c.nodes[i].Ready(ctx))
		}
		clean()
		for _, k := range []adminapi.Key{{ID: first.ID, Secret: first.Secret}, old, later} {
			for i := range c.nodes {
				_, err := c.client(i, k).ListTopics(ctx, client.ListOptions{})
				require.NoError(t, err)
			}
		}

		files[2].ring.SetGuard(nil) // a node that has lost the line, while its connections stay open
		files[2].write(one)
		require.ErrorContains(t, firstError(c.nodes[2].readyChecks()), again.Key)
		_, err = c.client(2, c.createKey(false), client.WithRetries(0)).ListTopics(ctx, client.ListOptions{})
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
	inVirtualTime(t, func(t *testing.T) {
		file := newRingFile(t, secret.New())
		var log logBuffer
		key := api.AccessKey{ID: "AKIDfirst", Secret: "the-first-secret-of-all-0123456789", Owner: "1", Enabled: true}
		c := startCluster(t, 1, func(o *Options) { o.Key, o.Secret, o.Logger = key, file.ring, slog.New(slog.NewTextHandler(&log, nil)) })
		c.ready(timeout(t))
		require.Empty(t, c.leaks(&log, key.Secret))
		require.True(t, encrypt.IsEncrypted(c.nodes[0].meta.Table().Key(key.ID).Secret))
		require.Empty(t, c.nodes[0].KeyProblem())
		made := c.createKey(true)
		require.Empty(t, c.leaks(&log, key.Secret, made.Secret))
		status, _ := c.keyCall(0, nil, nil, func(r *http.Request, body []byte) {
			adminapi.Sign(r, body, adminapi.SecretID, file.ring.Key(adminapi.SecretUse), time.Now())
		})
		require.Equal(t, http.StatusOK, status)
	})
}

// TestStopWhilePlaintextIsPurged stops the node at some point while it purges the data from before the encryption.
func TestStopWhilePlaintextIsPurged(t *testing.T) {
	t.Parallel() // in real time: on virtual time, the node would be idle at every stop
	m, one := newMemCluster(t), []api.NodeID{1}
	ours := newSecret(t)
	for i := range 20 {
		n := m.start(1, one, ours)
		require.NoError(t, n.Ready(m.timeout()), "start %d", i)
		n.pause(nil, time.Duration(i)*5*time.Millisecond)
		m.stop(1)
	}
}

func TestReencryptRightAfterTheFirstStart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := startSite(t, 1, func(o *Options) { o.Secret = newRingFile(t, secret.New()).ring }).nodes[0]
		require.NoError(t, n.vault.ReencryptAll(timeout(t)))
	})
}
