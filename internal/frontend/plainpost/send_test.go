package plainpost

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/iam/policy"
)

// viaNetHTTP makes a target absolute, so that package http1 hands the request to net/http.
const viaNetHTTP = "http://localhost"

func TestBodyIsStoredByteForByte(t *testing.T) {
	r := newRig(t)
	for _, body := range []string{
		`{"total": "100%", "note": "a+b"} ` + "\r\n", "\x00\xff\xfe binary", "a=%41&a=+", "TopicArn=x&MessageBody=y",
		signed(toQueue, "DeleteQueue", "queueName=q"),
	} {
		chunks := fmt.Sprintf("1\r\n%s\r\n%x\r\n%s\r\n0\r\n\r\n", body[:1], len(body)-1, body[1:])
		for _, target := range []string{toQueue, viaNetHTTP + toQueue} {
			for _, text := range []string{
				request("POST", target, body, asSender, "Content-Type: "+formType),
				request("POST", target, body, "authorization: bearer hook:"+secret),
				request("POST", target, body, asSender, "User-Agent: aws-sdk-go", "X-TC-Action: DeleteQueue"),
				head("POST", target, asSender, "Transfer-Encoding: chunked") + chunks,
			} {
				p := r.raw(text)
				require.Equal(t, "200", p.outcome(), "%q: %s", text, p.text)
				m := r.takeOne()
				require.Equal(t, body, string(m.Body))
				require.Equal(t, strconv.FormatUint(uint64(m.ID), 10), p.MsgID)
			}
		}
	}
}

func TestSenderMayWaitForContinueAndPipeline(t *testing.T) {
	r := newRig(t)
	for _, target := range []string{toQueue, viaNetHTTP + toQueue} {
		conn, from := r.dial()
		io.WriteString(conn, head("POST", target, asSender, "Expect: 100-continue", "Content-Length: 4"))
		require.Equal(t, 100, r.read(from).status)
		io.WriteString(conn, "late")
		require.Equal(t, "200", r.read(from).outcome())
		require.Equal(t, "late", string(r.takeOne().Body))
	}
	conn, from := r.dial()
	io.WriteString(conn, request("POST", "/", signed("/", "SendMessage", "queueName=q", "msgBody=1"))+
		request("POST", toQueue, "2", asSender)+request("POST", "/typo", "x", basic("a", "b"))+
		request("POST", toQueue, "3", asSender))
	for _, status := range []int{200, 200, 404, 200} {
		require.Equal(t, status, r.read(from).status)
	}
	var bodies string
	for _, m := range r.take("q") {
		bodies += string(m.Body)
	}
	require.Equal(t, "123", bodies)
}

func TestURLGivesDelayGroupAndHeaders(t *testing.T) {
	r := newRig(t)
	p := r.post(toQueue+"?delay=30&group=shop%2F7&keep=X-Signature&keep=x-list&keep=X-Absent&keep=content-encoding", "x",
		"x-signature: sha256=<é>", "X-List: a", "X-List: b", "X-Other: c", "Content-Encoding: gzip")
	require.Equal(t, "200", p.outcome(), p.text)
	require.Empty(t, r.take("q"))
	r.clock.Advance(31 * time.Second)
	m := r.takeOne()
	require.Equal(t, "shop/7", m.Attributes.Keys().GroupID)
	require.Equal(t, map[string]string{"X-Signature": "sha256=<é>", "x-list": "a, b", "content-encoding": "gzip"},
		m.Attributes.HeaderMap())
}

func TestHostIsKeptByBothServers(t *testing.T) {
	r := newRig(t)
	for _, prefix := range []string{"", viaNetHTTP} {
		require.Equal(t, "200", r.post(prefix+toQueue+"?keep=Host", "x").outcome())
		require.NotEmpty(t, r.takeOne().Attributes.HeaderMap()["Host"], prefix)
	}
}

func TestPublishSucceedsOnlyIfASubscriptionGetsTheMessage(t *testing.T) {
	r := newRig(t)
	require.Equal(t, "422 no_subscription", r.post(toTopic, "x").outcome())
	r.cmq("Subscribe", "topicName=t", "subscriptionName=paid", "protocol=queue", "endpoint=q", "filterTag.1=paid",
		"notifyContentFormat=SIMPLIFIED")
	require.Equal(t, "422 no_match", r.post(toTopic+"?tag=new&unmatched=refuse", "x").outcome())
	require.Equal(t, "200", r.post(toTopic+"?tag=new&tag=paid&keep=X-Signature", "order", "X-Signature: s").outcome())
	messages, err := r.fake.Receive(t.Context(), "1", "q", 1, new(30*time.Second), 0)
	require.NoError(t, err)
	require.Equal(t, "order", string(messages[0].Body))
	require.Equal(t, map[string]string{"X-Signature": "s"}, messages[0].Attributes.HeaderMap())

	r.cmq("CreateTopic", "topicName=routed", "filterType=2")
	r.cmq("Subscribe", "topicName=routed", "subscriptionName=eu", "protocol=queue", "endpoint=q", "bindingKey.1=eu.*",
		"notifyContentFormat=SIMPLIFIED")
	require.Equal(t, "422 no_match", r.post("/topics/routed/messages?routing-key=us.paid&unmatched=refuse", "x").outcome())
	require.Equal(t, "200", r.post("/topics/routed/messages?routing-key=eu.paid", "x").outcome())
}

func TestIdempotencyKeyDeduplicatesWhereThereIsAWindow(t *testing.T) {
	r := newRig(t)
	r.cmq("CreateQueue", "queueName=once", "dedupWindowSeconds=60")
	r.cmq("CreateTopic", "topicName=once.fifo", "fifo=true")
	r.cmq("CreateQueue", "queueName=copies.fifo", "fifo=true")
	r.cmq("Subscribe", "topicName=once.fifo", "subscriptionName=all", "protocol=queue", "endpoint=copies.fifo",
		"notifyContentFormat=SIMPLIFIED")
	r.cmq("CreateTopic", "topicName=once", "rewindSeconds=60")
	r.cmq("CreateTopic", "topicName=off", "rewindSeconds=60", "dedupWindowSeconds=0")
	targets := []string{"/queues/once/messages", "/topics/once.fifo/messages?group=g", "/topics/once/messages"}
	for _, key := range []string{"evt_1", "with a space", strings.Repeat("k", 200), "id:" + secret} {
		header := "Idempotency-Key: " + key
		const off = "/topics/off/messages"
		require.NotEqual(t, r.post(off, "a", header).MsgID, r.post(off, "a", header).MsgID)
		for _, target := range targets {
			first, second := r.post(target, "a", header), r.post(target, "b", header)
			require.Equal(t, "200", first.outcome(), first.text)
			require.False(t, first.Duplicate)
			require.True(t, second.Duplicate, second.text)
			require.Equal(t, first.MsgID, second.MsgID)
		}
		require.NotEqual(t, r.post(toQueue, "a", header).MsgID, r.post(toQueue, "a", header).MsgID)
	}
	stored := r.take("once")
	require.Len(t, stored, 4)
	require.NotContains(t, stored[3].Attributes.Keys().DedupID, secret)
	require.Equal(t, "evt_1", stored[0].Attributes.Keys().DedupID)
	require.Equal(t, "404 queue_not_exist", r.post("/queues/none/messages", "a", "Idempotency-Key: k").outcome())
}

func TestRefusalsStoreNothing(t *testing.T) {
	r := newRig(t)
	r.keys.GrantSender("1", "narrow", policy.Scope{Queue: "other"})
	r.cmq("CreateTopic", "topicName=ordered.fifo", "fifo=true")
	r.cmq("CreateTopic", "topicName=routed", "filterType=2")
	post := func(target string, headers ...string) string { return request("POST", target, "x", headers...) }
	keep := func(name, header string) string { return post(toQueue+"?keep="+name, asSender, header) }
	for _, row := range []struct{ request, want, says string }{
		{post(toQueue), "401 no_key", "Basic authentication"},
		{post(toQueue, "Authorization: Basic !"), "401 no_key", ""},
		{post(toQueue, "Authorization: Bearer "+secret), "401 no_key", "Bearer ID:SECRET"},
		{post(toQueue, "Cookie: key=hook:"+secret), "401 no_key", ""},
		{post(toQueue, basic("hook", "wrong")), "401 wrong_key", ""},
		{post(toQueue, basic(secret, "hook")), "401 wrong_key", ""},
		{post(toQueue, basic("1", secret)), "403 not_sender", "cmq user create q-hook --account 1 && " +
			"cmq user grant q-hook sender --queue q --account 1 && cmq key create q-hook --account 1"},
		{post(toTopic, basic("1", secret)), "403 not_sender", "--topic t"},
		{post(toQueue, basic("narrow", secret)), "403 permission", "permission denied: user narrow"},
		{post(toQueue, asSender, "Origin: https://example.com"), "403 browser", ""},
		{post(toQueue, asSender, "Origin: null"), "403 browser", ""},
		{post(toQueue, "Sec-Fetch-Site: same-origin"), "403 browser", ""},
		{head("GET", toQueue), "405 method", ""},
		{request("PUT", toQueue, "x", asSender), "405 method", ""},
		{post("/queues/none/messages", asSender), "404 queue_not_exist", "there is no such queue"},
		{post("/topics/none/messages", asSender), "404 topic_not_exist", "there is no such topic"},
		{post("/topics/ordered.fifo/messages", asSender), "400 unsupported", "group=ID in the URL"},
		{post("/topics/routed/messages", asSender), "400 routing_key", "add routing-key=KEY"},
		{post("/queues/"+secret+"/messages", basic("narrow", secret)), "400 parameter", "has the secret key"},
		{request("POST", toQueue, "", asSender), "400 body_empty", ""},
		{request("POST", toQueue, strings.Repeat("x", 1025), asSender), "413 msg_size", "cmq queue set q --max-size"},
		{head("POST", toQueue, asSender, "Content-Length: 999999999"), "413 msg_size", "no queue or topic accepts"},
		{head("POST", toQueue, asSender, "Transfer-Encoding: chunked") + "fffffff\r\n", "413 msg_size", ""},
		{post(toQueue, asSender, "Content-Encoding: gzip"), "415 content_encoding", "keep=Content-Encoding"},
		{post(toQueue+"?dealy=1", asSender), "400 parameter", `"dealy"; it can have: delay, group, keep`},
		{post(toQueue+"?tag=a", asSender), "400 parameter", "a queue has no"},
		{post(toTopic+"?delay=1", asSender), "400 parameter", "a topic has no"},
		{post(toQueue+"?delay=1s", asSender), "400 parameter", "number of seconds"},
		{post(toQueue+"?delay=-1", asSender), "400 parameter", "number of seconds"},
		{post(toQueue+"?delay=1&delay=2", asSender), "400 parameter", "only once"},
		{post(toQueue+"?group=", asSender), "400 parameter", "empty"},
		{post(toQueue+"?group=%zz", asSender), "400 parameter", "URL-encoded"},
		{post(toQueue+"?group=a+b", asSender), "400 group_id", ""},
		{post(toQueue+"?group="+secret, asSender), "400 parameter", "has the secret key"},
		{post(toQueue+"?"+secret, asSender), "400 parameter", "has the secret key"},
		{post(toTopic+"?"+strings.Repeat("tag=a&", 99), asSender), "400 parameter", "tags"},
		{keep("AUTHORIZATION", "A: b"), "400 parameter", "has credentials"},
		{keep("Cookie", "A: b"), "400 parameter", "has credentials"},
		{keep("X-Copy", "X-Copy: "+asSender), "400 parameter", "has the secret key"},
		{post(toQueue+"?keep=X-Copy", "Authorization: Bearer hook:"+secret, "X-Copy: "+asSender), "400 parameter",
			"has the secret key"},
		{keep("A,B", "A: b"), "400 parameter", "one header name"},
		{keep("A", "A: \xff"), "400 parameter", "UTF-8"},
		{keep("A", "A: "+strings.Repeat("b", 4096)), "400 parameter", "4096 bytes"},
	} {
		p := r.raw(row.request)
		assert.Equal(t, row.want, p.outcome(), "%.200q: %s", row.request, p.text)
		assert.Contains(t, p.Message, row.says)
		assert.Equal(t, p.status == 401, p.header.Get("WWW-Authenticate") == `Basic realm="cmq"`)
	}
	require.Empty(t, r.take("q"))
	r.keys.Delete("hook")
	require.Equal(t, "401 wrong_key", r.post(toQueue, "x").outcome())
}

func TestAuditLogNamesTheKeyButNotTheSecret(t *testing.T) {
	r := newRig(t)
	r.keys.GrantSender("1", "narrow", policy.Scope{Queue: "other"})
	r.raw(request("POST", toQueue, "x", basic("hook", "outdated")))
	r.raw(request("POST", toQueue, "x", basic(secret, "hook")))
	r.raw(request("POST", "/queues/"+secret+"/messages", "x", basic("narrow", secret)))
	records := fmt.Sprint(r.audit.Drain())
	require.Contains(t, records, "hook")
	require.NotContains(t, records, secret)
}

func TestServersThatResembleBrowsersMaySend(t *testing.T) {
	p := newRig(t).post(toQueue, "x", "Sec-Fetch-Mode: cors", "User-Agent: Mozilla/5.0", "Origin: events.example.com")
	require.Equal(t, "200", p.outcome(), p.text)
}

func TestKeyIsAcceptedOnlyOverTLSOrFromLoopback(t *testing.T) {
	r := newRig(t)
	const refused = "403 tls_required"
	for _, row := range []struct {
		from         origin
		header, want string
	}{
		{origin{"::1", false}, "Host: [::1]:7670", "200"},
		{origin{"192.0.2.1", true}, "Host: cmq.example.com", "200"},
		{origin{trustedProxy, false}, "X-Forwarded-Proto: https", "200"},
		{origin{trustedProxy, true}, "X-Forwarded-Proto: https", "200"},
		{origin{trustedProxy, true}, "X-Forwarded-Proto: http", refused},
		{origin{trustedProxy, false}, "X-Forwarded-For: 127.0.0.1", refused},
		{origin{"192.0.2.1", false}, "Host: localhost", refused},
		{origin{"192.0.2.1", false}, "X-Forwarded-Proto: https", refused},
		{origin{"127.0.0.1", false}, "X-Forwarded-For: 192.0.2.1", refused},
		{origin{"127.0.0.1", false}, "Via: 1.1 proxy", refused},
		{origin{"127.0.0.1", false}, "Host: cmq.example.com", refused},
	} {
		r.from.Store(&row.from)
		assert.Equal(t, row.want, r.post(toQueue, "x", row.header).outcome(), "%+v", row)
		viaFallback := r.post(toQueue, "x", row.header, "X-TC-Action: any")
		assert.Equal(t, row.want, viaFallback.outcome(), "%+v", row)
	}
	r.from.Store(&origin{address: trustedProxy})
	proxied := "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n" + request("POST", toQueue, "x", asSender)
	require.Equal(t, refused, r.raw(proxied).outcome())
}

func TestTemporaryFailuresAskForARepetition(t *testing.T) {
	r := newRig(t)
	for err, status := range map[error]int{
		api.ErrHeapFull: 429, api.ErrTooMany: 429, api.ErrDedupFull: 429,
		api.ErrDiskFull: 503, api.ErrMemoryFull: 503, api.ErrSiteDown: 503, api.ErrUpgradePending: 503,
		io.ErrUnexpectedEOF: 500, api.ErrInternal: 500, // a proxy would repeat a 503, and store the message twice
	} {
		r.fake.Fail(err)
		p := r.post(toQueue, "x")
		assert.Equal(t, status, p.status, "%v: %s", err, p.text)
		assert.Equal(t, "1", p.header.Get("Retry-After"))
	}
	r.fake.Fail(nil)
	r.keys.stale.Store(true)
	require.Equal(t, "503 try_another_node", r.post(toQueue, "TopicArn=x").outcome())
}

func TestQuotasAndRequestCountsApply(t *testing.T) {
	r := newRig(t)
	r.quotas.Set(map[string]*api.AccountQuotas{"1": {Requests: 1}})
	conn, from := r.dial()
	stored := uint64(0)
	for p := (response{}); p.status != 429; {
		io.WriteString(conn, request("POST", toQueue, "x", asSender))
		p = r.read(from)
		require.Contains(t, []string{"200", "429 rate_quota"}, p.outcome())
		if p.status == 200 {
			stored++
		}
	}
	counts := r.requests.All()
	require.Equal(t, stored, counts[frontend.RequestKind{Protocol: "plain-post", Action: "SendMessage"}])
	require.EqualValues(t, 1, counts[frontend.RequestKind{Protocol: "plain-post", Action: "SendMessage", Name: "429"}])
}
