package route_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// toAgent returns the settings of a subscription that an agent delivers.
func toAgent(agent string) api.SubscriptionSettings {
	s := toURL()
	s.Agent = &agent
	return s
}

func TestAgentGetsItsSubscriptions(t *testing.T) {
	c, dead := withQueue(t, 1)
	ctx := t.Context()
	r := c.router(1)
	for _, owner := range []string{"me", "you"} {
		_, err := r.CreateTopic(ctx, owner, "news", api.TopicSettings{})
		require.NoError(t, err)
	}
	subscribe := func(owner, name string, s api.SubscriptionSettings) api.SubscriptionID {
		id, err := r.Subscribe(ctx, owner, "news", name, s)
		require.NoError(t, err)
		return id
	}
	withDead := toAgent("Plant")
	withDead.DeadLetter = &dead.Name
	first := subscribe("me", "first", withDead)
	subscribe("me", "ours", toURL())
	subscribe("me", "elsewhere", toAgent("office"))
	subscribe("you", "theirs", toAgent("plant"))
	for _, id := range members {
		c.nodes[id].fallBehind()
		list, connected, err := c.router(id).AgentSubscriptions(ctx, "me", "pLANT", api.Presence{Member: uint64(id), TTL: time.Minute})
		require.NoError(t, err)
		require.Equal(t, int(id), connected, "each node's agent is one more")
		require.Len(t, list, 1)
		require.Equal(t, first, list[0].Subscription.ID)
		require.Equal(t, "news", list[0].Topic.Name)
		require.Equal(t, "q", list[0].Subscription.Push.DeadLetterName)
	}
	s, _, err := c.router(2).SubscriptionAttributes(ctx, "me", "news", "first")
	require.NoError(t, err)
	require.Equal(t, 3, s.Push.Agents)
	s, _, err = c.router(2).SubscriptionAttributes(ctx, "me", "news", "elsewhere")
	require.NoError(t, err)
	require.Zero(t, s.Push.Agents)
	_, connected, err := c.router(3).AgentSubscriptions(ctx, "me", "plant", api.Presence{Member: 3})
	require.NoError(t, err)
	require.Equal(t, 2, connected, "it has left")
}

// An agent works even if the number of connected agent processes is unknown.
func TestAgentDoesNotWaitForPresence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster()
		r, ctx := c.router(1), t.Context()
		_, err := r.CreateTopic(ctx, "me", "news", api.TopicSettings{})
		require.NoError(t, err)
		_, err = r.Subscribe(ctx, "me", "news", "s", toAgent("plant"))
		require.NoError(t, err)
		for _, fails := range []error{errors.New("the leader has failed"), &api.NotLeaderError{}} {
			c.before = func(_ api.NodeID, req api.Request) error {
				if req.Call.Kind() == api.KindAgentHeartbeat {
					return fails
				}
				return nil
			}
			began := time.Now()
			list, connected, err := r.AgentSubscriptions(ctx, "me", "plant", api.Presence{Member: 1, TTL: time.Minute})
			require.NoError(t, err)
			require.Len(t, list, 1)
			require.Equal(t, -1, connected)
			require.LessOrEqual(t, time.Since(began), 2*time.Second)
		}
		c.before = nil
		c.newLeader = true
		_, connected, err := r.AgentSubscriptions(ctx, "me", "plant", api.Presence{Member: 1, TTL: time.Minute})
		require.NoError(t, err)
		require.Equal(t, -1, connected, "the leader does not know yet")
	})
}

func TestAgentReceivesAndSettles(t *testing.T) {
	c := newCluster()
	ctx := t.Context()
	_, err := c.router(1).CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	id, err := c.router(1).Subscribe(ctx, "me", "news", "s", toAgent("plant"))
	require.NoError(t, err)
	_, err = c.router(3).Publish(ctx, "me", "news", [][]byte{[]byte("a"), []byte("b"), []byte("c")}, api.Publication{})
	require.NoError(t, err)
	receive := &api.Receive{Max: 1, Lock: 30 * time.Second, Wait: time.Second}
	for i, call := range []api.Call{new(api.Delete), &api.ChangeVisibility{Lock: time.Minute}, new(api.Release)} {
		r := c.router(members[i])
		reply, err := r.AgentCall(ctx, "me", "PLANT", id, receive)
		require.NoError(t, err)
		require.Len(t, reply.Messages, 1)
		*api.HandlesIn(call) = []api.Handle{reply.Messages[0].Handle}
		reply, err = r.AgentCall(ctx, "me", "plant", id, call)
		require.NoError(t, err)
		require.Equal(t, []*api.Error{nil}, reply.Errors)
	}
	for name, call := range map[string]func() (*api.Reply, error){
		"another agent":        func() (*api.Reply, error) { return c.router(2).AgentCall(ctx, "me", "office", id, receive) },
		"another account":      func() (*api.Reply, error) { return c.router(2).AgentCall(ctx, "you", "plant", id, receive) },
		"another subscription": func() (*api.Reply, error) { return c.router(2).AgentCall(ctx, "me", "plant", id+100, receive) },
	} {
		_, err := call()
		require.ErrorIs(t, err, api.ErrSubscriptionNotExist, name)
	}

	reply, err := c.router(2).AgentCall(ctx, "me", "plant", id, receive)
	require.NoError(t, err)
	require.NoError(t, c.router(1).SetSubscriptionAttributes(ctx, "me", "news", "s", api.SubscriptionSettings{Agent: new("office")}))
	_, err = c.router(2).AgentCall(ctx, "me", "plant", id, receive)
	require.ErrorIs(t, err, api.ErrSubscriptionNotExist, "it is another's now")
	reply, err = c.router(2).AgentCall(ctx, "me", "plant", id, &api.Delete{Handles: []api.Handle{reply.Messages[0].Handle}})
	require.NoError(t, err)
	require.Equal(t, []*api.Error{nil}, reply.Errors, "the agent may still acknowledge what it has delivered")
	_, err = c.router(2).AgentCall(ctx, "you", "office", id, &api.Delete{})
	require.ErrorIs(t, err, api.ErrSubscriptionNotExist, "but not another account")

	require.NoError(t, c.router(1).Unsubscribe(ctx, "me", "news", "s"))
	c.nodes[3].fallBehind()
	_, err = c.router(3).AgentCall(ctx, "me", "office", id, receive)
	require.ErrorIs(t, err, api.ErrSubscriptionNotExist)
}

// A node synchronizes its table to find a subscription that it does not know yet.
func TestAgentAtNodeWithStaleTable(t *testing.T) {
	c := newCluster()
	ctx := t.Context()
	c.nodes[3].fallBehind()
	_, err := c.router(1).CreateTopic(ctx, "me", "news", api.TopicSettings{})
	require.NoError(t, err)
	id, err := c.router(1).Subscribe(ctx, "me", "news", "s", toAgent("plant"))
	require.NoError(t, err)
	reply, err := c.router(3).AgentCall(ctx, "me", "plant", id, &api.Receive{Max: 1})
	require.NoError(t, err)
	require.Empty(t, reply.Messages)
}
