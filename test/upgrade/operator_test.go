//go:build integration

package upgrade

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// settings make the log segments small, so that some are removed from the log during the test.
const settings = "storage: {segment_bytes: 1048576, cache_bytes: 1048576}"

// rounds is how often all nodes go back and forward again; 0 unless the soak test is asked for.
func rounds(t *testing.T) int { return cluster.Size(t, "CMQ_UPGRADE_ROUNDS", 0) }

// eventually repeats f until it succeeds. Any request can fail while a set elects a leader. Many attempts start a process, so
// there are at most ten in a second.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		err := f()
		if err != nil {
			<-tick.C
		}
		return err
	}))
}

// command runs a program and returns its standard output. The error includes all output of the program.
func command(binary string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(binary, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(binary), strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

// operate runs a command of an operator at a node, with the program of that node, until it succeeds. The command must be safe to repeat.
func operate(t *testing.T, n *cluster.Node, args ...string) (out string) {
	t.Helper()
	eventually(t, func() (err error) {
		out, err = command(n.Binary, append(args, "--admin", n.Admin)...)
		return err
	})
	return out
}

// ask is operate for a command whose output is read as JSON.
func ask[T any](t *testing.T, n *cluster.Node, args ...string) (answer T) {
	t.Helper()
	out := operate(t, n, append(args, "-o", "json")...)
	require.NoError(t, json.Unmarshal([]byte(out), &answer), out)
	return answer
}

func stop(t *testing.T, c *cluster.Cluster, n *cluster.Node) {
	t.Helper()
	c.Signal(n, syscall.SIGTERM)
	require.Zero(t, n.Ended(), n.Log())
}

// start starts a stopped node with a program, and waits until the node is ready.
func start(c *cluster.Cluster, n *cluster.Node, binary string) {
	n.Binary = binary
	c.Start(n)
	c.WaitReady(n)
}

// levelAt is the level in force, as a node knows it.
func levelAt(t *testing.T, n *cluster.Node) api.Level {
	t.Helper()
	return api.Level(ask[adminapi.Levels](t, n, "cluster", "version").Level)
}

// finalize puts the newest level in force, and waits until all sets and nodes have it.
func finalize(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	require.Contains(t, operate(t, c.Nodes[0], "cluster", "version", "--finalize"), fmt.Sprintf("is at feature level %d", api.NewestLevel))
	for _, n := range c.Nodes {
		awaitNewestLevel(t, n)
	}
}

func awaitNewestLevel(t *testing.T, n *cluster.Node) {
	t.Helper()
	eventually(t, func() error {
		levels := ask[adminapi.Levels](t, n, "cluster", "version")
		if levels.Level != api.NewestLevel || len(levels.Behind) > 0 {
			return fmt.Errorf("node %d says %+v", n.ID, levels)
		}
		return nil
	})
}

func createQueue(t *testing.T, sdk *client.Client, name string, s client.Settings) *client.Queue {
	t.Helper()
	eventually(t, func() error {
		_, err := sdk.CreateQueue(t.Context(), name, s)
		if errors.Is(err, client.ErrQueueExists) { // an earlier attempt has created it
			return nil
		}
		return err
	})
	return sdk.Queue(name)
}

// send stores a message at least once, and returns the id from the acknowledged send.
func send(t *testing.T, q *client.Queue, body string, o client.SendOptions) (id string) {
	t.Helper()
	eventually(t, func() (err error) {
		id, err = q.SendWith(t.Context(), body, o)
		return err
	})
	return id
}

// receive waits for the message with this id. It deletes all that it receives.
func receive(t *testing.T, q *client.Queue, id string) (found client.Message) {
	t.Helper()
	eventually(t, func() error {
		messages, err := q.BatchReceive(t.Context(), client.MaxBatch, 5*time.Second)
		for _, m := range messages {
			_ = q.Delete(t.Context(), m.Handle) // if the message is delivered again, it is ignored
			if m.ID == id {
				found = m
			}
		}
		if found.ID == "" {
			return errors.Join(fmt.Errorf("message %s has not come", id), err)
		}
		return nil
	})
	return found
}

// shortLock are the settings of a queue with a short visibility timeout, so a message is soon delivered again if a receive response is lost.
func shortLock() client.Settings {
	visibility := lock
	return client.Settings{VisibilityTimeout: &visibility}
}
