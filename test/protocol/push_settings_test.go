package protocol

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/client"
	"github.com/opencmq/cmq/internal/api"
)

const webhookSecret = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"

func TestInvalidPushSettingsAreRefused(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		cmq := r.cmq()
		cmq.ok("CreateTopic", "topicName=t")
		for _, s := range []string{
			"plain protocol=http endpoint=https://a.test/",
			`keyed protocol=http endpoint=https://a.test/ pushHeaders={"authorization":"hunter2","Content-Type":"a/b"}`,
			"user protocol=function endpoint=https://u:hunter2@a.test/",
			"old protocol=http endpoint=https://a.test/ pushSecret=hunter2-hunter2-hunter2",
			"signed protocol=http endpoint=https://a.test/ standardWebhooks=true pushSecret=" + webhookSecret,
			"sns protocol=http endpoint=https://a.test/ notifyContentFormat=SNS confirmation=confirmed",
			"queue protocol=queue endpoint=q",
		} {
			cmq.ok("Subscribe", strings.Fields("topicName=t subscriptionName="+s)...)
		}
		many := make(map[string]string)
		for i := range api.MaxPushHeaders - 1 {
			many[fmt.Sprint("X-", i)] = "v"
		}
		const hasURL, reserved, otherOrigin = "need a subscription that delivers to a URL", "needs that name", "credentials again"
		refusals := map[string]string{
			`plain pushHeaders={"A":"hunter2\r\nB:c"}`:                              "no line break",
			`plain pushHeaders={"A":""}`:                                            "no line break",
			`plain pushHeaders={"A":"` + strings.Repeat("v", 4001) + `"}`:           "1 to 4000",
			`plain pushHeaders={"Authorization:hunter2":"="}`:                       "write NAME=VALUE",
			`plain pushHeaders={"a":"1","A":"2"}`:                                   "given twice",
			`plain pushHeaders={"A":"***"}`:                                         "write the real value",
			`plain pushHeaders={"idempotency-key":"1"}`:                             "the same key",
			`plain pushHeaders={"X-Idempotency-Key":"1"}`:                           "the same key",
			`keyed pushHeaders=` + string(api.Payload(many)):                        "at most 16",
			`user pushHeaders={"Authorization":"x"}`:                                "remove one of them",
			`keyed newEndpoint=https://u:p@a.test/`:                                 "remove one of them",
			`sns pushHeaders={"A":"1"}`:                                             hasURL,
			`queue pushHeaders={"A":"1"}`:                                           hasURL,
			`plain standardWebhooks=true`:                                           "whsec_",
			`old standardWebhooks=true`:                                             "whsec_",
			`signed pushSecret=`:                                                    "whsec_",
			`signed pushSecret=whsec_MDEyMzQ1Njc4OTAxMjM0`:                          "whsec_",
			`sns newEndpoint=https://a.test/new`:                                    "cannot be changed",
			`queue newEndpoint=https://a.test/`:                                     "only a subscription that delivers to a URL",
			`plain newEndpoint=`:                                                    api.ErrEndpointFormat.Text,
			`plain newEndpoint=ftp://a.test/`:                                       api.ErrEndpointFormat.Text,
			`plain newEndpoint=https://a.test/` + strings.Repeat("a", 500):          "out of range",
			`user newEndpoint=https://***@a.test/new`:                               "write the real credential",
			`old newEndpoint=https://b.test/`:                                       otherOrigin,
			`keyed newEndpoint=http://a.test/`:                                      otherOrigin,
			`keyed newEndpoint=https://a.test:444/`:                                 otherOrigin,
			`keyed newEndpoint=https://b.test/ pushHeaders={"Authorization":"***"}`: otherOrigin,
			`missing newEndpoint=https://a.test/`:                                   api.ErrSubscriptionNotExist.Text,
		}
		for _, name := range []string{"host", "Content-Length", "TE", "x-cmq-push-signature", "Webhook-Id", "ce-id"} {
			refusals[`plain pushHeaders={"`+name+`":"1"}`] = reserved
		}
		set := func(change string) string {
			return cmq.do("SetSubscriptionAttributes", strings.Fields("topicName=t subscriptionName="+change)...)
		}
		before := r.export()
		for change, want := range refusals {
			response := set(change)
			require.Contains(t, response, want, change)
			require.NotContains(t, response, "hunter2", change)
		}
		require.Contains(t, cmq.do("Subscribe", "topicName=t", "subscriptionName=new", "protocol=http",
			"endpoint=https://a.test/", "newEndpoint=https://b.test/"), "changes an existing subscription")
		require.Contains(t, set("plain endpoint=https://other.test/"), "give newEndpoint")
		require.Equal(t, before, r.export())

		for _, change := range []string{
			`keyed newEndpoint=https://A.test:443/new`,
			`keyed newEndpoint=https://b.test/ pushHeaders={"authorization":null}`,
			`old newEndpoint=https://b.test/ pushSecret=`,
			`user newEndpoint=https://b.test/`,
			`signed standardWebhooks=false pushSecret=`,
		} {
			require.Contains(t, set(change), `"code":0`, change)
		}
	})
}

func TestHiddenHeadersSurviveExportAndApply(t *testing.T) {
	withEmptyServer(t, func(r *snsRig) {
		requests := make(chan *http.Request, 1)
		handler := func(_ http.ResponseWriter, request *http.Request) { requests <- request }
		first, second := r.endpoint(handler), r.endpoint(handler)
		file := func(url, token string) string {
			return fmt.Sprintf(`topics: {t: {subscriptions: {s: {http: %q, format: simplified, push-secret: %s,
  standard-webhooks: true, push-headers: {x-api-key: %s, content-type: application/json}}}}}`, url, webhookSecret, token)
		}
		requirePush := func(url, token string) {
			t.Helper()
			result, err := r.sdk().Topic("t").Test(t.Context(), "s", "")
			require.NoError(t, err)
			require.Contains(t, result.Sent, "Content-Type: application/json\n")
			require.Contains(t, result.Sent, "X-Api-Key: (not shown)\n")
			require.Contains(t, result.Sent, `{"test":"This is a test`)
			request := <-requests
			require.Equal(t, []string{url, token}, []string{"http://" + request.Host + request.URL.Path, request.Header.Get("X-Api-Key")})
			require.NotEmpty(t, request.Header.Get("webhook-signature"))
		}
		r.apply(file(first, "token-1"))
		exported := r.export()
		require.NotContains(t, exported, "token-1")
		require.Equal(t, "nothing to change\n", r.apply(exported))
		require.Equal(t, "nothing to change\n", r.apply(file(first, "token-2")), "it is overwritten only with --push-secrets")
		r.apply(strings.NewReplacer(first, first+"2", "X-Api-Key:", "X-Other: v\n          X-Api-Key:").Replace(exported))
		requirePush(first+"2", "token-1")

		at, err := r.sdk().Topic("t").Subscription(t.Context(), "s")
		require.NoError(t, err)
		require.Equal(t, &client.Entries{Values: map[string]string{
			"Content-Type": "application/json", "X-Api-Key": api.Mask, "X-Other": api.Mask,
		}}, at.Push.Headers)

		_, err = r.tryApply(strings.Replace(exported, first, second, 1))
		require.ErrorContains(t, err, "push-secret, push-header X-Api-Key")
		require.NotContains(t, r.apply(file(second, "token-3")), "token-3")
		requirePush(second, "token-3")

		_, err = r.tryApply(strings.NewReplacer(" s:", " copy:", "signed: true", "push-secret: "+webhookSecret).Replace(exported))
		require.ErrorContains(t, err, "write the real value")
	})
}
