//go:build integration

package aws

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/cluster"
)

// testExpress moves a merchant with waiting notices to a server that parses them with Express, and verifies them with
// the library of Standard Webhooks.
func testExpress(t *testing.T, c *cluster.Cluster, s *shell, prefix string) {
	const secret, notices = "whsec_+/+/dGhlIGtleSBvZiB0aGUgbWVyY2hhbnQsIGxvbmc=", 200
	require.NoError(t, os.Symlink(installNPM(t, prefix, "express"), filepath.Join(s.dir, "node_modules")))
	s.copy("express")
	allowLoopback(c)
	merchant := s.start(fmt.Sprint("node merchant.cjs ", secret, " ", notices))
	require.NoError(t, merchant.awaitOutput("/paid\n"))

	sdk := c.Client(0, true)
	topic := sdk.Topic("payments")
	_, err := sdk.CreateTopic(t.Context(), "payments", client.TopicSettings{})
	require.NoError(t, err)
	_, err = topic.Subscribe(t.Context(), "shop", client.Subscription{
		Protocol: client.ToHTTP, Endpoint: "http://127.0.0.1:40999/gone", NotifyContentFormat: client.FormatSimplified,
		Push: client.PushSettings{Paused: new(true)},
	})
	require.NoError(t, err)
	for order := range notices {
		_, err := topic.Publish(t.Context(), fmt.Sprintf(`{"order": %d, "note": "已付款"}`, order), client.PublishOptions{})
		require.NoError(t, err)
	}
	headers := map[string]string{"Authorization": "Bearer new", "Content-Type": "application/json"}
	require.NoError(t, topic.SetSubscription(t.Context(), "shop", client.Subscription{
		NewEndpoint: strings.TrimSpace(merchant.output()),
		Push: client.PushSettings{
			Paused: new(false), Secret: new(secret), StandardWebhooks: new(true), Headers: &client.Entries{Values: headers},
		},
	}))
	require.NoError(t, merchant.awaitOutput(fmt.Sprintf("verified and parsed %d notices", notices)))
	t.Log(s.run(`node -p 'JSON.stringify(require("./package.json").dependencies)'`), merchant.output())
}

// testWebhookGuide runs the receiver of the guide, with the subscription that the guide's first commands create, and
// the oldest version of standardwebhooks that the guide allows.
func testWebhookGuide(t *testing.T, c *cluster.Cluster, s *shell, prefix string) {
	blocks := codeBlocks(t, "docs/guides/webhooks.md", "Send webhooks", 3)
	require.NoError(t, os.Symlink(installNPM(t, prefix, "express"), filepath.Join(s.dir, "node_modules")))
	guide, err := os.ReadFile("docs/guides/webhooks.md")
	require.NoError(t, err)
	oldest := s.run(`node -p 'require("./node_modules/oldest-standardwebhooks/package.json").version'`)
	require.Contains(t, string(guide), "`standardwebhooks` "+strings.TrimSpace(oldest)+" or later")
	s.write("receiver.cjs", `const express = require("express"), { Webhook } = require("oldest-standardwebhooks");
const app = express(), secret = require("node:fs").readFileSync("merchant.secret", "utf8").trim();
const handle = (id, body) => console.log("handled " + body);
`+blocks[1]+`const server = app.listen(0, "127.0.0.1", () => console.log("127.0.0.1:" + server.address().port));`)
	n := allowLoopback(c)
	s.env = append(s.env, "CMQ_ENDPOINT=http://"+n.HTTP, "CMQ_SECRET_ID="+cluster.SecretID, "CMQ_SECRET_KEY="+cluster.SecretKey)
	cmq := func(script string) string { return s.run(`cmq() { "` + n.Binary + `" "$@"; }; ` + script) }
	commands := regexp.MustCompile(`(?m)^\$ (.*)$`).FindAllStringSubmatch(blocks[0], -1)
	s.run(commands[0][1]) // makes the secret
	receiver := s.start("node receiver.cjs")
	require.NoError(t, receiver.awaitOutput("\n"))
	for _, command := range commands[1:] {
		t.Log(cmq(strings.ReplaceAll(command[1], "10.20.0.7", strings.Fields(receiver.output())[0])))
	}
	for _, body := range []string{`{"order": 1, "note": "已付款"}`, "no JSON"} {
		cmq("cmq topic publish payments '" + body + "'")
		require.NoError(t, receiver.awaitOutput("handled "+body))
	}
	_, err = c.Client(0, true).Topic("payments").Publish(t.Context(), "no UTF-8 \xff", client.PublishOptions{})
	require.NoError(t, err)
	require.NoError(t, receiver.awaitOutput("handled no UTF-8"))

	s.run(commands[0][1]) // the receiver keeps the first secret
	cmq(`cmq subscription set payments merchant --push-secret "$(cat merchant.secret)"`)
	for _, body := range []string{`{"forged": 1}`, "forged"} {
		result, err := c.Client(0, true).Topic("payments").Test(t.Context(), "merchant", body)
		require.NoError(t, err)
		require.Equal(t, http.StatusUnauthorized, result.Status)
		t.Logf("with a wrong secret, %s gets status %d", body, result.Status)
	}
	require.NotContains(t, receiver.output(), "forged")
	t.Log(receiver.output())
}

// allowLoopback lets all nodes of a cluster push to this machine, because any may lead a topic's set. It returns the first.
func allowLoopback(c *cluster.Cluster) *cluster.Node {
	c.KillAll()
	for _, n := range c.Nodes {
		c.Edit(n, func(yaml string) string { return yaml + "\npush: {allow: [127.0.0.0/8]}\n" })
		c.Start(n)
	}
	for _, n := range c.Nodes {
		c.WaitReady(n)
	}
	return c.Nodes[0]
}
