//go:build soak

package restore

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// copiedPairs is the number of topics, each with its own queue. It is large enough for every set to have some of both.
const copiedPairs = 7

func copiedName(i int) string { return fmt.Sprint("pair-", i%copiedPairs) }

// copiedLoad sends and publishes until ctx ends, and records the ids that the cluster has acknowledged.
type copiedLoad struct {
	mu  sync.Mutex
	ids map[string]bool
}

func (l *copiedLoad) run(ctx context.Context, sdk *client.Client, name string) {
	for ; ctx.Err() == nil; cluster.Pause(ctx) {
		sent, _ := sdk.Queue(name).Send(ctx, "earlier") // requests may fail while a node is frozen
		published, _ := sdk.Topic(name).Publish(ctx, "earlier", client.PublishOptions{})
		l.mu.Lock()
		l.ids[sent], l.ids[published] = true, true
		l.mu.Unlock()
	}
}

func (l *copiedLoad) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.ids)
}

// TestFiveNodesAreRestoredFromSnapshots copies five nodes seconds apart, under load, and follows the runbook. A copy of a
// frozen process stands for a snapshot of its disk.
func TestFiveNodesAreRestoredFromSnapshots(t *testing.T) {
	ctx, copies := t.Context(), t.TempDir()
	binary, err := cluster.Build(t.TempDir())
	require.NoError(t, err)
	c := cluster.Start(t, cluster.Options{
		Binary: binary, Nodes: 5, Name: "shop", Config: "storage: {segment_bytes: 1MiB}",
	})
	require.NoError(t, cluster.AwaitNewestLevel("http://"+c.Nodes[0].Admin, time.Minute))
	sdk := c.SDK(false)
	for i := range copiedPairs {
		c.CreateQueue(ctx, copiedName(i))
	}
	for i := range copiedPairs {
		c.CreateTopic(ctx, copiedName(i))
		toQueue := client.Subscription{Protocol: client.ToQueue, Endpoint: copiedName(i)}
		require.NoError(t, cluster.Subscribe(ctx, sdk.Topic(copiedName(i)), "s", toQueue))
	}

	load := copiedLoad{ids: map[string]bool{}}
	loading, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	var clients sync.WaitGroup
	for i := range copiedPairs {
		clients.Go(func() { load.run(loading, sdk, copiedName(i)) })
	}
	goOn := func() {
		cluster.Elapse(2 * time.Second)
		require.NoError(t, cluster.Reach(load.count()+100, load.count))
	}
	copyOf := func(n *cluster.Node) string { return filepath.Join(copies, fmt.Sprint("node", n.ID)) }
	for _, n := range c.Nodes {
		goOn()
		c.Freeze(n)
		out, err := exec.Command("cp", "-a", n.Dir, copyOf(n)).CombinedOutput()
		require.NoError(t, err, "%s", out)
		c.Signal(n, syscall.SIGCONT)
	}
	goOn()
	stopLoad()
	clients.Wait()
	c.KillAll()

	r := cluster.OpenRunbook(t, "restore-copies.md", false)
	r.AddMachines(c, "node1", "node2", "node3", "node4", "node5")
	r.Place("/restore", copies)
	r.Run("1", "3", "4")
	for _, n := range c.Nodes { // step 5, which needs SSH
		require.NoError(t, os.Rename(copyOf(n), n.Dir))
	}
	r.Run("6")

	const rounds = 20
	missing := map[string]bool{}
	for i := range rounds * copiedPairs {
		name, body := copiedName(i), fmt.Sprint("later ", i)
		sent, err := cluster.RetryValue(func() (string, error) { return sdk.Queue(name).Send(ctx, "sent") })
		require.NoError(t, err)
		published, err := cluster.RetryValue(func() (string, error) {
			return sdk.Topic(name).Publish(ctx, body, client.PublishOptions{})
		})
		require.NoError(t, err)
		require.False(t, load.ids[sent] || load.ids[published], "%s or %s is the id of an earlier message", sent, published)
		missing[body] = true
	}
	require.NoError(t, cluster.Eventually(2*time.Minute, func() error {
		for i := range copiedPairs {
			for _, body := range receiveAll(ctx, sdk.Queue(copiedName(i))) {
				delete(missing, body)
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("%d new publishes have not arrived", len(missing))
		}
		return nil
	}))
	t.Logf("%d earlier ids; %d new sends and as many publishes: no id repeats, and every publish arrives",
		load.count(), rounds*copiedPairs)
}

// receiveAll receives and deletes messages until the queue is empty or a request fails.
func receiveAll(ctx context.Context, q *client.Queue) (bodies []string) {
	for {
		m, err := q.Receive(ctx, 0)
		if err != nil || m == nil {
			return bodies
		}
		bodies = append(bodies, m.Body)
		if q.Delete(ctx, m.Handle) != nil {
			return bodies
		}
	}
}
