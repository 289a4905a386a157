//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/support/cluster"
)

// wiretap is a proxy in front of an admin address that records the responses.
type wiretap struct {
	*httptest.Server
	mu   sync.Mutex
	seen []byte
}

func newWiretap(t *testing.T, admin string) *wiretap {
	w := new(wiretap)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: admin})
	proxy.ModifyResponse = func(r *http.Response) error {
		data, err := httputil.DumpResponse(r, true)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen = append(w.seen, data...)
		return err
	}
	w.Server = httptest.NewServer(proxy)
	t.Cleanup(w.Close)
	return w
}

// TestBackupOfAnEncryptedSiteIsNeverPlaintext backs up the standby site, whose files are encrypted.
func TestBackupOfAnEncryptedSiteIsNeverPlaintext(t *testing.T) {
	t.Parallel()
	dir, texts := t.TempDir(), markers{}
	in := func(name string) string { return filepath.Join(dir, name) }
	s := &backupScene{t: t, env: []string{"TMPDIR=" + t.TempDir()}}
	for _, name := range []string{"storage.key", "old.key", "new.key"} {
		s.succeeds("cluster", "secret", in(name))
	}
	config := fmt.Sprintf("storage: {segment_bytes: 1MiB, key_file: %q}", in("storage.key"))
	a, b := start(t, cluster.Options{Nodes: 1, Site: 1}), start(t, cluster.Options{Nodes: 1, Site: 2, Config: config})
	a.Link(b)
	sendDeadLetter(t, a, texts)
	a.Run("site", "switch", "--to", "site-2") // waits until the mirrors have everything
	a.Run("site", "switch", "--to", "site-1", "--ignore-settings")
	tap := newWiretap(t, b.Nodes[0].Admin)
	create := func(place string, flags ...string) *backupProcess {
		return s.start(append([]string{"backup", "create", in(place), "--admin", tap.URL, "--secret-file", b.Nodes[0].SecretFile()}, flags...)...)
	}

	require.Contains(t, s.exits(1, create("refused")), "--plaintext")
	require.NoDirExists(t, in("refused"))
	s.exits(0, create("plain", "--plaintext"))
	require.Equal(t, texts.kinds(), texts.foundIn(t, in("plain")))
	s.exits(0, create("backup", "--key-file", in("old.key")))
	require.Contains(t, s.exits(1, create("backup", "--key-file", in("new.key"))), "is not among the given keys")
	require.Contains(t, s.exits(0, create("backup", "--key-command", "cat "+in("new.key")+" "+in("old.key"))), "all data is copied again")
	require.Empty(t, texts.foundIn(t, in("backup")))
	require.Empty(t, texts.foundInText(tap.seen))
	old, err := http.Post("http://"+b.Nodes[0].Admin+"/cluster/backup?set=0&who=1", "", nil) // without a recipient
	require.NoError(t, err)
	said, err := httputil.DumpResponse(old, true)
	require.NoError(t, errors.Join(err, old.Body.Close()))
	require.Contains(t, string(said), "sends no backup data as plaintext")

	withKey := func(args ...string) *backupProcess {
		return s.start(slices.Concat([]string{"backup"}, args, []string{"--key-file", in("new.key")})...)
	}
	require.Contains(t, s.exits(1, s.start("backup", "verify", in("backup"))), "give that key with --key-file")
	s.exits(0, withKey("verify", in("backup")))
	require.Contains(t, s.exits(0, withKey("messages", in("backup"), "dead")), texts["body"])
	require.Contains(t, s.exits(1, withKey("restore", in("backup"), in("restored"))), "--storage-key-file")
	s.exits(0, withKey("restore", in("backup"), in("restored"), "--storage-key-file", in("storage.key")))
	require.Empty(t, texts.foundIn(t, in("restored")))
	s.exits(0, withKey("restore", in("backup"), in("restored-plain"), "--plaintext"))
	require.Equal(t, texts.kinds(), texts.foundIn(t, in("restored-plain")))
}
