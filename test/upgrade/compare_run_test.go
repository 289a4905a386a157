//go:build soak

package upgrade

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/internal/iam/oidc/oidctest"
	"github.com/opencmq/cmq/test/support/awsclient"
	"github.com/opencmq/cmq/test/support/cluster"
)

// stepTimeout limits a step, including its repetitions.
const stepTimeout = time.Minute

// scriptRun executes steps against a new node.
type scriptRun struct {
	t         *testing.T
	node      *cluster.Node
	sdk       *client.Client // only signs requests
	dir       string         // the working directory of commands; it has the program as cmq
	pushes    chan outcome
	variables map[string]string
	local     *strings.Replacer // replaces the addresses and paths of this run by names
}

// outcome is what a step has produced.
type outcome struct {
	values         result
	failed         bool
	output, stderr string
}

// newOutcome takes an exit code or an HTTP status.
func newOutcome(status int, output string) outcome {
	o := outcome{values: result{"status": {"number", fmt.Sprint(status)}}, output: output}
	o.failed = status != 0 && status != http.StatusOK
	o.values.addOutput(output)
	return o
}

func (c comparison) start(t *testing.T, program, server string) *scriptRun {
	config, issuer := "monitor: {interval: 1s}\npush: {allow: [127.0.0.0/8]}", oidctest.New(t)
	keys := filepath.Join(t.TempDir(), "issuer.json")
	require.NoError(t, os.WriteFile(keys, issuer.KeySet(), 0o600))
	config += fmt.Sprintf("\nauth.issuers: [{name: corp, url: %q, keys_file: %q}]", issuer.URL, keys)
	single := cluster.Start(t, cluster.Options{Binary: server, Nodes: 1, Config: config})
	n := single.Nodes[0]
	require.NoError(t, cluster.AwaitNewestLevel("http://"+n.Admin, stepTimeout))
	r := &scriptRun{t: t, node: n, sdk: single.Client(0, false), dir: t.TempDir(), pushes: make(chan outcome, 100)}
	for name, binary := range map[string]string{"cmq": program, "cmq-old": c.old, "cmq-server": server} {
		require.NoError(t, os.Symlink(binary, filepath.Join(r.dir, name)))
	}
	hook := httptest.NewServer(http.HandlerFunc(r.recordPush))
	t.Cleanup(hook.Close)
	r.variables = map[string]string{
		"hook": hook.URL, "tcpURL": "tcp://" + n.TCP, "sqs": awsclient.ARN("sqs", ""), "sns": awsclient.ARN("sns", ""),
		"idToken": issuer.Sign(map[string]any{"sub": "anna"}),
	}
	r.local = strings.NewReplacer(n.HTTP, "HTTP", n.TCP, "TCP", n.Admin, "ADMIN", n.Dir, "DATA", r.dir, "DIR")
	return r
}

func (r *scriptRun) recordPush(_ http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return
	}
	o := newOutcome(0, string(body))
	o.values.add("path", request.URL.Path)
	request.Header.Del("Content-Length") // grows with each new field
	for name := range request.Header {
		o.values.add("header."+name, request.Header.Get(name))
	}
	r.pushes <- o
}

var (
	variable        = regexp.MustCompile(`\{\w+\}`)
	requestInError  = regexp.MustCompile(`request \d+`)
	loopbackAddress = regexp.MustCompile(`127(\.\d+){3}(:\d+)?`)
)

func (r *scriptRun) do(s step) (o outcome) {
	s.args = variable.ReplaceAllStringFunc(s.args, func(name string) string { return r.variables[strings.Trim(name, "{}")] })
	require.NoError(r.t, cluster.Eventually(stepTimeout, func() error {
		o = r.once(s)
		if !s.await.MatchString(o.output) {
			return fmt.Errorf("%s: the output does not match %s: %s%s", s, s.await, o.output, o.stderr)
		}
		return nil
	}))
	for _, path := range slices.Sorted(maps.Keys(o.values)) {
		v := o.values[path]
		r.variables[path[strings.LastIndex(path, ".")+1:]] = v.text
		v.text = loopbackAddress.ReplaceAllString(r.local.Replace(v.text), "LOOPBACK")
		v.text = requestInError.ReplaceAllString(v.text, "request ID")
		o.values[path] = v
	}
	return o
}

func (r *scriptRun) once(s step) outcome {
	ctx, cancel := context.WithTimeout(r.t.Context(), stepTimeout)
	defer cancel()
	first, rest, _ := strings.Cut(s.args, " ")
	switch s.kind {
	case "$":
		return r.shell(ctx, s.args)
	case "pushed":
		return r.nextPush(ctx, "/"+first)
	case "api":
		return r.callCMQ(ctx, first, rest)
	case "sqs-json":
		request := r.request(ctx, http.MethodPost, "http://"+r.node.HTTP+"/", "application/x-amz-json-1.0", rest)
		request.Header.Set("X-Amz-Target", "AmazonSQS."+first)
		scope := auth.Scope{Region: "eu-west-1", Service: "sqs"}
		auth.SignSigV4(request, []byte(rest), cluster.SecretID, cluster.SecretKey, scope, time.Now())
		return r.send(request)
	case http.MethodGet, http.MethodPost:
		o := r.send(r.request(ctx, s.kind, "http://"+r.node.Admin+first, "application/json", rest))
		if strings.HasPrefix(first, "/metrics") {
			o.values = parseMetrics(o.output)
		}
		return o
	}
	return r.callAWS(ctx, s.kind, first, rest)
}

func (r *scriptRun) shell(ctx context.Context, commands string) outcome {
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", commands)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = r.dir, &stdout, &stderr, stepTimeout
	cmd.Env = []string{
		"HOME=" + r.dir, "PATH=" + r.dir + ":" + os.Getenv("PATH"),
		"CMQ_ENDPOINT=http://" + r.node.HTTP, "CMQ_ADMIN=http://" + r.node.Admin,
		"CMQ_SECRET_ID=" + cluster.SecretID, "CMQ_SECRET_KEY=" + cluster.SecretKey,
	}
	err := cmd.Run()
	require.GreaterOrEqual(r.t, cmd.ProcessState.ExitCode(), 0, "%s: %v", commands, err)
	o := newOutcome(cmd.ProcessState.ExitCode(), stdout.String())
	o.stderr = stderr.String()
	return o
}

func (r *scriptRun) nextPush(ctx context.Context, path string) outcome {
	for {
		select {
		case o := <-r.pushes:
			if o.values["path"].text == path {
				return o
			}
		case <-ctx.Done():
			r.t.Fatalf("nothing was pushed to %s", path)
		}
	}
}

func (r *scriptRun) callCMQ(ctx context.Context, action, args string) outcome {
	var params []client.Param
	for arg := range strings.FieldsSeq(args) {
		name, text, _ := strings.Cut(arg, "=")
		params = append(params, client.Param{Name: name, Value: text})
	}
	url, form := r.sdk.SignedForm(action, params...)
	o := r.send(r.request(ctx, http.MethodPost, url, "application/x-www-form-urlencoded", form))
	succeededInAPI3 := o.values[".Response"].kind != "" && o.values[".Response.Error"].kind == ""
	o.failed = o.values[".code"].text != "0" && !succeededInAPI3
	return o
}

func (r *scriptRun) callAWS(ctx context.Context, service, action, args string) outcome {
	var params []string
	for arg := range strings.FieldsSeq(args) {
		params = append(params, strings.SplitN(arg, "=", 2)...)
	}
	c := awsclient.Client{Addr: r.node.HTTP, KeyID: cluster.SecretID, Secret: cluster.SecretKey, Now: time.Now}
	response, err := c.Call(ctx, service, action, params...)
	require.NoError(r.t, err, action)
	o := outcome{values: result{}, failed: response.Refused(), output: fmt.Sprint(response)}
	o.values.add("refused", o.failed)
	for path, text := range response {
		o.values.add("."+path, text)
	}
	return o
}

func (r *scriptRun) request(ctx context.Context, method, url, contentType, body string) *http.Request {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	require.NoError(r.t, err)
	request.Header.Set("Content-Type", contentType)
	return request
}

func (r *scriptRun) send(request *http.Request) outcome {
	response, err := http.DefaultClient.Do(request)
	require.NoError(r.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(r.t, err)
	o := newOutcome(response.StatusCode, string(body))
	for _, name := range []string{"Content-Type", "X-Amzn-Query-Error"} {
		o.values.add("header."+name, response.Header.Get(name))
	}
	return o
}

// parseMetrics returns the type of each metric, and the value of each series.
func parseMetrics(text string) result {
	values := result{}
	for line := range strings.SplitSeq(text, "\n") {
		space := strings.LastIndex(line, " ")
		if space > 0 && !strings.HasPrefix(line, "# HELP") {
			values[line[:space]] = value{"metric", line[space+1:]}
		}
	}
	return values
}
