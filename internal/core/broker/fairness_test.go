package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func withLongBackoff(a *api.ShardAttributes) { a.Backoff.Delay = 15 * time.Minute }

// fairReceive returns a receive as a leader logs it.
func fairReceive(fairness api.Fairness, n int) *api.Receive {
	return &api.Receive{Max: n, Schedule: api.Schedule{RetriesFirst: true, Fairness: fairness}}
}

// backlog sends n messages that all have the same name.
func (r *groupRig) backlog(keys api.MessageKeys, name string, n int) {
	r.sendKeyed(keys, slices.Repeat([]string{name}, n)...)
}

// consume makes n receives of one message, and counts the names. The messages named "fails" fail at once, and all
// others are deleted.
func (r *groupRig) consume(fairness api.Fairness, n int) map[string]int {
	got := map[string]int{}
	for range n {
		names := r.receive(fairReceive(fairness, 1))
		require.Len(r.t, names, 1, "after %v", got)
		got[names[0]]++
		switch {
		case names[0] != "fails":
			r.delete(names...)
		case fairness == api.SubscriptionFairness:
			r.do(&api.ChangeVisibility{Handles: []api.Handle{r.handles["fails"]}, Lock: time.Hour, UntilRetry: true})
		default:
			r.relock("fails", 0)
		}
	}
	return got
}

var kindsOfTenant = map[string]api.MessageKeys{
	"group":             {GroupID: "tenant"},
	"urgent group":      {GroupID: "tenant", Priority: api.PriorityUrgent},
	"no group":          {},
	"urgent, no group":  {Priority: api.PriorityUrgent},
	"low, and no group": {Priority: api.PriorityLow},
}

func TestWaitingRetriesDoNotCountInAQueue(t *testing.T) {
	for name, keys := range kindsOfTenant {
		t.Run(name, func(t *testing.T) {
			r := newGroupRig(t, withLongBackoff)
			r.backlog(keys, "old", 1000)
			r.receive(&api.Receive{Max: 1000}) // as before the level was raised
			r.now += 30_000
			r.backlog(keys, "new", 200)
			r.backlog(api.MessageKeys{GroupID: "flood", Priority: keys.Priority}, "flood", 200)
			r.consume(api.QueueFairness, 2)
			r.restore()
			require.GreaterOrEqual(t, r.consume(api.QueueFairness, 100)["new"], 48)
		})
	}
}

func TestRetryThatIsLockedAgainCounts(t *testing.T) {
	r := newGroupRig(t, withLongBackoff)
	r.send("slow", "late", "next")
	d := r.do(fairReceive(api.QueueFairness, 1)).Deliveries[0]
	r.now += 30_000
	r.do(fairReceive(api.QueueFairness, 0))
	receipt := api.Receipt{Lane: d.Lane, Seq: d.Seq, First: d.First, Count: 1}
	again := &api.ChangeVisibility{Handles: []api.Handle{d.Handle}, Receipts: []api.Receipt{receipt}, Lock: time.Second}
	require.Nil(t, r.do(again).Errors[0])
	r.backlog(api.MessageKeys{GroupID: "other"}, "other", 50)
	require.Equal(t, map[string]int{"other": 5}, r.consume(api.QueueFairness, 5))
	r.now += 1000
	require.Equal(t, map[string]int{"next": 1}, r.consume(api.QueueFairness, 1))
}

func TestWaitingRetriesCountForTheLimitOfAGroup(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) {
		withLongBackoff(a)
		a.Groups.MaxInFlight = 2
	})
	r.backlog(api.MessageKeys{GroupID: "g"}, "fails", 5)
	r.consume(api.QueueFairness, 2)
	require.Empty(t, r.receive(fairReceive(api.QueueFairness, 1)))
}

func TestFailingGroupsDoNotReachTheLimitOfTheQueue(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) {
		withLongBackoff(a)
		a.MaxInFlight = 200
	})
	for _, group := range numbered("failing", 4) {
		r.backlog(api.MessageKeys{GroupID: group}, "fails", 500)
	}
	r.backlog(api.MessageKeys{GroupID: "healthy"}, "healthy", 2000)
	require.Less(t, r.consume(api.QueueFairness, 2000)["fails"], 200)
}

func TestPostponedRetriesDoNotReachTheLimitOfTheQueue(t *testing.T) {
	r := newGroupRig(t, func(a *api.ShardAttributes) { a.MaxInFlight = 200 })
	r.backlog(api.MessageKeys{GroupID: "failing"}, "fails", 500)
	r.backlog(api.MessageKeys{GroupID: "healthy"}, "healthy", 1000)
	failures := 0
	for range 1000 {
		names := r.receive(fairReceive(api.QueueFairness, 1))
		require.Len(t, names, 1)
		if names[0] == "healthy" {
			r.delete(names...)
			continue
		}
		failures++
		r.do(&api.ChangeVisibility{Handles: []api.Handle{r.handles["fails"]}, Lock: time.Hour, Retry: true})
	}
	require.InDelta(t, 105, failures, 5, "half of the limit is excused")
}

func TestRetryFlagChangesNothingInAFIFOQueue(t *testing.T) {
	snapshot := func(retry bool) []byte {
		r := newGroupRig(t, func(a *api.ShardAttributes) { a.Groups.FIFO = true })
		r.send("g", "fails")
		r.receive(&api.Receive{Max: 1})
		change := &api.ChangeVisibility{Handles: []api.Handle{r.handles["fails"]}, Lock: time.Hour, Retry: retry}
		require.Nil(t, r.do(change).Errors[0])
		return r.b.shards[groupShard].AppendSnapshot(nil)
	}
	require.Equal(t, snapshot(false), snapshot(true))
}

func TestWaitingRetriesHoldAFailingTenantBackInASubscription(t *testing.T) {
	for name, keys := range kindsOfTenant {
		t.Run(name, func(t *testing.T) {
			r := newGroupRig(t, fair)
			r.backlog(keys, "fails", 1000)
			for _, group := range numbered("healthy", 3) {
				r.backlog(api.MessageKeys{GroupID: group, Priority: keys.Priority}, "healthy", 1000)
			}
			require.Less(t, r.consume(api.SubscriptionFairness, 1000)["fails"], 15)
		})
	}
}

func TestUngroupedRetriesOfAllPrioritiesCountTogetherInASubscription(t *testing.T) {
	r := newGroupRig(t, fair)
	for p := range api.Priority(api.Priorities) {
		r.backlog(api.MessageKeys{Priority: p}, "fails", 1000)
		r.backlog(api.MessageKeys{GroupID: "healthy", Priority: p}, "healthy", 1000)
	}
	require.Less(t, r.consume(api.SubscriptionFairness, 1000)["fails"], 60)
}

// The choice must not fall into step with the cycle of priorities, whichever of them have messages.
func TestUngroupedMessagesGetAQuarterOfEachPriority(t *testing.T) {
	for _, fairness := range []api.Fairness{api.QueueFairness, api.SubscriptionFairness} {
		for used := api.PrioritySet(1); used < 1<<api.Priorities; used++ {
			r := newGroupRig(t, fair)
			for p := range api.Priority(api.Priorities) {
				if !used.Has(p) {
					continue
				}
				r.backlog(api.MessageKeys{Priority: p}, "ungrouped "+p.String(), 500)
				for _, group := range numbered("g", 50) {
					r.backlog(api.MessageKeys{GroupID: group, Priority: p}, p.String(), 25)
				}
			}
			r.restore()
			got := r.consume(fairness, 1500)
			for p := range api.Priority(api.Priorities) {
				ungrouped := got["ungrouped "+p.String()]
				if used.Has(p) {
					share := float64(ungrouped) / float64(ungrouped+got[p.String()])
					require.InDelta(t, 0.25, share, 0.03, "%s, of %v", p, got)
				}
			}
		}
	}
}

func TestNewDueAndReturnedMessagesAllGetTheUngroupedShare(t *testing.T) {
	for _, groups := range []int{1, 50} {
		r := newGroupRig(t, fair)
		r.backlog(api.MessageKeys{}, "returned", 400)
		r.receive(&api.Receive{Max: 400})
		r.do(&api.Send{Bodies: bodies(400), Delay: time.Second}) // their name is empty
		r.backlog(api.MessageKeys{}, "new", 400)
		for _, group := range numbered("g", groups) {
			r.backlog(api.MessageKeys{GroupID: group}, "grouped", 400)
		}
		r.now += 30_000
		got := r.consume(api.QueueFairness, 400)
		for _, name := range []string{"returned", "", "new", "grouped"} {
			require.Greater(t, got[name], 15, fmt.Sprint(got))
		}
	}
}

func TestUngroupedMessagesDoNotWaitForTheLocksOfASlowGroup(t *testing.T) {
	r := newGroupRig(t, fair)
	r.backlog(api.MessageKeys{GroupID: "slow"}, "slow", 100)
	r.receive(fairReceive(api.QueueFairness, 10))
	r.backlog(api.MessageKeys{}, "ungrouped", 100)
	require.Equal(t, map[string]int{"ungrouped": 100}, r.consume(api.QueueFairness, 100))
}

func TestUngroupedMessagesOfAQueueKeepTheirShareBesideTheirLocks(t *testing.T) {
	r := newGroupRig(t, fair)
	r.backlog(api.MessageKeys{}, "ungrouped", 300)
	r.receive(fairReceive(api.QueueFairness, 200))
	r.backlog(api.MessageKeys{GroupID: "flood"}, "flood", 100)
	require.InDelta(t, 25, r.consume(api.QueueFairness, 100)["ungrouped"], 1)
}
