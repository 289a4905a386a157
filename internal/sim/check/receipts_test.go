package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLateDeleteFreesItsGroupUnlessFIFO(t *testing.T) {
	for name, row := range map[string]struct {
		settings  Settings
		at        time.Duration
		rule      string
		violation bool
	}{
		"before the next receive": {Settings{MaxInFlightPerGroup: 1}, 310 * ms, "G3", false},
		"after the next receive":  {Settings{MaxInFlightPerGroup: 1}, 330 * ms, "G3", true},
		"in a FIFO queue":         {fifo, 310 * ms, "G1", true},
		"against a FIFO lock":     {fifo, 310 * ms, "I6", true},
	} {
		st := newBuilder(row.settings)
		s := st.sendTo(10*ms, "g", "a", "b")
		first := st.receive(20*ms, s, 0, 1)
		st.receive(300*ms, s, 0, 2)
		del := st.delete(row.at, first)
		del.ByReceipt, del.Late = true, true
		st.receive(320*ms, s, 1, 1)
		require.Equal(t, row.violation, violates(st, row.rule), name)
	}
}

// A receive that overlaps a delete by receipt may have come before it, so checkLateDeletes judges that delete.
func TestRewindUndoesADeleteByReceiptThatOverlapsAReceive(t *testing.T) {
	for name, row := range map[string]struct {
		fifo        bool
		rewound, to time.Duration // the lock begins at 20 ms, the delete is at 50 ms, and the last receive at 500 ms
		violation   bool
	}{
		"during a FIFO lock":             {true, 30 * ms, 0, false},
		"during a standard lock":         {false, 30 * ms, 0, true},
		"before a FIFO lock":             {true, 15 * ms, 0, true},
		"to a time after the send":       {true, 30 * ms, 15 * ms, true},
		"after the delete":               {false, 400 * ms, 0, false},
		"after the last receive":         {false, 600 * ms, 0, true},
		"after the last receive of FIFO": {true, 600 * ms, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			st := newBuilder(Settings{FIFO: row.fifo, Rewind: time.Hour})
			s := st.send(10*ms, "a")
			first := st.receive(20*ms, s, 0, 1)
			st.rewind(row.rewound, row.to)
			st.delete(50*ms, first).ByReceipt = true
			st.receive(51*ms, s, 0, 1)
			st.receive(500*ms, s, 0, 2)
			require.Equal(t, row.violation, violates(st, "I7"))
		})
	}
}
