//go:build integration

package cli_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/test/awsclient"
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
		"paused":                 "subscription pause news invoices",
		"queue-paused":           "queue pause invoices",
		"queue-missing":          "queue delete invoices --yes",
		"filter-matches-nothing": `subscription create news euro --queue invoices --filter-policy {"currency":["EUR"]}`,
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
