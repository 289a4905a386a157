//go:build linux && faults

package faults

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// TestCopiesOverNarrowLinks limits every node's link to 2 Mbit/s. It replaces all three disks in turn by the runbook,
// and then moves the queue to another set, while a client keeps sending. Every message must still be there.
func TestCopiesOverNarrowLinks(t *testing.T) {
	if !InNetwork(t, cmq) {
		return
	}
	const queue, size = "narrow", 60_000
	net := NewNetwork(t, 3)
	c := cluster.Start(t, cluster.Options{Binary: cmq, Home: net.Home})
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	operate := func(what string, args ...string) {
		began := time.Now()
		_, err := c.Try(ctx, args...)
		require.NoError(t, err)
		t.Logf("%s after %v", what, time.Since(began).Round(time.Second))
	}

	c.CreateQueue(ctx, queue)
	l := cluster.NewLedger()
	filling := c.Load(ctx, queue, l, cluster.LoadOptions{Senders: 1, Size: size})
	moreConfirms(t, l, cluster.Size(t, "CMQ_NARROW_MESSAGES", 40))
	filling.Stop()
	large := l.Totals().Confirmed
	page, err := c.SDK(false).Queue(queue).Peek(ctx, client.PeekOptions{})
	require.NoError(t, err)
	set := cluster.SetOf(t, page.Messages[0].ID)
	cluster.Elapse(35 * time.Second) // the interval of snapshots, so that the messages are not copied as log entries

	net.Limit("2mbit")
	load := c.Load(ctx, queue, l, cluster.LoadOptions{Senders: 1, Every: 200 * time.Millisecond})
	for _, n := range c.Nodes {
		c.Kill(n)
		require.NoError(t, os.RemoveAll(n.Dir))
		c.Start(n)
		require.NoError(t, cluster.Eventually(time.Minute, func() error {
			_, err := c.Try(ctx, "node", "list")
			return err
		}))
		operate(fmt.Sprintf("the new disk of node %d is a copy", n.ID), "node", "status", "--replicas", "3")
	}
	operate("the queue has moved", "queue", "move", queue, "--copy", "--to", fmt.Sprint(set%3+1))
	load.Stop()

	net.Limit("10gbit")
	require.NoError(t, c.Drain(ctx, queue, l, 2*time.Minute))
	require.Empty(t, l.Lost())
	require.Empty(t, l.Wrong())
	noPanics(t, c)
	t.Logf("%d messages confirmed, %d of them with %d bytes: all received", l.Totals().Confirmed, large, size)
}
