package route_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// groupedQueue is the queue "q", used through node 3. That node leads no set, so every request is encoded and forwarded.
type groupedQueue struct {
	t *testing.T
	c *cluster
}

func newGroupedQueue(t *testing.T, shards int, settings api.QueueSettings) groupedQueue {
	c := newCluster()
	_, err := c.create("me", "q", shards, settings)
	require.NoError(t, err)
	return groupedQueue{t, c}
}

func fifoSettings() api.QueueSettings {
	return api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}}
}

func (q groupedQueue) ask(call api.Call) *api.Reply {
	q.t.Helper()
	reply, err := frontend.Ask(q.t.Context(), q.c.router(3), "me", "q", call)
	require.NoError(q.t, err)
	return reply
}

// send sends n messages, each in its own request, and returns their ids.
func (q groupedQueue) send(keys api.MessageKeys, delay time.Duration, n int) (ids []api.MsgID) {
	q.t.Helper()
	for range n {
		send := &api.Send{Bodies: bodies("x"), Delay: delay}
		if keys != (api.MessageKeys{}) {
			send.Attributes = []api.PackedAttributes{api.PackedAttributes{}.WithKeys(keys)}
		}
		ids = append(ids, q.ask(send).IDs...)
	}
	return ids
}

func (q groupedQueue) list(ask api.ListGroups) api.GroupList {
	q.t.Helper()
	list, err := api.ReadPayload[api.GroupList](q.ask(&ask).Payload)
	require.NoError(q.t, err)
	return list
}

// peekAll returns the ids of the messages on all pages of a peek.
func (q groupedQueue) peekAll(ask api.Peek) (ids []api.MsgID) {
	q.t.Helper()
	ask.Max = 16
	for pages := 0; pages == 0 || ask.From != nil; pages++ {
		require.Less(q.t, pages, 1000, "the peek does not end")
		reply := q.ask(new(ask))
		for _, m := range reply.Messages {
			ids = append(ids, m.ID)
		}
		result, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(q.t, err)
		ask.From = result.Next
	}
	return ids
}

func inGroup(id string) api.MessageKeys { return api.MessageKeys{GroupID: id} }

func groupSizes(list api.GroupList) (sizes []string) {
	for _, g := range list.Groups {
		sizes = append(sizes, fmt.Sprintf("%s %s %d", g.GroupID, g.Priority, g.Messages))
	}
	return sizes
}

func TestListGroupsMergesTheShards(t *testing.T) {
	q := newGroupedQueue(t, 2, api.QueueSettings{})
	require.Zero(t, q.list(api.ListGroups{Max: 16}))
	q.send(inGroup("small"), 0, 1)
	q.send(inGroup("large"), 0, 6)
	q.send(api.MessageKeys{GroupID: "large", Priority: api.PriorityHigh}, 0, 4)
	q.send(api.MessageKeys{}, 0, 9)

	all := q.list(api.ListGroups{Max: 16})
	require.Equal(t, []string{"large normal 6", "large high 4", "small normal 1"}, groupSizes(all))
	require.EqualValues(t, 3, all.Total)
	require.Equal(t, []string{"large normal 6"}, groupSizes(q.list(api.ListGroups{Max: 1})))
	require.Equal(t, []string{"large normal 6", "large high 4"}, groupSizes(q.list(api.ListGroups{Max: 16, GroupID: new("large")})))
	require.Zero(t, q.list(api.ListGroups{Max: 16, GroupID: new("unknown")}))
	require.Empty(t, q.list(api.ListGroups{Max: 16, Blocked: true}).Groups)
}

func TestListGroupsSaysWhyAGroupIsBlocked(t *testing.T) {
	settings := fifoSettings()
	settings.RetryDelaySeconds = new(int64(600))
	q := newGroupedQueue(t, 1, settings)
	locked := q.send(inGroup("locked"), 0, 4)
	held := q.ask(&api.Receive{Max: 1, Lock: time.Hour}).Messages[0]
	retried := q.send(inGroup("retried"), 0, 3)
	q.ask(&api.Receive{Max: 1, Lock: time.Millisecond})
	delayed := q.send(inGroup("delayed"), time.Hour, 2)
	ungrouped := q.send(api.MessageKeys{}, 0, 5)

	var list api.GroupList
	require.Eventually(t, func() bool { // until the short lock has ended
		list = q.list(api.ListGroups{Max: 16})
		return list.Groups[2].Blocked == api.BlockedByRetry
	}, 10*time.Second, time.Millisecond)
	require.Equal(t, held.NextVisible.UnixMilli(), list.Groups[1].Until.UnixMilli())
	require.WithinDuration(t, time.Now().Add(11*time.Minute), list.Groups[2].Until, 90*time.Second)
	require.WithinDuration(t, time.Now().Add(time.Hour), list.Groups[3].Until, time.Minute)
	for i := range list.Groups {
		list.Groups[i].Until = time.Time{}
	}
	require.Equal(t, api.GroupList{Total: 4, Blocked: 3, Groups: []api.GroupStatus{
		{Messages: 5, First: ungrouped[0]},
		{GroupID: "locked", Messages: 4, InFlight: 1, First: locked[0], ReceiveCount: 1, Blocked: api.BlockedByLock},
		{GroupID: "retried", Messages: 3, InFlight: 1, First: retried[0], ReceiveCount: 1, Blocked: api.BlockedByRetry},
		{GroupID: "delayed", Messages: 2, First: delayed[0], Blocked: api.BlockedByDelay},
	}}, list)
	require.Equal(t, []string{"locked normal 4"}, groupSizes(q.list(api.ListGroups{Max: 1, Blocked: true})))

	q.ask(&api.Delete{Handles: []api.Handle{held.Handle}})
	require.Equal(t, []api.GroupStatus{{GroupID: "locked", Messages: 3, First: locked[1]}}, q.list(api.ListGroups{Max: 16, GroupID: new("locked")}).Groups)
}

func TestListGroupsAtTheLimits(t *testing.T) {
	q := newGroupedQueue(t, 1, api.QueueSettings{MaxInFlightPerGroup: new(int64(2))})
	q.send(inGroup("busy"), 0, 3)
	require.Len(t, q.ask(&api.Receive{Max: 16, Lock: time.Hour}).Messages, 2)
	for i := range 20 {
		q.send(inGroup(fmt.Sprint(i)), 0, 1)
	}
	list := q.list(api.ListGroups{Max: 100})
	require.Len(t, list.Groups, api.MaxListedGroups)
	require.Equal(t, []int64{21, 1, 2}, []int64{list.Total, list.Blocked, list.Groups[0].InFlight})
	require.Equal(t, api.BlockedAtLimit, list.Groups[0].Blocked)
}

// The filter finds a group's messages in whichever lanes the queue stores them.
func TestPeekAtOneGroup(t *testing.T) {
	for name, settings := range map[string]api.QueueSettings{"fair": {}, "FIFO": fifoSettings(), "one in flight": {MaxInFlight: new(int64(1))}} {
		t.Run(name, func(t *testing.T) {
			q := newGroupedQueue(t, 1, settings)
			want := map[string][]api.MsgID{}
			for _, delay := range []time.Duration{0, time.Hour} {
				for _, group := range []string{"a", "", "b"} {
					want[group] = append(want[group], q.send(inGroup(group), delay, 20)...)
				}
			}
			if name == "fair" {
				want["a"] = append(want["a"], q.send(api.MessageKeys{GroupID: "a", Priority: api.PriorityLow}, 0, 1)...)
			}
			q.ask(&api.Receive{Max: 3, Lock: time.Hour})
			for _, group := range []string{"a", "", "b", "unknown"} {
				for _, back := range []bool{false, true} {
					require.ElementsMatch(t, want[group], q.peekAll(api.Peek{State: api.StateAll, GroupID: &group, Back: back}), "group %q, back %v", group, back)
				}
			}
			require.ElementsMatch(t, want["b"][20:], q.peekAll(api.Peek{State: api.StateDelayed, GroupID: new("b")}))
			for _, id := range []api.MsgID{want["a"][0], want["b"][7], want["b"][27]} {
				require.Equal(t, []api.MsgID{id}, q.peekAll(api.Peek{ID: id}))
			}
		})
	}
}

// A view of a shard has at most 1,024 lanes, so these peeks must continue from one view to the next.
func TestPeekPagesThroughManyGroups(t *testing.T) {
	const groups = 2100
	q := newGroupedQueue(t, 1, fifoSettings())
	var sent []api.MsgID
	for first := 0; first < groups; first += 15 {
		send := &api.Send{}
		for i := first; i < first+15; i++ {
			send.Bodies = append(send.Bodies, fmt.Appendf(nil, "<%d>", i))
			send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(inGroup(fmt.Sprint(i))))
		}
		sent = append(sent, q.ask(send).IDs...)
	}
	require.Equal(t, sent, q.peekAll(api.Peek{}))
	backward := q.peekAll(api.Peek{Back: true})
	slices.Reverse(backward)
	require.Equal(t, sent, backward)
	for _, i := range []int{0, 1023, 1024, 1075, 1076, groups - 1} { // a search fills no page, so each request ends where its view ends
		for _, back := range []bool{false, true} {
			require.Equal(t, sent[i:i+1], q.peekAll(api.Peek{Word: fmt.Appendf(nil, "<%d>", i), Back: back}), "group %d, back %v", i, back)
			require.Equal(t, sent[i:i+1], q.peekAll(api.Peek{GroupID: new(fmt.Sprint(i)), Back: back}), "group %d, back %v", i, back)
		}
	}
}
