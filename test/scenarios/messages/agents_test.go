package messages

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/delivery/agent"
	"github.com/opencmq/cmq/internal/delivery/dispatch"
	"github.com/opencmq/cmq/internal/delivery/push/guard"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// testAgent is an agent in a simulated private network: it may deliver to loopback addresses, and the nodes may not.
type testAgent struct {
	*agent.Agent
	connected chan int
	stop      context.CancelFunc
	ended     chan error
}

// startAgent starts an agent with the client addresses of all nodes, beginning with the given node.
func startAgent(c *nodetest.Cluster, first api.NodeID) *testAgent {
	return startAgentOfLevel(c, first, api.NewestLevel)
}

// startAgentOfLevel is startAgent for an agent that declares this level, or none if it is 0.
func startAgentOfLevel(c *nodetest.Cluster, first api.NodeID, level int) *testAgent {
	return startAgentWith(c, first, func(a *client.Agent) agent.Service { return a.WithLevel(level) })
}

func startAgentWith(c *nodetest.Cluster, first api.NodeID, service func(*client.Agent) agent.Service) *testAgent {
	var endpoints []string
	for _, id := range slices.Concat(c.IDs()[first-1:], c.IDs()[:first-1]) {
		endpoints = append(endpoints, "http://"+c.Machine(id).Addr.HTTP)
	}
	sdk, err := client.New(endpoints[0], nodetest.KeyID, nodetest.Secret, nodetest.OverNetwork(), client.WithEndpoints(endpoints[1:]...))
	require.NoError(c.T, err)
	allow, err := guard.ParseAllowed([]string{"127.0.0.0/8"})
	require.NoError(c.T, err)
	a := &testAgent{Agent: agent.New(agent.Config{Name: "plant", Service: service(sdk.Agent("plant")), Allow: allow, Dial: nodetest.Dial, Logger: slog.New(slog.DiscardHandler)}),
		connected: make(chan int, 1), ended: make(chan error, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	a.stop = cancel
	go func() { a.ended <- a.Run(ctx, func(n int) { a.connected <- n }) }()
	c.T.Cleanup(func() {
		a.kill()
		sdk.Close()
	})
	return a
}

// kill aborts the agent's deliveries in progress, so that their results are never recorded.
func (a *testAgent) kill() {
	over, cancel := context.WithCancel(context.Background())
	cancel()
	a.stop()
	a.Close(over)
}

// first reports whether the receiver gets this body for the first time.
func (r *receiver) first(body string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen["held "+body]++
	return r.seen["held "+body] == 1
}

func toAgent(url, name string) api.SubscriptionSettings {
	return fixture.ToHTTP(url, func(s *api.SubscriptionSettings) { s.Agent = &name })
}

// TestAgentsDeliverToEndpointsTheClusterCannotReach uses an endpoint that two agents may reach and the nodes may not. One agent is
// killed with deliveries in progress, and then the leader is stopped. Every message must arrive, and only those in progress at these
// moments may arrive twice.
func TestAgentsDeliverToEndpointsTheClusterCannotReach(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		c := nodetest.Start(t, 3)
		ctx := nodetest.Context(t)
		to := newReceiver(t)
		held := make(chan struct{})
		to.senderGone = func(req *http.Request, body string) bool {
			if body != "5/5" || !to.first(body) {
				return false
			}
			close(held)
			<-req.Context().Done() // until the agent is killed
			return true
		}
		to.refuse = func(body string, count int) bool { return body[0] == '7' && count == 1 } // these need a second try
		r := c.Node(1).Calls()
		_, err := r.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		_, err = r.Subscribe(ctx, "1", "news", "s", toAgent(to.URL, "plant"))
		require.NoError(t, err)
		_, err = r.Subscribe(ctx, "1", "news", "elsewhere", toAgent(to.URL, "office"))
		require.NoError(t, err)
		const batches = 20
		again := 0
		publish := func(from, to int) {
			for i := from; i < to; i++ {
				var bodies [][]byte
				for j := range 16 {
					bodies = append(bodies, fmt.Appendf(nil, "%d/%d", i, j))
				}
				again += publishAll(ctx, c, r, "news", bodies)
			}
		}
		publish(0, 1)
		first := startAgent(c, 1)
		require.Equal(t, 1, <-first.connected)
		to.wait(ctx, t, 16)
		publish(1, batches/2)
		<-held
		second := startAgent(c, 2)
		require.Equal(t, 1, <-second.connected)
		first.kill()

		leader := leaderOfTopic(ctx, c, "news")
		r = c.Node(leader%3 + 1).Calls()
		publish(batches/2, batches/2+2)
		c.Stop(leader)
		publish(batches/2+2, batches)
		to.mu.Lock()
		before := len(to.bodies)
		to.mu.Unlock()
		require.Less(t, before, 16*batches)
		to.wait(ctx, t, 16*batches)
		pending := func(name string) int64 {
			_, n, err := r.SubscriptionAttributes(ctx, "1", "news", name)
			require.NoError(t, err)
			return n
		}
		for pending("s") > 0 {
			require.NoError(t, ctx.Err())
			<-time.After(10 * time.Millisecond)
		}
		twice := 0
		for body, times := range to.wait(ctx, t, 16*batches) {
			require.LessOrEqual(t, times, 2+again, body)
			twice += times - 1
		}
		require.LessOrEqual(t, twice, (2+again)*16, "no more than the killed agent and the stopped node had under way")
		require.Contains(t, []int64{16 * batches, 16 * int64(batches+again)}, pending("elsewhere"), "nobody delivers what another agent has to")
	})
}

// TestConnectedAgentsAreReported checks the list of agents at every node, in the metrics, and after a leader change, once the new
// leader has had time to hear from the agents.
func TestConnectedAgentsAreReported(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		began := time.Now()
		c := nodetest.Start(t, 3)
		ctx := nodetest.Context(t)
		_, err := c.Node(1).Router.CreateTopic(ctx, "1", "news", api.TopicSettings{})
		require.NoError(t, err)
		_, err = c.Node(1).Router.Subscribe(ctx, "1", "news", "s", toAgent("http://127.0.0.1:1/", "plant"))
		require.NoError(t, err)
		shown := func(id api.NodeID) int {
			s, _, err := c.Node(id).Router.SubscriptionAttributes(ctx, "1", "news", "s")
			require.NoError(t, err)
			return s.Push.Agents
		}
		until := func(want int) {
			for _, id := range c.IDs() {
				for c.Node(id) != nil && shown(id) != want {
					require.NoError(t, ctx.Err())
					<-time.After(50 * time.Millisecond)
				}
			}
		}
		sum := func() (connected, waiting int) {
			for _, n := range c.Nodes() {
				a, w := sumOfMetrics(t, n, "/metrics", `cmq_agents`), sumOfMetrics(t, n, "/metrics", `cmq_agent_subscriptions_waiting`)
				connected, waiting = connected+a, waiting+w
			}
			return connected, waiting
		}
		if n := shown(1); time.Since(began) < dispatch.MaxTTL {
			require.Equal(t, -1, n, "the leader is new")
		}
		a := startAgent(c, 3)
		<-a.connected
		until(1)
		connected, waiting := sum()
		require.Equal(t, []int{1, 0}, []int{connected, waiting})

		leader := awaitLeader(ctx, c, func(*nodetest.Node) (api.SetID, bool) { return api.ControllerSet, true })
		c.Stop(leader)
		until(1)
		a.stop()
		a.Close(ctx)
		until(0)
		connected, waiting = sum()
		require.Equal(t, []int{0, 1}, []int{connected, waiting})

		// Beyond the limit on series, a missing agent still has a series of its own.
		n := c.Node(awaitLeader(ctx, c, func(*nodetest.Node) (api.SetID, bool) { return api.ControllerSet, true }))
		for i := range 101 {
			_, err = n.Router.Subscribe(ctx, "1", "news", fmt.Sprint("s", i), toAgent(fmt.Sprint("http://127.0.0.1:1/", i), "shop"))
			require.NoError(t, err)
		}
		missing := func(labels string) int {
			return sumOfMetrics(t, n, "/metrics", `cmq_agent_missing\{account="",`+labels+`\}`)
		}
		require.Equal(t, 1, missing(`agent="plant",subscription="s",topic="news"`))
		require.Equal(t, 99, missing(`agent="shop",subscription="s\d+",topic="news"`))
		require.Equal(t, 2, missing(`agent="shop",subscription="",topic=""`))
	})
}
