package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

func withLongBackoff(a *api.ShardAttributes) { a.Backoff.Delay = 15 * time.Minute }

// fairReceive returns a receive as a leader logs it.
func fairReceive(fairness api.Fairness, n int) *api.Receive {
	return &api.Receive{Max: n, Schedule: api.Schedule{RetriesFirst: true, Fairness: fairness}}
}

// newSubscriptionRig returns a rig whose shard is a subscription.
func newSubscriptionRig(t testing.TB) *groupRig {
	r := newGroupRig(t, fair)
	a, _, _ := r.b.Attributes(groupShard)
	r.b = New(7)
	r.do(&api.RaiseLevel{Level: api.NewestLevel})
	subscriber := &api.Subscriber{Topic: theTopic.Shard(), Filter: api.FilterTags}
	r.do(&api.OpenShard{Version: 1, Attributes: a, Subscriber: subscriber})
	return r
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
		if names[0] == "fails" {
			r.relock("fails", 0)
		} else {
			r.delete(names...)
		}
	}
	return got
}

// push makes rounds of concurrent attempts as a subscription's leader does, and counts the names. A round takes 100 ms.
// The messages named "fails" are retried after the wait, and all others are deleted.
func (r *groupRig) push(rounds, concurrency int, wait time.Duration) map[string]int {
	got := map[string]int{}
	for range rounds {
		deliveries := slices.Clone(r.do(fairReceive(r.b.Fairness(groupShard), concurrency)).Deliveries)
		require.Len(r.t, deliveries, concurrency, "after %v", got)
		r.now += 100
		for _, d := range deliveries {
			name := r.names[command.LaneSeq{Lane: d.Lane, Seq: d.Seq}]
			got[name]++
			handles := []api.Handle{d.Handle}
			if name == "fails" {
				r.do(&api.ChangeVisibility{Handles: handles, Lock: wait, UntilRetry: true})
			} else {
				r.do(&api.Delete{Handles: handles})
			}
		}
	}
	return got
}

// tenants gives n groups a backlog of messages named "healthy".
func (r *groupRig) tenants(n, each int, p api.Priority) {
	for _, group := range numbered("healthy", n) {
		r.backlog(api.MessageKeys{GroupID: group, Priority: p}, "healthy", each)
	}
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
			r := newSubscriptionRig(t)
			r.backlog(keys, "fails", 1000)
			r.tenants(3, 1000, keys.Priority)
			require.Less(t, r.push(1000, 1, time.Hour)["fails"], 15)
		})
	}
}

func TestUngroupedFailuresOfAllPrioritiesCountTogetherInASubscription(t *testing.T) {
	r := newSubscriptionRig(t)
	for p := range api.Priority(api.Priorities) {
		r.backlog(api.MessageKeys{Priority: p}, "fails", 1000)
		r.tenants(1, 1000, p)
	}
	require.Less(t, r.push(1000, 1, time.Hour)["fails"], 60)
}

// The retries are soon due, so few of the failed messages are in flight.
func TestFailingUngroupedMessagesGetTheAttemptsOfAFailingGroup(t *testing.T) {
	for name, pattern := range map[string][]string{"all fail": {"fails"}, "half fail": {"fails", "works"}} {
		for _, concurrency := range []int{1, 4, 64} {
			failures := func(group string) int {
				r := newSubscriptionRig(t)
				r.sendKeyed(api.MessageKeys{GroupID: group}, slices.Repeat(pattern, 500)...)
				r.tenants(30, 70, api.PriorityNormal)
				return r.push(1920/concurrency, concurrency, time.Second)["fails"]
			}
			// They have their quarter until the first failures are known, and another mix of retries and new messages.
			limit := failures("tenant")*5/4 + concurrency/4
			require.LessOrEqual(t, failures(""), limit, "%s, %d at once", name, concurrency)
		}
	}
}

func TestUngroupedMessagesKeepTheirQuarterBesideBadOnes(t *testing.T) {
	works := slices.Repeat([]string{"works"}, 19)
	for name, first := range map[string][]string{
		"none":         works,
		"two in a row": {"fails", "fails"},
		"ten, apart":   slices.Repeat(append(works, "fails"), 10),
	} {
		for _, p := range []api.Priority{api.PriorityNormal, api.PriorityHigh} {
			for _, concurrency := range []int{1, 2, 400} {
				r := newSubscriptionRig(t)
				r.sendKeyed(api.MessageKeys{Priority: p}, first...)
				r.backlog(api.MessageKeys{Priority: p}, "works", 600)
				r.tenants(500, 4, p)
				got := r.push(1600/concurrency, concurrency, time.Second)
				require.InDelta(t, 1200, got["healthy"], 5, "%s, %s, %d at once: %v", name, p, concurrency, got)
			}
		}
	}
}

func TestUngroupedMessagesRegainTheirQuarterBeforeTheirRetriesSucceed(t *testing.T) {
	r := newSubscriptionRig(t)
	r.backlog(api.MessageKeys{}, "fails", 5)
	r.backlog(api.MessageKeys{}, "works", 500)
	r.tenants(30, 100, api.PriorityNormal)
	require.Equal(t, 5, r.push(1000, 1, time.Hour)["fails"])
	require.InDelta(t, 100, r.push(400, 1, time.Hour)["works"], 2)
}

func TestFailuresOfAGroupDoNotCostUngroupedMessagesTheirQuarter(t *testing.T) {
	r := newSubscriptionRig(t)
	r.backlog(api.MessageKeys{}, "works", 500)
	for _, group := range numbered("failing", 100) {
		r.backlog(api.MessageKeys{GroupID: group}, "fails", 5)
	}
	require.InDelta(t, 100, r.push(400, 1, time.Hour)["works"], 2)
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

func TestUngroupedMessagesKeepTheirShareBesideTheirLocks(t *testing.T) {
	for _, fairness := range []api.Fairness{api.QueueFairness, api.SubscriptionFairness} {
		r := newGroupRig(t, fair)
		r.backlog(api.MessageKeys{}, "ungrouped", 300)
		r.receive(fairReceive(fairness, 200))
		r.backlog(api.MessageKeys{GroupID: "flood"}, "flood", 100)
		require.InDelta(t, 25, r.consume(fairness, 100)["ungrouped"], 1)
	}
}
