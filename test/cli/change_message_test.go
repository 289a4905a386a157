//go:build integration

package cli_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
)

// newStuckRig has the FIFO queue pay, in which the message poison waits an hour for its retry and blocks the message good.
func newStuckRig(t *testing.T) (r *deadLetterRig, poison string) {
	r = newDeadLetterRig(t)
	r.run("queue create pay --fifo --retry-delay 1h")
	poison = strings.TrimSpace(r.run("send pay poison --group ann"))
	r.run("send pay good --group ann")
	var m struct{ ReceiptHandle string }
	require.NoError(t, json.Unmarshal([]byte(r.run("receive pay -o json")), &m))
	r.fails("message delete pay "+poison, "add --force")
	r.run("release pay " + m.ReceiptHandle)
	require.Contains(t, r.run("queue peek pay --state locked"), "waits for retry")
	return r, poison
}

func TestMessageCommandsFreeAGroup(t *testing.T) {
	for command, next := range map[string]string{"release pay": "poison", "delete pay": "good", "move pay --to left": "good"} {
		r, poison := newStuckRig(t)
		require.Contains(t, r.run("message "+command+" "+poison+" -o json"), `"previousState":"locked"`)
		require.Equal(t, next+"\n", r.run("receive pay --body"))
	}
}

func TestDryRunCountsAMessageThatWaitsForItsRetry(t *testing.T) {
	r, _ := newStuckRig(t)
	require.Contains(t, r.run("queue move-messages pay left --group ann --dry-run -o json"), `"messages":2`)
	require.Contains(t, r.run("queue move-messages pay left --search good --dry-run -o json"), `"messages":0`)
}

func TestMessageCommandsRefuseBadInput(t *testing.T) {
	r, poison := newStuckRig(t)
	r.fails("message delete pay "+poison+" x", `"x" is not a message id`)
	r.fails("message delete pay 12345 "+poison, "there is no message with this id")
	r.fails("message delete pay --position 0-0-0 "+poison, "there is no message with this id")
	r.fails("message move pay "+poison, "--to is missing")
	r.fails("message move pay --to missing "+poison, "missing does not exist")
	r.fails("message dead-letter pay "+poison, "no dead-letter queue")
	r.fails("message cancel pay "+poison, "no delayed message")
	r.fails("message reschedule pay "+poison, "--delay is missing")
	require.Contains(t, r.run("queue peek pay --state locked"), "poison")
}

func TestMessageCommandsNeedAPositionForASharedID(t *testing.T) {
	r := newDeadLetterRig(t)
	r.add(7, r.idOf("left"), "", nil)
	r.add(7, r.idOf("right"), "", nil)
	r.fails("message delete failed 7", "0-0-0, 0-0-1")
	r.run("message delete failed 7 --position 0-0-1")
	r.run("message delete failed 7")
	require.Zero(t, r.count("failed"))
}

func TestCancelAndRescheduleCommands(t *testing.T) {
	r := newDeadLetterRig(t)
	send := func(body string) string { return strings.TrimSpace(r.run("send left --delay 90d " + body)) }
	cancelled, sooner, released := send("cancelled"), send("sooner"), send("released")
	r.run("message cancel left " + cancelled)
	r.fails("message cancel left "+cancelled, "no delayed message")
	r.run("message reschedule left --delay 1h " + sooner)
	r.run("message reschedule left --delay 0s " + sooner)
	r.run("message release left " + released)
	require.Equal(t, "sooner\nreleased\n", r.run("receive left --body")+r.run("receive left --body"))
	require.Empty(t, r.run("queue peek left --state delayed -o json"))
	require.Regexp(t, `(?s)sent.*rescheduled[^\n]*delayed until.*rescheduled.*received`, r.run("trace "+sooner))
}

func TestPauseIsShownWithTheQueue(t *testing.T) {
	r := newDeadLetterRig(t)
	r.run("queue pause left")
	require.Regexp(t, `left .*\(paused\)`, r.run("queue list"))
	require.Contains(t, r.run("queue list -o json"), `"paused"`)
	require.Regexp(t, `paused +(true|yes|on)`, r.run("queue show left"))
	require.NotContains(t, r.run("export"), "paused")
	r.run("queue resume left")
	require.NotContains(t, r.run("queue list"), "paused")
}

func TestDeadLetterByIDSurvivesAPurge(t *testing.T) {
	server := cmqtest.Start(t)
	n := memoryNode{server, t}
	run := func(line string) string { return strings.TrimSpace(n.run(strings.Fields(line)...)) }
	run("queue create failed")
	run("queue create pay --fifo --retention 1h --dead-letter failed --max-receives 5")
	run("send pay first --group ann")
	poison := run("send pay poison --group ann")
	run("send pay last --group ann")
	run("message dead-letter pay " + poison)
	run("queue clear pay --yes")
	require.Equal(t, "poison", run("receive failed --body --wait 20s"))
	require.Eventually(t, func() bool { // the source removes a dead letter only after it has arrived
		code, out, _ := n.try("", "queue", "peek", "pay", "-o", "json")
		return code == 0 && out == ""
	}, time.Minute, 10*time.Millisecond)
}
