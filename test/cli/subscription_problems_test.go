//go:build integration

package cli_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// withSNSSubscription starts a node on which an SNS client has subscribed the queue invoices to the topic news.
func withSNSSubscription(t *testing.T) (n memoryNode, topicARN string) {
	n = memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "invoices")
	topicARN = n.aws("sns", "CreateTopic", "Name", "news")["TopicArn"]
	n.aws("sns", "Subscribe", "TopicArn", topicARN, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", "invoices"))
	return n, topicARN
}

func TestListsNameTheProblemsOfASubscription(t *testing.T) {
	for problem, cause := range map[string]string{
		"paused":        "subscription pause news invoices",
		"queue-paused":  "queue pause invoices",
		"queue-missing": "queue delete invoices --yes",
	} {
		t.Run(problem, func(t *testing.T) {
			n, topic := withSNSSubscription(t)
			require.NotContains(t, n.run("topic", "show", "news"), "problem")
			n.run(strings.Fields(cause)...)
			n.aws("sns", "Publish", "TopicArn", topic, "Message", "order")
			require.Contains(t, n.run("topic", "list"), problem)
			require.Contains(t, n.run("topic", "show", "news"), "problem")
			list := n.run("subscription", "list", "news", "-o", "json")
			require.Contains(t, list, problem)
			require.Equal(t, problem == "queue-missing", strings.Contains(list, `"failing"`))
		})
	}
}

func TestSubscriptionPeekShowsThePublishersID(t *testing.T) {
	n, topic := withSNSSubscription(t)
	n.run("queue", "delete", "invoices", "--yes")
	id := n.aws("sns", "Publish", "TopicArn", topic, "Message", "order")["MessageId"]
	require.Contains(t, n.run("subscription", "peek", "news", "invoices"), id)
}

func TestCommandsAcceptASubscriptionAsItIsPrinted(t *testing.T) {
	n, _ := withSNSSubscription(t)
	var list []struct{ Name, ID string }
	require.NoError(t, json.Unmarshal([]byte(n.run("subscription", "list", "news", "-o", "json")), &list))
	name, id := list[0].Name, list[0].ID
	for _, args := range [][]string{
		{"news/" + name}, {"subscription news/" + name + " (to queue invoices)"}, {"news → queue invoices"},
		{id}, {name}, {"news", id}, {"news", "queue invoices"}, {"news", "invoices"},
	} {
		require.Contains(t, n.run(append([]string{"subscription", "show"}, args...)...), name, args)
	}
	refusal := func(topic, subscription string) string {
		code, _, errs := n.try("", "subscription", "delete", topic, subscription, "--yes")
		require.NotEqual(t, exit.OK, code)
		return errs
	}
	require.Contains(t, refusal("news", "invoices"), "no such subscription", "a released command must not delete more")
	refusal("", name)
	for _, hook := range []string{"a", "b"} {
		n.run("subscription", "create", "news", hook, "--http", "http://127.0.0.1/"+hook, "--agent", "plant")
	}
	require.Contains(t, refusal("news", "http://127.0.0.1"), "news/a, news/b")
	require.Contains(t, n.run("subscription", "pause", "news", "http://127.0.0.1/b"), "paused  b")
}

// advanceUntil moves the node's clock on until a command prints the text.
func (n memoryNode) advanceUntil(text string, args ...string) {
	n.t.Helper()
	require.Eventually(n.t, func() bool {
		n.Advance(10 * time.Second)
		_, out, _ := n.try("", args...)
		return strings.Contains(out, text)
	}, time.Minute, 10*time.Millisecond, "%v does not print %q", args, text)
}

func TestTraceNamesAPausedSubscription(t *testing.T) {
	n, topic := withSNSSubscription(t)
	n.run("subscription", "create", "news", "erp", "--http", "http://127.0.0.1/", "--agent", "plant")
	n.run("subscription", "pause", "news", "invoices")
	n.run("subscription", "pause", "news", "erp")
	id := n.aws("sns", "Publish", "TopicArn", topic, "Message", "order")["MessageId"]
	require.Equal(t, 2, strings.Count(n.run("trace", id), "cmq subscription resume news/"))
	n.run("subscription", "resume", "news/erp")
	require.Equal(t, 1, strings.Count(n.run("trace", id), "cmq subscription resume news/"))
}

func TestOnlyTheSubscriptionWithDeadLettersIsMarked(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("topic", "create", "news")
	n.run("queue", "create", "dead")
	for name, size := range map[string]string{"small": "1K", "large": "64K"} {
		n.run("queue", "create", name, "--max-size", size)
		n.run("subscription", "create", "news", name, "--queue", name, "--dead-letter", "dead", "--format", "sns-raw")
	}
	n.run("topic", "publish", "news", strings.Repeat("x", 2000))
	n.advanceUntil("cmq queue dead-letters dead", "subscription", "show", "news", "small")
	require.NotContains(t, n.run("subscription", "show", "news", "large"), "dead-letters")
	require.Contains(t, n.run("topic", "list"), "dead-letters")
	n.run("queue", "clear", "dead", "--yes")
	require.NotContains(t, n.run("topic", "list"), "dead-letters")
}

func TestAlarmsWithOneDestinationShareARow(t *testing.T) {
	n, first := withSNSSubscription(t)
	second := n.aws("sns", "CreateTopic", "Name", "sales")["TopicArn"]
	n.aws("sns", "Subscribe", "TopicArn", second, "Protocol", "sqs", "Endpoint", awsclient.ARN("sqs", "invoices"))
	n.run("queue", "delete", "invoices", "--yes")
	for _, topic := range []string{first, second} {
		n.aws("sns", "Publish", "TopicArn", topic, "Message", "order")
	}
	list := []string{"alarm", "list", "--admin", n.AdminEndpoint()}
	n.advanceUntil("and 1 more; see --rule failed-messages", list...)
	require.Equal(t, 1, strings.Count(n.run(list...), "critical"))
	require.Equal(t, 2, strings.Count(n.run(append(list, "--rule", "failed-messages")...), "critical"))
	require.Equal(t, 2, strings.Count(n.run(append(list, "-o", "json")...), "critical"))
}

func TestExportedAlarmsNameTheirQueueAndNode(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	admin := func(line string) []string { return append(strings.Fields(line), "--admin", n.AdminEndpoint()) }
	n.run("queue", "create", "orders")
	n.run("send", "orders", "order")
	n.run(admin("alarm rule set busy --scope node --metric ready --above 0")...)
	n.Advance(time.Hour)
	n.advanceUntil("old-messages", admin("alarm list")...)
	response, err := http.Get(n.AdminEndpoint() + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Regexp(t, `cmq_alarms_firing\{account="",queue="orders",rule="old-messages".* 1\n`, string(text))
	require.Regexp(t, `cmq_alarms_firing\{account="",queue="",rule="old-messages".* 0\n`, string(text))
	require.Regexp(t, `cmq_alarms_by_subject\{account="",queue="orders",rule="old-messages".*subject="queue orders".* 1\n`,
		string(text))
	require.Regexp(t, `cmq_node_alarms_firing\{rule="busy".* 1\n`, string(text))
}
