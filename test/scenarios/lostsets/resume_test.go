package lostsets

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// survive checks that the queues work without two machines, and that they lose nothing.
func (c cluster) survive(queues []string, x, y api.NodeID) {
	c = c.at(slices.DeleteFunc(c.IDs(), func(id api.NodeID) bool { return id == x || id == y })[0])
	each(queues, func(_ int, q string) { assert.NoError(c.T, c.send(q, "old")) })
	deadline, delivered := c.unplug(x, y), make([][]string, len(queues))
	each(queues, func(i int, q string) { delivered[i] = c.roundTrip(deadline, q, "new") })
	c.T.Logf("without the nodes %d and %d, %d queues have delivered after %v", x, y, len(queues), resumeLimit-time.Until(deadline))
	c.heal()
	each(queues, func(i int, q string) { assert.Contains(c.T, append(delivered[i], c.drain(q)...), "old", q) })
	c.awaitMerged()
}

func (c cluster) createMany(n int) (queues []string) {
	for range n {
		queues = append(queues, c.create(api.QueueSettings{}))
	}
	return queues
}

func TestStandardQueuesSurviveEveryPairOfMachines(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		queues := c.createMany(5)
		for _, x := range c.IDs() {
			for _, y := range c.IDs()[x:] {
				c.survive(queues, x, y)
			}
		}
	})
}

func TestManyQueuesResumeTogether(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		c.survive(c.createMany(200), 4, 5)
	})
}

func TestSetIsCreatedIfAllAreLost(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		for _, id := range []api.SetID{1, 2, 5} {
			wanted := &meta.SetReplicas{Set: id, Expected: c.table().Set(id).Replicas, Wanted: []api.NodeID{3, 4, 5}}
			require.NoError(t, c.Node(1).Meta.Change(c.Context(), wanted))
			c.await(func() bool { return c.table().Set(id).Wanted == nil })
		}
		c.survive(c.createMany(5), 4, 5)
		require.Len(t, c.table().DataSets(), 6)
	})
}

func TestOneLostMachineOrAShortOutageLosesNoSet(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		lost := func() bool { return len(c.table().LostSets()) > 0 }
		c.unplug(4)
		require.Never(t, lost, 25*time.Second, 200*time.Millisecond)
		c.Stop(5)
		require.Never(t, lost, 2*time.Second, 200*time.Millisecond)
		c.Restart(5)
		require.Never(t, lost, 10*time.Second, 200*time.Millisecond)
	})
}

func TestNewAndSplitQueuesAvoidALostSet(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t)
		split := c.createOn(doomed, api.QueueSettings{})
		c.place(split, "split", safe, doomed)
		c.await(func() bool { return len(c.queue(split).ActiveShards()) == 2 })
		c.unplug(4, 5)
		c.awaitLoss()
		for range 4 {
			require.NoError(t, c.send(split, "new"))
		}
		require.Len(t, c.drain(split), 4)
		_, err := c.take(split, 0)
		require.NoError(t, err)
		for _, name := range c.createMany(5) {
			require.NoError(t, c.send(name, "new"))
			_, err := c.calls().CreateTopic(c.Context(), account, name, api.TopicSettings{})
			require.NoError(t, err)
			require.Nil(t, c.table().LostSet(c.table().Topic(account, name).Set))
		}
	})
}

func (c cluster) place(queue, do string, to ...api.SetID) adminapi.Layout {
	change := &adminapi.PlacementChange{Name: queue, Do: do, To: to}
	l, err := adminapi.ChangePlacement.Call(c.Context(), c.Admin(c.via), change)
	require.NoError(c.T, err)
	return l
}

// Set 3 loses the disks of both followers, and set 4 those of its leader and one follower. Set 5 loses only its
// leader's disk, and must not count as lost.
func TestStandardQueuesSurviveTwoHungDisks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := start(t, spreading)
		queues := []string{c.createOn(3, api.QueueSettings{}), c.createOn(4, api.QueueSettings{})}
		for _, id := range c.IDs() { // so that the balancer moves no leadership to a hung disk
			c.await(func() bool { return c.Node(id).Sets.Leader(api.SetID(id)) == id })
		}
		each(queues, func(_ int, q string) { assert.NoError(t, c.send(q, "old")) })
		c.Machine(4).HangDisk()
		c.Machine(5).HangDisk()
		began := time.Now()
		each(queues, func(_ int, q string) {
			c.roundTrip(began.Add(resumeLimit), q, "new")
			t.Logf("%s has delivered after %v", q, time.Since(began))
		})
		require.Never(t, func() bool { return len(c.table().LostSets()) != 2 }, 15*time.Second, 200*time.Millisecond)
		c.heal()
		each(queues, func(_ int, q string) { assert.Contains(t, c.drain(q), "old") })
		c.awaitMerged()
	})
}
