//go:build integration

package e2e

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/test/cluster"
)

// counts is what the cluster says went through a queue.
type counts struct {
	Requests, MessagesIn, BytesIn, MessagesOut, BytesOut, MessagesDeleted int
}

// usage asks the cluster for that, all hours together.
func usage(t *testing.T, c *cluster.Cluster, queue string) (sum counts) {
	var all struct {
		Rows []struct {
			Queue string
			counts
		}
	}
	require.NoError(t, operator{c}.insist("/cluster/usage?by=queue&per=day", nil, &all))
	for _, r := range all.Rows {
		if r.Queue == queue {
			sum.Requests, sum.MessagesIn, sum.BytesIn = sum.Requests+r.Requests, sum.MessagesIn+r.MessagesIn, sum.BytesIn+r.BytesIn
			sum.MessagesOut, sum.BytesOut, sum.MessagesDeleted = sum.MessagesOut+r.MessagesOut, sum.BytesOut+r.BytesOut, sum.MessagesDeleted+r.MessagesDeleted
		}
	}
	return sum
}

// released counts the messages that a node has given back because their answer came too late. They do not show in dequeue counts.
func released(t *testing.T, c *cluster.Cluster) (sum int) {
	for _, n := range c.Nodes {
		m, err := n.Metrics()
		require.NoError(t, err)
		sum += int(m.Sum("cmq_messages_released_total"))
	}
	return sum
}

// recount compares what the cluster has counted with what its clients have, to 0.1 %. Messages have up to longest bytes. Whether those without an answer
// were stored, nobody knows, and bytes are only known of what came since counting began, a moment after the cluster did.
// The answer to a receive or a delete can be lost too. The queue must be empty, so that dequeue counts show the lost receives.
func recount(t *testing.T, c *cluster.Cluster, queue string, l cluster.Totals, longest int) {
	u := usage(t, c, queue)
	t.Logf("usage %+v, recount %+v", u, l)
	within := func(what string, least, got, most int) {
		slack := int(math.Ceil(float64(most) / 1000))
		require.True(t, got >= least-slack && got <= most+slack, "%s: %d, but the clients counted %d to %d", what, got, least, most)
	}
	within("messages in", l.Confirmed, u.MessagesIn, l.Confirmed+l.Unknown)
	within("bytes in", l.BytesConfirmed, u.BytesIn, l.BytesConfirmed+l.Unknown*longest)
	lost := max(0, l.Dequeues-l.Deliveries) + released(t, c)
	within("messages out", l.Deliveries, u.MessagesOut, l.Deliveries+lost)
	within("bytes out", l.BytesDelivered-longest*max(0, l.Deliveries-u.MessagesIn), u.BytesOut, l.BytesDelivered+lost*longest)
	within("deleted", l.Deleted, u.MessagesDeleted, l.Seen)
}
