package sites

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// forwarding is the recipe "Accepting messages at both sites" of docs/operate/sites.md: the queue orders is active at
// north, and the topic orders-south, which feeds it, at south.
type forwarding struct {
	*fixture.PartitionablePair
	t         *testing.T
	published int
}

func startForwarding(t *testing.T) *forwarding {
	f := &forwarding{PartitionablePair: fixture.StartPartitionablePair(t, nodetest.Quiet), t: t}
	ctx, c := nodetest.Context(t), f.North.CMQ(1)
	_, err := c.CreateQueue(ctx, "orders", client.Settings{})
	require.NoError(t, err)
	_, err = c.CreateTopic(ctx, "orders-south", client.TopicSettings{MsgRetention: 15 * 24 * time.Hour})
	require.NoError(t, err)
	toQueue := client.Subscription{Protocol: client.ToQueue, Endpoint: "orders"}
	_, err = c.Topic("orders-south").Subscribe(ctx, "forward", toQueue)
	require.NoError(t, err)
	f.switchTopicToSouth()
	return f
}

func (f *forwarding) switchTopicToSouth() {
	f.AwaitHealthy(f.t)
	topic := []adminapi.Subject{{Name: "orders-south", Topic: true}}
	f.A.MustSwitch(f.t, adminapi.SwitchChange{To: "site-2", Only: topic}, f.A)
	f.AwaitHealthy(f.t)
}

// lose cuts the power of a site, and waits until the other site has noticed.
func (f *forwarding) lose(site *nodetest.Cluster, other *nodetest.Node) {
	site.Crash(1, vfs.LoseAll)
	nodetest.Await(f.t, func() bool { return !other.Site.Link.Up() })
}

// publish publishes n new messages at south, and returns their bodies.
func (f *forwarding) publish(n int) (bodies []string) {
	for range n {
		f.published++
		bodies = append(bodies, fmt.Sprint("order ", f.published))
	}
	topic := f.South.CMQ(1).Topic("orders-south")
	for batch := range slices.Chunk(bodies, client.MaxBatch) {
		_, err := topic.BatchPublish(f.t.Context(), batch, client.PublishOptions{})
		require.NoError(f.t, err)
	}
	return bodies
}

func (f *forwarding) tryPublish() error {
	topic := f.South.CMQ(1, client.WithRetries(0)).Topic("orders-south")
	_, err := topic.Publish(f.t.Context(), "tried", client.PublishOptions{})
	return err
}

// drain waits until the topic has forwarded everything. It then empties the queue, and returns the bodies in order.
func (f *forwarding) drain(site *nodetest.Cluster) (bodies []string) {
	ctx, c := nodetest.Context(f.t), site.CMQ(1)
	nodetest.Await(f.t, func() bool {
		topic, err := c.Topic("orders-south").Attributes(ctx)
		return err == nil && topic.MsgCount == 0
	})
	for {
		messages, err := c.Queue("orders").BatchReceive(ctx, client.MaxBatch, time.Second)
		if errors.Is(err, client.ErrNoMessage) {
			return bodies
		}
		require.NoError(f.t, err)
		var handles []string
		for _, m := range messages {
			bodies = append(bodies, m.Body)
			handles = append(handles, m.Handle)
		}
		require.NoError(f.t, c.Queue("orders").BatchDelete(ctx, handles))
	}
}

// loseNorthAndPublish publishes before and during an outage of north, and returns all bodies.
func (f *forwarding) loseNorthAndPublish() []string {
	before := f.publish(100)
	<-time.After(time.Second) // they reach the queue and its mirror
	f.lose(f.North, f.B)
	_, err := f.South.CMQ(1, client.WithRetries(0)).Queue("orders").Send(f.t.Context(), "refused")
	require.ErrorIs(f.t, err, client.ErrSiteDown)
	return append(before, f.publish(5000)...)
}

func TestTopicAtTheStandbyForwardsOnceAndInOrderWhenTheSiteReturns(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startForwarding(t)
		want := f.loseNorthAndPublish()
		f.A = fixture.StartAgain(f.North)
		want = append(want, f.publish(100)...)
		f.AwaitHealthy(t)
		require.Equal(t, want, f.drain(f.North))
	})
}

func TestTopicAtTheStandbyForwardsOnceAndInOrderAfterAForcedFailover(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startForwarding(t)
		want := f.loseNorthAndPublish()
		f.B.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true}, f.B)
		want = append(want, f.publish(100)...)
		require.Equal(t, want, f.drain(f.South))

		f.A = fixture.StartAgain(f.North)
		f.B.MustSwitch(t, adminapi.SwitchChange{}, f.B)
		f.AwaitHealthy(t)
		require.Empty(t, f.drain(f.North), "the failback repeats nothing")

		f.Partition(t)
		require.ErrorIs(t, f.tryPublish(), client.ErrSiteDown, "the failback has moved the topic too")
		f.Repair(t)
		f.switchTopicToSouth()
		f.Partition(t)
		require.NoError(t, f.tryPublish())
	})
}

func TestQueueAcceptsSendsWhileTheSiteOfItsTopicIsDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startForwarding(t)
		f.lose(f.South, f.A)
		_, err := f.North.CMQ(1).Queue("orders").Send(t.Context(), "sent")
		require.NoError(t, err)
		f.B = fixture.StartAgain(f.South)
		f.AwaitHealthy(t)
		require.Equal(t, []string{"sent"}, f.drain(f.North))
	})
}

func TestSynchronousTopicAtTheStandbyRefusesPublishesInAnOutage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startForwarding(t)
		sync := client.TopicSettings{Site: client.SiteSync}
		require.NoError(t, f.North.CMQ(1).Topic("orders-south").SetAttributes(t.Context(), sync))
		f.AwaitHealthy(t)
		f.lose(f.North, f.B)
		require.ErrorIs(t, f.tryPublish(), client.ErrSiteDown)
	})
}

func TestMessagesThatWaitAtTheStandbyExpireWithTheTopicsRetention(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startForwarding(t)
		short := client.TopicSettings{MsgRetention: time.Minute}
		require.NoError(t, f.North.CMQ(1).Topic("orders-south").SetAttributes(t.Context(), short))
		f.AwaitHealthy(t)
		f.lose(f.North, f.B)
		f.publish(10)
		<-time.After(2 * time.Minute)
		recent := f.publish(10)
		f.A = fixture.StartAgain(f.North)
		f.AwaitHealthy(t)
		require.Equal(t, recent, f.drain(f.North))
	})
}

func TestMessagesThatWaitAtTheStandbyAreLostWithIt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		f := startForwarding(t)
		f.lose(f.North, f.B)
		f.publish(10)
		f.South.Crash(1, vfs.LoseAll)
		f.A = fixture.StartAgain(f.North)
		f.A.MustSwitch(t, adminapi.SwitchChange{To: "site-1", Force: true}, f.A)
		require.Empty(t, f.drain(f.North))
	})
}

func TestStandbyThatRestartsAloneNeedsTheWitnessToAcceptPublishes(t *testing.T) {
	for _, witness := range []bool{true, false} {
		t.Run(fmt.Sprint("witness=", witness), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) { restartStandbyAlone(t, witness) })
		})
	}
}

func restartStandbyAlone(t *testing.T, witness bool) {
	f := startForwarding(t)
	if !witness {
		_, err := f.A.Site.Switches.ChangeWitness(t.Context(), &adminapi.WitnessChange{Remove: true})
		require.NoError(t, err)
		f.AwaitHealthy(t)
	}
	f.lose(f.North, f.B)
	want := f.publish(10)
	f.B = f.South.Restart(1)
	<-time.After(nodetest.StepTimeout)
	if !witness {
		err := f.tryPublish()
		require.Error(t, err)
		require.Equal(t, client.NotStored, client.OutcomeOf(err))
		_, err = f.B.Site.Switches.DeclareStandalone(t.Context(), &adminapi.Standalone{OperatorConfirmed: true})
		require.NoError(t, err)
	}
	want = append(want, f.publish(10)...)
	f.A = fixture.StartAgain(f.North)
	f.AwaitHealthy(t)
	require.Equal(t, want, f.drain(f.North))
}
