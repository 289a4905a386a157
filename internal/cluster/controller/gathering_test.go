package controller

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// fedMessageSize makes a topic busy from an offer of 2.
const fedMessageSize = busyTopicBytes / 2

// createOn adds a queue or topic that has never been moved.
func (m *model) createOn(name string, on api.SetID, offer int64, settings api.QueueSettings) {
	others := slices.DeleteFunc(m.Table.DataSets(), func(id api.SetID) bool { return id == on })
	m.apply(&meta.SetNearlyFullSets{Sets: others}) // which new queues and topics avoid
	m.create(name, on, offer, settings)
	m.apply(&meta.SetNearlyFullSets{})
	require.Zero(m.t, m.layout(name).Placement.Relocations)
}

// subscribe lets a topic send a percentage of the messages that are offered to a queue.
func (m *model) subscribe(topic, queue string, percent int64, settings api.SubscriptionSettings) {
	settings.Protocol, settings.Endpoint = new(api.ProtocolQueue), &queue
	m.apply(&meta.Subscribe{Owner: owner, Topic: topic, Name: queue, Settings: settings})
	if m.feeds == nil {
		m.feeds = map[[2]string]int64{}
	}
	m.feeds[[2]string{queue, topic}] = percent
}

func ofSNS(f api.Format) api.SubscriptionSettings {
	identity := &api.SNSIdentity{UUID: "u"}
	return api.SubscriptionSettings{Format: &f, SNS: api.SNSSubscriptionSettings{Identity: identity}}
}

// createFed adds a queue that gets all its messages from the topic t.
func (m *model) createFed(name string, on api.SetID, offer int64) {
	m.createOn(name, on, offer, plain)
	m.subscribe("t", name, 100, api.SubscriptionSettings{})
}

// forwarded returns the part of a set's work that subscriptions have caused.
func (m *model) forwarded(work map[api.ShardID]api.Work) map[api.Forwarding]api.Work {
	forwarded := map[api.Forwarding]api.Work{}
	for names, percent := range m.feeds {
		outbox := m.Table.Subscription(m.Table.Topic(owner, names[1]).ID, names[0]).ID.Shard()
		for _, shard := range m.layout(names[0]).Shards {
			if n := work[shard.ID].Stored * percent / 100; n > 0 {
				forwarded[api.Forwarding{From: outbox, To: shard.ID}] = api.Work{Stored: n, Bytes: n * fedMessageSize}
			}
		}
	}
	return forwarded
}

// TestGatheringGuards starts with the topic t on set 1, which feeds the queue q on set 4. The sets share no node.
func TestGatheringGuards(t *testing.T) {
	gathered := []string{"copy q [4] [1]"}
	set := func(s api.QueueSettings) func(*model) {
		return func(m *model) { m.apply(&meta.SetQueue{Owner: owner, Name: "q", Settings: s}) }
	}
	reports := func(change func(*api.ShardLoad)) func(*model) {
		return func(m *model) {
			m.tweak = func(_ api.SetID, load *api.SetLoad) {
				for i := range load.Shards {
					change(&load.Shards[i])
				}
			}
		}
	}
	relocate := func(name string, way api.RelocationMethod, end api.RelocationStage, sets ...api.SetID) func(*model) {
		return func(m *model) {
			m.byHand(name, way, sets...)
			m.end(end, 0)
			m.Now += 365 * 24 * time.Hour.Milliseconds()
		}
	}
	secondTopic := func(on api.SetID, percent int64) func(*model) {
		return func(m *model) {
			m.createOn("t2", on, 10, plain)
			m.subscribe("t2", "q", percent, api.SubscriptionSettings{})
			m.feeds[[2]string{"q", "t"}] = 100 - percent
		}
	}
	replace := func(create func(*model), s api.SubscriptionSettings) func(*model) {
		return func(m *model) {
			m.offers["q"] = 0
			create(m)
			m.subscribe("t", "r", 100, s)
		}
	}
	replaceBy := func(q api.QueueSettings, s api.SubscriptionSettings) func(*model) {
		return replace(func(m *model) { m.createOn("r", 4, 10, q) }, s)
	}
	subscriptions := func(n int) func(*model) {
		return func(m *model) {
			for i := range n - 1 {
				m.createFed(fmt.Sprint("idle", i), 2, 0)
			}
		}
	}
	raw := replaceBy(plain, ofSNS(api.FormatSNSRaw))
	converted := func(n int64, change func(*model)) func(*model) {
		return func(m *model) {
			change(m)
			m.converted = n
		}
	}
	fifo := api.QueueSettings{Groups: api.GroupSettings{FIFO: new(true)}}
	for name, row := range map[string]struct {
		change func(*model)
		done   []string
		waits  string // a substring of the final plan; empty if that plan has no steps
	}{
		"a busy topic":  {change: func(*model) {}, done: gathered},
		"switched off":  {change: func(m *model) { m.ByLoad = false }},
		"an idle topic": {change: func(m *model) { m.offers["q"] = 0 }},
		"a trickle":     {change: func(m *model) { m.offers["q"] = 1 }},

		"most messages are from the topic": {
			change: func(m *model) { m.feeds[[2]string{"q", "t"}] = 60 }, done: gathered,
		},
		"half the messages are sent directly": {change: func(m *model) { m.feeds[[2]string{"q", "t"}] = 50 }},
		"two topics on other sets":            {change: secondTopic(2, 40), done: gathered},
		"a lesser topic on its own set":       {change: secondTopic(4, 20)},
		"a leader of release 0.7.0": {
			change: reports(func(s *api.ShardLoad) { s.Topic, s.TopicBytes = 0, 0 }),
		},
		"not among the busiest of its set": {change: func(m *model) {
			m.offers["q"] = 2
			for i := range busiestShards {
				m.createOn(fmt.Sprint("b", i), 4, 3, plain)
			}
		}},

		"ten subscriptions":    {change: subscriptions(10), done: gathered},
		"eleven subscriptions": {change: subscriptions(11)},

		"a small backlog": {
			change: reports(func(s *api.ShardLoad) { s.Backlog, s.HeldBytes = 50, 50*fedMessageSize }), done: gathered,
		},
		"a backlog": {
			change: reports(func(s *api.ShardLoad) { s.Backlog = 51 }), waits: "more messages than arrive in 5 s",
		},
		"prepared messages or dead letters": {
			change: reports(func(s *api.ShardLoad) { s.HeldBytes = 51 * fedMessageSize }),
			waits:  "more messages than arrive in 5 s",
		},

		"a rewind window":       {change: set(api.QueueSettings{RewindSeconds: new(int64(3600))})},
		"a lowered maxInFlight": {change: set(api.QueueSettings{MaxInFlight: new(int64(50))})},
		"ordered":               {change: set(ordered)},
		"pinned": {
			change: func(m *model) { m.apply(&meta.Pin{Subject: nameOf("q"), Pinned: true}) },
		},
		"another plain queue": {
			change: replaceBy(plain, api.SubscriptionSettings{}), done: []string{"copy r [4] [1]"},
		},
		"FIFO":                {change: replaceBy(fifo, api.SubscriptionSettings{})},
		"envelopes of SNS":    {change: replaceBy(plain, ofSNS(api.FormatSNS))},
		"raw messages of SNS": {change: raw, done: []string{"copy r [4] [1]"}},

		"a few raw messages are converted":   {change: converted(1, raw)},
		"no conversion for a queue of CMQ's": {change: converted(10, func(*model) {}), done: gathered},
		"raw messages of a topic that is not among the busiest of its set": {change: func(m *model) {
			raw(m)
			m.offers["t"] = 1
			for i := range busiestShards {
				m.createOn(fmt.Sprint("b", i), 1, 2, plain)
			}
		}},

		"FIFO dead letters": {change: func(m *model) {
			source := fifo
			source.DeadLetter = &api.DeadLetterSettings{Queue: "q", Policy: api.PolicyReceives, MaxReceiveCount: 3}
			m.createOn("f", 2, 0, source)
			require.True(m.t, m.Table.GetsOrderedDeadLetters(m.layout("q").ID))
		}},
		"created with two shards": {change: replace(func(m *model) {
			m.apply(&meta.CreateQueue{Owner: owner, Name: "r", Shards: 3})
			m.offers["r"] = 30
		}, api.SubscriptionSettings{})},
		"linked sites": {change: func(m *model) {
			m.apply(&meta.PutSites{Sites: api.Sites{Other: api.Site{Number: 2}, MetadataOwner: 1}})
		}},

		"the queue was moved":    {change: relocate("q", api.Copying, api.Finished, 5)},
		"its move was cancelled": {change: relocate("q", api.Copying, api.Aborted, 1)},
		"the topic was moved":    {change: relocate("t", api.Copying, api.Finished, 2)},
		"the queue is newer than that": {done: []string{"copy r [4] [2]"}, change: func(m *model) {
			relocate("t", api.Copying, api.Finished, 2)(m)
			m.createFed("r", 4, 10)
		}},
		"the topic is being moved": {waits: "other relocations go first", change: func(m *model) {
			m.byHand("t", api.Copying, 2)
			m.takes = 10_000
		}},

		"the set would be half busy": {change: func(m *model) { m.offers["t"] = 40 }, done: gathered},
		"the set would be busier": {
			change: func(m *model) { m.offers["t"] = 41 }, waits: "set 1 would be 51 % busy then",
		},
		"room for one of two queues": {done: []string{"copy r [4] [1]"}, waits: "move q: set 1 would be 55 % busy then",
			change: func(m *model) { m.createFed("r", 4, 35) }},
		"another set is hot": {waits: "move q: set 2 is 90 % busy, and is relieved first",
			change: func(m *model) { m.createOn("b", 2, 90, ordered) }},
		"the set has no leader": {
			change: func(m *model) { m.silent = 1 }, waits: "set 1 has not reported its load",
		},
		"a slow disk": {waits: "a disk write on set 1 takes 1000 ms", change: func(m *model) {
			m.tweak = func(s api.SetID, load *api.SetLoad) { load.Sync = map[api.SetID]time.Duration{1: time.Second}[s] }
		}},
		"almost nearly full": {
			change: func(m *model) { m.useDisks(69, 69, 69, 0, 0, 0) }, waits: "less than half the disk space",
		},
		"a full disk": {
			change: func(m *model) { m.Nodes[0].Full = true }, waits: "the disk of node 1 of set 1 is full",
		},
		"the queue's set is nearly full": {done: []string{"move q [4] [1]", "retire q [4] []"},
			change: func(m *model) { m.useDisks(0, 0, 0, 80, 80, 80) }},

		"a node of the target is down": {
			change: func(m *model) { m.Nodes[1].Up = false }, waits: "node 2 of set 1 does not answer",
		},
		"a node of the source is down": {
			change: func(m *model) { m.Nodes[4].Up = false }, waits: "node 5 of set 4 does not answer",
		},
		"a drain": {
			change: func(m *model) { m.Nodes[4].Draining = true }, waits: "node 5 of set 4 is being drained",
		},
		"a change of replicas": {waits: "the replicas of set 4 are changing", change: func(m *model) {
			m.Table.Set(4).Wanted = nodeIDs(4, 5, 1)
		}},
		"fewer replicas": {waits: "set 1 has fewer replicas than set 4", change: func(m *model) {
			m.Table.Set(4).Replicas = nodeIDs(4, 5, 6, 1, 2)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 6)
			m.createOn("t", 1, 10, plain)
			m.createFed("q", 4, 10)
			row.change(m)
			m.run(120)
			require.Equal(t, row.done, m.done)
			if row.waits == "" {
				require.Empty(t, m.waiting())
			} else {
				require.Contains(t, fmt.Sprint(m.waiting()), row.waits)
			}
		})
	}
}

func TestGatheringWaitsForSteadyLoadAndMovesFewQueuesAtOnce(t *testing.T) {
	m := newModel(t, 3)
	m.createOn("t", 1, 2, plain)
	for i := range maxSpaceMoves + 1 {
		m.createFed(fmt.Sprint("q", i), 2, 0)
	}
	offer := func(n int64, seconds int) {
		for i := range maxSpaceMoves + 1 {
			m.offers[fmt.Sprint("q", i)] = n
		}
		m.run(seconds)
	}
	for range 4 {
		offer(2, 25)
		offer(0, 5)
	}
	require.Empty(t, m.done, "bursts")

	offer(2, 10)
	require.Equal(t, "move q0: the topic has been busy for 10 s of the required 30 s", m.waiting()[0])
	require.Equal(t, "topic t sends it 256 KiB a second, which set 1 would store only once", m.Steps()[0].Why)
	offer(2, 60)
	require.Equal(t, append(slices.Repeat([]int{150}, maxSpaceMoves), 160), m.doneAt, "the sets are measured in between")
}

func TestReportPrefersTheTopicOnTheQueuesSet(t *testing.T) {
	m := newModel(t, 3)
	m.createOn("t", 1, 0, plain)
	m.createOn("t2", 2, 0, plain)
	m.createOn("q", 2, 0, plain)
	m.subscribe("t", "q", 90, api.SubscriptionSettings{})
	m.subscribe("t2", "q", 10, api.SubscriptionSettings{})
	work := map[api.ShardID]api.Work{m.layout("q").Shards[0].ID: {Stored: 100}}
	for range 100 { // in any order of the map
		measured := Measurement{Set: 2, Work: work, Forwarded: m.forwarded(work)}
		require.Equal(t, m.Table.Topic(owner, "t2").ID, measured.Load(m.Table).Shards[0].Topic)
	}
}

func TestQueueThatWasCreatedOnItsTopicsSetIsSplitAsUsual(t *testing.T) {
	m := newModel(t, 3)
	m.createOn("t", 1, 20, plain)
	m.createFed("q", 1, 60)
	m.run(60)
	require.Equal(t, []string{"split q [1] [1 2]"}, m.done)
}

func TestRawSubscriptionIsGathered(t *testing.T) {
	m := newModel(t, 3)
	m.createOn("t", 1, 10, plain)
	m.createOn("q", 2, 10, plain)
	m.subscribe("t", "q", 100, ofSNS(api.FormatSNSRaw))
	m.run(60)
	require.Equal(t, []string{"copy q [2] [1]"}, m.done)

	m.offers["q"] = 65
	m.run(400)
	require.Equal(t, []string{"copy q [2] [1]", "copy q [1] [2]"}, m.done, "it leaves the hot set without a split")
}

func TestHotSetReleasesGatheredQueuesByCopying(t *testing.T) {
	for name, row := range map[string]struct {
		offers map[string]int64
		done   []string
	}{
		"a queue that could be split": {map[string]int64{"q": 60}, []string{"copy q [1] [2]"}},
		"until the set is half busy": {
			map[string]int64{"t": 30, "q": 31, "r": 30}, []string{"copy q [1] [2]", "copy r [1] [3]"},
		},
		"the set is hot without them": {map[string]int64{"b": 80}, []string{"split b [1] [1 2]"}},
		"the topic alone is too much": {map[string]int64{"t": 75, "q": 15}, []string{"copy q [1] [2]"}},
		"no set can take a whole queue": {
			map[string]int64{"q": 80}, []string{"copy r [1] [2]", "split q [1] [1 3]"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 3)
			m.createOn("t", 1, 10, plain)
			m.createOn("b", 1, 0, plain)
			m.createFed("q", 2, 4)
			m.createFed("r", 3, 4)
			m.run(60)
			require.Len(t, m.done, 2)
			m.done = nil
			maps.Copy(m.offers, row.offers)
			m.run(400)
			require.Equal(t, row.done, m.done)
		})
	}
}

// TestGatheredQueuesComeToRestInADailyRhythm simulates 90 s of each hour, for three days. All offers follow
// one curve from the night to the peak.
func TestGatheredQueuesComeToRestInADailyRhythm(t *testing.T) {
	for name, row := range map[string]struct {
		nodes, queues int
		night, peak   float64
		released      bool
	}{
		"the set copes with the peak": {nodes: 3, queues: 3, night: 2, peak: 17},
		"three large queues":          {nodes: 3, queues: 3, night: 2, peak: 30, released: true},
		"ten small queues":            {nodes: 6, queues: 10, night: 2, peak: 12, released: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, row.nodes)
			m.createOn("t", 1, 0, plain)
			for i := range row.queues {
				m.createFed(fmt.Sprint("q", i), api.SetID(2+i%(row.nodes-1)), 0)
			}
			var twoDays []string
			for hour := range 3 * 24 {
				height := (1 - math.Cos(2*math.Pi*float64(hour)/24)) / 2
				for name := range m.offers {
					m.offers[name] = int64(math.Round(row.night + height*(row.peak-row.night)))
				}
				m.run(90)
				for _, o := range newPlanner(&m.QueueBalancer).sets {
					require.Less(t, o.Busy, hotLoad, "set %d in hour %d, after %q", o.id, hour, m.done)
				}
				m.Now += (time.Hour - 90*time.Second).Milliseconds()
				if hour < 2*24 {
					twoDays = slices.Clone(m.done)
				}
			}
			require.Equal(t, twoDays, m.done, "queues that found room only after the first peak move on the second day")
			moves, most := map[string]int{}, 0
			for _, step := range m.done {
				require.Regexp(t, `^copy q`, step, "no queue gets a second shard")
				queue := strings.Fields(step)[1]
				moves[queue]++
				most = max(most, moves[queue])
			}
			require.Equal(t, 1+oneIf(row.released), most, "%q", m.done)
		})
	}
}
