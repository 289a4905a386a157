package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestRewindDuringAFIFOLockExcusesOnlyTheReplay(t *testing.T) {
	for name, row := range map[string]struct {
		rewound, deleted time.Duration // the deliveries are at 20 and 500 ms
		violates         string
	}{
		"replay":                     {30 * ms, 40 * ms, ""},
		"the rewind comes too late":  {600 * ms, 40 * ms, "I7"},
		"a stale handle is accepted": {30 * ms, 600 * ms, "I6"},
	} {
		st := newBuilder(Settings{FIFO: true, Rewind: time.Hour})
		s := st.send(10*ms, "a")
		st.delete(row.deleted, st.receive(20*ms, s, 0, 1))
		st.rewind(row.rewound, 0)
		st.receive(500*ms, s, 0, 1)
		for _, rule := range []string{"I6", "I7"} {
			require.Equal(t, rule == row.violates, violates(st, rule), "%s: %s", name, rule)
		}
	}
}

func TestDeadLetterByIDMayOvertakeButIsNotOvertaken(t *testing.T) {
	for byID, violation := range []bool{true, false} {
		st := newBuilder(Settings{FIFO: true, PassesOnInOrder: true, GivesUpInOrder: true, DeadLetter: "dead", Moves: true})
		st.Ops[1].Settings.FIFO = true
		sends := []*Op{st.send(10*ms, "a"), st.send(20*ms, "b")}
		st.add(&Op{Kind: ChangeMessage, Queue: "q", Call: 25 * ms, Target: sends[byID].IDs[0], Change: api.ChangeDeadLetter}, OK)
		first := st.receiveDeadLetter(40*ms, sends[1], 30*ms, 1)
		st.delete(50*ms, first)
		first.Messages[0].Order = 1
		st.receiveDeadLetter(60*ms, sends[0], 30*ms, 1).Messages[0].Order = 2
		require.Equal(t, violation, violates(st, "G2"))
		require.Equal(t, violation, violates(st, "G5"))
	}
}

func TestDeleteByReceiptDoesNotShowThatAPurgedMessageRemained(t *testing.T) {
	for name, row := range map[string]struct {
		purged               time.Duration
		byReceipt, violation bool
	}{
		"purged between the receives":     {30 * ms, true, false},
		"CMQ refuses a purged handle":     {30 * ms, false, true},
		"purged before the first receive": {5 * ms, true, true},
		"purged after the second receive": {55 * ms, true, true},
	} {
		st := newBuilder(fifo)
		first := st.receive(20*ms, st.sendTo(10*ms, "g", "a"), 0, 1)
		st.clear(row.purged, "q")
		st.receive(50*ms, st.sendTo(40*ms, "g", "b"), 0, 1)
		st.delete(60*ms, first)
		st.Ops[len(st.Ops)-1].ByReceipt = row.byReceipt
		require.Equal(t, row.violation, violates(st, "G2"), name)
	}
}
