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
