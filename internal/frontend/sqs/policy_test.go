package sqs

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/proxy"
)

const denyPlaintext = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"sqs:*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}}`

func TestOnlyATrustedProxyCanVouchForTLS(t *testing.T) {
	for trusted, status := range map[string]int{"127.0.0.0/8": http.StatusOK, "10.0.0.0/8": http.StatusForbidden} {
		r := newRig(t, func(c *cmqhttp.Config, _ *awscall.Config) { c.Proxies = proxy.Trusted{netip.MustParsePrefix(trusted)} })
		r.set("q", "Policy", denyPlaintext)
		request := r.request("POST", "/", "SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
		request.Header.Set("X-Forwarded-Proto", "https")
		response, body := r.send(request)
		require.Equal(t, status, response.StatusCode, body)
	}
}

func TestClientCannotVouchForTLSBeforeAProxy(t *testing.T) {
	r := newRig(t, func(c *cmqhttp.Config, _ *awscall.Config) {
		c.Proxies = proxy.Trusted{netip.MustParsePrefix("127.0.0.0/8")}
	})
	r.set("q", "Policy", denyPlaintext)
	request := r.request("POST", "/", "SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	request.Header["X-Forwarded-Proto"] = []string{"https", "http"}
	response, body := r.send(request)
	require.Equal(t, http.StatusForbidden, response.StatusCode, body)
}
