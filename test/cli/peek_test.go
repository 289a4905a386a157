//go:build integration

package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli/exit"
)

func TestQueuePeek(t *testing.T) {
	f, url := newFakeService(t)
	call(t, url, "", "queue", "create", "q")
	code, out, errs := call(t, url, "", "queue", "peek", "q")
	require.Equal(t, []any{exit.OK, "", ""}, []any{code, out, errs}, "nothing there is no failure")
	call(t, url, strings.Repeat("x\x00", 19)+"\xff\x00", "send", "q", "--null")

	_, out, errs = call(t, url, "", "queue", "peek", "q", "--limit", "18", "--body")
	require.Equal(t, strings.Repeat("x\n", 18), out)
	require.Equal(t, "there may be more messages; continue with: --position 18\n", errs)
	require.Empty(t, f.last.Get("maxBodySize"))
	_, out, errs = call(t, url, "", "queue", "peek", "q", "--position", "18", "-o", "json")
	require.Empty(t, errs)
	require.Equal(t, `{"msgId":"19","msgBody":"x","state":"ready","enqueued":"2023-11-14T22:13:20Z","dequeueCount":0,"position":"0-0-19"}
{"msgId":"20","msgBody":"`+"\ufffd"+`","msgBodyBase64":"/w==","state":"ready","enqueued":"2023-11-14T22:13:20Z","dequeueCount":0,"position":"0-0-20"}
`, out)
	_, out, _ = call(t, url, "", "queue", "peek", "q", "--position", "19")
	require.Contains(t, out, `\xff`)
	require.Equal(t, "804", f.last.Get("maxBodySize"))
	require.Len(t, f.queues["q"].ready, 20)

	call(t, url, "", "queue", "create", "busy")
	call(t, url, "", "send", "busy", "x")
	call(t, url, "", "receive", "busy")
	_, out, errs = call(t, url, "", "queue", "peek", "busy")
	require.Equal(t, []string{"", "no ready message to show; the queue has other messages (1 in flight), which you can see with --state all\n"}, []string{out, errs})
	code, _, errs = call(t, url, "", "queue", "peek", "busy", "--since", "5m", "--until", "10m")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "--since needs the longer duration")
}

// TestQueueSearch checks that a search covers the whole queue, even if few messages match.
func TestQueueSearch(t *testing.T) {
	f, service := newFakeService(t)
	call(t, service, "", "queue", "create", "q")
	call(t, service, strings.Repeat("x\n", 39)+"y\n", "send", "q", "--lines")
	_, out, errs := call(t, service, "", "queue", "peek", "q", "--search", "y", "--body")
	require.Equal(t, []string{"y\n", ""}, []string{out, errs})
	require.Equal(t, "all", f.last.Get("state"), "somebody may have received it")
	_, out, errs = call(t, service, "", "queue", "peek", "q", "--search", "z")
	require.Equal(t, []string{"", "searched 40 messages, found 0\n"}, []string{out, errs})
	call(t, service, "", "queue", "peek", "q", "--search", "x", "--state", "ready")
	require.Equal(t, "ready", f.last.Get("state"))
	_, _, errs = call(t, service, "", "queue", "peek", "q", "--search", "x", "--limit", "1", "--position", "7")
	require.Equal(t, "searched 1 messages, found 1\nthere may be more messages; continue with: --position 8\n", errs)
	f.intercept = func(form url.Values) object {
		if form.Get("position") != "" {
			return refuse(6000, 10250, "no")
		}
		return nil
	}
	code, _, errs := call(t, service, "", "queue", "peek", "q", "--search", "y")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "searched 10 messages, found 0\nthere may be more messages; continue with: --position 10\n", "what was done is not lost")
	_, _, errs = call(t, service, "", "queue", "peek", "q", "--limit", "20")
	require.Contains(t, errs, "there may be more messages; continue with: --position 16\n")

	call(t, service, "", "queue", "peek", "q", "--tail", "--state", "all", "--since", "1700000000", "--until", "1700000001", "--json-path", "a.b=c=d", "--id", "7")
	for name, value := range map[string]string{"newestFirst": "1", "state": "all", "startEnqueueTime": "1700000000", "endEnqueueTime": "1700000001",
		"jsonPath": "a.b", "jsonValue": "c=d", "msgId": "7"} {
		require.Equal(t, value, f.last.Get(name), name)
	}
}

// TestDeadLettersShowTheirSourceQueue covers both cmq receive and cmq queue peek.
func TestDeadLettersShowTheirSourceQueue(t *testing.T) {
	f, endpoint := newFakeService(t)
	letter := object{"state": "ready", "msgId": "7", "msgBody": "x", "receiptHandle": "h", "enqueueTime": 1700000000, "firstDequeueTime": 1700000000,
		"nextVisibleTime": 1700000030,
		"dequeueCount":    1, "originalQueueId": "queue-1", "originalEnqueueTime": 1600000000, "originalDequeueCount": 3}
	letter["originalQueueName"] = "orders"
	f.intercept = func(url.Values) object { return object{"msgInfoList": []object{letter}} }
	for command, name := range map[string]string{"receive dead": "", "queue peek dead": `"originalQueueName":"orders",`} {
		_, out, errs := call(t, endpoint, "", append(strings.Fields(command), "-o", "json")...)
		require.Empty(t, errs)
		require.Contains(t, out, `"originalQueueId":"queue-1",`+name+`"originalEnqueued":"2020-09-13T12:26:40Z","originalDequeueCount":3}`, command)
	}
	_, out, _ := call(t, endpoint, "", "queue", "peek", "dead")
	require.Regexp(t, ` orders after receive 3 `, out)
	letter["originalDeadLetterReason"], letter["originalDeadLetterError"] = "consumer", "no sku\x1b"
	_, out, _ = call(t, endpoint, "", "queue", "peek", "dead")
	require.Regexp(t, ` orders, rejected by a consumer after receive 3: no sku\\x1b `, out)
	_, out, _ = call(t, endpoint, "", "receive", "dead")
	require.Regexp(t, ` rejected by a consumer after receive 3: no sku\\x1b `, out)
	_, out, _ = call(t, endpoint, "", "receive", "dead", "-o", "json")
	require.Contains(t, out, `"originalDeadLetterReason":"consumer","originalDeadLetterError":"no sku\u001b"}`)
	letter["originalDeadLetterReason"], letter["originalDeadLetterError"] = "maxTimeToLive", ""
	letter["originalDequeueCount"], letter["originalQueueName"] = 0, "elsewhere"
	_, out, _ = call(t, endpoint, "", "queue", "peek", "dead")
	require.Regexp(t, ` elsewhere, expired `, out)
	letter["originalQueueId"], letter["originalQueueName"] = "queue-3", ""
	_, out, _ = call(t, endpoint, "", "queue", "peek", "dead")
	require.Regexp(t, ` queue-3 \(deleted or hidden\), expired `, out, "it is deleted")
}
