package lostsets

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/nodetest"
)

func (c cluster) requireEstimate(queue string, ready int) {
	c.T.Helper()
	counts, err := c.CMQ(c.via).Queue(queue).Attributes(c.Context())
	require.NoError(c.T, err)
	require.True(c.T, counts.PartialCounts)
	require.EqualValues(c.T, ready, counts.ActiveMsgNum)
}

func TestQueueOnALostSetNeverLooksEmpty(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		q, unreported := c.createOn(doomed, api.QueueSettings{}), c.createOn(doomed, api.QueueSettings{})
		ordered := c.createOn(doomed, api.QueueSettings{MaxInFlight: new(int64(1))})
		c.deadLetterSource(safe, q)
		for range 30 {
			require.NoError(t, c.send(q, "old"))
			require.NoError(t, c.send(ordered, "old"))
		}
		<-time.After(25 * time.Second) // two reports, because the set misses one if its leader is just changing
		require.NoError(t, c.send(unreported, "old"))
		c.unplug(4, 5)
		c.awaitLoss()
		<-time.After(time.Minute) // the reports expire
		c.requireEstimate(q, 30)
		c.requireEstimate(ordered, 30)
		c.requireEstimate(unreported, 1)

		list, err := c.Node(1).Router.QueueLoads(c.Context(), account, api.LoadQuery{})
		require.NoError(t, err)
		require.EqualValues(t, 30, list.Sum.Dead)
		page, leader := httptest.NewRecorder(), c.Node(c.Node(1).Sets.Leader(api.ControllerSet))
		leader.AdminHandler().ServeHTTP(page, httptest.NewRequest("GET", "http://localhost/metrics", nil))
		require.Regexp(t, fmt.Sprintf(`queue=%q.*} 30\n`, ordered), page.Body.String())

		require.NoError(t, c.send(q, "new"))
		c.requireEstimate(q, 31)
		c.Stop(1)
		c.Restart(1)
		require.NoError(t, c.Node(1).Ready(c.Context()))
		c.requireEstimate(ordered, 1)
	})
}

func TestRequestsThatNeedALostSetFailAtOnceAndNameIt(t *testing.T) {
	for name, fault := range map[string]func(cluster){
		"silent": func(c cluster) { c.unplug(4, 5) },
		"hung":   func(c cluster) { c.Machine(4).HangDisk(); c.Machine(5).HangDisk() },
		"empty":  func(c cluster) { c.StopTogether(4, 5); c.EmptyDisks(4, 5); c.Restart(4); c.Restart(5) },
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := start(t, spreading)
				defer nodetest.Heal(c.Machines()...)
				q := c.createOn(doomed, api.QueueSettings{MaxInFlight: new(int64(1))})
				fault(c)
				c.await(func() bool { return c.send(q, "new") != nil && c.table().LostSet(doomed) != nil })
				began := time.Now()
				c.requireEstimate(q, 1)
				for _, call := range [][]string{
					{"SendMessage", "MessageBody", "new"}, {"ReceiveMessage"}, {"PurgeQueue"},
					{"SetQueueAttributes", "Attribute.1.Name", "VisibilityTimeout", "Attribute.1.Value", "5"},
				} {
					_, err := c.AWS(1).Call(c.Context(), "sqs", call[0], append(call[1:], "QueueUrl", q)...)
					require.ErrorContains(t, err, "replica set 3 has", call[0])
					require.Less(t, time.Since(began), time.Second, call[0])
				}
				require.ErrorContains(t, c.CMQ(1).DeleteQueue(c.Context(), q), "replica set 3 has")
			})
		})
	}
}

func TestJobsOfHealthySetsAreListed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t)
		lost, healthy := c.createOn(doomed, api.QueueSettings{}), c.createOn(safe, api.QueueSettings{})
		for _, q := range []string{lost, healthy} {
			_, err := c.CMQ(1).Queue(q).Redrive(c.Context(), client.JobOptions{})
			require.NoError(t, err)
		}
		c.unplug(4, 5)
		c.awaitLoss()
		jobs, err := c.CMQ(1).Jobs(c.Context())
		require.ErrorContains(t, err, "has lost its majority")
		require.Len(t, jobs, 1)
		require.Equal(t, healthy, jobs[0].Queue)

		listTasks := func(q string) error {
			arn := "arn:aws:sqs:us-east-1:000000000001:" + q
			_, err := c.AWS(1).Call(c.Context(), "sqs", "ListMessageMoveTasks", "SourceArn", arn)
			return err
		}
		require.NoError(t, listTasks(healthy))
		require.ErrorContains(t, listTasks(lost), lostNodes)
	})
}

// Node 5 has the lost sets 3 and 4, and the healthy set 5. An early drain begins to move set 3 before it counts as lost.
func TestLostSetDoesNotBlockTheDrainOfOtherSets(t *testing.T) {
	for _, delay := range []time.Duration{2 * time.Second, 15 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c := start(t)
				<-time.After(10 * time.Second) // until all disks are reported
				c.unplug(4, 5)
				<-time.After(delay)
				_, err := adminapi.ChangeNode.Call(c.Context(), c.Admin(1), &adminapi.NodeChange{Do: "drain", Node: 5})
				require.NoError(t, err)
				c.await(func() bool { return !slices.Contains(c.table().Set(5).Holders(), 5) })
				nodes, err := adminapi.ListNodes.Call(c.Context(), c.Admin(1), nil)
				require.NoError(t, err)
				require.Contains(t, fmt.Sprint(nodes.Waits), "without a majority")
				nodetest.Heal(c.Machines()...)
				c.await(func() bool { return !slices.Contains(c.table().Set(doomed).Holders(), 5) })
			})
		})
	}
}
