package replicas

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/raft/set"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// traffic repeats requests, none of which may fail.
type traffic struct {
	t         *testing.T
	ended     atomic.Bool
	succeeded atomic.Int64
	clients   sync.WaitGroup
}

// add starts clients that each repeat the request.
func (f *traffic) add(name string, clients int, request func() error) {
	for range clients {
		f.clients.Go(func() {
			for !f.ended.Load() && assert.NoError(f.t, request(), name) {
				n := f.succeeded.Add(1)
				<-time.After(time.Duration(1+n*7%19) * time.Millisecond) // so that the clients do not move in step
			}
		})
	}
}

// across runs the traffic shortly before, during and after stop.
func (f *traffic) across(stop func()) {
	<-time.After(200 * time.Millisecond)
	stop()
	<-time.After(200 * time.Millisecond)
	f.ended.Store(true)
	f.clients.Wait()
	require.Positive(f.t, f.succeeded.Load())
}

func sending(ctx context.Context, sdk *client.Client) func() error {
	return func() error {
		_, err := sdk.Queue("q").Send(ctx, "x")
		return err
	}
}

// startWithLatency starts a cluster whose requests are always in transit under load.
func startWithLatency(t *testing.T, size int) *nodetest.Cluster {
	c := nodetest.Start(t, size, nodetest.AllowLoopback)
	c.AwaitNewestLevel()
	for _, m := range c.Machines() {
		m.AddJitter(5*time.Millisecond, 5*time.Millisecond)
	}
	return c
}

func leaderOfQueue(c *nodetest.Cluster) api.NodeID {
	return leaderOfSet(c, c.Node(1).Meta.Table().Queue("1", "q").Shards[0].Set)
}

func leaderOfSet(c *nodetest.Cluster, id api.SetID) (leader api.NodeID) {
	nodetest.Await(c.T, func() bool {
		for _, n := range c.Nodes() {
			if n.Sets.Leads(id) {
				leader = n.ID
			}
		}
		return leader != 0
	})
	return leader
}

func requireStored(t *testing.T, sdk *client.Client, messages int64) {
	a, err := sdk.Queue("q").Attributes(nodetest.Context(t))
	require.NoError(t, err)
	require.Equal(t, messages, a.ActiveMsgNum)
}

func TestStopOfALeaderFailsNoSendAtOtherNodes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, ctx := startWithLatency(t, 3), nodetest.Context(t)
		_, err := c.CMQ(1).CreateQueue(ctx, "q", client.Settings{})
		require.NoError(t, err)
		sent := int64(0)
		for range 4 {
			leader := leaderOfQueue(c)
			f := &traffic{t: t}
			for _, id := range []api.NodeID{leader%3 + 1, (leader+1)%3 + 1} {
				f.add("send", 4, sending(ctx, c.CMQ(id, client.WithRetries(0))))
			}
			f.across(func() {
				began := time.Now()
				c.Stop(leader)
				require.Less(t, time.Since(began), 500*time.Millisecond)
			})
			sent += f.succeeded.Load()
			c.Restart(leader)
			c.AwaitReady()
		}
		requireStored(t, c.CMQ(1), sent)
	})
}

func TestStopOfTheMetadataLeaderFailsNoChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, ctx := startWithLatency(t, 3), nodetest.Context(t)
		var names atomic.Int64
		for range 3 {
			leader := leaderOfSet(c, api.ControllerSet)
			sdk := c.CMQ(leader%3+1, client.WithRetries(0))
			f := &traffic{t: t}
			f.add("create", 4, func() error {
				_, err := sdk.CreateQueue(ctx, fmt.Sprint("q", names.Add(1)), client.Settings{})
				return err
			})
			f.across(func() { c.Stop(leader) })
			c.Restart(leader)
			c.AwaitReady()
		}
	})
}

// The node of the clients cannot reach the leader, so a third node relays its long poll and its sends.
func TestStopOfARelayFailsNoRequest(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, ctx := startWithLatency(t, 5), nodetest.Context(t)
		_, err := c.CMQ(1).CreateQueue(ctx, "q", client.Settings{})
		require.NoError(t, err)
		leader := leaderOfQueue(c)
		var far api.NodeID
		for _, n := range c.Nodes() {
			if n.Sets.Get(n.Meta.Table().Queue("1", "q").Shards[0].Set) == nil {
				far = n.ID
			}
		}
		nodetest.Cut(c.Machines(far), c.Machines(leader))
		var relay api.NodeID
		nodetest.Await(t, func() bool {
			relay = c.Node(far).Network.Peer(leader).Relay
			return relay != 0 && c.Node(far).Network.Peer(leader).Suspect()
		})
		sdk := c.CMQ(far, client.WithRetries(0))
		polled := make(chan error, 1)
		go func() {
			_, err := sdk.Queue("q").Receive(ctx, 25*time.Second)
			polled <- err
		}()
		<-time.After(time.Second)
		began := time.Now()
		c.Stop(relay)
		require.Less(t, time.Since(began), time.Second, "the stop has waited for the poll")
		require.NoError(t, sending(ctx, sdk)())
		require.NoError(t, <-polled)

		c.Restart(relay)
		nodetest.Await(t, func() bool { return sending(ctx, c.CMQ(relay))() == nil })
		f := &traffic{t: t}
		f.add("send", 8, sending(ctx, sdk))
		f.across(func() { c.Stop(c.Node(far).Network.Peer(leader).Relay) })
		requireStored(t, sdk, 1+f.succeeded.Load())
	})
}

// The clients know all nodes, and repeat only the requests that certainly had no effect.
func TestStopFailsNoSendOfTheNodesOwnClients(t *testing.T) {
	for _, protocol := range []string{"http", "tcp"} {
		t.Run(protocol, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				c, ctx := startWithLatency(t, 3), nodetest.Context(t)
				_, err := c.CMQ(1).CreateQueue(ctx, "q", client.Settings{})
				require.NoError(t, err)
				var endpoints []string
				for _, m := range c.Machines() {
					addrs := map[string]string{"http": m.Addr.HTTP, "tcp": m.Addr.TCP}
					endpoints = append(endpoints, protocol+"://"+addrs[protocol])
				}
				others := client.WithEndpoints(endpoints[1:]...)
				sdk, err := client.New(endpoints[0], nodetest.KeyID, nodetest.Secret, others, nodetest.OverNetwork())
				require.NoError(t, err)
				defer sdk.Close()
				sent := int64(0)
				for _, id := range c.IDs() {
					f := &traffic{t: t}
					f.add("send", 8, sending(ctx, sdk))
					f.across(func() { c.Stop(id) })
					sent += f.succeeded.Load()
					c.Restart(id)
					c.AwaitReady()
				}
				requireStored(t, c.CMQ(1), sent)
			})
		})
	}
}

// The replies wait for the mirror, and half of the sends cross the link.
func TestStopFailsNoSendToASynchronousQueueAtEitherSite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		active, standby := nodetest.StartSites(t, 3)
		ctx := nodetest.Context(t)
		_, err := active.CMQ(1).CreateQueue(ctx, "q", client.Settings{Site: client.SiteSync})
		require.NoError(t, err)
		nodetest.Impair(active.Machines(), standby.Machines(), nodetest.Link{Latency: 150 * time.Millisecond})
		nodetest.Await(t, func() bool { return sending(ctx, standby.CMQ(1))() == nil })
		sent := int64(1)
		for _, site := range []*nodetest.Cluster{active, standby} {
			for _, id := range site.IDs() {
				f := &traffic{t: t}
				f.add("active site", 4, sending(ctx, active.CMQ(id%3+1, client.WithRetries(0))))
				f.add("standby site", 4, sending(ctx, standby.CMQ(id%3+1, client.WithRetries(0))))
				f.across(func() { site.Stop(id) })
				sent += f.succeeded.Load()
				site.Restart(id)
				site.AwaitReady()
				nodetest.Await(t, site.Node(id).Site.Link.Up)
			}
		}
		requireStored(t, active.CMQ(1), sent)
	})
}

func TestReturnOfTheLeadershipFailsNoSendToASynchronousQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		active := nodetest.StartSite(t, 1, 3)
		standby := nodetest.StartSite(t, 2, 1)
		nodetest.LinkSites(t, active.Node(1), standby.Node(1))
		ctx := nodetest.Context(t)
		_, err := active.CMQ(1).CreateQueue(ctx, "q", client.Settings{Site: client.SiteSync})
		require.NoError(t, err)
		nodetest.Impair(active.Machines(), standby.Machines(), nodetest.Link{Latency: 150 * time.Millisecond})
		preferred := leaderOfQueue(active)
		active.Restart(preferred)
		active.AwaitReady()
		require.NotEqual(t, preferred, leaderOfQueue(active))
		f := &traffic{t: t}
		f.add("send", 4, sending(ctx, active.CMQ(preferred%3+1, client.WithRetries(0))))
		f.across(func() { nodetest.Await(t, func() bool { return leaderOfQueue(active) == preferred }) })
	})
}

func TestStopDoesNotWaitForASilentPeer(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := startWithLatency(t, 5)
		c.Machine(2).Silence()
		began := time.Now()
		c.Stop(1)
		require.Less(t, time.Since(began), 3*time.Second)
	})
}

// The receive is cancelled, and the transfer begins, while the entry of the receive is on its way.
func TestCancelledReceiveIsReleasedAtTheNextLeader(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, ctx := nodetest.Start(t, 3), nodetest.Context(t)
		sdk := c.CMQ(1)
		_, err := sdk.CreateQueue(ctx, "q", client.Settings{VisibilityTimeout: new(time.Hour)})
		require.NoError(t, err)
		require.NoError(t, sending(ctx, sdk)())
		c.AwaitReplicated()
		nodetest.ImpairOneWay(c.Machines(), c.Machines(), nodetest.Link{Latency: 20 * time.Millisecond})
		n := c.Node(leaderOfQueue(c))
		shard := n.Meta.Table().Queue("1", "q").Shards[0]
		request := api.Request{Shard: shard.ID, Call: &api.Receive{Max: 1}}
		receive := n.Start(shard.Set, request, func(*api.Reply, error) {})
		<-time.After(10 * time.Millisecond)
		receive.Cancel()
		h := n.Sets.Get(shard.Set)
		h.Host.Exec(func(now set.Now) { h.Raft.Transfer(now) })
		_, err = sdk.Queue("q").Receive(ctx, 5*time.Second)
		require.NoError(t, err)
	})
}

// slowEndpoint takes a fixed time for each request.
type slowEndpoint struct {
	mu       sync.Mutex
	arrivals map[string][]time.Time // by body
	open     int
	mostOpen int
}

func subscribeSlowEndpoint(t *testing.T, c *nodetest.Cluster, takes time.Duration, concurrency int) *slowEndpoint {
	e := &slowEndpoint{arrivals: map[string][]time.Time{}}
	server := nodetest.NewHTTPServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		e.mu.Lock()
		e.arrivals[string(body)] = append(e.arrivals[string(body)], time.Now())
		e.open++
		e.mostOpen = max(e.mostOpen, e.open)
		e.mu.Unlock()
		select {
		case <-time.After(takes):
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		e.open--
	}))
	_, err := c.CMQ(1).Topic("t").Subscribe(c.Context(), "s"+strconv.Itoa(int(takes.Seconds())), client.Subscription{
		Protocol: client.ToHTTP, Endpoint: server.URL, NotifyContentFormat: client.FormatSimplified,
		Push: client.PushSettings{Concurrency: &concurrency},
	})
	require.NoError(t, err)
	return e
}

// awaitEachOnce waits for the messages, and then for longer than a lock, after which an unrecorded push is repeated.
func (e *slowEndpoint) awaitEachOnce(t *testing.T, messages int) {
	nodetest.Await(t, func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return len(e.arrivals) == messages
	})
	<-time.After(35 * time.Second)
	e.mu.Lock()
	defer e.mu.Unlock()
	for body, arrivals := range e.arrivals {
		require.Len(t, arrivals, 1, "pushes of message %s", body)
	}
}

func startWithTopic(t *testing.T) (c *nodetest.Cluster, id api.SetID, leader api.NodeID) {
	c = startWithLatency(t, 3)
	_, err := c.CMQ(1).CreateTopic(c.Context(), "t", client.TopicSettings{})
	require.NoError(t, err)
	id = c.Node(1).Meta.Table().Topic("1", "t").Set
	return c, id, leaderOfSet(c, id)
}

// The stop lasts long enough for the new leader to try to restore the preferred one.
func TestHangingEndpointPausesNoOtherPushDuringAStop(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, id, leader := startWithTopic(t)
		subscribeSlowEndpoint(t, c, time.Hour, 0)
		healthy := subscribeSlowEndpoint(t, c, 0, 0)
		topic := c.CMQ(leader%3+1, client.WithRetries(0)).Topic("t")
		var published []time.Time
		f := &traffic{t: t}
		f.add("publish", 1, func() error {
			published = append(published, time.Now())
			_, err := topic.Publish(nodetest.Context(t), strconv.Itoa(len(published)-1), client.PublishOptions{})
			<-time.After(50 * time.Millisecond)
			return err
		})
		term := c.Node(leader).Sets.Get(id).Host.Status().Term
		f.across(func() { c.Stop(leader) })
		require.Equal(t, term+1, c.Node(leader%3+1).Sets.Get(id).Host.Status().Term, "changes of leader")
		healthy.awaitEachOnce(t, len(published))
		for i, at := range published {
			require.Less(t, healthy.arrivals[strconv.Itoa(i)][0].Sub(at), 500*time.Millisecond, "message %d", i)
		}
	})
}

func TestStopNeitherRepeatsPushesNorExceedsTheirConcurrency(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, _, leader := startWithTopic(t)
		const concurrency, messages = 2, 8
		slow := subscribeSlowEndpoint(t, c, 3*time.Second, concurrency)
		for i := range messages {
			_, err := c.CMQ(1).Topic("t").Publish(c.Context(), strconv.Itoa(i), client.PublishOptions{})
			require.NoError(t, err)
		}
		began := time.Now()
		c.Stop(leader)
		slow.awaitEachOnce(t, messages)
		require.Equal(t, concurrency, slow.mostOpen)
		require.Less(t, slow.arrivals[strconv.Itoa(messages-1)][0].Sub(began), 10*time.Second)
	})
}

func TestNodesThatStopTogetherDoNotPassTheLeadershipAround(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c, id, leader := startWithTopic(t)
		subscribeSlowEndpoint(t, c, 0, 0)
		var hosts []*set.Host
		for _, n := range c.Nodes() {
			hosts = append(hosts, n.Sets.Get(id).Host)
		}
		term := hosts[leader-1].Status().Term
		var resigning sync.WaitGroup
		for _, h := range hosts {
			resigning.Go(func() { h.Resign(c.Context()) })
		}
		resigning.Wait()
		<-time.After(5 * time.Second)
		require.LessOrEqual(t, hosts[0].Status().Term, term+6)
		_, err := c.CMQ(1).Topic("t").Publish(c.Context(), "x", client.PublishOptions{})
		require.NoError(t, err, "a replica without a successor keeps serving")
	})
}
