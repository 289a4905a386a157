package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/command"
)

// fairnessModel predicts which tenant each delivery of a queue serves. All tenants have a backlog, and the one named ""
// has no group id. The model counts the locks that consumers hold, and knows nothing of pauses.
type fairnessModel struct {
	*groupRig
	t       *rapid.T
	turn    int
	turns   map[string]int // of each tenant
	locks   []*tenantLock
	inGroup int // deliveries since the last one without a group id
}

type tenantLock struct {
	tenant string
	handle api.Handle
	end    int64
	retry  bool // the consumer has finished with the message
}

func TestFairnessAgainstModel(t *testing.T) {
	checkHistories(t, 60, func(rt *rapid.T) {
		m := &fairnessModel{groupRig: newGroupRig(t, withBackoff), t: rt, turns: map[string]int{}}
		priority := rapid.SampledFrom([]api.Priority{api.PriorityNormal, api.PriorityHigh}).Draw(rt, "priority")
		for _, tenant := range []string{"", "a", "b", "c"} {
			m.backlog(api.MessageKeys{GroupID: tenant, Priority: priority}, tenant, 600)
			if tenant != "" || priority != api.PriorityNormal { // the main lane begins with the turn 0
				m.turn++
			}
			m.turns[tenant] = m.turn
		}
		steps := []func(){m.receive, m.receive, m.finish, m.finish, m.restore}
		for range rapid.IntRange(20, 120).Draw(rt, "steps") {
			m.now += rapid.SampledFrom([]int64{0, 0, 1, 499, 500, 1000}).Draw(rt, "later")
			m.locks = slices.DeleteFunc(m.locks, func(l *tenantLock) bool { return l.end <= m.now })
			steps[rapid.IntRange(0, len(steps)-1).Draw(rt, "step")]()
		}
	})
}

func (m *fairnessModel) rank(tenant string) int {
	rank := m.turns[tenant]
	for _, l := range m.locks {
		if l.tenant == tenant && !l.retry {
			rank += 16
		}
	}
	return rank
}

func (m *fairnessModel) receive() {
	call := fairReceive(api.QueueFairness, rapid.IntRange(1, 4).Draw(m.t, "max"))
	call.Lock = time.Second
	tenants := m.groupRig.receive(call)
	require.Len(m.t, tenants, call.Max)
	for i, tenant := range tenants {
		m.inGroup++
		if tenant == "" {
			m.inGroup = 0
		} else {
			for other := range m.turns {
				require.LessOrEqual(m.t, m.rank(tenant), m.rank(other), "%q was served before %q", tenant, other)
			}
		}
		require.LessOrEqual(m.t, m.inGroup, 4)
		m.turn++
		m.turns[tenant] = m.turn
		handle := m.out.Results[0].Deliveries[i].Handle
		m.locks = append(m.locks, &tenantLock{tenant: tenant, handle: handle, end: m.now + 1000})
	}
}

// finish deletes or releases a message, reports its failure, or changes its lock.
func (m *fairnessModel) finish() {
	if len(m.locks) == 0 {
		return
	}
	l := m.locks[rapid.IntRange(0, len(m.locks)-1).Draw(m.t, "lock")]
	handles := []api.Handle{l.handle}
	lock := rapid.SampledFrom([]int64{0, 500, 1000, 3000}).Draw(m.t, "new lock")
	var call api.Call
	switch rapid.IntRange(0, 4).Draw(m.t, "how") {
	case 0:
		call = &api.Delete{Handles: handles}
		l.end = m.now
	case 1:
		call = &api.Release{Handles: handles}
		l.end = m.now
	case 2:
		call = &api.ChangeVisibility{Handles: handles, Failure: "failed", Retry: true}
		l.retry = true
	default:
		l.retry = rapid.Bool().Draw(m.t, "retry")
		call = &api.ChangeVisibility{Handles: handles, Lock: time.Duration(lock) * time.Millisecond, Retry: l.retry}
		l.end = m.now + lock
	}
	require.Nil(m.t, m.do(call).Errors[0])
}

// The model predicts when a subscription's leader withholds the quarter. A second replica is restored from its snapshot
// at each step, so it has no results, and must still deliver alike.
func TestUngroupedFailuresAgainstModel(t *testing.T) {
	checkHistories(t, 60, func(rt *rapid.T) {
		r := newSubscriptionRig(t)
		for _, p := range []api.Priority{api.PriorityNormal, api.PriorityHigh} {
			r.backlog(api.MessageKeys{Priority: p}, "ungrouped", 100)
			r.tenants(1, 100, p)
		}
		var failed []bool // the results of the messages without a group id
		for range rapid.IntRange(20, 90).Draw(rt, "steps") {
			failures := 0
			for _, f := range failed[max(len(failed)-8, 0):] {
				if f {
					failures++
				}
			}
			fairness := r.b.Fairness(groupShard)
			require.Equal(rt, failures < 3, fairness == api.SubscriptionFairness, "after %v", failed)

			replica := &groupRig{rig: newRig(t), now: r.now}
			replica.b = r.b
			replica.restore()
			d := r.do(fairReceive(fairness, 1)).Deliveries[0]
			require.Equal(rt, d, replica.do(fairReceive(fairness, 1)).Deliveries[0])

			handles := []api.Handle{d.Handle}
			fails := rapid.Bool().Draw(rt, "fails")
			if fails {
				r.do(&api.ChangeVisibility{Handles: handles, Lock: time.Second, UntilRetry: true})
			} else {
				r.do(&api.Delete{Handles: handles})
			}
			isFailedRetry := fails && d.Count > 1
			if r.names[command.LaneSeq{Lane: d.Lane, Seq: d.Seq}] == "ungrouped" && !isFailedRetry {
				failed = append(failed, fails)
			}
			r.now += rapid.SampledFrom([]int64{0, 100, 1000}).Draw(rt, "later")
		}
	})
}
