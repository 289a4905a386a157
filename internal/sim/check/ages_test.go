package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (st *historyBuilder) pause(from, until time.Duration, stopsAges bool, o Outcome) {
	st.add(&Op{Kind: PauseQueue, Queue: "q", Call: from, StopsAges: stopsAges}, o)
	st.add(&Op{Kind: ResumeQueue, Queue: "q", Call: until}, OK)
}

// A message with a limit of one minute is gone, or is a dead letter, after 100 seconds.
func TestPauseExcusesNoExpiry(t *testing.T) {
	const s = time.Second
	for name, row := range map[string]struct {
		story   func(*historyBuilder)
		excused bool
	}{
		"no pause":        {func(*historyBuilder) {}, true},
		"long pause":      {func(st *historyBuilder) { st.pause(s, 90*s, true, OK) }, false},
		"short pause":     {func(st *historyBuilder) { st.pause(s, 30*s, true, OK) }, true},
		"level 9":         {func(st *historyBuilder) { st.pause(s, 90*s, false, OK) }, true},
		"unknown outcome": {func(st *historyBuilder) { st.pause(s, 90*s, true, Info) }, true},
		"two short pauses": {func(st *historyBuilder) {
			st.pause(s, 30*s, true, OK)
			st.pause(40*s, 70*s, true, OK)
		}, false},
		"jump within the pause": {func(st *historyBuilder) {
			st.pause(s, 90*s, true, OK)
			st.jump(50*s, 55*s)
		}, false},
		"jump after the pause": {func(st *historyBuilder) {
			st.pause(s, 90*s, true, OK)
			st.jump(95*s, 55*s)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			st := newBuilder(Settings{Retention: time.Minute})
			st.send(10*ms, "a")
			row.story(st)
			st.endAll(100 * s)
			require.Equal(t, !row.excused, violates(st, "I1"))

			st = newBuilder(deadLetterOnAge)
			sent := st.send(10*ms, "a")
			row.story(st)
			st.receiveDeadLetter(100*s, sent, 99*s, 1)
			require.Equal(t, !row.excused, violates(st, "A1"))
		})
	}
}

func TestRetentionContinuesAfterAPause(t *testing.T) {
	for at, late := range map[time.Duration]bool{10*time.Minute + 30*time.Second: false, 15 * time.Minute: true} {
		st := newBuilder(Settings{Retention: time.Minute})
		sent := st.send(10*ms, "a", "b")
		st.pause(time.Second, 10*time.Minute, true, OK)
		st.receive(10*time.Minute+time.Second, sent, 0, 1)
		st.receive(at, sent, 1, 1)
		require.Equal(t, late, violates(st, "I24"), at)
	}
}

func TestRetentionOfASubscriptionLeavesOutThePauseThatItReports(t *testing.T) {
	for name, row := range map[string]struct {
		paused, reported time.Duration
		late             bool
	}{
		"paused and reported": {paused: 10 * time.Minute, reported: 10 * time.Minute},
		"not reported":        {paused: 10 * time.Minute, late: true},
		"not paused":          {reported: 10 * time.Minute, late: true},
	} {
		st := newBuilder(Settings{Retention: time.Minute, Schedule: fastSchedule()})
		sent := st.send(10*ms, "a")
		if row.paused > 0 {
			st.pause(time.Second, row.paused, true, OK)
		}
		st.receive(10*time.Minute+time.Second, sent, 0, 1).Messages[0].Uncounted = row.reported
		require.Equal(t, row.late, violates(st, "I24"), name)
	}
}
