package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/test/scenarios/fixture"
	"github.com/opencmq/cmq/test/support/nodetest"
)

// groupEndpoint is an HTTP endpoint for messages whose bodies count from 0 within each group.
type groupEndpoint struct {
	t    *testing.T
	url  string
	news chan struct{}

	mu       sync.Mutex
	fails    func(group string, number, attempt int) bool // called with the lock held
	attempts map[string][]int                             // for each group, the message of each attempt
	accepted map[string]map[int]bool

	serviceTime time.Duration // of the endpoint's only worker, which also runs the requests that have timed out
	busyUntil   time.Time
	latency     time.Duration // added to each request; it occupies no worker
}

// hangingGroup begins the ids of the groups whose requests the endpoint never answers.
const hangingGroup = "hangs"

func (e *groupEndpoint) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var m struct {
		MsgBody, GroupID string
		MsgHeaders       map[string]string
	}
	if json.NewDecoder(req.Body).Decode(&m) != nil {
		return // the sender has stopped
	}
	assert.Equal(e.t, m.GroupID, req.Header.Get("x-cmq-group-id"))
	assert.Equal(e.t, map[string]string{"of": m.GroupID}, m.MsgHeaders)
	if strings.HasPrefix(m.GroupID, hangingGroup) {
		<-req.Context().Done()
		return
	}
	number, err := strconv.Atoi(m.MsgBody)
	assert.NoError(e.t, err)
	<-time.After(e.enqueue())
	if !e.record(m.GroupID, number) {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// enqueue gives a request to the worker, and returns its latency.
func (e *groupEndpoint) enqueue() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	latency := max(time.Until(e.busyUntil), 0) + e.serviceTime
	e.busyUntil = time.Now().Add(latency)
	return latency + e.latency
}

// record notes an attempt, and reports whether the endpoint accepts it.
func (e *groupEndpoint) record(group string, number int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.attempts[group] = append(e.attempts[group], number)
	attempt := 0
	for _, n := range e.attempts[group] {
		if n == number {
			attempt++
		}
	}
	if e.fails != nil && e.fails(group, number, attempt) {
		return false
	}
	if e.accepted[group] == nil {
		e.accepted[group] = map[int]bool{}
	}
	e.accepted[group][number] = true
	select {
	case e.news <- struct{}{}:
	default:
	}
	return true
}

func (e *groupEndpoint) failIf(fails func(group string, number, attempt int) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fails = fails
}

func (e *groupEndpoint) attemptsOf(group string) []int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.attempts[group])
}

// await waits until the endpoint has accepted n messages of each group.
func (e *groupEndpoint) await(ctx context.Context, n int, groups ...string) {
	e.t.Helper()
	for _, group := range groups {
		for {
			e.mu.Lock()
			got := len(e.accepted[group])
			e.mu.Unlock()
			if got >= n {
				break
			}
			require.NoError(e.t, ctx.Err(), "group %s has %d of %d messages; attempts: %v", group, got, n, e.attemptsOf(group))
			select {
			case <-e.news:
			case <-ctx.Done():
			}
		}
	}
}

// groupScene is a cluster with the topic news, whose subscription pushes to a groupEndpoint.
type groupScene struct {
	*nodetest.Cluster
	ctx      context.Context
	via      api.NodeID // a running node
	endpoint *groupEndpoint
}

// withAndWithoutAgents runs a test twice: the cluster delivers the messages, and two agents deliver them.
func withAndWithoutAgents(t *testing.T, nodes int, settings func(*api.SubscriptionSettings), test func(*testing.T, *groupScene)) {
	for name, agents := range map[string]int{"cluster": 0, "agents": 2} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				s := newGroupScene(t, nodes)
				subscription := fixture.ToHTTP(s.endpoint.url, settings)
				subscription.Format, subscription.DeadLetter = new(api.FormatJSON), new("failed")
				if agents > 0 {
					subscription.Agent = new("plant")
				}
				_, err := s.calls().CreateQueue(s.ctx, "1", "failed", api.QueueSettings{})
				require.NoError(t, err)
				_, err = s.calls().Subscribe(s.ctx, "1", "news", "s", subscription)
				require.NoError(t, err)
				for i := range agents {
					require.Equal(t, 1, <-startAgent(s.Cluster, api.NodeID(i+1)).connected)
				}
				test(t, s)
			})
		})
	}
}

func newGroupScene(t *testing.T, nodes int) *groupScene {
	e := &groupEndpoint{t: t, news: make(chan struct{}, 1), attempts: map[string][]int{}, accepted: map[string]map[int]bool{}}
	server := nodetest.NewHTTPServer(t, e)
	t.Cleanup(server.Close)
	e.url = server.URL
	s := &groupScene{via: 1, Cluster: nodetest.Launch(t, nodes, nodetest.AllowLoopback), ctx: nodetest.Context(t), endpoint: e}
	s.AwaitReady()
	_, err := s.calls().CreateTopic(s.ctx, "1", "news", api.TopicSettings{})
	require.NoError(t, err)
	return s
}

func (s *groupScene) calls() nodetest.Calls { return s.Node(s.via).Calls() }

// publish publishes the messages with the numbers [from, to) of each group. Each request mixes groups and priorities.
func (s *groupScene) publish(from, to int, groups ...string) {
	for number := from; number < to; number++ {
		for some := range slices.Chunk(groups, 16) {
			call := new(api.Publish)
			for _, group := range some {
				keys := api.MessageKeys{GroupID: group, Priority: api.Priority(number % api.Priorities)}
				call.Bodies = append(call.Bodies, []byte(strconv.Itoa(number)))
				call.Attributes = append(call.Attributes, api.PackedFrom(api.Payload(map[string]string{"of": group})).WithKeys(keys))
			}
			_, err := api.Await(s.ctx, func(done func(*api.Reply, error)) api.Pending { return s.calls().Put("", "1", "news", call, done) })
			require.NoError(s.T, err)
		}
	}
}

// stopLeader stops the node that leads the topic, and waits for its successor.
func (s *groupScene) stopLeader() {
	leader := leaderOfTopic(s.ctx, s.Cluster, "news")
	s.Stop(leader)
	s.via = leader%api.NodeID(len(s.IDs())) + 1
	require.Eventually(s.T, func() bool {
		_, _, err := s.calls().TopicAttributes(s.ctx, "1", "news")
		return err == nil
	}, time.Minute, 10*time.Millisecond)
}

// requireInOrder checks that no attempt of a group came after an attempt of a later message.
func (s *groupScene) requireInOrder(groups ...string) {
	for _, group := range groups {
		require.True(s.T, slices.IsSorted(s.endpoint.attemptsOf(group)), "group %s: %v", group, s.endpoint.attemptsOf(group))
	}
}

func groupIDs(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint("g", i))
	}
	return ids
}

func fifoPush(s *api.SubscriptionSettings) { s.FIFO = new(true) }

const pushLimitPerGroup = 6 // enough failures to open the circuit if each one counted

func limitedPush(s *api.SubscriptionSettings) { s.MaxInFlightPerGroup = new(int64(pushLimitPerGroup)) }

func failsAlways(failing string) func(string, int, int) bool {
	return func(group string, _, _ int) bool { return group == failing }
}

func TestFIFOPushKeepsOrderThroughFailuresAndALeaderChange(t *testing.T) {
	withAndWithoutAgents(t, 3, fifoPush, func(t *testing.T, s *groupScene) {
		flaky := func(group string, number, attempt int) bool { return (len(group)+number)%4 == 0 && attempt == 1 }
		s.endpoint.failIf(func(group string, number, attempt int) bool { return group == "stuck" || flaky(group, number, attempt) })
		groups := append(groupIDs(12), "") // messages without a group id form a group too
		s.publish(0, 10, append([]string{"stuck"}, groups...)...)
		s.endpoint.await(s.ctx, 3, groups...)
		s.stopLeader()
		s.publish(10, 15, groups...)
		s.endpoint.await(s.ctx, 15, groups...)
		require.Equal(t, []int{0}, slices.Compact(s.endpoint.attemptsOf("stuck")))

		s.endpoint.failIf(nil)
		s.endpoint.await(s.ctx, 10, "stuck")
		s.requireInOrder(append(groups, "stuck")...)
	})
}

func TestFailingGroupsDoNotDelayOthers(t *testing.T) {
	for name, settings := range map[string]func(*api.SubscriptionSettings){"fifo": fifoPush, "limit": limitedPush} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutAgents(t, 1, settings, func(t *testing.T, s *groupScene) {
				s.endpoint.failIf(failsAlways("stuck"))
				s.publish(0, 1, hangingGroup)
				s.publish(0, 4*pushLimitPerGroup*api.Priorities, "stuck")
				for number, quiet := range []time.Duration{time.Second, 35 * time.Second} { // the second pause has five failed retries
					<-time.After(quiet)
					began := time.Now()
					s.publish(number, number+1, "healthy")
					s.endpoint.await(s.ctx, number+1, "healthy")
					require.Less(t, time.Since(began), 200*time.Millisecond)
				}
			})
		})
	}
}

func TestRetriesOfHangingGroupsDoNotDelayOthers(t *testing.T) {
	withAndWithoutAgents(t, 1, fifoPush, func(t *testing.T, s *groupScene) {
		for _, suffix := range groupIDs(6) {
			s.publish(0, 1, hangingGroup+suffix)
		}
		<-time.After(70 * time.Second)
		began := time.Now()
		s.publish(0, 1, "healthy")
		s.endpoint.await(s.ctx, 1, "healthy")
		require.Less(t, time.Since(began), 200*time.Millisecond)
	})
}

func TestEndpointWithOneWorkerFinishesItsGroups(t *testing.T) {
	for name, row := range map[string]struct {
		settings                 func(*api.SubscriptionSettings)
		serviceTime              time.Duration
		groups, each, duplicates int
	}{
		"few limited groups": {limitedPush, 1200 * time.Millisecond, 3, 50, 30},
		"few FIFO groups":    {fifoPush, 4900 * time.Millisecond, 4, 8, 15},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				s := newGroupScene(t, 1)
				s.endpoint.serviceTime = row.serviceTime
				subscription := fixture.ToHTTP(s.endpoint.url, row.settings)
				subscription.Format = new(api.FormatJSON)
				_, err := s.calls().Subscribe(s.ctx, "1", "news", "s", subscription)
				require.NoError(t, err)
				s.publish(0, row.each, groupIDs(row.groups)...)
				messages, requests := row.groups*row.each, 0
				<-time.After(2 * time.Duration(messages) * row.serviceTime)
				for _, group := range groupIDs(row.groups) {
					s.endpoint.await(s.ctx, row.each, group)
					requests += len(s.endpoint.attemptsOf(group))
				}
				t.Logf("%d requests for %d messages", requests, messages)
				require.LessOrEqual(t, requests, messages+row.duplicates)
			})
		})
	}
}

func TestPushLimitPerGroupHoldsThroughALeaderChange(t *testing.T) {
	withAndWithoutAgents(t, 3, limitedPush, func(t *testing.T, s *groupScene) {
		attempted := func() int {
			synctest.Wait() // groups are delivered concurrently, so requests for "stuck" may arrive after the last request for "healthy"
			return len(slices.Compact(slices.Sorted(slices.Values(s.endpoint.attemptsOf("stuck")))))
		}
		s.endpoint.failIf(failsAlways("stuck"))
		s.publish(0, 40, "stuck", "healthy")
		s.endpoint.await(s.ctx, 40, "healthy")
		const limit = pushLimitPerGroup * api.Priorities // the limit applies to each priority of a group
		require.Equal(t, limit, attempted())
		s.stopLeader()
		s.publish(40, 41, "healthy")
		s.endpoint.await(s.ctx, 41, "healthy")
		require.Equal(t, limit, attempted(), "the new leader has started further messages")
		s.endpoint.failIf(nil)
		s.endpoint.await(s.ctx, 40, "stuck")
	})
}

func TestFIFOGroupContinuesAfterADeadLetter(t *testing.T) {
	backoff := func(s *api.SubscriptionSettings) { s.FIFO, s.Strategy = new(true), new(api.BackoffRetry) }
	withAndWithoutAgents(t, 1, backoff, func(t *testing.T, s *groupScene) {
		s.endpoint.failIf(func(group string, number, _ int) bool { return group == "a" && number == 1 })
		began := time.Now()
		s.publish(0, 4, "a", "b")
		s.endpoint.await(s.ctx, 4, "b")
		require.Less(t, time.Since(began), time.Second, "BACKOFF_RETRY blocks only the failing group")
		s.endpoint.await(s.ctx, 3, "a")
		require.Equal(t, []int{0, 1, 1, 1, 1, 2, 3}, s.endpoint.attemptsOf("a"))
		dead, err := s.calls().Receive(s.ctx, "1", "failed", 16, new(20*time.Second), 0)
		require.NoError(t, err)
		require.Len(t, dead, 1)
		require.Equal(t, []string{"1", "a"}, []string{string(dead[0].Body), dead[0].Attributes.Keys().GroupID})
	})
}

func TestManyFailingGroupsDoNotDelayAHealthyGroup(t *testing.T) {
	withAndWithoutAgents(t, 1, fifoPush, func(t *testing.T, s *groupScene) {
		s.endpoint.failIf(func(group string, _, _ int) bool { return group != "healthy" })
		groups := groupIDs(100)
		s.publish(0, 2, groups...)
		<-time.After(2 * time.Second)
		began := time.Now()
		s.publish(0, 1, "healthy")
		s.endpoint.await(s.ctx, 1, "healthy")
		require.Less(t, time.Since(began), 500*time.Millisecond)

		s.endpoint.failIf(nil)
		s.endpoint.await(s.ctx, 2, groups...)
		s.requireInOrder(groups...)
	})
}

func TestTopicForwardsGroupsToAFIFOQueue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T) {
		s, groups := newGroupScene(t, 3), groupIDs(5)
		_, err := s.calls().CreateQueue(s.ctx, "1", "orders", api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}})
		require.NoError(t, err)
		_, err = s.calls().Subscribe(s.ctx, "1", "news", "s", toQueue("orders"))
		require.NoError(t, err)
		s.publish(0, 10, groups...)
		s.stopLeader()
		s.publish(10, 20, groups...)
		awaitDelivered(s.ctx, s.Cluster, s.via, "news")

		for number := range 20 {
			messages, err := s.calls().Receive(s.ctx, "1", "orders", 16, new(20*time.Second), 0)
			require.NoError(t, err)
			var got []string
			var handles []api.Handle
			for _, m := range messages {
				require.Equal(t, strconv.Itoa(number), string(m.Body))
				got, handles = append(got, m.Attributes.Keys().GroupID), append(handles, m.Handle)
			}
			require.ElementsMatch(t, groups, got, "the first message of each group")
			_, err = s.calls().Delete(s.ctx, "1", "orders", handles)
			require.NoError(t, err)
		}
	})
}

// Each tenant has a backlog, and the endpoint refuses one of them at once. Its waiting retries must hold it back.
func TestFailingTenantGetsFewAttemptsWhileOthersHaveABacklog(t *testing.T) {
	for name, failing := range map[string]string{"group": "failing", "no group": ""} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				const each = 400
				s := newGroupScene(t, 1)
				s.endpoint.serviceTime = time.Millisecond
				paused := func(s *api.SubscriptionSettings) { s.Paused = new(true) }
				subscription := fixture.ToHTTP(s.endpoint.url, paused)
				subscription.Format = new(api.FormatJSON)
				_, err := s.calls().Subscribe(s.ctx, "1", "news", "s", subscription)
				require.NoError(t, err)
				healthy := groupIDs(3)
				for i := range each { // all with the normal priority
					s.publish(i*api.Priorities, i*api.Priorities+1, append(healthy, failing)...)
				}
				var failures, accepted, failuresAtHalf int
				s.endpoint.failIf(func(group string, _, _ int) bool {
					if group == failing {
						failures++
						return true
					}
					accepted++
					if accepted == len(healthy)*each/2 {
						failuresAtHalf = failures
					}
					return false
				})
				resume := api.SubscriptionSettings{Paused: new(false)}
				require.NoError(t, s.calls().SetSubscriptionAttributes(s.ctx, "1", "news", "s", resume))
				s.endpoint.await(s.ctx, each, healthy...)
				require.Less(t, failuresAtHalf, each/8, "with an equal share it would have had %d attempts", each/2)
			})
		})
	}
}

// Each failure halves the concurrency. The failed messages' retries are then due before their turn, and not in flight.
func TestFailingUngroupedMessagesDoNotSlowASubscriptionDown(t *testing.T) {
	for name, failing := range map[string]string{"group": "failing", "no group": ""} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T) {
				const each = 20
				s := newGroupScene(t, 1)
				s.endpoint.latency = 100 * time.Millisecond
				paused := func(s *api.SubscriptionSettings) { s.Paused = new(true) }
				subscription := fixture.ToHTTP(s.endpoint.url, paused)
				subscription.Format = new(api.FormatJSON)
				_, err := s.calls().Subscribe(s.ctx, "1", "news", "s", subscription)
				require.NoError(t, err)
				healthy := groupIDs(30)
				for i := range 5 * each { // all with the normal priority
					groups := []string{failing}
					if i < each {
						groups = append(groups, healthy...)
					}
					s.publish(i*api.Priorities, i*api.Priorities+1, groups...)
				}
				var failures, accepted int
				s.endpoint.failIf(func(group string, _, _ int) bool {
					switch {
					case group != failing:
						accepted++
					case accepted < len(healthy)*each*3/4: // later, the healthy groups run out of messages
						failures++
					}
					return group == failing
				})
				began := time.Now()
				resume := api.SubscriptionSettings{Paused: new(false)}
				require.NoError(t, s.calls().SetSubscriptionAttributes(s.ctx, "1", "news", "s", resume))
				s.endpoint.await(s.ctx, each, healthy...)
				require.Less(t, time.Since(began), 9*time.Second, "after %d failures", failures)
			})
		})
	}
}
