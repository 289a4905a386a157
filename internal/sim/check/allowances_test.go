package check

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func violates(st *historyBuilder, rule string) bool {
	return slices.ContainsFunc(Check(&st.History).Violations, func(v Violation) bool { return v.Rule == rule })
}

func TestPushIsGivenUpExactlyNearTheRetention(t *testing.T) {
	const early, late, remove, deadLetter = 20 * ms, 980 * ms, 0, -time.Second
	for _, row := range []struct {
		name      string
		deadQueue bool
		at, lock  time.Duration
		rule      string // empty: the history is correct
	}{
		{"discarded", false, late, remove, ""},
		{"dead-lettered", true, late, deadLetter, ""},
		{"discarded too early", false, early, remove, "D1"},
		{"dead-lettered too early", true, early, deadLetter, "D3"},
		{"discarded despite a dead-letter queue", true, late, remove, "D1"},
		{"dead-lettered without a dead-letter queue", false, late, deadLetter, "D3"},
		{"retried too late", false, late, 92 * ms, "D3"},
	} {
		st := newPushBuilder(row.deadQueue)
		for _, op := range st.Ops {
			if op.Kind == Set && op.Settings.Schedule != nil {
				op.Settings.Schedule.GiveUpAge = time.Second
			}
		}
		r := st.pushReceive(row.at, st.publish(10*ms, "a"), 1)
		st.attempt(row.at+3*ms, r, Fail)
		if row.lock == remove {
			st.delete(row.at+10*ms, r)
		} else {
			st.setVisibility(row.at+10*ms, r, row.lock)
		}
		for _, rule := range []string{"D1", "D3"} {
			require.Equal(t, rule == row.rule, violates(st, rule), "%s: %s", row.name, rule)
		}
	}
}

func TestDrainFindsFewerMessagesOnlyAfterAReceiveWithoutALock(t *testing.T) {
	for _, row := range []struct {
		name      string
		unlocked  bool
		active    int64 // the drain finds 2
		violation bool
	}{
		{"fewer", true, 3, false},
		{"more", true, 1, true},
		{"every receive had a lock", false, 3, true},
	} {
		st := newBuilder(Settings{FIFO: true, DeadLetter: "dead", MaxReceives: 1})
		s := st.send(10*ms, "a", "b", "c")
		st.receive(20*ms, s, 0, 1).Unlocked = row.unlocked
		st.status(900*ms, row.active)
		st.drain(time.Second, s, 1, 1)
		st.drain(1100*ms, s, 2, 1)
		st.endAll(2 * time.Second)
		require.Equal(t, row.violation, violates(st, "I14"), row.name)
		exemptions := Check(&st.History).Exemptions["a count differs from the drain, which may have dead-lettered"]
		require.Equal(t, row.violation, exemptions == 0, row.name)
	}
}

func TestDrainFindsFewerMessagesOnlyIfANewSettingChangesTheLimit(t *testing.T) {
	for limit, violation := range map[int]bool{1: false, 2: true} {
		st := newBuilder(Settings{FIFO: true, DeadLetter: "dead", MaxReceives: 2})
		s := st.send(10*ms, "a", "b", "c")
		st.receive(20*ms, s, 0, 1)
		settings := &Settings{Retention: time.Hour, FIFO: true, DeadLetter: "dead", MaxReceives: limit}
		st.add(&Op{Kind: Set, Queue: s.Queue, Call: 500 * ms, Settings: settings}, OK)
		st.status(900*ms, 3)
		st.drain(time.Second, s, 1, 1)
		st.drain(1100*ms, s, 2, 1)
		st.endAll(2 * time.Second)
		require.Equal(t, violation, violates(st, "I14"), "limit %d", limit)
	}
}

func TestForceExcusesOnlyLaterAttemptsOutOfOrder(t *testing.T) {
	for at, violation := range map[time.Duration]bool{22 * ms: false, 60 * ms: true} {
		st := newPushBuilder(false)
		st.Ops[len(st.Ops)-2].Settings.Schedule.InOrder = true
		a, b := st.publish(10*ms, "a"), st.publish(12*ms, "b")
		first := st.pushReceive(20*ms, a, 1)
		st.accepted(30*ms, b, 1)
		st.attempt(50*ms, first, Fail)
		st.add(&Op{Kind: ChangeMessage, Queue: "shop", Call: at, Target: first.Messages[0].ID, Change: api.ChangeDelete, Force: true}, OK)
		require.Equal(t, violation, violates(st, "D5"), "force at %v", at)
		exemptions := Check(&st.History).Exemptions["an ordered push's message may have been removed"]
		require.Equal(t, violation, exemptions == 0, "force at %v", at)
	}
}
