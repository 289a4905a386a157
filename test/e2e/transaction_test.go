//go:build integration

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// prepare sends prepared messages to a queue that has no others. Before it repeats a send, it rolls back what the failed send has stored.
func prepare(ctx context.Context, t *testing.T, c *cluster.Cluster, q *client.Queue, bodies ...string) []string {
	t.Helper()
	overHTTP := c.SDK(false).Queue(q.Name())
	ids, err := cluster.RetryValue(func() ([]string, error) {
		left, err := overHTTP.PreparedMessages(ctx, client.PreparedOptions{})
		if err != nil {
			return nil, err
		}
		for _, m := range left {
			if err := overHTTP.Confirm(ctx, client.Decision{ID: m.ID, State: client.Rollback}); err != nil {
				return nil, err
			}
		}
		return q.BatchSendPrepared(ctx, bodies, 0)
	})
	require.NoError(t, err)
	return ids
}

// receiveAndDelete waits for a message and returns its body. If the answer to a receive is lost, the message comes again when its lock ends.
func receiveAndDelete(ctx context.Context, t *testing.T, q *client.Queue) string {
	t.Helper()
	var m *client.Message
	require.NoError(t, cluster.Eventually(2*time.Minute, func() (err error) {
		m, err = q.Receive(ctx, time.Second)
		return err
	}))
	require.NoError(t, cluster.Retry(func() error { return q.Delete(ctx, m.Handle) }, client.ErrHandleInvalid))
	return m.Body
}

// Messages that no checker decides are listed for the operator, who commits them or rolls them back.
func TestUndecidedMessages(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	run := func(alreadyDone string, args ...string) []byte {
		t.Helper()
		args = append(args, "-o", "json", "--endpoint", "http://"+c.Nodes[1].HTTP, "--secret-id", cluster.SecretID, "--secret-key", cluster.SecretKey)
		out, err := retryCommand(alreadyDone, func() (string, error) {
			out, err := exec.CommandContext(ctx, binary, args...).Output()
			if exit, ok := errors.AsType[*exec.ExitError](err); ok {
				out = append(out, exit.Stderr...)
			}
			return string(out), err
		})
		require.NoError(t, err, args)
		return []byte(out)
	}
	run(client.ErrQueueExists.Message, "queue", "create", "tx", "--transactional", "--first-query", "1s", "--max-queries", "1")
	q := c.SDK(true).Queue("tx") // it has no checker
	ids := prepare(ctx, t, c, q, "committed", "rolled back", "waiting")
	require.NoError(t, cluster.Retry(func() error { return q.Confirm(ctx, client.Decision{ID: ids[2], State: client.Commit}) }, client.ErrNotPrepared))
	var list []struct {
		MsgID     string
		Size      int
		Prepared  time.Time
		Queries   int
		Undecided bool
		Node      int
	}
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		if err := json.Unmarshal(run("", "queue", "undecided", "tx"), &list); err != nil || len(list) == 2 {
			return err
		}
		return client.ErrNoMessage
	}))
	for i, m := range list {
		require.Equal(t, ids[i], m.MsgID)
		require.Equal(t, []int{9, 11}[i], m.Size)
		require.Equal(t, 1, m.Queries)
		require.True(t, m.Undecided)
		require.WithinDuration(t, time.Now(), m.Prepared, time.Hour)
		require.Positive(t, m.Node)
	}
	var attributes struct{ Prepared, Undecided int }
	require.NoError(t, json.Unmarshal(run("", "queue", "show", "tx"), &attributes))
	require.Equal(t, 2, attributes.Prepared)
	require.Equal(t, 2, attributes.Undecided)
	require.NoError(t, cluster.Eventually(time.Minute, func() error {
		report, err := exec.CommandContext(ctx, binary, "doctor", "--all", "--admin", "http://"+c.Nodes[0].Admin).CombinedOutput()
		if !strings.Contains(string(report), "2 messages are undecided") {
			return fmt.Errorf("cmq doctor does not report the messages: %s", report)
		}
		require.Error(t, err, "there is a finding")
		return nil
	}))

	run(client.ErrNotPrepared.Message, "queue", "decide", "tx", "commit", ids[0])
	run(client.ErrNotPrepared.Message, "queue", "decide", "tx", "rollback", ids[1])
	bodies := map[string]bool{}
	for range 2 {
		bodies[receiveAndDelete(ctx, t, q)] = true
	}
	require.Equal(t, map[string]bool{"committed": true, "waiting": true}, bodies)
	require.Equal(t, "[]\n", string(run("", "queue", "undecided", "tx")))
}
