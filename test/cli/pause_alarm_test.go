//go:build integration

package cli_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
)

// awaitAlarms moves the clock on until these alarms, each given as "RULE NAME", are the only ones of queues and
// subscriptions.
func (n memoryNode) awaitAlarms(want ...string) {
	n.t.Helper()
	var got []string
	for range 100 {
		n.Advance(10 * time.Second)
		var list []struct{ Rule, Name, Scope string }
		out := n.run("alarm", "list", "-o", "json", "--admin", n.AdminEndpoint())
		require.NoError(n.t, json.Unmarshal([]byte(out), &list))
		got = nil
		for _, a := range list {
			if a.Scope == "queue" || a.Scope == "subscription" {
				got = append(got, a.Rule+" "+a.Name)
			}
		}
		slices.Sort(got)
		if slices.Equal(got, want) {
			return
		}
	}
	require.Equal(n.t, want, got)
}

func TestForgottenPauseRaisesOneAlarm(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	run := func(lines ...string) {
		for _, line := range lines {
			n.run(strings.Fields(line)...)
		}
	}
	run("queue create dead", "queue create orders --dead-letter dead --max-receives 5", "queue create audit",
		"topic create events", "subscription create events all --queue audit",
		"queue pause dead", "queue pause orders", "subscription pause events all",
		"send dead a", "send orders a", "topic publish events a")
	n.Advance(95 * time.Hour)
	n.awaitAlarms("dead-letters dead", "paused-messages dead", "paused-messages events/all", "paused-messages orders")

	n.Advance(2 * time.Hour)
	run("queue resume dead", "queue resume orders", "subscription resume events all")
	n.awaitAlarms("dead-letters dead", "old-messages orders")

	n.Advance(73 * time.Hour)
	n.awaitAlarms("dead-letters dead", "messages-expiring audit", "messages-expiring dead", "messages-expiring orders",
		"old-messages audit", "old-messages orders")
}
