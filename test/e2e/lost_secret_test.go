//go:build integration

package e2e

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/node/config"
	"github.com/opencmq/cmq/test/support/cluster"
	"github.com/opencmq/cmq/test/support/linuxpackage"
)

const packagedSecret = "/etc/cmq/cluster.secret"

// installPackage installs the package on a new machine, and returns the secret file that its configuration names.
func installPackage(t *testing.T, args ...string) string {
	m := linuxpackage.Unpack(t, binary)
	require.Contains(t, m.PostInstall(args...), "Keep a copy")
	c, _ := config.Load(config.Sources{File: m.Path("/etc/cmq/cmq.yaml")}) // it has no access key yet
	require.Equal(t, packagedSecret, c.Cluster.SecretFile)
	return m.Path(packagedSecret)
}

func TestPackageCreatesASecretOnlyOnANewMachine(t *testing.T) {
	t.Parallel()
	for _, upgrade := range [][]string{{"configure", "0.9.0"}, {"2"}} {
		m := linuxpackage.Unpack(t, binary)
		require.NoError(t, os.Mkdir(m.Path("/var/lib/cmq/set-000"), 0o700))
		require.Contains(t, m.PostInstall(upgrade...), "auth.secret_id is missing", "it runs --check-config")
		m.PostInstall("configure") // after a purge, which keeps the data
		require.NoFileExists(t, m.Path(packagedSecret))
	}
	m := linuxpackage.Unpack(t, binary)
	m.Link(packagedSecret, installPackage(t, "1"))
	require.NotContains(t, m.PostInstall("configure"), "Created")
	c, _ := config.Load(config.Sources{File: m.Path("/etc/cmq/cmq.yaml")})
	require.Equal(t, packagedSecret, c.Cluster.SecretFile, "a secret from before a purge is used again")
}

// The backup of a packaged node has no readable key. It is restored on another machine, whose package has created
// another secret.
func TestEveryMessageIsRestoredWithoutTheSecret(t *testing.T) {
	t.Parallel()
	const settings = "push: {allow: [127.0.0.0/8]}\ncluster.secret_file: "
	pushed := make(chan string, 100)
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		body, _ := io.ReadAll(r.Body)
		pushed <- string(body)
	}))
	defer endpoint.Close()
	ctx := t.Context()
	s := &backupScene{t: t, secret: installPackage(t, "configure"), place: filepath.Join(t.TempDir(), "backup")}
	s.c = start(t, cluster.Options{Nodes: 1, Config: settings + s.secret})
	s.c.CreateQueue(ctx, "orders")
	for range 5 {
		s.send()
	}
	old := s.c.SDK(false)
	_, err := old.CreateTopic(ctx, "news", client.TopicSettings{})
	require.NoError(t, err)
	const pushSecret = "the secret that signs pushes"
	_, err = old.Topic("news").Subscribe(ctx, "web", client.Subscription{
		Protocol: "http", Endpoint: endpoint.URL + "/down?token=the-token",
		Push: client.PushSettings{Secret: new(pushSecret)},
	})
	require.NoError(t, err)
	s.env = clientVariables(s.c.Nodes[0], cluster.SecretID, cluster.SecretKey)
	s.succeeds("subscription", "create", "news", "sns", "--format", "sns", "--confirmation", "confirmed",
		"--http", endpoint.URL+"/down?key=the-token")
	s.env = nil
	_, err = old.Topic("news").Publish(ctx, "undelivered news", client.PublishOptions{})
	require.NoError(t, err)
	s.succeeds("alarm", "channel", "set", "chat", "slack", endpoint.URL+"/the-path", "--admin", s.c.Nodes[0].Admin)
	s.mustCreate()
	s.c.KillAll()

	dir := filepath.Join(t.TempDir(), "data")
	out := s.succeeds("backup", "restore", s.place, dir)
	requireNotStored(t, dir, cluster.SecretKey, pushSecret, "the-token", "the-path") // a backup may be compressed
	lost := regexp.MustCompile(`cmq cluster reseal --lost (\w+)`).FindStringSubmatch(out)[1]
	n, newSecret := s.c.Nodes[0], installPackage(t, "configure")
	s.c.Edit(n, strings.NewReplacer(s.secret, newSecret, n.Dir, dir).Replace)
	s.c.Start(n)
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		if !strings.Contains(n.Log(), "cmq cluster reseal --lost "+lost) {
			return fmt.Errorf("the log does not name the cure:\n%s", n.Log())
		}
		return nil
	}))
	giveUp := func(key string) *backupProcess {
		return s.start("cluster", "reseal", "--lost", key, "--admin", n.Admin)
	}
	require.Contains(t, s.exits(1, giveUp("0123456789abcdef")), "no stored secret is encrypted with the key")
	out = s.exits(0, giveUp(lost))
	for _, step := range []string{"key " + cluster.SecretID, "channel chat", "its URL", "its push secret"} {
		require.Contains(t, out, step)
	}
	s.c.WaitReady(n)
	current := regexp.MustCompile(`(?m)^(\w+) +first line`).FindStringSubmatch(out)[1]
	require.Contains(t, s.exits(1, giveUp(current)), "is not lost")
	_, err = old.Queue("orders").Send(ctx, "with the old key")
	require.Error(t, err)

	out = s.succeeds("key", "create", "--admin", n.Admin)
	key := regexp.MustCompile(`secret id +(\S+)\nsecret key +(\S+)`).FindStringSubmatch(out)
	sdk, err := client.New("http://"+n.HTTP, key[1], key[2])
	require.NoError(t, err)
	defer sdk.Close()
	var received []string
	for range s.sent {
		m, err := sdk.Queue("orders").Receive(ctx, 20*time.Second)
		require.NoError(t, err)
		require.NoError(t, sdk.Queue("orders").Delete(ctx, m.Handle))
		received = append(received, m.Body)
	}
	require.ElementsMatch(t, s.sent, received)

	s.env = clientVariables(n, key[1], key[2])
	require.Regexp(t, `(?i)paused`, s.succeeds("subscription", "list", "news"))
	require.Contains(t, s.succeeds("subscription", "show", "news", "web"), "cmq subscription set news web --url")
	require.Contains(t, s.exits(1, s.start("subscription", "resume", "news", "web")), "set its URL before")
	require.Contains(t, s.succeeds("subscription", "show", "news", "sns"), "cmq subscription peek news sns")
	s.succeeds("subscription", "set", "news", "web", "--url", endpoint.URL, "--push-secret", "a new secret for pushes")
	require.Contains(t, s.succeeds("subscription", "peek", "news", "sns", "-o", "json"), "undelivered news")
	s.succeeds("subscription", "resume", "news", "web")
	select {
	case body := <-pushed:
		require.Contains(t, body, "undelivered news")
	case <-time.After(2 * time.Minute):
		require.FailNow(t, "the subscription's message was not delivered")
	}
}

func TestLinkedSiteIsRestoredWithoutTheSecret(t *testing.T) {
	t.Parallel()
	const setting = "cluster.secret_file: "
	s := &backupScene{t: t, secret: installPackage(t, "configure"), place: filepath.Join(t.TempDir(), "backup")}
	s.c = start(t, cluster.Options{Nodes: 1, Site: 1, Config: setting + s.secret})
	other := start(t, cluster.Options{Nodes: 1, Site: 2, Config: setting + installPackage(t, "configure")})
	n := s.c.Nodes[0]
	code := regexp.MustCompile(`cmqsite1-[\w-]+`).FindString(s.succeeds("site", "link", "--admin", n.Admin))
	s.succeeds("site", "link", code, "--admin", other.Nodes[0].Admin)
	s.mustCreate()
	s.c.KillAll()
	other.KillAll()

	dir := filepath.Join(t.TempDir(), "data")
	out := s.succeeds("backup", "restore", s.place, dir)
	lost := regexp.MustCompile(`cmq cluster reseal --lost (\w+)`).FindStringSubmatch(out)[1]
	s.c.Edit(n, strings.NewReplacer(s.secret, installPackage(t, "configure"), n.Dir, dir).Replace)
	s.c.Start(n)
	unlink := []string{"site", "unlink", "--old-site-is-stopped", "--admin", n.Admin}
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		if code, out := runCommand(append(unlink, "--dry-run")...); code != 0 {
			return fmt.Errorf("the dry run fails: %s", out)
		}
		return nil
	}))
	giveUp := []string{"cluster", "reseal", "--lost", lost, "--admin", n.Admin}
	require.Contains(t, s.exits(1, s.start(giveUp...)), "cmq site unlink")
	s.succeeds(append(unlink, "--yes")...)
	s.succeeds(giveUp...)
	s.c.WaitReady(n)
}

func clientVariables(n *cluster.Node, id, key string) []string {
	return []string{"CMQ_ENDPOINT=http://" + n.HTTP, "CMQ_SECRET_ID=" + id, "CMQ_SECRET_KEY=" + key}
}

// requireNotStored checks that no file below dir contains one of the texts.
func requireNotStored(t *testing.T, dir string, texts ...string) {
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		for _, text := range texts {
			require.False(t, strings.Contains(string(data), text), "%s contains %q", path, text)
		}
		return err
	}))
}
