//go:build integration

package cli_test

import (
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/cli"
	"github.com/opencmq/cmq/internal/cli/app"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/internal/cli/sqsclient"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
	"github.com/opencmq/cmq/internal/frontend/sqs"
	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

// newSQSServer starts a cmq with the SQS front end, and returns two addresses of it.
func newSQSServer(t *testing.T) (url, alias string) {
	backend := frontend.NewBackend(frontendtest.New(t, clock.Real()))
	port := cmqhttp.New(cmqhttp.Config{Backend: backend, Keys: frontendtest.OneKey("AKIDa", "b", "1"), Logger: slog.New(slog.DiscardHandler)})
	port.AddProtocol(awscall.New(awscall.Config{Backend: backend, Port: port.Port()}, sqs.Service()))
	listen := func() string {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		server, done := port.NewHTTPServer(), make(chan struct{})
		go func() {
			server.Serve(listener)
			close(done)
		}()
		t.Cleanup(func() {
			server.Close()
			<-done
		})
		return "http://" + listener.Addr().String()
	}
	return listen(), listen()
}

// importSQS runs cmq import sqs with the cluster at endpoint as the destination.
func importSQS(t *testing.T, endpoint, stdin, line string) (code int, stdout, stderr string) {
	var out, errs strings.Builder
	a := &app.App{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, Environ: []string{
		"HOME=" + t.TempDir(), "CMQ_ENDPOINT=" + endpoint, "CMQ_SECRET_ID=AKIDa", "CMQ_SECRET_KEY=b", "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=AKIDa", "AWS_SECRET_ACCESS_KEY=b"}}
	code = cli.Run(t.Context(), a, cli.StartNode, strings.Fields("import sqs "+line))
	return code, out.String(), errs.String()
}

func TestImportSQSFromAnotherCluster(t *testing.T) {
	t.Parallel()
	source, _ := newSQSServer(t)
	destination, _ := newSQSServer(t)
	mustRun(t, source, "queue", "create", "dead")
	mustRun(t, source, "queue", "create", "work", "--dead-letter", "dead", "--max-receives", "3", "--visibility-timeout", "2m")
	bodies := strings.Fields("a b c d e f g h i j k <ü>")
	mustRun(t, source, append([]string{"send", "work"}, bodies...)...)
	mustRun(t, source, "send", "dead", "failed", "--header", "trace=1")
	from := "--from " + source

	code, out, errs := importSQS(t, destination, "", from+" --prefix wo --dry-run")
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, collapseSpaces(out), "dead missing no 0 0 1 0 0 work missing yes 0 0 12 0 0")
	code, _, errs = importSQS(t, destination, "yes\n", from+" --all")
	require.Equal(t, exit.Usage, code)
	require.Contains(t, errs, "drain work: about 12 message(s)\nThe messages are moved to cmq, and deleted at "+source)
	code, _, errs = importSQS(t, destination, "", from+" work typo --yes")
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "the source has no queue typo")
	for address, want := range map[string]int{
		source + "/000000000001/work": exit.OK, "arn:aws:sqs:us-east-1:000000000001:work": exit.OK,
		source + "/000000000002/work": exit.Usage, "arn:aws:sqs:eu-west-1:000000000001:work": exit.Usage,
	} {
		code, _, errs = importSQS(t, destination, "", from+" --dry-run "+address)
		require.Equal(t, want, code, "%s: %s", address, errs)
	}
	require.Equal(t, "[]\n", mustRun(t, destination, "queue", "list", "-o", "json"))

	code, out, errs = importSQS(t, destination, "drain 2\n", from+" --all --concurrency 1 --wait 0s")
	require.Equal(t, exit.OK, code, errs)
	require.Contains(t, collapseSpaces(out), "dead created yes 1 0 0 0 0 work created yes 12 0 0 0 0")
	require.Contains(t, errs, "left behind: topic *: topics and subscriptions cannot be read")
	require.Equal(t, mustRun(t, source, "export"), mustRun(t, destination, "export"))
	require.Equal(t, bodies, strings.Fields(mustRun(t, destination, "receive", "work", "--limit", "16", "--body")))
	require.Contains(t, mustRun(t, destination, "receive", "dead", "-o", "json"), `{"trace":"1"}`)

	mustRun(t, source, "send", "dead", "later", "--delay", "1h")
	code, out, errs = importSQS(t, destination, "", from+" dead --yes --wait 0s --skip-topics -o json")
	require.Equal(t, exit.Failure, code, errs)
	require.JSONEq(t, `{"dryRun": false, "complete": false, "queues": [{"name": "dead", "definition": "exists", "drain": true,
		"moved": 0, "failed": 0, "duplicated": 0, "remaining": {"ready": 0, "inFlight": 0, "delayed": 1},
		"error": "the source still has 0 ready, 0 in-flight and 1 delayed message(s)"}]}`, out)
}

func TestImportSQSForeseesThatAQueueRequiresTLS(t *testing.T) {
	t.Parallel()
	source, _ := newSQSServer(t)
	destination, _ := newSQSServer(t)
	at := sqsclient.New(sqsclient.Config{
		Endpoints: []string{source}, Region: "r", Credentials: awscredentials.Static("AKIDa", "b", ""), Transport: &http.Transport{DisableKeepAlives: true},
	})
	const policy = `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"sqs:*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}]}`
	_, err := at.CreateQueue(t.Context(), "secure", map[string]string{"Policy": policy}, nil)
	require.NoError(t, err)
	code, _, errs := importSQS(t, destination, "", "--all --dry-run --from "+source)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "secure: its Policy requires TLS")
}

func TestImportSQSRefusesTheSameQueue(t *testing.T) {
	t.Parallel()
	url, alias := newSQSServer(t)
	mustRun(t, url, "queue", "create", "q")
	mustRun(t, url, "send", "q", "x")
	for _, from := range []string{url, alias} {
		code, _, errs := importSQS(t, url, "", "q --yes --from "+from)
		require.Equal(t, exit.Usage, code, errs)
		require.Contains(t, errs, "the source and the destination are the same queue q")
	}
	require.Contains(t, mustRun(t, url, "receive", "q", "-o", "json"), `"dequeueCount":1`)
}

func TestImportSQSUsageErrors(t *testing.T) {
	url, _ := newSQSServer(t)
	from := "--from " + url
	for line, want := range map[string]string{
		"q":                                            "--from is missing",
		from:                                           "select the queues in exactly one way",
		from + " --prefix=":                            "select the queues in exactly one way",
		from + " q --all":                              "select the queues in exactly one way",
		from + " arn:aws:sns:r:1:q":                    "is not the name, the URL or the ARN of an SQS queue",
		from + "/1/q --all":                            "without a path, such as " + url + ";",
		from + " q --concurrency 0":                    "--concurrency must be between 1 and 64",
		from + " q --profile none":                     `no credentials for the source: there is no profile "none"`,
		from + " q --profile default":                  "no credentials for the source: the environment and the profile have none",
		from + " q --follow --definitions-only":        "cannot be combined",
		from + " q --metrics-addr 127.0.0.1":           "--metrics-addr must be a free HOST:PORT",
		from + " q --sns-from x":                       `--sns-from "x" is not of the form`,
		from + " q --region a/b":                       `"a/b" is not a region`,
		from + " q --skip-attribute policy":            `--skip-attribute "policy" is unknown`,
		from + " q --endpoint tcp" + url[len("http"):]: "only over HTTP",
		"q --from " + url[len("http://"):]:             "is not of the form https://HOST",
		"q --from http://i:k@" + url[len("http://"):]:  "must not contain credentials",
	} {
		code, _, errs := importSQS(t, url, "", line)
		require.Equal(t, exit.Usage, code, line)
		require.Contains(t, errs, want, line)
	}
}
