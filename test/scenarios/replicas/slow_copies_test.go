package replicas

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/internal/node"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// The backlog needs oneCrossing to cross narrowLink, which has 2 Mbit/s.
const (
	backlogMessages, backlogBodyBytes = 100, 60_000
	oneCrossing                       = 24 * time.Second
)

var narrowLink = nodetest.Link{Rate: 250_000, Queue: 25_000, Latency: time.Millisecond}

// backlog is a cluster with a queue of large messages.
type backlog struct {
	*nodetest.Cluster
	bodies map[string]bool
}

func newBacklog(c *nodetest.Cluster) *backlog {
	c.AwaitNewestLevel()
	_, err := c.CMQ(1).CreateQueue(c.Context(), "backlog", client.Settings{})
	require.NoError(c.T, err)
	return &backlog{c, map[string]bool{}}
}

func (b *backlog) fill() {
	queue, random := b.CMQ(1).Queue("backlog"), make([]byte, backlogBodyBytes/4*3)
	for range backlogMessages {
		rand.Read(random)
		body := base64.StdEncoding.EncodeToString(random)
		_, err := queue.Send(b.Context(), body)
		require.NoError(b.T, err)
		b.bodies[body] = true
	}
}

// archive waits for two snapshots, after which the messages have left the log.
func (b *backlog) archive() { <-time.After(65 * time.Second) }

func (b *backlog) set() api.SetID {
	return b.Nodes()[0].Meta.Table().Queue(nodetest.Account, "backlog").Shards[0].Set
}

// narrowAllLinks limits what each machine sends to the others, and what it receives from them.
func (b *backlog) narrowAllLinks() {
	for _, id := range b.IDs() {
		nodetest.ImpairOneWay(b.Machines(), b.Machines(id), narrowLink)
		nodetest.ImpairOneWay(b.Machines(id), b.Machines(), narrowLink)
	}
}

func (b *backlog) canStop(id api.NodeID) error {
	_, err := adminapi.CanStop.Call(b.Context(), b.Admin(id), url.Values{"node": {fmt.Sprint(id)}})
	return err
}

// list returns no nodes while the cluster does not answer.
func (b *backlog) list() adminapi.Nodes {
	nodes, _ := adminapi.ListNodes.Call(b.Context(), b.Admin(b.Nodes()[0].ID), url.Values{adminapi.Copies: {""}})
	return nodes
}

func (b *backlog) within(limit time.Duration, condition func() bool) {
	b.T.Helper()
	require.Eventually(b.T, condition, limit, 500*time.Millisecond)
}

func (b *backlog) requireAllMessages() {
	nodetest.Heal(b.Machines()...)
	for len(b.bodies) > 0 {
		messages, err := b.Nodes()[0].Calls().Receive(b.Context(), nodetest.Account, "backlog", 16, new(time.Second), time.Hour)
		require.NoError(b.T, err)
		require.NotEmpty(b.T, messages, "%d messages are lost", len(b.bodies))
		for _, m := range messages {
			delete(b.bodies, string(m.Body))
		}
	}
}

// loseArchiveFile removes a file of the backlog while the node is stopped.
func (b *backlog) loseArchiveFile(id api.NodeID) {
	set := b.set()
	name := b.Node(id).Sets.Get(set).Store.Contents().Segments[0].Name()
	b.Stop(id)
	for _, file := range b.Machine(id).Disk.Files() {
		if strings.HasSuffix(file, fmt.Sprintf("%d/%s", set, name)) {
			require.NoError(b.T, b.Machine(id).Disk.RemoveExternally(file))
		}
	}
	b.Restart(id)
}

func TestDisksAreReplacedOverNarrowLinks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		b := newBacklog(nodetest.Start(t, 3))
		b.fill()
		b.archive()
		b.narrowAllLinks()
		for _, id := range b.IDs() {
			b.Stop(id)
			b.EmptyDisks(id)
			b.Restart(id)
			b.within(oneCrossing*3/2, func() bool { return b.canStop(id%3+1) == nil })
		}
		b.requireAllMessages()
	})
}

func TestReturningNodeIsNoCopyWhileItsLogIsBehind(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		b := newBacklog(nodetest.Start(t, 3))
		b.Stop(3)
		b.fill()
		b.narrowAllLinks()
		b.Restart(3)
		<-time.After(oneCrossing / 2)
		require.Less(t, b.list().Copies[b.set()], 3)
		require.Error(t, b.canStop(1))
		b.within(2*oneCrossing, func() bool { return b.canStop(1) == nil })
	})
}

func TestElectionsDoNotRepeatTheCatchUp(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		b := newBacklog(nodetest.Start(t, 3))
		b.Stop(3)
		b.fill()
		nodetest.Impair(b.Machines(1, 2), b.Machines(3), narrowLink)
		b.Restart(3)
		for range 3 {
			<-time.After(3 * time.Second)
			leader := b.Node(b.Node(1).Sets.Get(b.set()).Host.Leader()).Sets.Get(b.set())
			leader.Host.Exec(func(now set.Now) { leader.Raft.Transfer(now) })
		}
		b.within(oneCrossing*7/4, func() bool { return b.canStop(1) == nil })
	})
}

func TestDrainWaitsForTheOnlyCopyOfAMessage(t *testing.T) {
	blocked := func(t *testing.T) *backlog {
		manual := func(o *node.Options) { o.Balance = false }
		b := newBacklog(nodetest.Start(t, 3, manual))
		b.fill()
		b.archive()
		b.StartNode(4, []api.NodeID{4, 1}, func(o *node.Options) { o.Join, o.Key = true, api.AccessKey{} })
		b.within(time.Minute, func() bool { return len(b.list().Nodes) == 4 })
		b.Stop(3)
		b.loseArchiveFile(1)
		b.loseArchiveFile(2)
		b.within(time.Minute, func() bool { // refused until the restarted nodes reach each other
			_, err := adminapi.ChangeNode.Call(b.Context(), b.Admin(1), &adminapi.NodeChange{Do: "drain", Node: 3, Successor: 4})
			return err == nil
		})
		<-time.After(90 * time.Second)
		require.Contains(t, strings.Join(b.list().Waits, "\n"), "cmq node drain 3 --to 4 --force")
		require.Zero(t, b.list().Copies[b.set()])
		require.Equal(t, []api.SetID{b.set()}, b.list().Nodes[2].Sets, "the other sets do not wait")
		return b
	}
	drained := func(b *backlog) bool {
		nodes := b.list().Nodes
		return len(nodes) == 4 && len(nodes[2].Sets) == 0
	}
	t.Run("the node returns", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b := blocked(t)
			b.Restart(3)
			b.within(time.Minute, func() bool { return drained(b) })
			b.Stop(3)
			b.requireAllMessages()
		})
	})
	t.Run("the operator gives it up", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T) {
			b := blocked(t)
			for _, force := range []bool{true, false} { // cmq node drain --force, then cmq node replace
				drain := &adminapi.NodeChange{Do: "drain", Node: 3, Successor: 4, Force: force}
				_, err := adminapi.ChangeNode.Call(b.Context(), b.Admin(1), drain)
				require.NoError(t, err)
			}
			b.within(2*time.Minute, func() bool { return drained(b) && b.list().Copies[b.set()] == 3 })
		})
	})
}

func TestQueueMovesOverNarrowLinks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		b := newBacklog(nodetest.Start(t, 3))
		b.fill()
		b.narrowAllLinks()
		to := b.set()%3 + 1
		move := &adminapi.PlacementChange{Name: "backlog", Do: "move", To: []api.SetID{to}, Method: "copying"}
		_, err := adminapi.ChangePlacement.Call(b.Context(), b.Admin(1), move)
		require.NoError(t, err)
		b.within(4*oneCrossing, func() bool { return b.set() == to }) // to the new leader, and from there to two followers
		b.requireAllMessages()
	})
}

func TestSecondSiteIsSeededOverANarrowLink(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		b, second := newBacklog(nodetest.StartSite(t, 1, 1)), nodetest.StartSite(t, 2, 1)
		b.fill()
		nodetest.Impair(b.Machines(), second.Machines(), narrowLink)
		nodetest.LinkSites(t, b.Node(1), second.Node(1))
		b.within(2*oneCrossing, func() bool {
			plan, err := second.Node(1).Site.Switches.Switch(b.Context(), &adminapi.SwitchChange{To: "site-2"})
			return err == nil && plan.Started
		})
		<-time.After(5 * time.Second)
		b.Stop(1)
		(&backlog{second, b.bodies}).requireAllMessages()
	})
}
