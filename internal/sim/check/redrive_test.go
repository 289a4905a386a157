package check

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

func TestReleaseRedrivesOnlyAFailedMessage(t *testing.T) {
	for name, row := range map[string]struct {
		attempt  Outcome
		change   api.Change
		at       time.Duration
		outcome  Outcome
		redriven bool
	}{
		"after the message was given up":  {Fail, api.ChangeRelease, 55 * ms, OK, true},
		"while it was being given up":     {Fail, api.ChangeRelease, 29 * ms, OK, true},
		"earlier, with unknown outcome":   {Fail, api.ChangeRelease, 15 * ms, Info, true},
		"before it was given up":          {Fail, api.ChangeRelease, 24 * ms, OK, false},
		"after it was pushed again":       {Fail, api.ChangeRelease, 90 * ms, OK, false},
		"refused":                         {Fail, api.ChangeRelease, 55 * ms, Fail, false},
		"a delete instead":                {Fail, api.ChangeDelete, 55 * ms, OK, false},
		"after the endpoint had taken it": {OK, api.ChangeRelease, 55 * ms, OK, false},
	} {
		t.Run(name, func(t *testing.T) {
			st := newPushBuilder(false)
			st.Ops[len(st.Ops)-2].Settings.Schedule.MaxAttempts = 1
			a, b := st.publish(10*ms, "a"), st.publish(12*ms, "b")
			first := st.pushReceive(20*ms, a, 1)
			st.attempt(23*ms, first, row.attempt)
			st.delete(30*ms, first)
			st.accepted(40*ms, b, 1)
			st.add(&Op{Kind: ChangeMessage, Queue: "shop", Call: row.at, Target: a.IDs[0], Change: row.change}, row.outcome)
			st.add(&Op{Kind: Peek, Queue: "shop", Call: 60 * ms, State: api.StateReady, Messages: first.Messages}, OK)
			st.accepted(70*ms, a, 1)
			for _, rule := range []string{"I5", "I7", "I8", "L1", "D5"} {
				require.Equal(t, !row.redriven, violates(st, rule), rule)
			}
		})
	}
}
