//go:build integration

package cli_test

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/commands/servercmd"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/iam/auth"
)

// emulatorUser uses a cmq dev as the users of other emulators do.
type emulatorUser struct {
	t *testing.T
	servercmd.NodeAddrs
}

// request sends a form, or a GET without one, and returns the response's status and body. The functions complete the request.
func (u emulatorUser) request(path, form string, changes ...func(*http.Request, string)) string {
	method := http.MethodPost
	if form == "" {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(u.t.Context(), method, "http://"+u.HTTP+path, strings.NewReader(form))
	require.NoError(u.t, err)
	r.Close = true
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, change := range changes {
		change(r, form)
	}
	response, err := http.DefaultClient.Do(r)
	require.NoError(u.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(u.t, err)
	return response.Status + " " + string(body)
}

func signedForSQS(id, secret string, at time.Time) func(*http.Request, string) {
	return func(r *http.Request, form string) {
		auth.SignSigV4(r, []byte(form), id, secret, auth.Scope{Region: "elasticmq", Service: "sqs"}, at)
	}
}

func withRequestHeader(name, value string) func(*http.Request, string) {
	return func(r *http.Request, _ string) { r.Header.Set(name, value) }
}

// command runs a command that has the server's addresses and no key.
func (u emulatorUser) command(wantCode int, line string) string {
	u.t.Helper()
	var out bytes.Buffer
	env := []string{"HOME=" + u.t.TempDir(), "CMQ_ENDPOINT=http://" + u.HTTP, "CMQ_ADMIN=http://" + u.Admin}
	code := cli.Run(u.t.Context(), &app.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Environ: env}, cli.StartNode, strings.Fields(line))
	require.Equal(u.t, wantCode, code, "%s: %s", line, &out)
	return out.String()
}

var frozenTime = time.Date(2012, 1, 14, 0, 0, 0, 0, time.UTC)

const ownKeyFlags = "--secret-id AKIDown --secret-key own-secret"

func withEmulatorUser(t *testing.T, flags string, use func(emulatorUser)) {
	t.Parallel()
	withDev(t, t.TempDir(), func(p servercmd.NodeAddrs, _ *devRun) { use(emulatorUser{t, p}) }, strings.Fields(ownKeyFlags+" "+flags)...)
}

func TestAnyKeyAdmitsEveryClient(t *testing.T) {
	withEmulatorUser(t, "--any-aws-key", func(u emulatorUser) {
		require.Contains(t, u.request("/_localstack/health", ""), `"sqs": "available"`)
		require.Contains(t, u.request("/health", ""), "200 OK")
		require.Contains(t, u.request("/", "Action=CreateQueue&QueueName=orders"), "/000000000000/orders<")
		const list = "Action=ListQueues"
		require.Contains(t, u.request("/?"+list, ""), "/orders<")
		require.Contains(t, u.request("/", "{}", withRequestHeader("X-Amz-Target", "AmazonSQS.ListQueues")), `/orders"`)
		require.Contains(t, u.request("/", list, signedForSQS("test", "test", frozenTime)), "/orders<")
		require.Contains(t, u.request("/", list, signedForSQS("", "", frozenTime)), "/orders<")
		require.Contains(t, u.request("/", list, signedForSQS("AKIDown", "own-secret", frozenTime)), "/orders<")
		require.Contains(t, u.request("/", list, signedForSQS("AKIDown", "wrong", time.Now())), "SignatureDoesNotMatch")
		require.Contains(t, u.request("/", "Action=GetCallerIdentity"), "<Account>000000000000<")
		require.Contains(t, u.request("/v2/index.php", "Action=ListQueue"), `"orders"`)

		require.Regexp(t, "(?s)^200 .*orders", u.request("/console/queues", ""))
		require.Regexp(t, "(?s)^200 .*orders", u.request("/console/sign-in", "id=test&secret=test&next=queues"))
		for _, page := range []string{"cluster", "sites", "access", "audit", "alarms"} {
			require.Regexp(t, "^200 ", u.request("/console/"+page, ""), page)
		}

		u.command(exit.OK, "send orders first")
		u.command(exit.OK, "send orders keyless --endpoint tcp://"+u.TCP)
		u.command(exit.OK, "send orders second --secret-id test --secret-key test --endpoint tcp://"+u.TCP)
		require.Contains(t, u.command(exit.OK, "queue peek http://localhost:9324/queue/orders"), "second")

		u.command(exit.OK, "account limit 1 --max-messages 500")
		require.Contains(t, u.request("/v2/index.php", "Action=CheckLimits"), `"maxMessages":500,"storedMessages":`)

		otherSite := withRequestHeader("Sec-Fetch-Site", "cross-site")
		require.Contains(t, u.request("/?"+list, "", otherSite), "MissingAuthenticationToken")
		for _, path := range []string{"/v2/index.php?Action=ListQueue", "/console/queues"} {
			require.NotContains(t, u.request(path, "", otherSite), "orders", path)
		}
		require.Regexp(t, "^401 ", u.request("/console/cluster", "", otherSite))
		require.Contains(t, u.request("/cmq-admin/v1/caller", ""), "200 OK")
		require.Contains(t, u.request("/cmq-admin/v1/caller", "", otherSite), "403 Forbidden")
	})
}

func TestAnyKeyAcceptsTheAddressesOfOtherEmulators(t *testing.T) {
	withEmulatorUser(t, "--any-aws-key --in-memory", func(u emulatorUser) {
		succeeds := func(path, form string) string {
			t.Helper()
			response := u.request(path, form)
			require.Regexp(t, "^200 ", response, form)
			return response
		}
		const sqsARN, topicARN = "arn:aws:sqs:eu-west-1:123456789012:", "arn:aws:sns:eu-west-1:123456789012:events"
		attribute := func(name, value string) string {
			return "&Attribute.1.Name=" + name + "&Attribute.1.Value=" + url.QueryEscape(value)
		}
		succeeds("/", "Action=CreateQueue&QueueName=dead"+attribute("RedriveAllowPolicy", `{"redrivePermission":"byQueue","sourceQueueArns":["`+sqsARN+`orders"]}`))
		for range 2 {
			succeeds("/", "Action=CreateQueue&QueueName=orders"+attribute("RedrivePolicy", `{"deadLetterTargetArn":"`+sqsARN+`dead"}`))
		}
		for _, path := range []string{"/queue/orders", "/000000000001/orders", "/123456789012/orders", "/queue/eu-west-1/000000000000/orders"} {
			succeeds(path, "Action=SendMessage&MessageBody=x")
			succeeds("/", "Action=PurgeQueue&QueueUrl=http://sqs.eu-west-1.localhost.localstack.cloud:4566"+path)
		}
		require.Contains(t, succeeds("/queue/orders", "Action=GetQueueAttributes&AttributeName.1=QueueArn"), ":000000000001:orders<")
		succeeds("/", "Action=StartMessageMoveTask&SourceArn="+sqsARN+"dead&DestinationArn="+sqsARN+"orders")

		require.Contains(t, succeeds("/", "Action=CreateTopic&Name=events"), ":000000000001:events<")
		succeeds("/", "Action=AddPermission&Label=a&AWSAccountId.member.1=123456789012&ActionName.member.1=Publish&TopicArn="+topicARN)
		_, rest, _ := strings.Cut(succeeds("/", "Action=Subscribe&Protocol=sqs&TopicArn="+topicARN+"&Endpoint="+sqsARN+"orders"), "<SubscriptionArn>")
		subscription, _, _ := strings.Cut(rest, "<")
		succeeds("/", "Action=Publish&Message=published&TopicArn="+topicARN)
		require.Contains(t, succeeds("/queue/orders", "Action=ReceiveMessage&WaitTimeSeconds=20"), "published")
		require.Contains(t, u.request("/?Action=Unsubscribe&SubscriptionArn="+subscription, ""), "only a signed request", "a link gets no key")
		succeeds("/", "Action=Unsubscribe&SubscriptionArn="+subscription)
		require.NotContains(t, succeeds("/", "Action=ListSubscriptions"), "orders")
	})
}

func TestRefusalsNameTheFlagForAnyKey(t *testing.T) {
	withEmulatorUser(t, "--in-memory", func(u emulatorUser) {
		own := signedForSQS("AKIDown", "own-secret", time.Now())
		for _, refusal := range []string{
			u.request("/", "Action=ListQueues&Version=2012-11-05"),
			u.request("/", "Action=ListQueues", signedForSQS("test", "test", time.Now())),
			u.request("/", "Action=ListQueues", signedForSQS("AKIDown", "own-secret", frozenTime)),
			u.request("/queue/orders", "Action=PurgeQueue", own),
			u.request("/console/sign-in", "id=test&secret=test"),
			u.command(exit.Usage, "queue list"),
			u.command(exit.Usage, "send orders x --endpoint tcp://"+u.TCP),
			u.command(exit.Failure, "queue list --secret-id test --secret-key test"),
		} {
			require.Contains(t, refusal, "cmq dev --any-aws-key")
		}
		require.Regexp(t, "^401 ", u.request("/console/queues", ""))
		require.Regexp(t, "^401 ", u.request("/console/cluster", ""))
		require.NotContains(t, u.request("/_localstack/health", ""), "available")
	})
}

func TestRelativeTimesFollowAnAdvancedClock(t *testing.T) {
	withEmulatorUser(t, "--in-memory", func(u emulatorUser) {
		withKey := func(line string) string { return u.command(exit.OK, line+" "+ownKeyFlags) }
		withKey("queue create orders")
		withKey("send orders earlier")
		u.command(exit.OK, "key create --expires 1h")
		u.command(exit.OK, "dev advance 3h")
		withKey("send orders later")
		require.Equal(t, "later\n", withKey("queue peek orders --body --since 1h"))
		require.Equal(t, "earlier\n", withKey("queue peek orders --body --until 1h"))
		u.command(exit.OK, "key create --expires 1h")
		require.Equal(t, 1, strings.Count(u.command(exit.OK, "key list"), "expired"))
		require.Contains(t, u.command(exit.OK, "alarm silence --for 1h --comment maintenance"), "maintenance")
	})
}

// The nodes of this test are fakes, so nothing serves the addresses beyond loopback.
func TestAnyKeyOpensOnlyWhatItAnnounces(t *testing.T) {
	start := func(flags string) (servercmd.NodeOptions, string) {
		code, r := runDev(t, func(r *devRun) { r.cancel() }, append(strings.Fields(flags), "--data-dir", t.TempDir())...)
		require.Equal(t, exit.OK, code, r.errs.String())
		return r.nodes[len(r.nodes)-1].options, r.errs.String()
	}
	node, _ := start("")
	require.False(t, node.AnyAWSKey)
	require.Equal(t, []string{"127.0.0.0/8", "::1"}, node.Config.Push.Allow)

	node, warnings := start("--any-aws-key=all --nodes 3")
	require.True(t, node.AnyAWSKey)
	require.Contains(t, node.Config.Push.Allow, "172.16.0.0/12")
	require.NotContains(t, warnings, "warning")

	node, _ = start("--any-aws-key --tcp-addr 0.0.0.0:0 --push-allow 127.0.0.1")
	require.True(t, node.TCPNeedsKey)
	require.Equal(t, []string{"127.0.0.1"}, node.Config.Push.Allow)

	node, warnings = start("--any-aws-key=all --http-addr 0.0.0.0:0")
	require.False(t, node.TCPNeedsKey)
	require.Contains(t, warnings, "needs no key to read, send and delete all messages")
}
