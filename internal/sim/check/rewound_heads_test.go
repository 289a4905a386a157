package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestActiveMessageLeavesDuringTheDrainOnlyIfARewindHeldIt(t *testing.T) {
	for name, row := range map[string]struct {
		rewinds   bool
		limit     int
		arrived   time.Duration
		dead      int64 // the active count of the dead-letter queue
		violation bool
	}{
		"held":                     {true, 1, 1010 * ms, 0, false},
		"no rewind":                {false, 1, 1010 * ms, 0, true},
		"it has receives left":     {true, 2, 1010 * ms, 0, true},
		"it left before the count": {true, 1, 500 * ms, 0, true},
		"both queues count it":     {true, 1, 1010 * ms, 1, true},
	} {
		st := newBuilder(Settings{FIFO: true, DeadLetter: "dead", MaxReceives: row.limit, Rewind: time.Hour})
		s := st.send(10*ms, "a", "b")
		st.delete(30*ms, st.receive(20*ms, s, 0, 1))
		st.receive(40*ms, s, 1, 1)
		if row.rewinds {
			st.rewind(50*ms, 0)
		}
		st.status(900*ms, 2)
		st.status(910*ms, row.dead).Queue = "dead"
		st.drain(time.Second, s, 0, 1)
		letter := st.receive(1100*ms, s, 1, 1)
		letter.Queue, letter.Phase = "dead", PhaseDrain
		letter.Messages[0].From, letter.Messages[0].Enqueued = "q", st.stamp(row.arrived)
		st.endAll(2 * time.Second)
		require.Equal(t, row.violation, violates(st, "I14"), name)
	}
}
