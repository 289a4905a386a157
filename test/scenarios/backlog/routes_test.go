//go:build integration

package backlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/vfs"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

var teams = []string{"red", "green", "blue"}

// route is a way in which a backlog fills the disks. It creates its queues, calls fill with its producer, and does what
// an operator must do. It returns the queues that consumers then read.
type route func(c *fullCluster, fill func(producer)) []string

var routesToFullDisks = map[string]route{
	"standard queue": func(c *fullCluster, fill func(producer)) []string {
		fill(c.queue("q", client.Settings{}, client.SendOptions{}, "q"))
		return []string{"q"}
	},
	"FIFO queue": func(c *fullCluster, fill func(producer)) []string {
		fill(c.queue("q", client.Settings{FIFO: new(true)}, client.SendOptions{}, "q"))
		return []string{"q"}
	},
	"fan-out": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic(teams...)
		c.subscribeQueues(false, teams...)
		fill(publish)
		return teams
	},
	"paused and then resumed subscriptions": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic(teams...)
		c.subscribeQueues(true, teams...)
		fill(publish)
		for _, name := range teams {
			resume := client.Subscription{Push: client.PushSettings{Paused: new(false)}}
			require.NoError(c.T, c.sdk.Topic("news").SetSubscription(c.ctx, name, resume))
		}
		<-time.After(15 * time.Second) // deliveries take what they can get
		return teams
	},
	"dead endpoint that returns": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic("hook")
		works := c.subscribeEndpoint("hook")
		fill(publish)
		works.Store(true)
		return nil
	},
	"dead letters": func(c *fullCluster, fill func(producer)) []string {
		fill(c.queueWithDeadLetters("dead"))
		c.consume("q", giveUp)
		c.outlastRetention()
		return []string{"dead"}
	},
	"dead letters behind older ones": func(c *fullCluster, fill func(producer)) []string {
		send := c.queueWithDeadLetters("dead")
		for range 70 { // more than a full set lets a topic deliver
			c.must(c.sdk.Queue("dead").Send(c.ctx, "an older message"))
		}
		for range 10 {
			require.NoError(c.T, send())
		}
		fill(c.queue("backlog", client.Settings{}, client.SendOptions{}, "backlog"))
		c.consume("q", giveUp)
		c.outlastRetention()
		return []string{"dead", "backlog"}
	},
	"backlog beside failed messages": func(c *fullCluster, fill func(producer)) []string {
		c.failMessages(20)
		fill(c.queue("q", client.Settings{}, client.SendOptions{}, "q"))
		c.awaitFailed()
		return []string{"q"}
	},
	"failed messages that are redriven": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic("picky")
		c.subscribePickyQueue()
		fill(publish)
		c.awaitAdvice(publish, "Repair its destination and redrive them")
		require.NoError(c.T, c.sdk.Queue("picky").SetAttributes(c.ctx, client.Settings{MaxMsgSize: new(2 * bodySize)}))
		<-time.After(2 * time.Second) // for the deliveries that began with the old limit
		c.must(c.sdk.Topic("news").RedriveFailed(c.ctx, "picky", client.FailedOptions{}))
		return []string{"picky"}
	},
	"failed messages that are deleted": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic()
		c.subscribePickyQueue()
		fill(publish)
		c.awaitAdvice(publish, "or delete them with a key of account first: cmq subscription delete-messages news picky")
		c.must(c.sdk.Topic("news").DeleteFailed(c.ctx, "picky", client.FailedOptions{}))
		return nil
	},
	"due messages with groups": func(c *fullCluster, fill func(producer)) []string {
		return c.fillWithDelays(fill, client.SendOptions{GroupID: "shop"})
	},
	"due messages with a priority": func(c *fullCluster, fill func(producer)) []string {
		return c.fillWithDelays(fill, client.SendOptions{Priority: client.PriorityLow})
	},
	"redrive": func(c *fullCluster, fill func(producer)) []string {
		send := c.queueWithDeadLetters("redriven")
		stop := c.consume("q", giveUp)
		fill(send)
		stop()
		c.repeat(func() error { // dead letters that had to wait arrive after a job has started
			_, _ = c.sdk.Queue("dead").Redrive(c.ctx, client.JobOptions{}) // refused while a job runs
			<-time.After(2 * time.Second)
			return nil
		})
		<-time.After(15 * time.Second)
		c.owed["q"] = c.owed["redriven"]
		return []string{"q"}
	},

	"consumers that never delete": func(c *fullCluster, fill func(producer)) []string {
		send := c.queue("q", client.Settings{VisibilityTimeout: new(5 * time.Second)}, client.SendOptions{})
		stop := c.consume("q", nil)
		fill(send)
		c.awaitAdvice(send, "check that they delete what they receive. To give all messages up, run with a key of account first: cmq queue clear q")
		require.NoError(c.T, c.sdk.Queue("q").Clear(c.ctx))
		stop()
		return []string{"q"}
	},
	"delayed queue": func(c *fullCluster, fill func(producer)) []string {
		send := c.queue("q", client.Settings{}, client.SendOptions{Delay: time.Hour})
		fill(send)
		c.awaitAdvice(send, "not due. To give all messages up, run with a key of account first: cmq queue clear q")
		require.NoError(c.T, c.sdk.Queue("q").Clear(c.ctx))
		return nil
	},
	"rewind window": func(c *fullCluster, fill func(producer)) []string {
		send := c.queue("q", client.Settings{Rewind: new(time.Hour)}, client.SendOptions{}, "q")
		c.consume("q", (*client.Queue).BatchDelete)
		fill(send)
		c.awaitAdvice(send, "account first: cmq queue set q --rewind 0s")
		require.NoError(c.T, c.sdk.Queue("q").SetAttributes(c.ctx, client.Settings{Rewind: new(time.Duration(0))}))
		return nil
	},
	"subscription that stays paused": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic("red")
		c.subscribeQueues(false, "red")
		c.subscribeQueues(true, "blue")
		c.consume("red", (*client.Queue).BatchDelete)
		fill(publish)
		c.awaitAdvice(publish, "account first: cmq subscription delete-messages news blue --waiting")
		c.must(c.sdk.Topic("news").DeleteWaiting(c.ctx, "blue", client.WaitingOptions{}))
		return nil
	},
	"endpoint that stays dead": func(c *fullCluster, fill func(producer)) []string {
		publish := c.topic()
		c.subscribeEndpoint("hook")
		fill(publish)
		c.awaitAdvice(publish, "account first: cmq subscription delete-messages news hook --waiting")
		c.must(c.sdk.Topic("news").DeleteWaiting(c.ctx, "hook", client.WaitingOptions{}))
		return nil
	},
}

func giveUp(q *client.Queue, ctx context.Context, handles []string) error {
	return q.BatchDeadLetter(ctx, handles, "the database is down")
}

// queueWithDeadLetters creates the queue "q" with the dead-letter queue "dead", and returns a producer for it.
func (c *fullCluster) queueWithDeadLetters(consumer string) producer {
	c.must(c.sdk.CreateQueue(c.ctx, "dead", client.Settings{}))
	policy := &client.DeadLetterPolicy{Queue: "dead", MaxReceiveCount: 100}
	return c.queue("q", client.Settings{DeadLetter: policy}, client.SendOptions{}, consumer)
}

// outlastRetention gives the dead letters in "q" a minute to leave, and then lets those expire that are still there.
// Beyond the hard threshold they have to wait, as when five nodes have "dead" on other disks than "q".
func (c *fullCluster) outlastRetention() {
	<-time.After(time.Minute)
	if c.isBeyondHardThreshold("dead") {
		c.T.Log("the dead letters have filled their set to the hard threshold")
		return
	}
	c.await("the retention is set", func() error {
		return c.sdk.Queue("q").SetAttributes(c.ctx, client.Settings{MsgRetention: new(time.Minute)})
	})
	<-time.After(5 * time.Second)
}

// isBeyondHardThreshold reports whether most disks of a set of the queue are.
func (c *fullCluster) isBeyondHardThreshold(queue string) bool {
	table := c.Node(1).Meta.Table()
	return slices.ContainsFunc(table.Queue(account, queue).Shards, func(s api.Shard) bool {
		replicas, full := table.Set(s.Set).Replicas, 0
		for _, id := range replicas {
			if c.freeBytes(id) < hardFree {
				full++
			}
		}
		return full > len(replicas)/2
	})
}

// fillWithDelays fills the disks with messages of which five in eight become due at one time. The others stay, so
// that the old files are not simply removed. A slow consumer causes snapshots while the messages become due.
func (c *fullCluster) fillWithDelays(fill func(producer), o client.SendOptions) []string {
	for _, id := range c.IDs() { // so that copies of the due messages would exceed the reserve
		disk := c.Machine(id).Disk
		disk.SetBudget(disk.Used() + c.freeBytes(id) + c.margin + 2*reserve)
	}
	due, sends := time.Now().Add(time.Minute), 0
	o.Delay = 90 * 24 * time.Hour
	late := c.queue("q", client.Settings{VisibilityTimeout: new(5 * time.Second)}, o)
	soon := c.producing(func(body string) (string, error) {
		o := o
		o.Delay = max(time.Until(due).Round(time.Second), 0)
		return c.sdk.Queue("q").SendWith(c.ctx, body, o)
	}, "q")
	fill(func() error {
		sends++
		if sends%8 < 3 && time.Now().Before(due) {
			return late()
		}
		return soon()
	})
	wasBeyond := c.isBeyondHardThreshold("q")
	<-time.After(time.Until(due))
	for range 15 {
		c.await("a due message is received", func() error {
			_, err := c.sdk.Queue("q").Receive(c.ctx, time.Second)
			require.NotErrorIs(c.T, err, client.ErrDiskFull)
			return err
		})
		<-time.After(time.Second)
		require.True(c.T, wasBeyond || !c.isBeyondHardThreshold("q"), "the due messages have filled the disks further")
	}
	return []string{"q"}
}

// subscribePickyQueue creates the subscription "picky", whose queue rejects all but small messages.
func (c *fullCluster) subscribePickyQueue() {
	c.must(c.sdk.CreateQueue(c.ctx, "picky", client.Settings{MaxMsgSize: new(1024)}))
	c.must(c.sdk.Topic("news").Subscribe(c.ctx, "picky", client.Subscription{
		Protocol: client.ToQueue, Endpoint: "picky", NotifyContentFormat: client.FormatSNSRaw,
	}))
}

// failMessages publishes n messages that the subscription "picky" gives up.
func (c *fullCluster) failMessages(n int64) {
	c.topic()
	c.subscribePickyQueue()
	for range n {
		c.must(c.sdk.Topic("news").Publish(c.ctx, strings.Repeat("x", 2048), client.PublishOptions{}))
	}
	c.failed = n
	c.awaitFailed()
}

// awaitFailed waits until the subscription keeps all messages of failMessages as failed messages.
func (c *fullCluster) awaitFailed() {
	c.T.Helper()
	c.await("failed messages are kept", func() error {
		picky, err := c.sdk.Topic("news").Subscription(c.ctx, "picky")
		if err == nil && picky.FailedMessages != c.failed {
			return fmt.Errorf("%d of %d are kept; discards: %+v", picky.FailedMessages, c.failed, picky.Discards)
		}
		return err
	})
}

// Other files take every byte that becomes free, and a consumer never deletes. Its receives go on in the space that the log
// has, and then leave the reserve to a purge.
func TestReceivesLeaveTheReserveForAPurge(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startFullCluster(t, 1, 0)
		c.must(c.sdk.CreateQueue(c.ctx, "small", client.Settings{VisibilityTimeout: new(time.Second)}))
		small, disk := c.sdk.Queue("small"), c.Machine(1).Disk
		for range 500 {
			c.must(small.Send(c.ctx, "x"))
		}
		send := c.queue("q", client.Settings{}, client.SendOptions{})
		c.fill(send)
		disk.SetBudget(disk.Used() + reserve/8)
		<-time.After(2 * time.Second)
		c.must(small.Receive(c.ctx, 0))

		c.await("receives are refused", func() (err error) {
			for err == nil {
				disk.SetBudget(disk.Used())
				_, err = small.Receive(c.ctx, 0)
			}
			if errors.Is(err, client.ErrDiskFull) {
				return nil
			}
			return err
		})
		require.NoError(t, c.sdk.Queue("q").Clear(c.ctx))
		c.await("sends resume", send)
		c.must(small.Receive(c.ctx, 2*time.Second))
	})
}

// A disk can fill between the controller's assignment of a replica and its creation.
func TestNodeCreatesAReplicaWhenItsDiskHasSpaceAgain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startFullCluster(t, 3, 0)
		c.Stop(3)
		c.EmptyDisks(3)
		var refusals atomic.Int32
		c.Machine(3).Disk.OnOp(func(op vfs.Op) error {
			createsLog := op.Kind == vfs.OpCreate && strings.Contains(op.Name, "set-002") && strings.Contains(op.Name, ".seg")
			if createsLog && refusals.Add(1) <= 6 {
				return syscall.ENOSPC
			}
			return nil
		})
		c.Restart(3)
		c.awaitAllReady()
		nodetest.Await(t, func() bool { return c.Node(3).Sets.Get(2) != nil })
		c.AwaitReplicated()
	})
}

func TestStandbyWithFullDisksIsCalledFull(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		north, south := nodetest.StartSites(t, 1, smallDisks)
		north.AwaitNewestLevel()
		south.AwaitNewestLevel()
		pair := fixture.PartitionablePair{North: north, South: south, A: north.Node(1), B: south.Node(1)}
		b := &backlog{Cluster: north}
		b.create("q", api.QueueSettings{SiteMode: new(api.SiteWait)})
		pair.AwaitHealthy(t)
		b.send("q")

		disk := south.Machine(1).Disk
		disk.SetBudget(disk.Used() + reserve/32)
		var err error
		for began := time.Now(); !errors.Is(err, api.ErrSiteDown); <-time.After(pause) {
			require.Less(t, time.Since(began), time.Minute, "the last send: %v", err)
			_, err = b.calls().Send(b.Context(), account, "q", [][]byte{{1}}, 0)
		}
		require.ErrorContains(t, err, "whose disks are full")
		troubles := fmt.Sprint(pair.A.Site.Health.Status(b.Context(), true).Troubles)
		require.Contains(t, troubles, "the disks of site-2 are full")

		disk.SetBudget(disk.Used() + usable)
		pair.AwaitHealthy(t)
		b.send("q")
	})
}

// The disks here take no time, so these sends would use up the followers' reserve between two periodic checks of the free
// space. The leader has more space, and must not log what its followers cannot store: no delete could follow that.
func TestBurstOfSendsStopsAtTheSoftThreshold(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startFullCluster(t, 3, 0)
		send := c.queue("q", client.Settings{}, client.SendOptions{}, "q")
		for _, m := range c.Machines() {
			m.Disk.SetBudget(m.Disk.Used() + 2*reserve)
		}
		set := c.Node(1).Meta.Table().Queue(nodetest.Account, "q").Shards[0].Set
		larger := c.Machine(c.Node(1).Sets.Get(set).Host.Leader()).Disk
		larger.SetBudget(larger.Used() + 8*reserve)

		var senders sync.WaitGroup
		for range 4 * reserve / bodySize {
			senders.Go(func() { _ = send() }) // most are refused
		}
		senders.Wait()
		require.ErrorIs(t, send(), client.ErrDiskFull)
		require.NotZero(t, c.missing())
		c.drain([]producer{send}, "q")
	})
}
