//go:build integration && linux

package proxy

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/test/support/proxies"
)

// senderParameters returns the parameters that the guide's table gives for a sender.
func senderParameters(t *testing.T, sender string) string {
	guide, err := os.ReadFile("../../docs/guides/webhooks.md")
	require.NoError(t, err)
	row := regexp.MustCompile(`(?m)^\| ` + sender + " \\|.*?`(keep=[^`]*)`").FindSubmatch(guide)
	require.NotNil(t, row, "the table has no parameters for %s", sender)
	return string(row[1])
}

// requestHeaders returns the headers of a sender's JSON request, in the form that send takes.
func requestHeaders(authorization string, own map[string]string) []string {
	headers := []string{"Content-Type", "application/json", "Authorization", authorization}
	for name, value := range own {
		headers = append(headers, name, value)
	}
	return headers
}

func TestRecipesForSenders(t *testing.T) {
	t.Parallel()
	s := startServer(t, trustProxy, true)
	runCommand(t, "user", "create", "hook", "--admin", s.Admin)
	runCommand(t, "user", "grant", "hook", "sender", "--admin", s.Admin)
	key := strings.Fields(runCommand(t, "key", "create", "hook", "--admin", s.Admin)) // secret id ID secret key KEY
	wechat := proxies.Recipe(t, "guides/webhooks.md", "A sender without a key")
	wechat = strings.NewReplacer("SECRET_ID", key[2], "SECRET_KEY", key[5]).Replace(wechat)
	locations := wechat
	for _, name := range []string{"GitHub", "Stripe"} {
		location := strings.Replace(wechat, "/hooks/wechat", "/hooks/"+name, 1)
		locations += regexp.MustCompile(`keep=[^?]*`).ReplaceAllString(location, senderParameters(t, name))
	}
	config := strings.Replace(proxies.Recipe(t, "operate/proxy.md", "nginx with TLS"), "location /", locations+"location /", 1)
	web := "https://" + startNginx(t, s, config)["7670"]
	sdk, sender := s.sdk(t, new(host), web), s.httpClient(t, new(host))

	const body = `{"id": "EV-1", "summary": "支付成功"}`
	status, text := send(t, sender, http.MethodPost, web+"/hooks/wechat", body, "Content-Type", "application/json")
	require.Equal(t, http.StatusNotFound, status, "without the queue: %s", text)
	_, err := sdk.CreateQueue(t.Context(), "incoming", client.Settings{})
	require.NoError(t, err)

	probe := requestHeaders("", map[string]string{"Wechatpay-Signature": "WECHATPAY/SIGNTEST/c2ln"})
	status, text = send(t, sender, http.MethodPost, web+"/hooks/wechat", "a probe", probe...)
	require.Equal(t, http.StatusUnauthorized, status, "WeChat Pay repeats a notice only after a refusal: %s", text)
	require.JSONEq(t, `{"code": "FAIL", "message": "wrong signature"}`, text)

	const post = "/queues/incoming/messages?"
	bearer := "Bearer " + key[2] + ":" + key[5]
	for _, row := range []struct {
		path, authorization string
		needed              map[string]string // the headers that have something that the body lacks
	}{
		{"/hooks/wechat?delay=600", "Bearer replaced", map[string]string{
			"Wechatpay-Signature": "c2ln+/==", "Wechatpay-Signature-Type": "WECHATPAY2-SHA256-RSA2048",
			"Wechatpay-Timestamp": "1700000000", "Wechatpay-Nonce": "n", "Wechatpay-Serial": "5",
		}},
		{"/hooks/GitHub", "", map[string]string{
			"X-GitHub-Event": "issues", "X-GitHub-Delivery": "guid", "X-Hub-Signature-256": "sha256=ab",
		}},
		{"/hooks/Stripe", "", map[string]string{"Stripe-Signature": "t=1700000000,v1=ab,v0=cd"}},
		{post + senderParameters(t, "GitLab"), bearer, map[string]string{
			"X-Gitlab-Event": "Push Hook", "Idempotency-Key": "uuid",
		}},
	} {
		headers := requestHeaders(row.authorization, row.needed)
		status, text = send(t, sender, http.MethodPost, web+row.path, body, headers...)
		require.Equal(t, http.StatusOK, status, "%s: %s", row.path, text)
		m, err := sdk.Queue("incoming").Receive(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, body, m.Body)
		require.Equal(t, row.needed, m.Headers.All())
		require.NoError(t, sdk.Queue("incoming").Delete(t.Context(), m.Handle))
	}

	status, text = send(t, sender, http.MethodPost, web+"/hooks/wechat/", body, "Content-Type", "application/json")
	require.Equal(t, http.StatusNotFound, status, "a mistyped URL: %s", text)
	status, text = send(t, sender, http.MethodPost, web+"/queues/incoming/messages", body)
	require.Equal(t, http.StatusUnauthorized, status, "another path gets no key: %s", text)
}
