//go:build integration

package cli_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/cmqtest"
	"github.com/opencmq/cmq/internal/cli/exit"
	"github.com/opencmq/cmq/test/support/awsclient"
)

// asRelease030 returns the URL of a proxy that removes from the node's responses what release 0.3.0 does not show.
func (n memoryNode) asRelease030() string {
	node, err := url.Parse(n.Endpoint())
	require.NoError(n.t, err)
	proxy := httputil.NewSingleHostReverseProxy(node)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		var members map[string]json.RawMessage
		if json.Unmarshal(body, &members) == nil {
			for _, name := range []string{"tags", "awsAttributes", "region", "featureLevel"} {
				delete(members, name)
			}
			body, err = json.Marshal(members)
		}
		r.Header.Del("Content-Length")
		r.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	server := httptest.NewServer(proxy)
	n.t.Cleanup(server.Close)
	return server.URL
}

func TestExportLosesNothingIfAnOlderNodeAnswers(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run(strings.Fields("queue create pay --tag team=shop --aws-attribute KmsMasterKeyId=k")...)
	n.run(strings.Fields("topic create news --tag a=b --aws-attribute DisplayName=News")...)
	n.run(strings.Fields("topic create plain")...)
	n.run(strings.Fields("subscription create news s --queue pay --format sns --region eu-west-2")...)
	old := n.asRelease030()
	require.Equal(t, n.run("export"), n.run("export", "--endpoint", old))

	n.aws("sns", "Subscribe", "TopicArn", awsclient.ARN("sns", "news"), "Protocol", "email", "Endpoint", "a@example.com")
	code, out, errs := n.try("", "export", "--endpoint", old)
	require.Equal(t, exit.Failure, code)
	require.Contains(t, errs, "cannot be read until it is confirmed")
	require.Contains(t, out, "team: shop", "the rest is written")
}

func TestDiffComparesTagsIfAnOlderNodeAnswers(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run(strings.Fields("queue create pay --tag team=shop")...)
	n.run(strings.Fields("topic create news --tag a=b")...)
	n.run(strings.Fields("subscription create news s --queue pay --format sns --region eu-west-2")...)
	old := n.asRelease030()
	for file, want := range map[string]int{
		n.run("export"):                 exit.OK,
		"queues:\n  pay:\n":             exit.OK,
		"queues:\n  pay: {tags: {}}\n":  exit.Differs,
		"topics:\n  news: {tags: {}}\n": exit.Differs,
	} {
		code, out, errs := n.try(file, "diff", "-f", "-", "--endpoint", old)
		require.Equal(t, want, code, file+out)
		require.Empty(t, errs)
	}
}

func TestWholeMessagesComeWithAWarningIfAnOlderNodeAnswers(t *testing.T) {
	n := memoryNode{cmqtest.Start(t), t}
	n.run("queue", "create", "pay")
	old := n.asRelease030()
	for command, warns := range map[string]bool{
		"receive pay -o json --delete": true, "queue peek pay -o json": true, "receive pay --follow --limit 1 --exec true": true,
		"receive pay --delete": false, "queue peek pay --body": false,
	} {
		for _, endpoint := range []string{old, n.Endpoint()} {
			n.run("send", "pay", "x")
			code, _, errs := n.try("", append(strings.Fields(command), "--endpoint", endpoint)...)
			require.Equal(t, exit.OK, code, errs)
			require.Equal(t, warns && endpoint == old, strings.Contains(errs, "may lack their"), "%s: %s", command, errs)
		}
	}
}
