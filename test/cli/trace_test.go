//go:build integration

package cli_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestTraceOfAMessage(t *testing.T) {
	addr, _, _ := startTLSServers(t, false, false)
	at := "http://" + addr
	mustRun(t, at, "queue", "create", "failed")
	mustRun(t, at, "queue", "create", "orders", "--dead-letter", "failed", "--max-receives", "5", "--visibility-timeout", "1h")
	id := strings.TrimSpace(mustRun(t, at, "send", "orders", "x"))
	_, row, _ := strings.Cut(mustRun(t, at, "receive", "orders"), "\n")
	require.Regexp(t, `orders +sent +AKIDa at 127.0.0.1 +replica set now on node 1\n`+
		`.* received +AKIDa at 127.0.0.1 +delivery 1; in flight until .*\nnow +orders +in flight +AKIDa`,
		mustRun(t, "", "trace", id, "--endpoint", at))
	mustRun(t, at, "dead-letter", "orders", strings.Fields(row)[1], "--error", "no\n\x1b[2Jcustomer")
	require.Contains(t, mustRun(t, at, "trace", id), `rejected by a consumer; no\n\x1b[2Jcustomer; goes to failed`)

	for arg, want := range map[string]int{"12345": exit.Failure, "orders": exit.Usage} {
		code, _, errs := call(t, at, "", "trace", arg)
		require.Equal(t, want, code, errs)
		require.Contains(t, errs, arg)
	}
}

func TestTraceSaysWhyAMessageWaits(t *testing.T) {
	server := cmqtest.Start(t)
	n := memoryNode{server, t}
	run := func(line string) string { return strings.TrimSpace(n.run(strings.Fields(line)...)) }
	run("queue create failed")
	run("queue create pay --fifo --retry-delay 1h --dead-letter failed --max-receives 5")
	run("queue create fair --max-in-flight-per-group 1 --retry-delay 1h")
	for _, queue := range []string{"fair", "pay"} {
		first, second := run("send "+queue+" x --group ann"), run("send "+queue+" y --group ann")
		require.Regexp(t, `now +\w+ +ready`, run("trace "+first))
		run("receive " + queue + " --visibility-timeout 1m")
		other := run("send " + queue + " z --group bob")
		require.Regexp(t, `now +\w+ +blocked .*cmq queue groups `+queue, run("trace "+second))
		require.Regexp(t, `now +\w+ +ready`, run("trace "+other))
		require.Contains(t, n.run("queue", "peek", queue, "--state", "in flight"), first)

		server.Advance(2 * time.Minute)
		require.Regexp(t, `now +\w+ +retrying +- +until 2`, run("trace "+first))
		run("queue pause " + queue)
		require.Regexp(t, `now +\w+ +paused .*cmq queue resume `+queue, run("trace "+other))
		run("queue resume " + queue)
		if queue == "pay" {
			run("message dead-letter pay --force " + first)
			require.Regexp(t, `  dead-lettered by an operator; goes to failed`, run("trace "+first))
			require.Regexp(t, `now +pay +ready`, run("trace "+second))
		}
	}
}
