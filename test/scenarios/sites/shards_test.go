package sites

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// shardedPair is two sites of three nodes. The queue "q" gets the messages of the topic "news" and the dead letters of
// the queue "work".
type shardedPair struct {
	*fixture.PartitionablePair
	t    *testing.T
	sent []string // the acknowledged bodies that "q" has not delivered
}

func startShardedPair(t *testing.T, settings api.QueueSettings) *shardedPair {
	north, south := nodetest.StartSites(t, 3)
	pair := &fixture.PartitionablePair{North: north, South: south, A: north.Node(1), B: south.Node(1)}
	ctx, router := nodetest.Context(t), pair.A.Router
	nodetest.Await(t, func() bool { return min(router.SharedLevel(), pair.B.Router.SharedLevel()) == api.NewestLevel })
	_, err := router.CreateQueue(ctx, "1", "q", settings)
	require.NoError(t, err)
	policy := &api.DeadLetterSettings{Queue: "q", MaxReceiveCount: 5}
	_, err = router.CreateQueue(ctx, "1", "work", api.QueueSettings{DeadLetter: policy})
	require.NoError(t, err)
	_, err = router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
	require.NoError(t, err)
	toQueue := api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("q")}
	_, err = router.Subscribe(ctx, "1", "news", "all", toQueue)
	require.NoError(t, err)
	pair.AwaitHealthy(t)
	return &shardedPair{PartitionablePair: pair, t: t}
}

func queueAt(n *nodetest.Node) *api.Queue { return n.Meta.Table().Queue("1", "q") }

func (p *shardedPair) cut() (heal func()) {
	var north, south []*nodetest.Machine
	for i, n := range p.North.Nodes() {
		north, south = append(north, n.Machine), append(south, p.South.Nodes()[i].Machine)
	}
	heal = nodetest.Impair(north, south, nodetest.Link{Reject: true})
	nodetest.Await(p.t, func() bool { return !p.A.Site.Link.Up() && !p.B.Site.Link.Up() })
	return heal
}

// split asks for shards on the given sets, or on all sets, and returns how the relocation has ended.
func (p *shardedPair) split(n *nodetest.Node, sets ...api.SetID) api.RelocationStage {
	if len(sets) == 0 {
		sets = n.Meta.Table().DataSets()
	}
	nodetest.Await(p.t, func() bool { return len(n.Meta.Table().Tasks()) == 0 })
	before := len(n.Meta.Table().EndedRelocations())
	change := &adminapi.PlacementChange{Name: "q", Do: "split", To: sets}
	_, err := adminapi.ChangePlacement.Call(nodetest.Context(p.t), n.AdminClient(), change)
	require.NoError(p.t, err)
	nodetest.Await(p.t, func() bool { return len(n.Meta.Table().EndedRelocations()) > before })
	return n.Meta.Table().EndedRelocations()[before].Stage
}

// leaveSet moves the new messages away from the set of the first active shard.
func (p *shardedPair) leaveSet(n *nodetest.Node) {
	left := queueAt(n).ActiveShards()[0].Set
	others := slices.DeleteFunc(n.Meta.Table().DataSets(), func(set api.SetID) bool { return set == left })
	require.Equal(p.t, api.Finished, p.split(n, others...))
	var got []api.SetID
	for _, shard := range queueAt(n).ActiveShards() {
		got = append(got, shard.Set)
	}
	require.ElementsMatch(p.t, others, got)
}

func (p *shardedPair) body() [][]byte {
	p.sent = append(p.sent, fmt.Sprint("m", len(p.sent)))
	return [][]byte{[]byte(p.sent[len(p.sent)-1])}
}

func (p *shardedPair) awaitBacklog(n *nodetest.Node, atLeast int) (has int) {
	nodetest.Await(p.t, func() bool {
		_, status, err := n.Router.QueueAttributes(nodetest.Context(p.t), "1", "q")
		has = int(status.Active)
		return err == nil && has >= atLeast
	})
	return has
}

// feed adds messages to "q" by sends, through the topic and as a dead letter.
func (p *shardedPair) feed(n *nodetest.Node) {
	const sends = 6
	ctx, calls, before := nodetest.Context(p.t), n.Calls(), p.awaitBacklog(n, 0)
	for range sends {
		_, err := calls.Send(ctx, "1", "q", p.body(), 0)
		require.NoError(p.t, err)
	}
	_, err := calls.Publish(ctx, "1", "news", p.body(), api.Publication{})
	require.NoError(p.t, err)
	_, err = calls.Send(ctx, "1", "work", p.body(), 0)
	require.NoError(p.t, err)
	got, err := calls.Receive(ctx, "1", "work", 1, new(time.Second), 0)
	require.NoError(p.t, err)
	_, err = calls.DeadLetterNow(ctx, "1", "work", api.HandlesOf(got), "test")
	require.NoError(p.t, err)
	p.awaitBacklog(n, before+sends+2)
}

// drain requires that "q" delivers each acknowledged message once.
func (p *shardedPair) drain(n *nodetest.Node) {
	var bodies []string
	for {
		got, err := n.Calls().Receive(nodetest.Context(p.t), "1", "q", 16, new(3*time.Second), 0)
		require.NoError(p.t, err)
		if len(got) == 0 {
			break
		}
		for _, m := range got {
			bodies = append(bodies, string(m.Body))
		}
		_, err = n.Calls().Delete(nodetest.Context(p.t), "1", "q", api.HandlesOf(got))
		require.NoError(p.t, err)
	}
	require.ElementsMatch(p.t, p.sent, bodies)
	p.sent = nil
}

// awaitServed waits until the node's site has this many shards of "q", and serves them all.
func (p *shardedPair) awaitServed(n *nodetest.Node, shards int) {
	p.t.Helper()
	elsewhere := func(s api.Shard) bool {
		reply, err := n.Router.Here(nodetest.Context(p.t), api.Request{Shard: s.ID, Call: new(api.Status)})
		return err != nil || reply.Err != nil
	}
	nodetest.Await(p.t, func() bool {
		return len(queueAt(n).Shards) == shards && !slices.ContainsFunc(queueAt(n).Shards, elsewhere)
	})
	p.AwaitHealthy(p.t)
}

func TestEitherSiteSplitsALinkedQueueAndItsShardsSwitchTogether(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startShardedPair(t, api.QueueSettings{Shards: 2, SiteMode: new(api.SiteWait)})
		p.feed(p.A)
		require.Equal(t, api.Finished, p.split(p.B))
		p.feed(p.B)
		p.awaitServed(p.A, 3)
		p.A.MustSwitch(t, adminapi.SwitchChange{To: "site-2"}, p.A)
		p.awaitServed(p.B, 3)
		p.leaveSet(p.A)
		p.feed(p.A)
		require.Equal(t, api.Finished, p.split(p.A))
		p.awaitServed(p.B, 4)
		p.feed(p.B)
		p.drain(p.A)

		p.feed(p.B)
		p.B.MustChangeLink(t, adminapi.LinkChange{Do: adminapi.Unlink})
		p.leaveSet(p.B)
		p.feed(p.B)
		p.drain(p.B)
	})
}

func TestFailoverThatASplitHasNotReachedLosesNoMessage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startShardedPair(t, api.QueueSettings{SiteMode: new(api.SiteAsync)})
		heal := p.cut()
		require.Equal(t, api.Aborted, p.split(p.B), "the standby needs the link")
		require.Equal(t, api.Finished, p.split(p.A))
		p.feed(p.A)
		p.B.MustSwitch(t, adminapi.SwitchChange{To: "site-2", Force: true, OperatorConfirmed: true}, p.B)
		p.leaveSet(p.B)
		p.feed(p.B)

		heal()
		nodetest.Await(t, func() bool { return p.A.MirrorOf(nodetest.Context(t), "q").Role == api.MirrorStandby })
		operator := api.WithActor(nodetest.Context(t), api.Actor{Account: api.Operators, Address: "127.0.0.1:1"})
		_, err := p.B.Site.Reports.Reconcile(operator, &adminapi.Reconcile{Entries: &api.Reconcile{Settle: api.Restored}})
		require.NoError(t, err)
		p.awaitServed(p.B, 5)
		p.B.MustSwitch(t, adminapi.SwitchChange{To: "site-1"}, p.B)
		p.awaitServed(p.A, 5)
		p.feed(p.A)
		p.drain(p.A)
	})
}

func TestRepetitionsAreStoredOnceAcrossTheSplitOfALinkedQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startShardedPair(t, api.QueueSettings{})
		ctx, calls := nodetest.Context(t), p.A.Calls()
		epoch, err := calls.OpenSession(ctx, "1", "q", 7)
		require.NoError(t, err)
		session, body := api.Session{ID: 7, Epoch: epoch, Number: 1}, p.body()
		first, err := calls.SendOnce(ctx, "1", "q", body, 0, session)
		require.NoError(t, err)

		// The first shard stores the first dead letter, and its source does not learn of that.
		dead, work := p.body(), p.A.Meta.Table().Queue("1", "work").Shards[0].ID
		ids, err := calls.Send(ctx, "1", "work", dead, 0)
		require.NoError(t, err)
		transfer := api.Request{Shard: queueAt(p.A).Shards[0].ID, Call: &api.Transfer{From: work, IDs: ids, Bodies: dead}}
		_, err = api.RefusalToError(p.A.Router.Here(ctx, transfer))
		require.NoError(t, err)

		p.leaveSet(p.A)
		p.AwaitHealthy(t)
		again, err := calls.SendOnce(ctx, "1", "q", body, 0, session)
		require.NoError(t, err)
		require.Equal(t, first, again)

		// The session continues in its shard, through either site.
		session.Number++
		body = p.body()
		first, err = calls.SendOnce(ctx, "1", "q", body, 0, session)
		require.NoError(t, err)
		again, err = p.B.Calls().SendOnce(ctx, "1", "q", body, 0, session)
		require.NoError(t, err)
		require.Equal(t, first, again)

		session.Number++
		rejected := api.Request{Shard: transfer.Shard, Call: &api.Send{Bodies: body, Session: session, RepeatOnly: true}}
		_, err = api.RefusalToError(p.A.Router.Here(ctx, rejected))
		require.ErrorIs(t, err, api.ErrSession)
		_, err = calls.SendOnce(ctx, "1", "q", body, 0, session)
		require.ErrorIs(t, err, api.ErrSession)
		delayed := api.Request{Shard: transfer.Shard, Call: &api.Send{Bodies: body, Session: session}}
		_, err = api.RefusalToError(p.A.Router.Here(ctx, delayed))
		require.ErrorIs(t, err, api.ErrSession, "the rejection is permanent")

		_, err = api.RefusalToError(p.A.Router.Here(ctx, transfer))
		require.ErrorIs(t, err, api.ErrSealed)
		got, err := calls.Receive(ctx, "1", "work", 1, new(time.Second), 0)
		require.NoError(t, err)
		_, err = calls.DeadLetterNow(ctx, "1", "work", api.HandlesOf(got), "test")
		require.NoError(t, err)
		p.feed(p.A)
		p.drain(p.B)
	})
}

func TestWaitingReceiveGetsAMessageFromANewShardOfALinkedQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		p := startShardedPair(t, api.QueueSettings{})
		ctx, received := nodetest.Context(t), make(chan []api.Message, 1)
		go func() {
			got, _ := p.A.Calls().Receive(ctx, "1", "q", 1, new(20*time.Second), 0)
			received <- got
		}()
		p.leaveSet(p.A)
		_, err := p.A.Calls().Send(ctx, "1", "q", p.body(), 0)
		require.NoError(t, err)
		require.Len(t, <-received, 1)
	})
}
