package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/broker"
	"github.com/opencmq/cmq/internal/core/filterpolicy"
)

const searchingPolicy = `{"a":[{"wildcard":"*` + "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa" + `b*"}]}`

func subscriptionWith(policy string, version uint64) *api.OpenShard {
	return &api.OpenShard{
		Version: version, Attributes: api.ShardAttributes{VisibilityTimeout: time.Minute, MsgRetention: retains},
		Subscriber: &api.Subscriber{Topic: topic.Shard(), Filter: api.FilterTags, Policy: api.FilterPolicy{Text: policy, OnBody: policy != ""}},
	}
}

// newTopicRig returns a rig with a queue, and a topic whose n subscriptions have the policy.
func newTopicRig(t *testing.T, n int, policy string) *rig {
	r := newRig(t)
	r.open(nil)
	for i := range n {
		require.Nil(t, r.do(api.Request{Shard: api.SubscriptionID(100 + i).Shard(), Call: subscriptionWith(policy, 1)}).Err)
	}
	return r
}

func publishOfText(bytes int) api.Request {
	body := []byte(`{"a":"` + strings.Repeat("ab", bytes/2) + `"}`)
	return api.Request{Shard: topic.Shard(), Call: &api.Publish{Bodies: [][]byte{body}, AllowUnmatched: true}}
}

func smallSend() api.Request { return api.Request{Call: &api.Send{Bodies: [][]byte{[]byte("x")}}} }

func (r *rig) nextEntry() {
	r.propose()
	r.applyHeld()
}

func TestTooCostlyPublishIsRefusedBeforeItIsLogged(t *testing.T) {
	r := newTopicRig(t, 40, searchingPolicy)
	require.Nil(t, r.do(publishOfText(10_000)).Err)
	index := r.m.b.Index()
	require.ErrorContains(t, r.do(publishOfText(250_000)).Err, fmt.Sprint("limit of ", filterpolicy.MaxSteps, " steps"))
	require.Equal(t, index, r.m.b.Index())
}

func TestPublishIsMeasuredWithThePolicyThatPrecedesItInTheLog(t *testing.T) {
	r := newTopicRig(t, 1, "")
	costly := `{"a":[{"wildcard":"*` + strings.Repeat("a", 5000) + `b*"}]}`
	r.submit(api.Request{Shard: api.SubscriptionID(100).Shard(), Call: (*api.SetShard)(subscriptionWith(costly, 2))})
	published, _ := r.submit(publishOfText(250_000))
	r.propose()
	r.propose()
	require.Zero(t, published.n, "the change is not applied yet")
	r.applyHeld()
	r.settle()
	require.ErrorContains(t, published.got.Reply.Err, "steps")
}

func TestRefusedPublishesLetPendingEntriesCommit(t *testing.T) {
	r := newTopicRig(t, 40, searchingPolicy)
	require.NotNil(t, r.do(publishOfText(250_000)).Err)
	sent, _ := r.submit(smallSend())
	r.propose()
	published, _ := r.submit(publishOfText(250_000))
	steps := r.m.stats.Steps.Load()
	r.propose()
	require.Equal(t, steps, r.m.stats.Steps.Load(), "the send's entry is pending")
	r.applyHeld()
	r.settle()
	require.Nil(t, sent.got.Reply.Err)
	require.ErrorContains(t, published.got.Reply.Err, "steps")
}

func TestPublishAfterARefusalDoesNotWaitForLaterEntries(t *testing.T) {
	r := newTopicRig(t, 40, searchingPolicy)
	require.NotNil(t, r.do(publishOfText(250_000)).Err)
	proposeDelete := func() {
		r.submit(api.Request{Call: &api.Delete{Handles: []api.Handle{1}}})
		require.NotNil(t, r.propose())
	}
	proposeDelete()
	published, _ := r.submit(publishOfText(250_000))
	for range 3 { // an entry is pending at all times
		proposeDelete()
		later := r.held[1:]
		r.held = r.held[:1]
		r.applyHeld()
		r.held = later
	}
	require.NotZero(t, published.n, "the publish still waits")
}

func TestLeaderWakesUpAfterAnEntryOfRefusedCalls(t *testing.T) {
	r := newTopicRig(t, 40, searchingPolicy)
	r.submit(publishOfText(250_000))
	r.submit(publishOfText(250_000))
	require.Nil(t, r.m.NextEntry(r.now, fifoCost))
	require.Equal(t, r.now+1, r.m.Wake())
}

// Each flood is the backlog of one shard. A send to another shard is accepted, and is in one of the next entries.
func TestSendOvertakesTheBacklogOfAnotherShard(t *testing.T) {
	other := api.QueueID(77).Shard(0)
	large := api.Request{Shard: other, Call: &api.Send{Bodies: [][]byte{make([]byte, 1<<20)}}}
	for name, flood := range map[string]struct {
		subscriptions, calls int
		policy               string
		request              api.Request
	}{
		"fan-out":         {100, 1000, "", publishOfText(1)},
		"filter policies": {10, 100, searchingPolicy, publishOfText(100_000)},
		"a full queue":    {0, 70, "", large},
	} {
		r := newTopicRig(t, flood.subscriptions, flood.policy)
		r.do(api.Request{Shard: other, Call: &api.OpenShard{Attributes: api.DefaultQueueAttributes().ShardAttributes, Version: 1}})
		var flooded outcomes
		for range flood.calls {
			r.m.Submit(r.now, flood.request, flooded.take)
		}
		r.nextEntry()
		r.now += maxQueuedFor + 1
		sent, _ := r.submit(smallSend())
		steps := r.m.Stats().Steps.Load()
		r.nextEntry()
		r.nextEntry()
		require.Equal(t, 1, sent.n, name)
		require.NoError(t, sent.err, name)
		require.Less(t, flooded.done, flood.calls/2, name)
		require.Less(t, r.m.Stats().Steps.Load()-steps, uint64(2*filterpolicy.MaxSteps), name)
	}
}

func TestLargeSendsOvertakeTheCostlyPublishesOfManyTopics(t *testing.T) {
	const topics = 30
	r := newTopicRig(t, 0, "")
	publishes := make([]api.Request, topics)
	for i := range publishes {
		publishes[i] = publishOfText(44_000)
		publishes[i].Shard = api.TopicID(200 + i).Shard()
		open := subscriptionWith(`{"a":[{"wildcard":"*`+strings.Repeat("a", 22_000)+`*"}]}`, 1)
		open.Subscriber.Topic = publishes[i].Shard
		require.Nil(t, r.do(api.Request{Shard: api.SubscriptionID(100 + i).Shard(), Call: open}).Err)
	}
	var published outcomes
	for _, publish := range publishes {
		r.m.Submit(r.now, publish, published.take)
	}
	for range 10 { // together, the sends cost more than one of the publishes
		sent, _ := r.submit(api.Request{Call: &api.Send{Bodies: [][]byte{make([]byte, 200_000)}}})
		before := published.done
		for sent.n == 0 {
			r.nextEntry()
		}
		require.LessOrEqual(t, published.done-before, 2)
	}
	r.settle()
	require.EqualValues(t, topics, published.done)
}

func TestFairQueuingKeepsEachShardsOrderAndStarvesNoCall(t *testing.T) {
	var l callList
	added, taken := make(map[api.ShardID]int), make(map[api.ShardID]int)
	add := func(shard api.ShardID, size int) {
		l.add(&Call{req: api.Request{Shard: shard}, size: size, op: added[shard]}, 0)
		added[shard]++
	}
	for i := range 20 {
		add(1, []int{1 << 20, 100}[i%2])
	}
	for range 1000 {
		add(2, 16<<10)
		c := l.take(0)
		add(3, 1) // while the entry is filled
		require.Same(t, c, l.calls[0])
		l.take(1)
		for _, c := range l.calls[:2] {
			require.Equal(t, taken[c.req.Shard], c.op)
			taken[c.req.Shard]++
		}
		l.remove(2, nil)
	}
	require.Equal(t, 20, taken[1])
}

func TestManyGroupsAreListedAndRewoundInParts(t *testing.T) {
	const groups = groupsPerScan + 100
	r := newRig(t)
	r.open(func(a *api.ShardAttributes) { a.Groups.FIFO, a.Rewind = true, time.Hour })
	for lo := 0; lo < groups; lo += 256 {
		send := new(api.Send)
		for i := lo; i < min(lo+256, groups); i++ {
			send.Bodies = append(send.Bodies, []byte("x"))
			send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: fmt.Sprint(i)}))
		}
		require.Nil(t, r.do(api.Request{Call: send}).Err)
	}
	list, err := api.ReadPayload[api.GroupList](r.do(api.Request{Call: &api.ListGroups{Max: 3}}).Payload)
	require.NoError(t, err)
	require.EqualValues(t, groups, list.Total)
	require.Len(t, list.Groups, 3)
	require.False(t, r.m.b.ScanGroups(testShard, r.now, new(broker.GroupScan), groupsPerScan))

	for r.status().Active > 0 {
		var handles []api.Handle
		for _, m := range r.receive(256) {
			handles = append(handles, m.Handle)
		}
		r.delete(handles...)
	}
	rewound, _ := r.submit(api.Request{Call: &api.Rewind{Time: at(start)}})
	r.nextEntry()
	require.Zero(t, rewound.n)
	require.LessOrEqual(t, r.m.MessageCount(testShard), int64(lanesPerRewind))
	r.settle()
	require.Equal(t, 1, rewound.n)
	require.Nil(t, rewound.got.Reply.Err)
	require.EqualValues(t, groups, r.status().Active)
}

func TestSendDoesNotShareAnEntryWithThePublishOfACostlyTopic(t *testing.T) {
	r := newTopicRig(t, 40, searchingPolicy)
	r.submit(publishOfText(100_000))
	r.submit(publishOfText(100_000))
	r.nextEntry()
	published, _ := r.submit(publishOfText(100_000))
	r.nextEntry()
	sent, _ := r.submit(smallSend())
	r.nextEntry()
	require.Equal(t, []int{1, 0}, []int{sent.n, published.n})
}

func TestBurstOfCostlyPublishesYieldsAfterTheFirst(t *testing.T) {
	r := newTopicRig(t, 40, `{"a":[1]}`)
	body := []byte(`{"a":[` + strings.Repeat("0,", 5000) + "0]}")
	var published, sent outcomes
	for range 20 {
		r.m.Submit(r.now, api.Request{Shard: topic.Shard(), Call: &api.Publish{Bodies: [][]byte{body}, AllowUnmatched: true}}, published.take)
	}
	r.nextEntry()
	for range 200 {
		r.m.Submit(r.now, api.Request{Shard: testShard, Call: &api.Send{Bodies: [][]byte{make([]byte, 1000)}}}, sent.take)
	}
	r.nextEntry()
	require.Equal(t, 200, sent.done)
	require.Less(t, published.done, 20, "the sends have overtaken publishes")
}

// BenchmarkFanOut measures the loop's time for the largest batch to a topic with the most subscriptions.
func BenchmarkFanOut(b *testing.B) {
	r := newTopicRig(new(testing.T), 500, `{"a":[1]}`)
	publish := &api.Publish{Bodies: slices.Repeat([][]byte{[]byte(`{"a":1}`)}, 16)}
	for b.Loop() {
		r.do(api.Request{Shard: topic.Shard(), Call: publish})
	}
}

func TestRewindWithManyMessagesInFlightRunsInParts(t *testing.T) {
	for name, c := range map[string]struct{ groups, perGroup int }{
		"many lanes": {lanesPerRewind + 256, 2},
		"long lanes": {flightsPerRewind/255 + 8, 256},
	} {
		r := newRig(t)
		r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
		r.open(func(a *api.ShardAttributes) { a.Rewind = time.Hour })
		for lo := 0; lo < c.groups*c.perGroup; lo += 256 {
			send := new(api.Send)
			for i := lo; i < lo+256; i++ {
				send.Bodies = append(send.Bodies, []byte(fmt.Sprint(i%c.perGroup)))
				send.Attributes = append(send.Attributes, api.PackedAttributes{}.WithKeys(api.MessageKeys{GroupID: fmt.Sprint(i / c.perGroup)}))
			}
			require.Nil(t, r.do(api.Request{Call: send}).Err)
		}
		for r.status().Active > 0 { // only the first message of each group is deleted
			var handles []api.Handle
			for _, m := range r.receive(256) {
				if string(m.Body) == "0" {
					handles = append(handles, m.Handle)
				}
			}
			if len(handles) > 0 {
				r.delete(handles...)
			}
		}
		inFlight := r.status().Inactive
		rewound, _ := r.submit(api.Request{Call: &api.Rewind{Time: at(start)}})
		r.nextEntry()
		require.Zero(t, rewound.n, name)
		restored := r.m.MessageCount(testShard) - inFlight
		require.Positive(t, restored, name)
		require.LessOrEqual(t, restored, int64(min(lanesPerRewind, flightsPerRewind/c.perGroup+1)), name)
		r.settle()
		require.Nil(t, rewound.got.Reply.Err, name)
		require.EqualValues(t, c.groups, r.status().Active, name)
		require.Equal(t, inFlight, r.status().Inactive, name)
	}
}

func TestListOfJobsIsEncodedOffTheLoop(t *testing.T) {
	const jobs = 20
	r := newRig(t)
	r.do(api.Request{Call: &api.RaiseLevel{Level: api.NewestLevel}})
	spec := api.JobSpec{To: 7, Target: strings.Repeat("x", 8000)}
	for i := range jobs {
		shard := api.QueueID(100 + i).Shard(0)
		r.do(api.Request{Shard: shard, Call: &api.OpenShard{Attributes: api.DefaultQueueAttributes().ShardAttributes, Version: 1}})
		require.Nil(t, r.do(api.Request{Shard: shard, Call: &api.Job{ID: 5, Spec: &spec}}).Err)
	}
	var result *Result
	r.m.Submit(r.now, api.Request{Call: &api.Job{}}, func(got *Result, _ error) { result = got })
	r.settle()
	require.Empty(t, result.Reply.Payload, "bytes that the loop has encoded")
	require.True(t, result.Unread())
	r.m.ReadBodies(result)
	list, err := api.ReadPayload[[]api.JobStatus](result.Reply.Payload)
	require.NoError(t, err)
	require.Len(t, list, jobs)
	require.Equal(t, spec, list[jobs-1].Spec)
}
