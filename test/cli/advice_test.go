//go:build integration

package cli_test

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/cli/advice"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// TestErrorsUseCommandLineTerms checks that an error names the flag, its value, the limit, and what to do next.
func TestErrorsUseCommandLineTerms(t *testing.T) {
	url := newHTTPServer(t)
	for _, line := range []string{"queue create dead", "queue create q --dead-letter dead --max-receives 3", "queue create kept --rewind 1h", "topic create tags",
		"queue create bank --transactional", "topic create keys --filter keys", "subscription create tags s --queue q --tag a", "subscription create keys s --queue q --key a"} {
		mustRun(t, url, strings.Fields(line)...)
	}
	for _, row := range []struct{ line, says string }{
		{"queue create x --dead-letter nowhere --max-receives 3", "there is no such dead-letter queue … cmq queue create nowhere\n"},
		{"queue create x --dead-letter dead --max-ttl 1m", "the dead-letter policy is not valid … --max-ttl must be between 5m and 12h\n … --max-ttl 1m: "},
		{"queue create x --dead-letter dead --max-ttl 2h --retention 1h", "--max-ttl must be shorter than the queue's --retention … --retention 1h"},
		{"queue create x --dead-letter dead --max-receives 1001", "--max-receives must be between 1 and 1000\n"},
		{"queue create x --dead-letter bank --max-receives 3", "\n     a transactional queue cannot be used as a dead-letter queue\n"},
		{"queue create x --dead-letter q --max-receives 3", "use a dead-letter queue that has none itself … --dead-letter q"},
		{"queue set q --retention 1s", "--retention 1s is refused … --retention: how long a message is kept, received or not, 30s to 360h"},
		{"queue set q --max-messages 10", "--max-messages 10 is refused … 1000000 to 1000000000"},
		{"queue set q --rewind 200h", "the rewind period cannot be longer than the retention … --retention"},
		{"queue set kept --no-dead-letter", "the queue has no dead-letter queue … nothing was changed"},
		{"queue delete dead --yes", "in use as a dead-letter queue … other queues use it for their dead letters … cmq queue set q --no-dead-letter"},
		{"queue delete nope --yes", "there is no such queue … list the existing queues with: cmq queue list"},
		{"topic delete nope --yes", "there is no such topic … list the existing topics with: cmq topic list"},
		{"queue rewind q --to 10m", "the queue cannot be rewound … cmq queue set q --rewind 24h"},
		{"queue rewind kept --id 7", "no such message within its rewind period … cmq queue peek kept --state deleted"},
		{"queue rewind kept --position 0-0-7", "no such message within its rewind period … --state deleted"},
		{"queue rewind kept --to 10h", "cannot be rewound to that time … --to must be between 20 … ago) and now, because"},
		{"queue create a.b", `"a.b" is not a valid name: a queue's name has up to 80 letters`},
		{"subscription create tags x --http http://example.com/ --dead-letter a.b", `"a.b" is not a valid name`},
		{"delete q 4503599627390976", "this is a message id, not a receipt handle"},
		{"extend q 4503599627390976 --for 1m", "this is a message id, not a receipt handle"},
		{"delete q 17010490488034553", "the visibility timeout has ended, or the message is already deleted"},
		{"delete q 4503599627390976 17010490488034553", "the visibility timeout has ended, or the message is already deleted"},
		{"delete q abc", "this is not a receipt handle … cmq receive"},
		{"send q x --delay 4000d", "the maximum delay is ten years (3650d) … --delay 96000h"},
		{"topic publish keys x", "the topic filters by keys, and the message has no routing key … --key order.paid"},
		{"topic publish keys x --key b", "no subscription's filter matches this message … not stored"},
		{"topic publish tags x --tag 12345678901234567", "--tag 12345678901234567 is refused … up to 16 characters"},
		{"subscription create keys x --queue q", "the topic filters by keys, and the subscription has no binding key … --key '#' matches every message"},
		{"subscription create tags x --http http://example.com/ --rate -1", "--rate -1 is refused … up to 100000"},
		{"subscription create tags x --http http://example.com/ --agent a.b", "--agent a.b is refused … up to 64 letters"},
		{"subscription set tags s --format sns", "cannot have this format … only for a new subscription"},
		{"subscription create tags x --http nonsense", "a URL must be http://HOST/PATH … --http nonsense"},
	} {
		code, _, errs := call(t, url, "", strings.Fields(row.line)...)
		require.Equal(t, exit.Failure, code, "%s: %s", row.line, errs)
		require.Regexp(t, `(?s)`+strings.ReplaceAll(regexp.QuoteMeta(row.says), " … ", ".*"), errs, row.line)
		require.Regexp(t, `\(code \d+/\d+, request \d+\)`, errs, row.line)
		require.NotRegexp(t, parameter, errs, row.line)
	}
}

// TestAdviceOnEndpointsThatDoNotAnswer checks that the advice to start a server appears only where the user may have forgotten to
// start one.
func TestAdviceOnEndpointsThatDoNotAnswer(t *testing.T) {
	t.Parallel()
	_, plain := newFakeService(t)
	closing, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer closing.Close()
	go closeAll(closing)
	const off = "127.0.0.1:1"
	for endpoint, want := range map[string]string{
		"http://" + off:  "start one with: cmq dev\n     if cmq dev is already running, its ports may have changed",
		"tcp://" + off:   "start one with: cmq dev",
		"https://" + off: "start one with: cmq dev --tls\n",
		"tcps://" + off:  "start one with: cmq dev --tls\n",
		strings.Replace(plain, "http", "https", 1): "does not speak TLS at this address: begin the address with http://",
		"tcp://" + closing.Addr().String():         "a program accepts connections at this address",
	} {
		code, _, errs := call(t, endpoint, "", "send", "q", "x")
		require.Equal(t, exit.Unreachable, code, errs)
		require.Contains(t, errs, want, endpoint)
		require.Equal(t, strings.Contains(want, "cmq dev"), strings.Contains(errs, "cmq dev"), errs)
	}
	dial := &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connection refused")}
	_, do := new(advice.Command).Explain(&client.TransportError{Endpoint: "http://10.0.0.1:7670/v2/index.php", Action: "SendMessage", Err: dial})
	require.Contains(t, do, "can this machine reach it")
	require.NotContains(t, do, "cmq dev", "that would run here")

	says, _ := new(advice.Command).Explain(&client.TransportError{Action: "PeekMessage", Sent: true, Err: context.Canceled})
	require.Equal(t, "interrupted", says, "nothing can have changed")
	says, _ = new(advice.Command).Explain(&client.TransportError{Action: "SendMessage", Sent: true, Err: context.Canceled})
	require.Contains(t, says, "may have been carried out")
}

// TestAdviceKeepsTheServersDetails checks that the quota which the server adds to a fixed text of the protocol is still shown when the
// command line replaces that text.
func TestAdviceKeepsTheServersDetails(t *testing.T) {
	for reason, want := range map[*api.Error]string{api.ErrHeapFull: "the message quota is reached", api.ErrThrottled: "the server is throttling requests"} {
		says, do := new(advice.Command).Explain(&client.Error{Code: reason.Code, Module: reason.Module, Message: reason.Text + ": the quota is 5"})
		require.Contains(t, says, want+": the quota is 5 (code")
		require.NotEmpty(t, do)
	}
}

// parameter matches an API parameter name, which must not appear in advice for the command line.
var parameter = regexp.MustCompile(`\b[a-z]+[A-Z]\w*`)
