//go:build integration

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/ops/backup"
	"github.com/opencmq/cmq/internal/raft/fetch"
	"github.com/opencmq/cmq/internal/raft/serve/copylist"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/internal/raft/transport"
	"github.com/opencmq/cmq/test/support/cluster"
)

func backUpWithRelease(t *testing.T) {
	released, this := binaries(t)
	backUpTwiceAndRestore(t, this, released, this, false)
}

func backUpEncryptedWithRelease(t *testing.T) {
	released, this := binaries(t)
	backUpTwiceAndRestore(t, this, released, this, true)
}

func backUpReleasedServer(t *testing.T) {
	released, this := binaries(t)
	backUpTwiceAndRestore(t, released, this, this, false)
}

// backUpTwiceAndRestore makes a full and an incremental backup with the program creator, and restores with this.
func backUpTwiceAndRestore(t *testing.T, server, creator, this string, encrypted bool) {
	c := cluster.Start(t, cluster.Options{Binary: server, Nodes: 1, Config: settings, Encrypt: encrypted})
	n, dir := c.Nodes[0], t.TempDir()
	place, data, input := filepath.Join(dir, "backup"), filepath.Join(dir, "data"), filepath.Join(dir, "input")
	operate(t, n, "cluster", "version", "--finalize")
	run := func(binary string, flags []string, args ...string) string {
		t.Helper()
		out, err := command(binary, slices.Concat(args, flags)...)
		require.NoError(t, err)
		return out
	}
	var key []string
	if encrypted {
		key = []string{"--key-file", filepath.Join(dir, "key")}
		run(this, nil, "cluster", "secret", key[1])
	}
	asClient := []string{"--endpoint", "http://" + n.HTTP, "--secret-id", cluster.SecretID, "--secret-key", cluster.SecretKey}
	run(server, asClient, "queue", "create", "plain")
	run(server, asClient, "queue", "create", "ordered", "--fifo")
	run(server, asClient, "queue", "create", "later", "--delay", "15m")
	sent := map[string][]string{}
	sendMany := func(queue string, count, size int, flags ...string) {
		first := len(sent[queue])
		for i := range count {
			sent[queue] = append(sent[queue], fmt.Sprint(queue, first+i, strings.Repeat("x", size)))
		}
		require.NoError(t, os.WriteFile(input, []byte(strings.Join(sent[queue][first:], "\n")), 0o600))
		run(server, slices.Concat(asClient, flags), "send", queue, "--lines", "--file", input)
	}

	indexed := createQueue(t, c.SDK(false), "indexed", client.Settings{})
	for range 1100 { // more entries than the message index keeps in the snapshot
		send(t, indexed, "x", client.SendOptions{})
	}

	var results [2]backup.Result
	for i := range results {
		sendMany("ordered", 20, 10, "--group", fmt.Sprint("g", i))
		sendMany("later", 20, 10)
		sendMany("plain", 100, 50_000) // enough to be reused
		takeSnapshot(t, n)
		sendMany("plain", 3, 10) // these are only in the log
		out := run(creator, key, "backup", "create", place, "--admin", n.Admin, "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(out), &results[i]))
	}
	require.NotEmpty(t, results[0].Sets[1].Messages)
	require.Contains(t, results[0].Sets[1].Refs[0].Name, "refs-0", "the message index has a file")
	require.Subset(t, results[1].Sets[1].Messages, results[0].Sets[1].Messages, "the second backup is incremental")
	stop(t, c, n)

	run(this, key, "backup", "verify", place)
	require.Equal(t, len(sent["later"]), strings.Count(run(this, key, "backup", "messages", place, "later"), "\n"))
	var restored backup.Restored
	out := run(this, key, "backup", "restore", place, data, "--plaintext", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(out), &restored))
	require.Zero(t, restored.Missing)
	c = cluster.Start(t, cluster.Options{Binary: this, Nodes: 1, Config: settings, Dir: func(int) string { return data }})
	for _, name := range []string{"plain", "ordered"} {
		q := c.SDK(false).Queue(name)
		for want := sent[name]; len(want) > 0; {
			messages, err := q.BatchReceive(t.Context(), client.MaxBatch, 20*time.Second)
			require.NoError(t, err)
			require.NotEmpty(t, messages, "%s lacks %d messages", name, len(want))
			for _, m := range messages {
				want = slices.DeleteFunc(want, func(body string) bool { return body == m.Body })
				require.NoError(t, q.Delete(t.Context(), m.Handle))
			}
		}
	}
}

// takeSnapshot makes set 1 take a snapshot of its whole log, by asking for one as a backup does.
func takeSnapshot(t *testing.T, n *cluster.Node) {
	admin, err := adminapi.NewClient(n.Admin)
	require.NoError(t, err)
	recipient, err := adminapi.NewRecipient()
	require.NoError(t, err)
	info, err := adminapi.GetBackupInfo.Call(t.Context(), admin, nil)
	require.NoError(t, err)
	query := url.Values{"set": {"1"}, "who": {fmt.Sprint(uint64(1 << 63))}, adminapi.RecipientParam: {recipient.PublicKey()}}
	request := func(q fetch.Request) *fetch.Response {
		raw, err := adminapi.ReadReplica.CallWithQuery(t.Context(), admin, query, new(transport.Encode(&set.Message{Request: &q})))
		if err == nil && info.EncryptsResponses {
			raw, err = recipient.Decrypt(raw)
		}
		require.NoError(t, err)
		m, err := transport.Decode(raw)
		require.NoError(t, err)
		return m.Response
	}
	end := request(fetch.Request{Kind: fetch.LogEnd}).Commit
	eventually(t, func() error {
		if request(fetch.Request{Kind: fetch.Manifest, Name: copylist.Wanted, Lo: end}).Verdict != fetch.Found {
			return fmt.Errorf("no snapshot includes entry %d", end)
		}
		return nil
	})
}
