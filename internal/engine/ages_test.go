package engine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/support/seed"
)

// late is how much later than its retention a failed message may expire.
const late = 3 * time.Second

func (r *rig) pause(id api.ShardID, paused bool) {
	r.changeAttributes(id, func(a *api.ShardAttributes) { a.Paused = paused })
}

// stored counts the messages of a shard that are not failed, and the failed ones.
func (r *rig) stored(id api.ShardID) [2]int64 {
	st := r.do(api.Request{Shard: id, Call: &api.Status{}}).Status
	return [2]int64{st.Active + st.Inactive + st.Delayed, r.m.b.Failed(id)}
}

// subscribedRig has the subscriptions of rig.subscribe at the newest level, with a retention of ten minutes.
func subscribedRig(t *testing.T) *rig {
	r := historyRig(t)
	r.subscribe()
	for _, id := range []api.SubscriptionID{pushed, outbox} {
		r.changeAttributes(id.Shard(), func(a *api.ShardAttributes) { a.MsgRetention = 10 * time.Minute })
	}
	return r
}

func (r *rig) publishTo(group string, bodies ...string) {
	publish := new(api.Publish)
	for _, body := range bodies {
		publish.Bodies = append(publish.Bodies, []byte(body))
		publish.Attributes = append(publish.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: group}))
	}
	require.Nil(r.t, r.do(api.Request{Shard: topic.Shard(), Call: publish}).Err)
}

func (r *rig) redriveAll(id api.SubscriptionID) {
	require.Nil(r.t, r.do(api.Request{Shard: id.Shard(), Call: &api.ChangeFailed{Action: api.RedriveFailed}}).Err)
}

func TestPauseDoesNotCountTowardsRetention(t *testing.T) {
	for name, send := range map[string]func(*rig){
		"plain":   func(r *rig) { r.send("a") },
		"group":   func(r *rig) { r.sendKeyedLater(0, api.MessageKeys{GroupID: "g"}, "a") },
		"delayed": func(r *rig) { r.sendKeyedLater(time.Second, api.MessageKeys{}, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newestRig(t, func(a *api.ShardAttributes) { a.MsgRetention = 10 * time.Minute })
			send(r)
			for range 3 {
				r.pass(3 * time.Minute)
				r.pause(testShard, true)
				r.pass(time.Hour)
				r.restart()
				r.now += time.Hour.Milliseconds() // the downtime lies within the pause, and must not count twice
				r.pause(testShard, false)
			}
			r.pass(time.Minute - late)
			require.EqualValues(t, 1, r.status().Active)
			r.pass(2 * late)
			require.Zero(t, r.status().Active)
		})
	}
}

func TestPauseDoesNotCountTowardsTheTimeToLive(t *testing.T) {
	r := newestRig(t, func(a *api.ShardAttributes) {
		a.DeadLetter = api.DeadLetterPolicy{Queue: 9, Policy: api.PolicyAge, MaxTimeToLive: 5 * time.Minute}
	})
	r.pause(testShard, true)
	r.send("a")
	r.pass(time.Hour)
	r.pause(testShard, false)
	r.pass(5*time.Minute - late)
	require.Zero(t, r.m.b.TransferCount(testShard))
	r.pass(2 * late)
	require.EqualValues(t, 1, r.m.b.TransferCount(testShard))
}

func TestPauseFromBeforeTheUpgradeKeepsItsMessages(t *testing.T) {
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.MsgRetention = 10 * time.Minute })
	r.send("a")
	r.pause(testShard, true)
	r.pass(time.Hour)
	require.False(t, r.m.b.RecordsAges(testShard), "release 0.9.0 must be able to read the log")
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.pause(testShard, false)
	r.pass(10*time.Minute - late)
	require.EqualValues(t, 1, r.status().Active)
	r.pass(2 * late)
	require.Zero(t, r.status().Active)
}

func TestAgesAreNotRecordedBeforeTheOtherSiteIsUpgraded(t *testing.T) {
	r := historyRig(t)
	r.m.cfg.SharedLevel = func() api.SharedLevel { return api.FloorLevel }
	r.subscribe()
	r.publish(api.Publication{}, "a")
	r.failLastAttempt()
	r.pause(testShard, true)
	r.pass(retains + time.Minute)
	require.False(t, r.m.b.RecordsAges(pushed.Shard()) || r.m.b.RecordsAges(testShard))
}

func TestFailedMessageGetsAWholeRetention(t *testing.T) {
	for _, group := range []string{"", "g"} {
		r := subscribedRig(t)
		r.publishTo(group, "fails at once", "fails late")
		r.failLastAttempt()
		r.pass(9 * time.Minute)
		r.failLastAttempt()
		r.pass(time.Minute + late)
		require.Equal(t, [2]int64{0, 1}, r.stored(pushed.Shard()))
		r.restart()
		r.pass(9*time.Minute - 2*late)
		require.EqualValues(t, 1, r.m.b.Failed(pushed.Shard()))
		r.pass(2 * late)
		require.Zero(t, r.m.b.Failed(pushed.Shard()))
		require.Equal(t, map[string]int64{"expired": 2}, r.discardsOf(pushed).ByReason())
	}
}

func TestMessageThatFailedBeforeTheUpgradeGetsAWholeRetention(t *testing.T) {
	r := rigWithFailed(t)
	r.pass(retains - time.Minute)
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	r.pass(retains)
	require.Equal(t, [2]int64{0, 2}, r.stored(pushed.Shard()))
	r.pass(3 * time.Minute)
	require.Zero(t, r.m.b.Failed(pushed.Shard()))
}

func TestMessageFailsIfItsRetentionEndsWhileTheEndpointFails(t *testing.T) {
	r := subscribedRig(t)
	r.publishTo("", "returned", "locked", "never attempted")
	attempts := r.receiveFrom(pushed, 2)
	r.do(api.Request{Shard: pushed.Shard(), Call: &api.ChangeVisibility{Handles: []api.Handle{attempts[1].Handle}, Lock: time.Hour}})
	r.pass(20*time.Minute - late)
	require.Equal(t, [2]int64{0, 3}, r.stored(pushed.Shard()))
	r.pass(2 * late)
	require.Zero(t, r.m.b.Failed(pushed.Shard()))
}

func TestMessageExpiresIfItsSubscriptionMakesNoAttempts(t *testing.T) {
	r := subscribedRig(t)
	r.publishTo("", "a")
	r.pass(10*time.Minute + late)
	require.Zero(t, r.stored(pushed.Shard()))
}

func TestRetriedMessageBetweenFailedOnesFailsOnTime(t *testing.T) {
	r := subscribedRig(t)
	r.publishTo("", "fails", "is retried", "fails too", "waits")
	r.pass(9 * time.Minute)
	r.failLastAttempt()
	r.receiveFrom(pushed, 1)
	r.failLastAttempt()
	r.pass(time.Minute + late)
	require.Equal(t, [2]int64{0, 4}, r.stored(pushed.Shard()))
}

func TestRedrivenMessageGetsAWholeRetention(t *testing.T) {
	for _, group := range []string{"", "g"} {
		r := subscribedRig(t)
		r.publishTo(group, "a")
		r.pass(9 * time.Minute)
		r.failLastAttempt()
		r.do(api.Request{Shard: outbox.Shard(), Call: &api.Forget{Number: 1}, By: api.Caller("").WithRemoval(api.DiscardRejected)})
		r.pass(9 * time.Minute)
		r.redriveAll(pushed)
		r.redriveAll(outbox)
		r.pass(10*time.Minute - late)
		for _, id := range []api.SubscriptionID{pushed, outbox} {
			require.Equal(t, [2]int64{1, 0}, r.stored(id.Shard()))
		}
		r.pass(2 * late)
		require.Zero(t, r.stored(pushed.Shard())[0])
		require.Zero(t, r.stored(outbox.Shard()))
	}
}

func TestDeliveryHasTheAgeThatTheShardCounts(t *testing.T) {
	r := subscribedRig(t)
	requireAge := func(want time.Duration) {
		t.Helper()
		m := r.receiveFrom(pushed, 1)[0]
		require.Equal(t, start, m.Enqueued.UnixMilli())
		require.Equal(t, r.now, m.FirstDequeue.UnixMilli())
		require.Equal(t, r.now+30_000, m.NextVisible.UnixMilli(), "an agent may rely on the end of the lock")
		require.Equal(t, want, m.FirstDequeue.Sub(m.Enqueued)-m.Uncounted)
		failure := api.Caller("").WithPushResult(api.PushResult{Answer: "status 500"})
		r.do(api.Request{Shard: pushed.Shard(), Call: &api.Delete{Handles: []api.Handle{m.Handle}}, By: failure})
	}
	r.publishTo("", "a")
	r.pass(time.Minute)
	r.pause(pushed.Shard(), true)
	r.pass(48 * time.Hour)
	r.pause(pushed.Shard(), false)
	requireAge(time.Minute)
	r.pass(5 * time.Minute)
	r.redriveAll(pushed)
	requireAge(0)
}

func TestKeptFailedMessagesAreNotLoggedAgainAndAgain(t *testing.T) {
	const groups = 2 * scanLimit
	r := subscribedRig(t)
	r.do(api.Request{Shard: outbox.Shard(), Call: new(api.DropShard)})
	for i := range groups {
		r.publishTo(fmt.Sprint(i), "a")
	}
	for range groups / 16 {
		r.receiveFrom(pushed, 16)
	}
	r.pass(11 * time.Minute)
	require.EqualValues(t, groups, r.m.b.Failed(pushed.Shard()))
	before := r.index
	r.pass(8 * time.Minute)
	require.LessOrEqual(t, r.index-before, uint64(2*8+1), "only keepalives")
	r.pass(2 * time.Minute)
	require.Zero(t, r.m.b.Memory().Total)
}

// TestRandomAges compares a subscription with a record of each message's age. A message may be kept longer, but none may
// expire early, and all must be gone two retentions after the last use.
func TestRandomAges(t *testing.T) {
	const retention = 10 * time.Minute
	for run := range uint64(40) {
		random, r := rand.New(rand.NewPCG(uint64(seed.First(t)), run)), subscribedRig(t)
		ages, failed, paused := map[string]time.Duration{}, map[string]bool{}, false
		for step := range 150 {
			switch random.IntN(9) {
			case 0, 1:
				body := fmt.Sprint(step)
				r.publishTo([]string{"", "", "g", "h"}[random.IntN(4)], body)
				ages[body] = 0
			case 2, 3, 4:
				for _, m := range r.receiveFrom(pushed, 1+random.IntN(3)) {
					end := api.Request{Shard: pushed.Shard(), Call: &api.Delete{Handles: []api.Handle{m.Handle}}}
					switch body := string(m.Body); random.IntN(4) {
					case 0:
						r.do(end)
						delete(ages, body)
					case 1, 2:
						end.By = end.By.WithPushResult(api.PushResult{Answer: "status 500"})
						r.do(end)
						ages[body], failed[body] = 0, true
					}
				}
			case 5:
				for _, body := range r.peekBodies(pushed, api.StateFailed) {
					ages[body] = 0
				}
				r.redriveAll(pushed)
			case 6:
				paused = random.IntN(3) == 0
				r.pause(pushed.Shard(), paused)
			case 7:
				r.restart()
			case 8:
				d := time.Duration(random.IntN(6*60)) * time.Second
				r.pass(d)
				for body := range ages {
					if !paused {
						ages[body] += d
					}
				}
			}
			stored := r.peekBodies(pushed, api.StateAll)
			for body, age := range ages {
				if age < retention {
					require.Contains(t, stored, body, "run %d, step %d: failed %v, age %v", run, step, failed[body], age)
				}
			}
		}
		r.pause(pushed.Shard(), false)
		r.pass(2 * (retention + 2*late))
		require.Zero(t, r.stored(pushed.Shard()), "run %d", run)
		require.Zero(t, r.m.b.Memory().Total, "run %d", run)
	}
}

func (r *rig) peekBodies(id api.SubscriptionID, state api.State) (all []string) {
	for from := (*api.Position)(nil); ; {
		reply := r.do(api.Request{Shard: id.Shard(), Call: &api.Peek{State: state, From: from, Max: 16}})
		page, err := api.ReadPayload[api.PeekResult](reply.Payload)
		require.NoError(r.t, err)
		all = append(all, bodies(reply.Messages)...)
		if page.Next == nil {
			return all
		}
		from = page.Next
	}
}
