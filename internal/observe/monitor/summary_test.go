package monitor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/observe/history"
	"github.com/opencmq/cmq/test/support/manualclock"
)

// restingSet is a leader's view of queues that rarely change, and a monitor with its own metadata that watches them.
type restingSet struct {
	*setZero
	monitor *Monitor
	meter   Meter
	shards  []api.ShardID
}

// Two monitors watch the same queues. One gets every load in every interval, and the other only changes and summaries.
func TestSummariesChangeNoTotalAndNoAlarm(t *testing.T) {
	const queues, maxQueues = 60, 20
	now, rng := manualclock.New(noon), rand.New(rand.NewPCG(1, 2))
	var both [2]restingSet
	for i := range both {
		s := &both[i]
		s.setZero = newSetZero(t)
		s.must(&meta.RaiseLevel{Level: api.NewestLevel})
		s.monitor = newMonitor(Config{Meta: s.setZero, Interval: history.Step, Clock: now, Logger: quiet})
		for q := range queues {
			var settings api.QueueSettings
			if q%20 == 1 {
				settings.DeadLetter = &api.DeadLetterSettings{Queue: "q0", MaxReceiveCount: 1}
			} else if q%20 == 2 {
				settings.MsgRetentionSeconds = new(int64(3000))
			}
			s.shards = append(s.shards, s.queue(fmt.Sprint("q", q), settings))
		}
	}
	rules := map[int]api.AlarmRule{
		20:  {Name: "slow", Match: "q3*", Metric: api.MetricOldest, Threshold: 900, ForSeconds: 30},
		60:  {Name: "flooded", Match: "q5*", Metric: api.MetricIn, Threshold: 0.15},
		120: {Name: "starved", Match: "q4*", Metric: api.MetricActive, Below: true, Threshold: 1},
	}
	changedSettings := map[int]func(q int) api.QueueSettings{
		5:  func(q int) api.QueueSettings { return api.QueueSettings{MsgRetentionSeconds: new(int64(60 + q))} },
		8:  func(int) api.QueueSettings { return api.QueueSettings{MsgRetentionSeconds: new(int64(86400))} },
		30: func(q int) api.QueueSettings { return api.QueueSettings{Paused: new(q%2 == 0)} },
		105: func(q int) api.QueueSettings {
			return api.QueueSettings{DeadLetter: &api.DeadLetterSettings{Queue: fmt.Sprint("q", q+13+q/17*8), MaxReceiveCount: 1}}
		},
	}
	active, since := make([]int64, queues), make([]time.Duration, queues)
	arrived := make([]int64, queues)
	summarized, fired := 0, map[string]bool{}
	for step := range 250 {
		now.Advance(history.Step)
		changed := map[int]bool{}
		for q := range queues {
			if step == 0 && q%10 != 9 || rng.IntN(400) == 0 {
				active[q], since[q], changed[q] = rng.Int64N(4), now.Mono()-time.Duration(rng.IntN(9000))*time.Millisecond, true
			}
		}
		if step%25 == 15 { // more queues are busy than the history keeps
			for q := range queues {
				arrived[q], changed[q] = arrived[q]+rng.Int64N(4), true
			}
		}
		if step == 50 { // some of these are paused
			for q := 10; q < 20; q++ {
				active[q], since[q], changed[q] = 1, now.Mono()-55*time.Minute, true
			}
		}
		active[0] = max(active[0], 1) // the dead-letter queue
		var totals, alarms [2][]string
		for i := range both {
			s := &both[i]
			if settings, ok := changedSettings[step]; ok {
				for q := 10; q < 20; q++ {
					s.must(&meta.SetQueue{Owner: "1", Name: fmt.Sprint("q", q), Settings: settings(q)})
					changed[q] = true
				}
			}
			summaries, onlyChanges := Summaries{}, false
			if i == 1 {
				if step%100 == 99 {
					s.meter.Request(1) // its reply is lost
				}
				summaries, onlyChanges = Summaries{Table: s.Table(), MaxQueues: maxQueues}, s.meter.Request(1).Changed
			}
			var answer []uint64
			for q, id := range s.shards {
				if !onlyChanges || changed[q] {
					oldest := min(active[q], 1) * (now.Mono() - since[q]).Milliseconds()
					load := api.Load{Active: active[q], Oldest: oldest, All: api.Flow{Arrived: arrived[q]}}
					if a := s.Table().QueueByID(id.Queue()).Attributes; active[q] > 0 && !a.Paused {
						load.Retention = a.MsgRetention.Milliseconds()
						load.ExpiresIn = max(load.Retention-oldest, 1)
					}
					answer = api.AppendLoad(answer, id, &load)
				}
			}
			measured := s.meter.Measure(1, 1, answer, now.Mono(), history.Step, summaries)
			report, err := ReadReport((&Report{Interval: history.Step, Sets: []SetReport{measured}}).Append(nil))
			require.NoError(t, err)
			s.monitor.Receive(1, report)
			s.monitor.Receive(2, &Report{Interval: history.Step})
			rule, isNew := rules[step]
			if isNew { // between the report and the sample
				rule.Scopes, rule.Severity = []api.Scope{api.ScopeQueue}, api.Warning
				s.must(&meta.PutAlarmRule{Rule: rule})
			}
			sample := s.monitor.Sample(now.Now())
			require.NoError(t, s.monitor.Evaluate(t.Context(), sample, true))
			if sample.summarized {
				summarized++
			}
			all := shown(sample)
			totals[i] = []string{all["cluster"], all["account 1"], all["node 1"]}
			for _, a := range s.Table().Alarms() {
				alarms[i], fired[a.Rule] = append(alarms[i], a.Rule+" "+a.Name), true
			}
			slices.Sort(alarms[i])
		}
		require.Equal(t, totals[0], totals[1], "step %d", step)
		if _, isNew := rules[step]; isNew {
			require.Subset(t, alarms[0], alarms[1], "a new rule may take one interval longer, but starts no false alarm")
		} else {
			require.Equal(t, alarms[0], alarms[1], "step %d", step)
		}
	}
	require.Greater(t, summarized, 200)
	require.Subset(t, fired, map[string]bool{
		"slow": true, "starved": true, "flooded": true, "dead-letters": true, "messages-expiring": true,
		"old-messages": true, "paused-messages": true,
	})
}

func TestReportOfManyBusyShardsHasRowsOnlyForTheLargest(t *testing.T) {
	const queues, maxQueues = 40, 10
	s := newSetZero(t)
	var answer []uint64
	for q := range int64(queues) {
		id := s.queue(fmt.Sprint("q", q), api.QueueSettings{})
		answer = api.AppendLoad(answer, id, &api.Load{Active: 1 + q/36, All: api.Flow{Arrived: 10}})
	}
	room, _ := Summaries{Table: s.Table(), MaxQueues: maxQueues}.room(1)
	own, deep, active, in := 0, 0, 0.0, 0.0
	for _, row := range new(Meter).Measure(1, 1, answer, 0, 10*time.Second, Summaries{Table: s.Table(), MaxQueues: maxQueues}).Rows {
		active, in = active+row.Values[api.MetricActive], in+row.Values[api.MetricIn]
		if row.Shard != 0 {
			own++
			deep += int(row.Values[api.MetricActive]) - 1
		}
	}
	require.Equal(t, []int{room, 4}, []int{own, deep})
	require.Equal(t, []float64{queues + 4, queues}, []float64{active, in})
}

func TestSetsShareTheHistoryByTheirNeed(t *testing.T) {
	const maxQueues = 90
	for _, row := range []struct{ need, rows [3]int }{ // 0 rows: the set summarizes
		{[3]int{80, 4, 5}, [3]int{80, 4, 5}},
		{[3]int{50, 35, 5}, [3]int{50, 35, 5}},
		{[3]int{70, 35, 5}, [3]int{0, 35, 5}},
		{[3]int{70, 70, 5}, [3]int{0, 0, 5}},
	} {
		s := &setZero{state: meta.New(), t: t}
		nodes := []api.NodeID{1}
		s.must(&meta.Bootstrap{Cluster: 7, Nodes: []api.Node{{ID: 1}}, Sets: []api.Set{
			{Replicas: nodes}, {ID: 1, Replicas: nodes}, {ID: 2, Replicas: nodes}, {ID: 3, Replicas: nodes},
		}})
		s.must(&meta.RaiseLevel{Level: api.FloorLevel})
		var answers [3][]uint64
		for set, need := range row.need {
			for q := range need {
				answers[set] = api.AppendLoad(answers[set], s.queue(fmt.Sprint("q", set, "-", q), api.QueueSettings{}), &api.Load{Active: 1})
			}
		}
		m := newMonitor(Config{Meta: s, Interval: history.Step, Clock: manualclock.New(noon), Logger: quiet})
		var meters [3]Meter
		for step := range 10 {
			report, summaries := new(Report), Summaries{s.Table(), maxQueues, m.occupancy()}
			for i := range meters {
				if meters[i].Request(1).Changed {
					answers[i] = nil
				}
				report.Sets = append(report.Sets, meters[i].Measure(api.SetID(i+1), 1, answers[i], time.Duration(step)*history.Step, history.Step, summaries))
			}
			m.Receive(1, report)
			if rows := m.occupancy(); step >= 4 {
				require.Equal(t, row.rows, [3]int{rows[1], rows[2], rows[3]}, "need %v, step %d", row.need, step)
			}
		}
	}
}
