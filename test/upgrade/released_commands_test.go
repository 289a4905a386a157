//go:build integration

package upgrade

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/api/adminapi"
	"github.com/opencmq/cmq/test/support/cluster"
)

// runReleasedCommands runs the command line of the last release against a node that uses newer features. A response that
// the released program cannot decode fails the test.
func runReleasedCommands(t *testing.T) {
	released, this := binaries(t)
	config := settings + "\nmonitor: {interval: 1s}\npush: {allow: [127.0.0.0/8]}"
	n := cluster.Start(t, cluster.Options{Binary: this, Nodes: 1, Config: config}).Nodes[0]
	awaitNewestLevel(t, n)
	asClient := []string{"--endpoint", "http://" + n.HTTP, "--secret-id", cluster.SecretID, "--secret-key", cluster.SecretKey}
	asOperator := []string{"--admin", n.Admin}
	run := func(binary, lines string, flags ...string) (lastOutput string) {
		t.Helper()
		for line := range strings.Lines(strings.TrimSpace(lines)) {
			out, err := command(binary, slices.Concat(strings.Fields(line), flags)...)
			require.NoError(t, err)
			lastOutput = out
		}
		return lastOutput
	}

	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer failing.Close()
	run(this, clientSetup+"subscription create news hook --http "+failing.URL+"\ntopic publish news x", asClient...)
	run(this, operatorSetup, asOperator...)
	var firing api.Alarm
	eventually(t, func() error {
		alarms := ask[[]api.Alarm](t, n, "alarm", "list", "--rule", "hook-down")
		if len(alarms) != 1 {
			return fmt.Errorf("the rule has %d alarms", len(alarms))
		}
		firing = alarms[0]
		return nil
	})
	require.Equal(t, api.MetricFailing, firing.Metric, "the present command line gets the name of the metric")
	require.Contains(t, run(this, "history subscription news hook -o json", asOperator...), `"failing"`)

	for _, format := range []string{"table", "json"} {
		run(released, releasedClientCommands, slices.Concat(asClient, []string{"-o", format})...)
		operator := slices.Concat(asOperator, []string{"-o", format})
		run(released, releasedOperatorCommands, operator...)
		for _, line := range []string{"alarm list", "alarm history", "alarm rule list"} {
			require.Contains(t, run(released, line, operator...), "hook-down", "%s must not hide the alarm", line)
		}
	}
	run(released, fmt.Sprint("alarm ack ", firing.ID, "\nalarm silence --for 1h"), asOperator...)
	rules := ask[[]adminapi.AlarmRule](t, n, "alarm", "rule", "list")
	require.Equal(t, api.MetricFailing, rules[slices.IndexFunc(rules, func(r adminapi.AlarmRule) bool { return r.Name == "hook-down" })].Metric)
}

const clientSetup = `
queue create orders --fifo
queue create later --delay 1m
send orders x --group a
send later x
topic create news
subscription create news picky --queue later --filter-policy {"a":["b"]}
`

const operatorSetup = `
account create shop
user create lead --account shop
user grant lead account-admin --account shop
key create lead --account shop
alarm rule set hook-down --scope subscription --metric failing --above 0 --for 0s
`

const releasedClientCommands = `
queue list
queue show orders
queue show later
queue peek orders
topic list
topic show news
subscription list news
subscription show news picky
subscription show news hook
job list
history subscription news hook
queue pause orders
queue resume orders
subscription peek news hook
`

const releasedOperatorCommands = `
account list
account show shop
user list --account shop
key list
audit list
usage
alarm silences
alarm channel list
alarm rule set deep --metric active --above 1000
history cluster
history queue orders
history subscription news hook
cluster version
node list
queue shards orders
topic shards news
trust add lead --account shop --from-account 1
trust list --account shop
alarm rule set losses --metric lost --above 5
`
