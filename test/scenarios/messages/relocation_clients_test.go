package messages

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// relocationTest runs three nodes whose queues and topics are relocated while clients use them.
type relocationTest struct {
	*testing.T
	ctx   context.Context
	nodes []*nodetest.Node
}

// at picks the nodes in round-robin order.
func (j relocationTest) at(i int) nodetest.Calls { return j.nodes[i%len(j.nodes)].Calls() }

func (j relocationTest) queue(name string, settings api.QueueSettings) meta.Subject {
	_, err := j.at(0).CreateQueue(j.ctx, "1", name, settings)
	require.NoError(j, err)
	return meta.Subject{Owner: "1", Name: name}
}

func (j relocationTest) topic(name string, subscriptions ...api.SubscriptionSettings) meta.Subject {
	_, err := j.at(0).CreateTopic(j.ctx, "1", name, api.TopicSettings{})
	require.NoError(j, err)
	for i, s := range subscriptions {
		_, err = j.at(0).Subscribe(j.ctx, "1", name, fmt.Sprint("sub", i), s)
		require.NoError(j, err)
	}
	return meta.Subject{Owner: "1", Name: name, Topic: true}
}

// awaitLayout waits until the subject has no relocation in progress, and returns its layout.
func (j relocationTest) awaitLayout(of meta.Subject) *api.Queue {
	n := j.nodes[0]
	require.NoError(j, n.Meta.Sync(j.ctx))
	for {
		changed, table := n.MetadataCache.Changed(), n.Meta.Table()
		q, refusal := table.Layout(of)
		require.Nil(j, refusal)
		if table.Relocation(q.ID) == nil {
			return q
		}
		clock.Wait(context.Background(), clock.Real(), time.Second, changed)
		require.NoError(j, j.ctx.Err())
	}
}

// relocate moves the subject, or by copying only its first active shard, to the sets at the given offsets from that shard's set.
func (j relocationTest) relocate(of meta.Subject, way api.RelocationMethod, behind ...api.SetID) {
	for {
		q := j.awaitLayout(of)
		first := q.ActiveShards()[0]
		c := &meta.Relocate{Subject: of, Epoch: q.Placement.Epoch(), Way: way, Ordinal: first.ID.Ordinal()}
		for _, n := range behind {
			c.Sets = append(c.Sets, (first.Set-1+n)%3+1)
		}
		if err := j.nodes[0].Meta.Change(j.ctx, c); !errors.Is(err, api.ErrRelocating) { // on ErrRelocating, the controller is retiring a shard
			require.NoError(j, err)
			j.awaitLayout(of)
			return
		}
		<-time.After(time.Millisecond)
	}
}

// relocateEveryWay copies a queue, splits it, and merges it on another set. It calls then after each step.
func (j relocationTest) relocateEveryWay(q meta.Subject, then func()) {
	j.relocate(q, api.Copying, 1)
	then()
	j.relocate(q, api.Sealing, 0, 1, 2)
	then()
	j.relocate(q, api.Sealing, 1)
	then()
}

// during calls do with 0, 1, … until relocations returns, and returns the number of calls.
func (j relocationTest) during(relocations func(), do func(i int) error) (n int) {
	ctx, stop := context.WithCancel(j.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil && assert.NoError(j, do(n)); n++ {
			<-time.After(time.Millisecond)
		}
	})
	defer wg.Wait() // also if the test ends here
	defer stop()
	relocations()
	stop()
	wg.Wait()
	return n
}

func numbered(i int) [][]byte { return [][]byte{fmt.Appendf(nil, "%06d", i)} }

// drain receives the n numbered messages from a queue, which must have no others.
func (j relocationTest) drain(queue string, n int) {
	var got, want []string
	for i := range n {
		want = append(want, string(numbered(i)[0]))
	}
	for wait, more := 10*time.Second, true; more; {
		if len(got) >= n {
			wait = 0
		}
		messages, err := j.at(len(got)).Receive(j.ctx, "1", queue, 16, &wait, time.Minute)
		require.NoError(j, err)
		for _, m := range messages {
			got = append(got, string(m.Body))
		}
		more = len(messages) > 0
	}
	slices.Sort(got)
	require.Equal(j, want, got)
}

func TestClientsNoticeNoRelocation(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		m, ids := nodetest.New(t), []api.NodeID{1, 2, 3}
		var nodes []*nodetest.Node
		for _, id := range ids {
			nodes = append(nodes, m.StartNode(id, ids, nodetest.AllowLoopback))
		}
		m.AwaitReady()
		require.Eventually(t, func() bool { return nodes[0].Meta.Table().Level() >= api.FloorLevel }, nodetest.StepTimeout, time.Millisecond)
		var wg sync.WaitGroup
		for _, test := range []func(relocationTest){
			relocationTest.pollsAndHandles, relocationTest.sessions, relocationTest.transactions, relocationTest.deadLetters, relocationTest.topicToQueues, relocationTest.push, relocationTest.ordered,
		} {
			j := relocationTest{t, m.Context(), nodes}
			wg.Go(func() { test(j) })
		}
		wg.Wait()
		relocationTest{t, m.Context(), nodes}.noMessageWaits()
	})
}

// pollsAndHandles starts all long polls before the first relocation, and uses all receipt handles after the last.
func (j relocationTest) pollsAndHandles() {
	q, wait, came := j.queue("polled", api.QueueSettings{}), 30*time.Second, make(chan []api.Message, 9)
	for i := range cap(came) {
		go func() {
			messages, err := j.at(i).Receive(j.ctx, "1", q.Name, 1, &wait, time.Minute)
			assert.NoError(j, err)
			came <- messages
		}()
	}
	var handles []api.Handle
	j.relocateEveryWay(q, func() {
		for i := range 3 {
			_, err := j.at(0).Send(j.ctx, "1", q.Name, numbered(i), 0)
			require.NoError(j, err)
			handles = append(handles, api.HandlesOf(<-came)...)
		}
	})
	errs, err := j.at(1).Delete(j.ctx, "1", q.Name, handles)
	require.NoError(j, err)
	require.Equal(j, make([]*api.Error, 9), errs)
	errs, err = j.at(2).Delete(j.ctx, "1", q.Name, handles)
	require.NoError(j, err)
	require.NotContains(j, errs, (*api.Error)(nil))
}

// sessions repeats every send of a producer session at another node.
func (j relocationTest) sessions() {
	q := j.queue("produced", api.QueueSettings{})
	epoch, err := j.at(0).OpenSession(j.ctx, "1", q.Name, 5)
	require.NoError(j, err)
	j.drain(q.Name, j.during(func() { j.relocateEveryWay(q, func() {}) }, func(i int) error {
		session := api.Session{ID: 5, Epoch: epoch, Number: uint64(i + 1), Acked: uint64(i)}
		first, err := j.at(i).SendOnce(j.ctx, "1", q.Name, numbered(i), 0, session)
		second, err2 := j.at(i+1).SendOnce(j.ctx, "1", q.Name, numbered(i), 0, session)
		assert.Equal(j, first, second)
		return errors.Join(err, err2)
	}))
}

// ordered moves a queue with one message in flight from set to set. No request may fail, and no message may be delivered twice.
func (j relocationTest) ordered() {
	q, wait := j.queue("ordered", api.QueueSettings{MaxInFlight: new(int64(1))}), 10*time.Second
	moves := func() {
		for range 3 {
			j.relocate(q, api.Copying, 1)
		}
	}
	exchanged := j.during(moves, func(i int) error {
		_, sendErr := j.at(i).Send(j.ctx, "1", q.Name, numbered(i), 0)
		messages, receiveErr := j.at(i+1).Receive(j.ctx, "1", q.Name, 1, &wait, 0)
		if assert.Len(j, messages, 1) {
			assert.Equal(j, []any{numbered(i)[0], 1}, []any{messages[0].Body, messages[0].DequeueCount})
		}
		errs, deleteErr := j.at(i+2).Delete(j.ctx, "1", q.Name, api.HandlesOf(messages))
		assert.Equal(j, []*api.Error{nil}, errs)
		return errors.Join(sendErr, receiveErr, deleteErr)
	})
	require.Positive(j, exchanged)
}

func (j relocationTest) transactions() {
	q := j.queue("prepared", api.QueueSettings{Transaction: new(true)})
	var decisions []api.Decision
	prepare := func() {
		ids, err := j.at(len(decisions)).Prepare(j.ctx, "1", q.Name, numbered(len(decisions)), time.Minute, 1)
		require.NoError(j, err)
		decisions = append(decisions, api.Decision{ID: ids[0], Commit: true})
	}
	prepare()
	j.relocateEveryWay(q, prepare)
	errs, err := j.at(1).Confirm(j.ctx, "1", q.Name, decisions)
	require.NoError(j, err)
	require.Equal(j, make([]*api.Error, 4), errs)
	j.drain(q.Name, 4)
}

// deadLetters relocates both the source queue and its dead-letter queue.
func (j relocationTest) deadLetters() {
	dead, wait := j.queue("dead", api.QueueSettings{}), 10*time.Second
	q := j.queue("dying", api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: dead.Name, Policy: api.PolicyReceives, MaxReceiveCount: 5}})
	j.drain(dead.Name, j.during(func() { j.relocateEveryWay(dead, func() {}); j.relocateEveryWay(q, func() {}) }, func(i int) error {
		_, err := j.at(i).Send(j.ctx, "1", q.Name, numbered(i), 0)
		messages, err2 := j.at(i+1).Receive(j.ctx, "1", q.Name, 1, &wait, 0)
		errs, err3 := j.at(i+2).DeadLetterNow(j.ctx, "1", q.Name, api.HandlesOf(messages), "no use")
		assert.Equal(j, []*api.Error{nil}, errs)
		return errors.Join(err, err2, err3)
	}))
}

// topicToQueues moves a topic to the set of each subscribed queue and away again. One subscription builds up a backlog across all of
// these moves.
func (j relocationTest) topicToQueues() {
	q, late := j.queue("subscribed", api.QueueSettings{}), "subscribed-late"
	topic := j.topic("forwarded", toQueue(q.Name), toQueue(late))
	n := j.during(func() { j.relocateEveryWay(q, func() { j.relocate(topic, api.Copying, 1) }) }, func(i int) error {
		_, err := j.at(i).Publish(j.ctx, "1", topic.Name, numbered(i), api.Publication{})
		return err
	})
	j.queue(late, api.QueueSettings{})
	j.drain(q.Name, n)
	j.drain(late, n)
}

// push keeps the first push delivery in progress until the topic has moved.
func (j relocationTest) push() {
	endpoint, began, moved := newReceiver(j.T), make(chan struct{}), make(chan struct{})
	begin, release := sync.OnceFunc(func() { close(began) }), sync.OnceFunc(func() { close(moved) })
	defer release()
	endpoint.senderGone = func(*http.Request, string) bool {
		begin()
		<-moved
		return false
	}
	topic := j.topic("pushed", fixture.ToHTTP(endpoint.URL))
	n := j.during(func() {
		<-began
		j.relocate(topic, api.Copying, 1)
		release()
		j.relocate(topic, api.Copying, 1)
	}, func(i int) error {
		_, err := j.at(i).Publish(j.ctx, "1", topic.Name, numbered(i), api.Publication{})
		return err
	})
	require.Eventually(j, func() bool { // sooner than a lock would expire
		_, backlog, err := j.at(0).TopicAttributes(j.ctx, "1", topic.Name)
		return err == nil && backlog == 0
	}, 20*time.Second, 5*time.Millisecond)
	for body, times := range endpoint.wait(j.ctx, j.T, n) {
		require.Equal(j, 1, times, body)
	}
}

// noMessageWaits checks that a poll at any node gets a message from any shard within 100 ms.
func (j relocationTest) noMessageWaits() {
	q, wait := j.queue("spread", api.QueueSettings{}), 20*time.Second
	require.NoError(j, j.nodes[0].Meta.Change(j.ctx, &meta.Pin{Subject: q, Pinned: true}))
	j.relocate(q, api.Sealing, 0, 1, 2)
	var waits []time.Duration
	for i := range j.nodes {
		for _, shard := range j.awaitLayout(q).Shards {
			sent, failed := make(chan time.Time, 1), make(chan error, 1)
			time.AfterFunc(10*time.Millisecond, func() { // the poll is waiting by then
				sent <- time.Now()
				_, err := j.nodes[0].Router.Do(j.ctx, shard.Set, api.Request{Shard: shard.ID, Call: &api.Send{Bodies: numbered(i)}})
				failed <- err
			})
			messages, err := j.at(i).Receive(j.ctx, "1", q.Name, 1, &wait, time.Minute)
			require.NoError(j, err)
			require.Len(j, messages, 1)
			waits = append(waits, time.Since(<-sent))
			require.NoError(j, <-failed)
		}
	}
	j.Log("from the send to the poll's answer:", waits)
	require.Less(j, slices.Max(waits), 100*time.Millisecond)
}
