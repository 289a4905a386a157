package stall

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each character is one check. Activities: s sent, r received, e echoed, i interrupted. Actions: p ping, P probe, R redial.
func TestDetector(t *testing.T) {
	for _, row := range []struct {
		name                string
		periodic            bool
		activities, actions string
		stalled             bool
	}{
		{"an idle connection needs no ping", false, "............", "............", false},
		{"an idle connection is probed periodically", true, "..........e.........", ".........P.........P", false},
		{"data that gets no echo is a stall", false, "s.......", "p......R", true},
		{"a late echo is in time", false, "s......e.......", "p..............", false},
		{"a slow connection makes progress", false, "s......r......r......e", "p.....................", false},
		{"time without any answer does not count", false, "s......i......", "p.............", false},
		{"a handshake does not end a stall", false, "s.......r...............", "p......R...............R", true},
		{"an echo ends a stall", false, "s.......re", "p......R..", false},
	} {
		d := Detector{Periodic: row.periodic}
		var actions strings.Builder
		for _, a := range row.activities {
			action := Wait
			if a == 'i' {
				d.Interrupt()
			} else {
				action = d.Check(Activity{Sent: a == 's', Received: a == 'r' || a == 'e', Echoed: a == 'e'})
			}
			actions.WriteByte(".pPR"[action])
		}
		require.Equal(t, row.actions, actions.String(), row.name)
		require.Equal(t, row.stalled, d.Stalled(), row.name)
	}
}

func TestSlowEchoPostponesOnlyTheNextProbe(t *testing.T) {
	d := Detector{Periodic: true}
	checksUntilProbe := func() int {
		checks := 1
		for d.Check(Activity{Received: true, Echoed: true}) != Probe {
			checks++
		}
		return checks
	}
	require.Equal(t, probeChecks, checksUntilProbe())
	d.Check(Activity{Received: true})
	require.Equal(t, 3*probeChecks-1, checksUntilProbe())
	require.Equal(t, probeChecks, checksUntilProbe())
}
