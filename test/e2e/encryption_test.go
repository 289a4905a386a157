//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/iam/secret"
	"github.com/opencmq/cmq/test/support/cluster"
)

// markedScene is two linked sites whose messages carry markers.
type markedScene struct {
	*testing.T
	markers
	a, b *cluster.Cluster
	kept int // messages that stay in the queue "marked"
}

func TestMarkersAreInNoFile(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][]string{"encrypted": nil, "plain": markerKinds} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &markedScene{T: t, markers: newMarkers()}
			o := cluster.Options{Site: 1, Encrypt: want == nil, Config: "storage: {segment_bytes: 1MiB, scrub_pause: 1s}"}
			s.a = start(t, o)
			o.Site, o.Nodes = 2, 1
			s.b = start(t, o)
			s.send()
			s.a.Link(s.b)
			s.compact()
			s.repairFlippedBit()
			s.move()
			s.a.Run("site", "switch", "--to", "site-2") // succeeds only if the mirror is complete
			for _, c := range []*cluster.Cluster{s.a, s.b} {
				c.KillAll()
				for _, n := range c.Nodes {
					require.Equal(t, want, s.foundIn(t, n.Dir), "node %d", n.ID)
					require.Empty(t, s.foundInText([]byte(n.Log())))
					c.Start(n)
				}
			}
			s.requireMessages(s.b)
		})
	}
}

func (s *markedScene) body() string { return s.markers["body"] + strings.Repeat(".", 1000) }

// send leaves marked messages and a dead letter between many deleted messages, so that their files are worth compacting.
func (s *markedScene) send() {
	ctx, sdk := s.Context(), s.a.SDK(false, longTimeout)
	s.a.CreateQueue(ctx, "dead")
	s.a.CreateQueue(ctx, "filler")
	s.a.CreateQueueWith(ctx, "marked", client.Settings{DeadLetter: &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 1000}})
	marked, filler := sdk.Queue("marked"), sdk.Queue("filler")
	o := client.SendOptions{GroupID: s.markers["group"], Attributes: []client.MessageAttribute{{Name: "a", Type: "String", Text: s.markers["attribute"]}}}
	id, err := marked.SendWith(ctx, s.body(), o)
	require.NoError(s, err)
	_, err = marked.SetMessageState(ctx, id, client.MessageChange{State: client.ChangeDeadLetter, Reason: s.markers["reason"]})
	require.NoError(s, err)
	s.a.Run("queue", "move", "filler", "--to", fmt.Sprint(cluster.SetOf(s, id)), "--copy")
	for ; s.kept < 8; s.kept++ {
		_, err = marked.SendWith(ctx, s.body(), o)
		require.NoError(s, err)
		_, err = filler.BatchSend(ctx, slices.Repeat([]string{strings.Repeat("x", 60_000)}, 8), 0)
		require.NoError(s, err)
	}
	require.NoError(s, filler.Clear(ctx))
}

// compact waits until every node of the first site has rewritten the marked messages into an archive file, which takes two snapshots.
func (s *markedScene) compact() {
	for _, n := range s.a.Nodes {
		require.NoError(s, cluster.Eventually(3*time.Minute, func() error {
			files := archiveFiles(n)
			if len(files) == 0 {
				return fmt.Errorf("node %d has no archive file", n.ID)
			}
			// The node removes the source of a rewrite only after its manifest lists the new file.
			if _, err := os.Stat(filepath.Join(filepath.Dir(files[0]), "0000000001.seg")); err == nil {
				return fmt.Errorf("node %d does not use its archive file yet", n.ID)
			}
			return nil
		}))
	}
}

func archiveFiles(n *cluster.Node) []string {
	names, _ := filepath.Glob(filepath.Join(n.Dir, "set-*", "*.arc"))
	return names
}

// repairFlippedBit changes a bit of an archived message, and waits until a peer has repaired it.
func (s *markedScene) repairFlippedBit() {
	n := s.a.Nodes[2]
	s.a.Kill(n)
	name := archiveFiles(n)[0]
	content, err := os.ReadFile(name)
	require.NoError(s, err)
	at := 500
	if n.KeyFile != "" {
		at += 8192
	}
	content[at] ^= 4
	require.NoError(s, os.WriteFile(name, content, 0o600))
	code, out := runCommand("doctor", "--config", n.Config())
	require.Equal(s, 1, code, out)
	require.Contains(s, out, name)
	s.a.Start(n)
	require.NoError(s, cluster.Eventually(2*time.Minute, func() error {
		if _, err := os.Stat(name); err == nil {
			return errors.New("the damaged file is still in use")
		}
		return nil
	}))
	stop(s.T, s.a, n)
	code, out = runCommand("doctor", "--config", n.Config())
	require.Zero(s, code, out)
	s.a.Start(n)
	s.a.WaitReady(n)
}

func (s *markedScene) move() {
	page, err := s.a.SDK(false, longTimeout).Queue("marked").Peek(s.Context(), client.PeekOptions{})
	require.NoError(s, err)
	s.a.Run("queue", "move", "marked", "--to", fmt.Sprint(cluster.SetOf(s, page.Messages[0].ID)%3+1), "--copy")
}

func (s *markedScene) requireMessages(c *cluster.Cluster) {
	c.RequireBodies("marked", slices.Repeat([]string{s.body()}, s.kept)...)
	c.RequireBodies("dead", s.body())
}

// runCommand runs cmq, and returns its exit code and all its output.
func runCommand(args ...string) (code int, output string) {
	cmd := exec.Command(binary, args...)
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

// awaitEncryption waits until the encryption of a node satisfies done, and returns it.
func awaitEncryption(t *testing.T, n *cluster.Node, done func(*adminapi.StorageEncryption) bool) *adminapi.StorageEncryption {
	t.Helper()
	var state adminapi.State
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		text, err := cluster.Get("http://" + n.Admin + adminapi.GetState.Path)
		state = adminapi.State{}
		if err != nil || json.Unmarshal([]byte(text), &state) != nil || state.StorageEncryption == nil || !done(state.StorageEncryption) {
			return fmt.Errorf("node %d: %+v, %v", n.ID, state.StorageEncryption, err)
		}
		return nil
	}))
	return state.StorageEncryption
}

func converted(e *adminapi.StorageEncryption) bool { return !e.Converting }

func writeKeys(t *testing.T, file string, lines ...string) {
	require.NoError(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
}

func TestEncryptionIsTurnedOnAndRotatedUnderLoad(t *testing.T) {
	t.Parallel()
	ctx, m, l := t.Context(), newMarkers(), cluster.NewLedger()
	c := start(t, cluster.Options{})
	c.CreateQueue(ctx, "load")
	askForEncryption(t, c, "cards")
	c.SendOnce("cards", m["body"])
	load := c.Load(ctx, "load", l, cluster.LoadOptions{Senders: 2, Receivers: 2, Every: 50 * time.Millisecond, Leave: 10})
	oldKey, newKey := secret.New(), secret.New()
	require.NoError(t, cluster.Eventually(time.Minute, func() error { // only doctor fails because of an attribute
		_, out := runCommand("cluster", "status", "--admin", c.Nodes[0].Admin) // its exit code also depends on the speed of the disk
		if !strings.Contains(out, "notice: cluster\n  the files of node 1, node 2, node 3 are not encrypted, but queues or topics ask for encryption") {
			return errors.New(out)
		}
		return nil
	}))
	for _, n := range c.Nodes {
		awaitDoctor(t, c.Nodes[0], "node 3 are not encrypted, but queues or topics ask for encryption")
		require.NotEmpty(t, m.foundIn(t, n.Dir))
		n.KeyFile = filepath.Join(t.TempDir(), "key")
		writeKeys(t, n.KeyFile, oldKey)
		c.Edit(n, func(yaml string) string { return yaml + "storage.key_file: " + n.KeyFile + "\n" })
		stop(t, c, n)
		c.Start(n)
		c.WaitReady(n)
		awaitEncryption(t, n, converted)
		require.Empty(t, m.foundIn(t, n.Dir))
	}
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		_, found := runDoctor(t, c.Nodes[0])
		if slices.ContainsFunc(found, func(f string) bool { return !strings.HasPrefix(f, "notice") && notAboutDiskSpeed(f) }) {
			return errors.New(strings.Join(found, "\n"))
		}
		return nil
	}))

	for _, n := range c.Nodes {
		old := awaitEncryption(t, n, converted).Key
		writeKeys(t, n.KeyFile, newKey)
		c.Signal(n, syscall.SIGHUP)
		awaitDoctor(t, c.Nodes[0], "the key "+old+" is missing, but files of this node still need it")
		c.Kill(n)
		require.Contains(t, requireStartRefused(t, c, n), "is encrypted with the key "+old)

		writeKeys(t, n.KeyFile, newKey, oldKey)
		c.Start(n)
		awaitEncryption(t, n, func(e *adminapi.StorageEncryption) bool { return e.Key != old })
		c.Kill(n) // usually during the conversion
		c.Start(n)
		c.WaitReady(n)
		now := awaitEncryption(t, n, converted)
		require.Equal(t, []string{now.Key}, now.Needed)
		_, out := runCommand("cluster", "status", "--admin", n.Admin)
		require.Contains(t, out, now.Key)
		writeKeys(t, n.KeyFile, newKey)
		c.Kill(n)
		c.Start(n)
		c.WaitReady(n)
	}
	load.Stop()
	require.NoError(t, c.Drain(ctx, "load", l, 2*time.Minute))
	require.Empty(t, l.Wrong())
	c.RequireBodies("cards", m["body"])
}

func TestOfflineCommandsNeedTheKey(t *testing.T) {
	t.Parallel()
	m := newMarkers()
	c := start(t, cluster.Options{Encrypt: true})
	c.CreateQueue(t.Context(), "cards")
	c.SendOnce("cards", m["body"])
	allApplied(t, c)
	n := c.Nodes[0]
	key := awaitEncryption(t, n, converted).Key
	c.KillAll()

	before := tree(t, n.Dir)
	for _, command := range [][]string{{"inspect", "queues", n.Dir}, {"doctor", n.Dir}, {"recover", "--apply", n.Dir}} {
		for _, keys := range [][]string{nil, {"--storage-key-file", c.Nodes[1].KeyFile}} {
			code, out := runCommand(slices.Concat(command, keys)...)
			require.NotZero(t, code, out)
			require.Contains(t, out, "is encrypted with the key "+key)
		}
	}
	require.Equal(t, before, tree(t, n.Dir))
	code, out := runCommand("inspect", "queues", n.Dir, "--storage-key-command", "cat "+n.KeyFile)
	require.Zero(t, code, out)
	require.Contains(t, out, "cards")
	recoverNode(t, "--apply", "--config", n.Config(), n.Dir)
	require.Empty(t, m.foundIn(t, n.Dir))
	c.Start(n)
	c.WaitReady(n)
	c.RequireBodies("cards", m["body"])
}

func TestBackupIsRestoredIntoAnEncryptedDirectory(t *testing.T) {
	t.Parallel()
	m, backup := newMarkers(), filepath.Join(t.TempDir(), "backup")
	c := start(t, cluster.Options{Nodes: 1})
	c.CreateQueue(t.Context(), "cards")
	c.SendOnce("cards", m["body"])
	c.Run("backup", "create", backup)
	n := c.Nodes[0]
	c.Kill(n)
	require.NoError(t, os.RemoveAll(n.Dir))
	n.KeyFile = filepath.Join(t.TempDir(), "key")
	writeKeys(t, n.KeyFile, secret.New())
	code, out := runCommand("backup", "restore", backup, n.Dir, "--storage-key-file", n.KeyFile)
	require.Zero(t, code, out)
	require.Empty(t, m.foundIn(t, n.Dir))
	require.Contains(t, requireStartRefused(t, c, n), "no key is given")
	c.Edit(n, func(yaml string) string { return yaml + "storage.key_file: " + n.KeyFile + "\n" })
	c.Start(n)
	c.RequireBodies("cards", m["body"])
}

func TestDoctorNamesTheSiteThatLacksEncryption(t *testing.T) {
	t.Parallel()
	a := start(t, cluster.Options{Nodes: 1, Site: 1, Encrypt: true})
	n := a.Nodes[0]
	askForEncryption(t, a, "cards")
	_, out := runCommand("doctor", "--admin", n.Admin)
	require.NotContains(t, out, "ask for encryption")
	a.Link(start(t, cluster.Options{Nodes: 1, Site: 2, Config: "storage.encryption: off"}))
	awaitDoctor(t, n, "the files of node 1 of site-2 are not encrypted, but queues or topics ask for encryption: cards")
	_, err := a.Try(t.Context(), "site", "switch", "--to", "site-2")
	require.ErrorContains(t, err, "storage.encryption")
}

// askForEncryption creates a queue that reports SqsManagedSseEnabled=true.
func askForEncryption(t *testing.T, c *cluster.Cluster, queue string) {
	c.CreateQueue(t.Context(), queue)
	out, err := retryCommand("", func() (string, error) {
		out, err := exec.Command(binary, "queue", "set", queue, "--aws-attribute", "SqsManagedSseEnabled=true",
			"--endpoint", "http://"+c.Nodes[0].HTTP, "--secret-id", cluster.SecretID, "--secret-key", cluster.SecretKey).CombinedOutput()
		return string(out), err
	})
	require.NoError(t, err, out)
}

// awaitDoctor waits until cmq doctor prints text.
func awaitDoctor(t *testing.T, n *cluster.Node, text string) {
	t.Helper()
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		_, out := runCommand("doctor", "--all", "--admin", n.Admin)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return errors.New(out)
		}
		return nil
	}))
}
