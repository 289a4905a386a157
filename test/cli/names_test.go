//go:build integration

package cli_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
)

// field runs a command line with -o json, and returns one text of its output.
func (n memoryNode) field(line, name string) string {
	var all map[string]any
	require.NoError(n.t, json.Unmarshal([]byte(n.run(strings.Fields(line+" -o json")...)), &all))
	require.IsType(n.t, "", all[name], "%s of %s: %v", name, line, all)
	return all[name].(string)
}

func TestShowPrintsTheAddressesThatAWSClientsGet(t *testing.T) {
	n := memoryNode{cmqtest.Start(t, cmqtest.WithAWSAccountID("123456789012")), t}
	url := n.aws("sqs", "CreateQueue", "QueueName", "Pay")["QueueUrl"]
	url = strings.Replace(url, "http://cmq.invalid", n.Endpoint(), 1) // a URL has the Host of the request
	topic := n.aws("sns", "CreateTopic", "Name", "News")["TopicArn"]
	arn := n.field("queue show pay", "arn")
	subscription := n.aws("sns", "Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", arn)["SubscriptionArn"]
	assert.Equal(t, "arn:aws:sqs:us-east-1:123456789012:Pay", arn)
	assert.Regexp(t, "URL +"+url+"\nARN +"+arn+"\n", n.run("queue", "show", "pay"))
	assert.Regexp(t, "ARN +arn:aws:sns:us-east-1:123456789012:News\n", n.run("topic", "show", "news"))
	assert.Regexp(t, "ARN +"+subscription+"\n", n.run("subscription", "show", subscription))

	n.run("subscription", "create", "news", "copy", "--queue", "pay")
	n.aws("sns", "GetSubscriptionAttributes", "SubscriptionArn", n.field("subscription show news copy", "arn"))

	n.run("user", "create", "anna")
	n.run("user", "grant", "anna", "viewer")
	var key struct{ SecretID, SecretKey string }
	require.NoError(t, json.Unmarshal([]byte(n.run("key", "create", "anna", "-o", "json")), &key))
	asViewer := n.field("subscription show "+subscription+" --secret-id "+key.SecretID+" --secret-key "+key.SecretKey, "arn")
	assert.NotEqual(t, subscription, asViewer, "a viewer must not get the ARN that unsubscribes")
}

func TestFlagsAcceptTheWordsOfJSONOutput(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "pay")
	n.run("send", "pay", "one", "two", "three")
	n.run("receive", "pay", "--limit", "2", "--visibility-timeout", "1h")
	for line, current := range map[string]string{
		"queue peek pay --limit=1 --state locked --body": "queue peek pay --limit=1 --state in-flight --body",
		"queue list --search none --sort out":            "queue list --search none --sort deleted",
		"top --search none --sort dead":                  "top --search none --sort dead-lettered",
		"alarm rule set a --metric active --above 100":   "alarm rule set a --metric ready --above 100",
	} {
		code, out, errs := n.try("", strings.Fields(line)...)
		require.Equal(t, exit.OK, code, "%s: %s", line, errs)
		_, wantOut, wantErrs := n.try("", strings.Fields(current)...)
		assert.Equal(t, wantOut+wantErrs, out+errs, line)
	}
	assert.Contains(t, n.run("history", "queue", "pay", "--metric", "ready,locked", "-o", "csv"), "TIME,ACTIVE,LOCKED")
}

// A script with a name of an earlier release must stop, and not run without that flag.
func TestRemovedNamesAreErrors(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "pay")
	n.run("send", "pay", "one", "two")
	for _, line := range []string{
		"receive pay --delete --max 1", "queue delete-messages pay --search o --yes --detach", "release pay 1 --after 1s",
		"queue attributes pay", "site go-on --yes", "site reconcile --bring", "usage --from 9h --to 8h",
	} {
		code, _, errs := n.try("", strings.Fields(line)...)
		assert.Equal(t, exit.Usage, code, "%s: %s", line, errs)
	}
	assert.Equal(t, "one\ntwo\n", n.run("queue", "peek", "pay", "--body"))
}

func TestNodeStatusAcceptsTheFlagOfTheLastRunbook(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	code, _, errs := n.try("", "node", "status", "--copies", "1")
	require.Equal(t, exit.OK, code, errs)
}

func TestCompletionOfNamesInACluster(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	for _, line := range []string{
		"queue create pay", "topic create news", "subscription create news copy --queue pay", "user create anna", "user create bob",
		"account create shop", "user create alex --account shop", "user grant alex account-admin --account shop",
		"alarm rule set zeta --metric ready --above 9", "alarm rule set zulu --metric ready --above 9 --owner shop",
	} {
		n.run(strings.Fields(line)...)
	}
	var key struct{ SecretID, SecretKey string }
	require.NoError(t, json.Unmarshal([]byte(n.run("key", "create", "alex", "--account", "shop", "-o", "json")), &key))
	rule, asAlex := n.field("trust add anna --from-user bob", "id"), "--secret-id "+key.SecretID+" --secret-key "+key.SecretKey
	for _, c := range [][2]string{ // :4 means no file names, and :6 also no space after the word
		{"message release ", "pay news/ :4"},
		{"message release n", "news/ :6"},
		{"message delete news/", "news/copy :4"},
		{"message move pay 1 --to ", "pay :4"},
		{"queue move-messages pay ", "pay :4"},
		{"queue redrive pay --from news/c", "news/copy :4"},
		{"user show a", "anna :4"},
		{"user show --account shop a", "alex :4"},
		{"user show " + asAlex + " a", "alex :4"},
		{"user create a", ":4"},
		{"user grant anna cons", "consumer :4"},
		{"user list --account s", "shop :4"},
		{"key disable " + key.SecretID[:12], key.SecretID + " :4"},
		{"trust delete ", rule + " :4"},
		{"trust add anna --from-account shop --from-user a", "alex :4"},
		{"alarm rule delete z", "zeta :4"},
		{"alarm silence --owner shop --rule z", "zulu :4"},
		{"node drain ", "1 :4"},
		{"top --sort re", "ready received :4"},
		{"queue peek pay --ma", ":4"},
		{"help que", "queue :4"},
		{"send pay --server-ca ", ":0"},
	} {
		var out, errs strings.Builder
		a := &app.App{Stdout: &out, Stderr: &errs, WaitTimeout: time.Minute, Environ: append(n.Env(), "HOME=/nowhere")}
		require.Equal(t, exit.OK, cli.Run(t.Context(), a, cli.StartNode, strings.Split("__completeNoDesc "+c[0], " ")))
		assert.Equal(t, strings.Fields(c[1]), strings.Fields(out.String()), c[0])
		assert.NotContains(t, errs.String(), "cmq:", c[0])
	}
}
