package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/liveness"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/alarm/notify"
	"github.com/opencmq/cmq/internal/observe/history"
	"github.com/opencmq/cmq/test/golden"
	"github.com/opencmq/cmq/test/support/manualclock"
)

var (
	noon    = time.Unix(1_800_000_000, 0).UTC()
	quiet   = slog.New(slog.DiscardHandler)
	errLost = errors.New("lost")
)

// setZero is the real metadata of two nodes and one data set, behind a network that may lose requests and answers.
type setZero struct {
	t     testing.TB
	mu    sync.Mutex
	state *meta.State
	loses func() bool
}

func newSetZero(t testing.TB) *setZero {
	z, both := &setZero{t: t, state: meta.New(), loses: func() bool { return false }}, []api.NodeID{1, 2}
	z.must(&meta.Bootstrap{Cluster: 7, MaxQueues: 10_000, Nodes: []api.Node{{ID: 1}, {ID: 2}}, Sets: []api.Set{{Replicas: both}, {ID: 1, Replicas: both}}})
	z.must(&meta.RaiseLevel{Level: api.FloorLevel})
	return z
}

func (z *setZero) must(c meta.Command) meta.Result {
	r := z.state.Apply(c, noon.UnixMilli())
	require.Nil(z.t, r.Err)
	return r
}

func (z *setZero) queue(name string, s api.QueueSettings) api.ShardID {
	return z.must(&meta.CreateQueue{Owner: "1", Name: name, Settings: s, Shards: 1}).Queue.Shards[0].ID
}

func (z *setZero) fire(alarms ...api.Alarm) {
	z.must(&meta.UpdateAlarms{After: z.state.LastAlarmEvent(), Fire: alarms})
}

func (z *setZero) Table() *meta.Table {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.state.Table()
}

func (z *setZero) Sync(context.Context) error {
	if z.loses() {
		return errLost
	}
	return nil
}

func (z *setZero) Change(ctx context.Context, c meta.Command) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	sent, err := meta.Decode(meta.Encode(c))
	if err = errors.Join(err, z.Sync(ctx)); err != nil {
		return err
	}
	if r := z.state.Apply(sent, noon.UnixMilli()); r.Err != nil {
		return r.Err
	}
	return z.Sync(ctx)
}

// newMonitor returns the Monitor of a node that is never paused or isolated.
func newMonitor(cfg Config) *Monitor {
	cfg.View = func() *liveness.View { return &liveness.View{Listened: cfg.Clock.Mono()} }
	return New(cfg)
}

// report is what the leader of set 1 would send.
func report(t testing.TB, m *Meter, term uint64, now time.Duration, loads map[api.ShardID]api.Load) *Report {
	var answer []uint64
	for id, l := range loads {
		answer = api.AppendLoad(answer, id, &l)
	}
	r, err := ReadReport((&Report{Interval: history.Step, Sets: []SetReport{m.Measure(1, term, answer, now, history.Step, Summaries{})}}).Append(nil))
	require.NoError(t, err)
	return r
}

// shown returns the non-zero metrics by subject. ? stands for an unknown value.
func shown(s *Sample) map[string]string {
	all := map[string]string{}
	for _, one := range s.list {
		text := ""
		for _, m := range one.Scope.Metrics() {
			if one.Values[m] != 0 && !one.Unknown.Has(m) {
				text += fmt.Sprintf("%s=%s ", m, m.Info().Unit.Format(one.Values[m]))
			}
		}
		if one.Unknown != 0 {
			text += "?"
		}
		all[one.Subject.String()] = strings.TrimSpace(text)
	}
	return all
}

func TestSample(t *testing.T) {
	const day = 86_400_000
	z, now := newSetZero(t), manualclock.New(noon)
	m := newMonitor(Config{Meta: z, Interval: history.Step, Clock: now, Logger: quiet})
	dead, dies := z.queue("dead", api.QueueSettings{}), api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: "dead", MaxReceiveCount: 1}}
	busy, _, short := z.queue("busy", dies), z.queue("idle", dies), z.queue("short", api.QueueSettings{MsgRetentionSeconds: new(int64(600))})
	z.must(&meta.CreateTopic{Owner: "1", Name: "t"})
	sub := z.must(&meta.Subscribe{Owner: "1", Topic: "t", Name: "s", Settings: api.SubscriptionSettings{Protocol: new(api.ProtocolQueue), Endpoint: new("idle")}}).Subscription
	require.Equal(t, "?", shown(m.Sample(noon))["node 2"], "too early to call it down")

	m.Receive(2, report(t, new(Meter), 1, 0, map[api.ShardID]api.Load{busy: {Active: 99}})) // a deposed leader
	m.Receive(1, report(t, new(Meter), 2, 0, map[api.ShardID]api.Load{
		dead: {Active: 2, Oldest: 3 * day}, busy: {Undecided: 1, All: api.Flow{Arrived: 50}}, short: {Active: 1, Oldest: 60_000}, sub.ID.Shard(): {Active: 4, Oldest: day * 3 / 4},
	}))
	total := "active=7 dead=2 oldest=18h in=5/s undecided=1 expires-in=6h"
	require.Equal(t, map[string]string{
		"queue dead": "active=2 dead-here=2 expires-in=1d", "queue busy": "dead=2 in=5/s undecided=1", "queue idle": "dead=2", "queue short": "active=1 oldest=1m",
		"subscription t/s": "active=4 oldest=18h expires-in=6h", "node 1": "active=7 oldest=18h in=5/s", "node 2": "", "account 1": total, "cluster": total,
		"account operators": "?",
	}, shown(m.Sample(noon)))

	now.Advance(reportTTLIntervals * history.Step)
	m.Receive(2, &Report{Interval: history.Step})
	require.Subset(t, shown(m.Sample(noon)), map[string]string{
		"queue short": "?", "subscription t/s": "?", "account 1": "?", "node 1": "down=1 replicas-missing=2 ?", "cluster": "down=1 replicas-missing=2 ?",
	}, "a missing report does not show that the set has no leader")

	m.cfg.View = func() *liveness.View { return &liveness.View{Sets: map[api.SetID]liveness.Set{1: {Unavailable: true}}} }
	m.Receive(1, report(t, new(Meter), 2, 0, nil))
	require.Equal(t, "leaderless=1", shown(m.Sample(noon))["cluster"], "a recent report does not show that it has one")
}

func TestNodeIsDownOnlyAfterThisNodeHasListened(t *testing.T) {
	z, now, view := newSetZero(t), manualclock.New(noon), new(liveness.View)
	m := New(Config{Meta: z, Interval: history.Step, Clock: now, View: func() *liveness.View { return view }})
	m.Receive(2, &Report{Interval: history.Step})
	for _, want := range []string{"?", "?", "down=1 replicas-missing=2 ?"} {
		now.Advance(time.Minute) // mostly paused
		require.Subset(t, shown(m.Sample(noon)), map[string]string{"node 1": want, "node 2": want})
		view.Listened += history.Step
	}
}

func TestOldestMessageOfALostSetKeepsAging(t *testing.T) {
	z, now := newSetZero(t), manualclock.New(noon)
	m, q := newMonitor(Config{Meta: z, Interval: history.Step, Clock: now, Logger: quiet}), z.queue("q", api.QueueSettings{})
	m.Receive(1, report(t, new(Meter), 1, 0, map[api.ShardID]api.Load{q: {Active: 30, Oldest: 2000}}))
	now.Advance(time.Minute)
	require.Equal(t, api.Load{Active: 30, Oldest: 62_000}, m.LastCounts(api.Shard{ID: q, Set: 1}))
}

func TestSampleOfAQueueThatIsRelocated(t *testing.T) {
	z, both := newSetZero(t), []api.NodeID{1, 2}
	z.state = meta.New()
	z.must(&meta.Bootstrap{Cluster: 7, MaxQueues: 10, Nodes: []api.Node{{ID: 1}, {ID: 2}}, Sets: []api.Set{{Replicas: both}, {ID: 1, Replicas: both}, {ID: 2, Replicas: both}}})
	z.must(&meta.RaiseLevel{Level: api.FloorLevel})
	m := newMonitor(Config{Meta: z, Interval: history.Step, Clock: manualclock.New(noon), Logger: quiet})
	first := z.queue("q", api.QueueSettings{})
	second, q := first.Queue().Shard(1), meta.Subject{Owner: "1", Name: "q"}
	z.must(&meta.CompleteTask{Shard: first, Version: z.Table().Tasks()[0].Version})
	type loads = map[api.ShardID]api.Load
	sample := func(sets ...loads) []string { // node n leads set n
		for i, set := range sets {
			r := report(t, new(Meter), 1, 0, set)
			r.Sets[0].Set = api.SetID(i + 1)
			m.Receive(api.NodeID(i+1), r)
		}
		all := shown(m.Sample(noon))
		return []string{all["queue q"], all["node 1"], all["node 2"]}
	}
	five := loads{first: {Active: 5}}

	z.must(&meta.Relocate{Subject: q, Epoch: 1, Way: api.Copying, Sets: []api.SetID{2}})
	require.Equal(t, []string{"active=5", "active=5", ""}, sample(five, nil))
	require.Equal(t, []string{"active=5", "active=5", ""}, sample(nil, nil), "between the two sets")
	require.Equal(t, []string{"active=5", "", "active=5"}, sample(five, five), "before the handover here, and behind it there")
	z.must(&meta.ReportRelocation{Of: first.Queue(), Epoch: 2, Stage: api.Finished})
	require.Equal(t, []string{"", "", ""}, sample(nil, nil), "it has run empty")

	z.must(&meta.Relocate{Subject: q, Epoch: 2, Way: api.Sealing, Sets: []api.SetID{1, 2}})
	require.Equal(t, []string{"active=7 oldest=1m", "active=2 oldest=1m", "active=5"}, sample(loads{second: {Active: 2, Oldest: 60_000}}, five))
}

func TestRatesComeFromCounters(t *testing.T) {
	m := new(Meter)
	rows := func(term uint64, seconds, arrived int64) []ShardRow {
		return report(t, m, term, time.Duration(seconds)*time.Second, map[api.ShardID]api.Load{1: {All: api.Flow{Arrived: arrived}}}).Sets[0].Rows
	}
	require.EqualValues(t, 10, rows(1, 10, 100)[0].Values[api.MetricIn])
	require.EqualValues(t, 2, rows(1, 30, 140)[0].Values[api.MetricIn], "one interval was skipped")
	require.Empty(t, rows(1, 40, 140), "idle")
	require.EqualValues(t, 20, rows(3, 900, 200)[0].Values[api.MetricIn], "it leads again")
	golden.Bytes(t, "report of a node's metrics", 1, (&Report{Interval: 1, Node: history.Row{Unknown: 2}, Sets: []SetReport{{3, 4, rows(3, 910, 250)}}}).Append(nil))
}

// inbox is the notifications that channels have accepted.
type inbox struct {
	mu   sync.Mutex
	got  map[string][]*notify.Notification
	down func() bool
}

func (in *inbox) notifier(z *setZero) *Notifier {
	return &Notifier{Meta: z, Logger: quiet, Send: func(_ context.Context, ch *api.AlarmChannel, n *notify.Notification) error {
		in.mu.Lock()
		defer in.mu.Unlock()
		if in.down() {
			return errLost
		}
		in.got[ch.Name] = append(in.got[ch.Name], n)
		return nil
	}}
}

func newInbox(z *setZero, channels ...api.AlarmChannel) *inbox {
	for _, ch := range channels {
		z.must(&meta.PutAlarmChannel{Channel: ch})
	}
	return &inbox{got: map[string][]*notify.Notification{}, down: func() bool { return false }}
}

func tick(n *Notifier, times int) {
	for range times {
		n.Tick(context.Background())
		n.Wait()
	}
}

// Despite lost requests and replies, each event arrives in order and under one id. Only a change of leader repeats a notification.
func TestEachEventArrivesUnderOneID(t *testing.T) {
	for _, failovers := range []bool{false, true} {
		z, rng := newSetZero(t), rand.New(rand.NewPCG(1, 2))
		in, faults := newInbox(z, api.AlarmChannel{Name: "c"}), true
		z.loses = func() bool { return faults && rng.IntN(4) == 0 }
		in.down = z.loses
		n := in.notifier(z)
		for range 1000 {
			z.fire(api.Alarm{})
			tick(n, 1)
			if failovers && rng.IntN(5) == 0 {
				n = in.notifier(z)
			}
		}
		faults = false
		tick(n, maxRetryTicks+2*groupTicks)
		last, repeated := uint64(0), 0
		for i, note := range in.got["c"] {
			if i > 0 && in.got["c"][i-1].ID == note.ID {
				require.Equal(t, in.got["c"][i-1], note)
				repeated++
				continue
			}
			for _, e := range note.Events {
				last++
				require.Equal(t, last, e.Number)
			}
		}
		require.EqualValues(t, 1000, last)
		require.Equal(t, failovers, repeated > 0)
	}
}

func TestChannelsGetOnlyMatchingEvents(t *testing.T) {
	z := newSetZero(t)
	in := newInbox(z, api.AlarmChannel{Name: "all"}, api.AlarmChannel{Name: "team"}, api.AlarmChannel{Name: "pager", CriticalOnly: true})
	z.must(&meta.PutAlarmRule{Rule: api.AlarmRule{Name: "theirs", Channels: []string{"team"}}})
	z.fire(api.Alarm{Rule: "theirs"}, api.Alarm{Severity: api.Critical}, api.Alarm{Silenced: true}, api.Alarm{Silenced: true})
	z.must(&meta.UpdateAlarms{After: 4, Clear: []api.AlarmClearing{{ID: 3}}, Unsilence: []uint64{4}})
	z.must(&meta.AcknowledgeAlarm{ID: 2})
	z.must(&meta.PutAlarmRule{Rule: api.AlarmRule{Name: "theirs", Channels: []string{"all"}}})
	z.must(&meta.UpdateAlarms{After: 7, Clear: []api.AlarmClearing{{ID: 1}}}) // sent to the same channels as its firing event
	tick(in.notifier(z), 9)
	for channel, want := range map[string][]uint64{"all": {2, 4}, "team": {1, 2, 4, 1}, "pager": {2}} {
		require.Len(t, in.got[channel], 1)
		var ids []uint64
		for _, e := range in.got[channel][0].Events {
			ids = append(ids, e.Alarm.ID)
		}
		require.Equal(t, want, ids, channel)
	}
}

func TestHeartbeatNeedsAMajority(t *testing.T) {
	z := newSetZero(t)
	in := newInbox(z, api.AlarmChannel{Name: "c", Kind: api.ChannelHeartbeat})
	n := in.notifier(z)
	for _, down := range []bool{false, true, false} {
		in.down = func() bool { return down }
		tick(n, 2*heartbeatTicks)
		require.Equal(t, down, z.state.AlarmChannel("c").Failure == "lost")
	}
	require.NotZero(t, z.state.AlarmChannel("c").LastSent)
	z.loses = func() bool { return true }
	tick(n, 2*heartbeatTicks)
	require.Len(t, in.got["c"], 4)
}

func TestRefusedNotificationIsSkippedAndStopsHeartbeat(t *testing.T) {
	for _, refused := range []bool{true, false} {
		z := newSetZero(t)
		in := newInbox(z, api.AlarmChannel{Name: "c"}, api.AlarmChannel{Name: "beat", Kind: api.ChannelHeartbeat})
		n := in.notifier(z)
		accept := n.Send
		n.Send = func(ctx context.Context, ch *api.AlarmChannel, note *notify.Notification) error {
			if len(note.Events) > 0 && note.Events[0].Number == 1 {
				return &notify.Failure{Text: "no", Refused: refused}
			}
			return accept(ctx, ch, note)
		}
		z.fire(api.Alarm{}, api.Alarm{})
		tick(n, 50)
		require.Zero(t, z.state.AlarmChannel("c").Sent, "it holds nothing up")
		require.Len(t, in.got["beat"], 1)
		z.fire(api.Alarm{})
		tick(n, 50)
		if !refused {
			require.Zero(t, z.state.AlarmChannel("c").Sent, "an outage loses nothing")
			continue
		}
		require.Len(t, in.got["c"], 1)
		require.Equal(t, 2, in.got["c"][0].Lost)
		require.Greater(t, len(in.got["beat"]), 1)
	}
}

func TestRetryAfterIsHonored(t *testing.T) {
	z, tries := newSetZero(t), 0
	n := newInbox(z, api.AlarmChannel{Name: "c"}).notifier(z)
	n.Interval, n.Send = history.Step, func(context.Context, *api.AlarmChannel, *notify.Notification) error {
		tries++
		return &notify.Failure{Text: "later", RetryAfter: 10 * history.Step}
	}
	z.fire(api.Alarm{})
	tick(n, 11)
	require.Equal(t, 1, tries)
	tick(n, 1)
	require.Equal(t, 2, tries)
}

// The leader keeps restarting and never acts. This node gets no reports from node 2, and must not report it as down.
func TestFollowerFiresOverdueAlarms(t *testing.T) {
	z, now := newSetZero(t), manualclock.New(noon)
	m, loads := newMonitor(Config{Meta: z, Interval: history.Step, Clock: now, Logger: quiet}), manyQueues(z, 1, api.Load{Active: 1})
	z.must(&meta.PutAlarmRule{Rule: api.AlarmRule{Name: "r", Scopes: []api.Scope{api.ScopeQueue}, Metric: api.MetricActive, ForSeconds: 40}})
	for i := range 20 {
		m.Receive(1, report(t, new(Meter), 1, 0, loads))
		require.NoError(t, m.Evaluate(t.Context(), m.Sample(noon), false))
		require.Len(t, z.state.Alarms(), min(i/5, 1), i)
		now.Advance(history.Step)
	}
}

func manyQueues(z *setZero, n int, load api.Load) map[api.ShardID]api.Load {
	loads := map[api.ShardID]api.Load{}
	for i := range n {
		loads[z.queue(fmt.Sprintf("q%063d", i), api.QueueSettings{})] = load
	}
	return loads
}

func TestThousandsFireInOneNotification(t *testing.T) {
	z := newSetZero(t)
	var log strings.Builder
	m := newMonitor(Config{Meta: z, Interval: history.Step, Clock: manualclock.New(noon), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	in := newInbox(z, api.AlarmChannel{Name: "c"})
	m.Receive(1, report(t, new(Meter), 1, 0, manyQueues(z, 3000, api.Load{Undecided: 1})))
	require.NoError(t, m.Evaluate(t.Context(), m.Sample(noon), false))
	require.Empty(t, z.state.Alarms(), "only the leader commits")
	for range 2 {
		require.NoError(t, m.Evaluate(t.Context(), m.Sample(noon), true))
		tick(in.notifier(z), 1)
	}
	require.Len(t, in.got["c"], 1)
	require.Equal(t, 3000, len(in.got["c"][0].Events))
	require.Equal(t, loggedPerRule+1, strings.Count(log.String(), "\n"))
}

// BenchmarkInterval measures the work per interval of a node that leads 10,000 queues, excluding the queries to its sets and the
// recording.
func BenchmarkInterval(b *testing.B) {
	for name, load := range map[string]api.Load{"idle": {}, "busy": {Active: 100, Inactive: 5, Oldest: 900, All: api.Flow{Arrived: 9}}} {
		b.Run(name, func(b *testing.B) {
			z, meter := newSetZero(b), new(Meter)
			m, loads := newMonitor(Config{Meta: z, Interval: history.Step, Clock: manualclock.New(noon), Logger: quiet}), manyQueues(z, 10_000, load)
			for b.Loop() {
				m.Receive(1, report(b, meter, 1, 0, loads))
				require.NoError(b, m.Evaluate(b.Context(), m.Sample(noon), true))
			}
		})
	}
}
