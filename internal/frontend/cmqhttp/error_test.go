package cmqhttp

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

const (
	dlq0 = `{"deadLetterQueue":"dead","policy":0,"maxReceiveCount":3}`
	big  = 1 << 20
)

// TestBackendErrors: refusals that need a particular state of the queue.
func TestBackendErrors(t *testing.T) {
	r := newRig(t)
	r.limit(func(l *api.Limits) { l.QueuesPerOwner = 8 })
	r.ok("CreateQueue", "queueName=dead")
	for i := range 6 {
		r.ok("CreateQueue", fmt.Sprintf("queueName=s%d", i), "deadLetterPolicy="+dlq0)
	}
	r.want(r.do("CreateQueue", "queueName=s7", "deadLetterPolicy="+dlq0), refusal("4000", "(10780)the deadLetter Queue bind too many times"))
	r.ok("CreateQueue", "queueName=q")
	r.want(r.do("CreateQueue", "queueName=more"), refusal("4450", "(10220)number of queues has reached the limit"))
	r.ok("SetQueueAttributes", "queueName=q", "maxInFlight=1", "rewindSeconds=60")
	r.ok("BatchSendMessage", "queueName=q", "msgBody.0=a", "msgBody.1=b")
	r.ok("ReceiveMessage", "queueName=q")
	r.want(r.do("ReceiveMessage", "queueName=q"), refusal("6070", "(10690)too many unacked(inactive) messages or delayed messages"))

	for _, c := range []struct {
		err    error
		answer string
	}{
		{api.ErrHeapFull, refusal("4410", "(10240)reach maximum retention number of message")},
		{api.ErrDiskFull, refusal("6080", "(10800)the disks of the server are full, please try later: "+
			"deleting messages frees space; an operator can add space, or see what uses it with: cmq cluster status")},
		{api.ErrQueueNameBusy, refusal("6040", "(10660)it will take some time to release resources of previous queue before you create a new one with the same name, please try later")},
		{api.ErrThrottled, refusal("4420", "(10250)qps throttling")},
		{api.ErrFrequency, refusal("4480", "(10460)exceed interface frequency limit, please slow down")},
		{api.ErrPermission, refusal("4000", "(10461)no cam authentication")},
		{fmt.Errorf("route: %w", api.ErrBusy), refusal("4420", "(10250)qps throttling")},
		{api.ErrUnknownOutcome, refusal("6000", "(10090)send message failed")},
		{errors.New("disk on fire"), refusal("6000", "(10090)send message failed")},
	} {
		r.fake.Fail(c.err)
		r.want(r.do("SendMessage", "queueName=q", "msgBody=x"), c.answer)
	}
	for action, text := range map[string]string{
		"CreateQueue": "(10050)server internal error", "ListQueue": "(10190)list queue failed", "GetQueueAttributes": "(10160)get queue attributes failed",
		"SetQueueAttributes": "(10170)set queue attributes failed", "DeleteQueue": "(10180)delete queue failed", "RewindQueue": "(10050)server internal error",
		"ClearQueue": "(10050)server internal error", "ListDeadLetterSourceQueues": "(10190)list queue failed",
		"UnbindDeadLetterQueue": "(10170)set queue attributes failed", "SendMessage": "(10090)send message failed", "BatchSendMessage": "(10090)send message failed",
		"ReceiveMessage": "(10130)recieve message failed", "BatchReceiveMessage": "(10130)recieve message failed", "DeleteMessage": "(10140)delete message failed", "BatchDeleteMessage": "(10140)delete message failed",
		"ChangeMessageVisibility": "(10810)change message visibility failed", "BatchChangeMessageVisibility": "(10810)change message visibility failed",
	} {
		r.want(r.do(action, "queueName=q", "deadLetterQueueName=q", "startConsumeTime=1", "numOfMsg=1", "visibilityTimeout=1", bodyFor(action), handleFor(action)), refusal("6000", text))
	}
}

// An unavailable node responds with a status that makes clients and load balancers try another node.
func TestUnavailableNodeAnswers503(t *testing.T) {
	unavailable := false
	r := newRig(t, func(c *Config) { c.Unavailable = func() bool { return unavailable } })
	r.ok("CreateQueue", "queueName=q")
	send := sign("POST", testHost, "/", fields("Action=SendMessage", "queueName=q", "msgBody=x")).Encode()
	post := func(body string) *httptest.ResponseRecorder {
		request := httptest.NewRequest("POST", "/", strings.NewReader(body))
		request.Host = testHost
		recorder := httptest.NewRecorder()
		r.server.ServeHTTP(recorder, request)
		return recorder
	}
	check := func(answer *httptest.ResponseRecorder) {
		t.Helper()
		require.Equal(t, http.StatusServiceUnavailable, answer.Code)
		require.Equal(t, "close", answer.Header().Get("Connection"))
		require.Equal(t, "0", answer.Header().Get("Retry-After"))
		require.Contains(t, answer.Body.String(), `{"code":4420,"message":"(10250)this server has no contact with the others, please try another one"`)
	}
	r.fake.Fail(fmt.Errorf("route: %w", api.ErrNoContact))
	check(post(send))
	r.fake.Fail(nil)
	require.Equal(t, http.StatusOK, post(send).Code)
	unavailable = true
	check(post(send))
	check(post("")) // like a client's health check
	unavailable = false
	require.Equal(t, http.StatusOK, post("").Code)
}

// Load balancers can check readiness without a key.
func TestReadinessCheckNeedsNoKey(t *testing.T) {
	ready := false
	r := newRig(t, func(c *Config) { c.Ready = func() bool { return ready } })
	status := func(target string) int {
		recorder := httptest.NewRecorder()
		r.server.ServeHTTP(recorder, httptest.NewRequest("GET", target, nil))
		return recorder.Code
	}
	require.Equal(t, http.StatusServiceUnavailable, status("/readyz"))
	require.Equal(t, http.StatusOK, status("/"), "who is here already may go on")
	ready = true
	require.Equal(t, http.StatusOK, status("/readyz"))
}

func bodyFor(action string) string {
	if action == "SendMessage" {
		return "msgBody=x"
	}
	return "msgBody.1=x"
}

func handleFor(action string) string {
	if action == "DeleteMessage" || action == "ChangeMessageVisibility" {
		return "receiptHandle=1"
	}
	return "receiptHandle.1=1"
}

// A panic yields error 6000 and leaves the server usable.
func TestPanic(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=q")
	r.server.config.Backend = frontend.NewBackend(panickingBackend{r.fake})
	r.want(r.do("ReceiveMessage", "queueName=q"), refusal("6000", "(10050)server internal error"))
	r.server.config.Backend = frontend.NewBackend(r.fake)
	r.ok("ListQueue")
}

// panickingBackend is a backend with a bug.
type panickingBackend struct{ frontend.Unguarded }

func (panickingBackend) Start(api.Caller, string, string, api.Call, func(*api.Reply, error)) api.Pending {
	panic("BUG: planted")
}

func TestAppIDReplacesTheSignatureIfConfigured(t *testing.T) {
	r := newRig(t, func(c *Config) { c.AppIDOwner = "alice" })
	r.want(r.post("Action=ListQueue&appId=1"), `{"code":0,"message":"","requestId":"1","totalCount":0,"queueList":[]}`)
}

func TestMethods(t *testing.T) {
	r := newRig(t)
	for _, method := range []string{"PUT", "DELETE", "OPTIONS", "PATCH", "TRACE", "HEAD", "FOO"} {
		for _, body := range []string{"", "Action=ListQueue"} {
			request := httptest.NewRequest(method, "/v2/index.php?Action=ListQueue", strings.NewReader(body))
			r.want(r.serve(request), refusal("4000", "(10410)unexpected http "+method+" only GET or POST is supported"))
		}
	}
}

// TestForms covers valid and invalid form encodings.
func TestForms(t *testing.T) {
	r := newRig(t)
	good := sign("POST", testHost, "/", fields("Action=ListQueue")).Encode()
	list := `{"code":0,"message":"","requestId":"1","totalCount":0,"queueList":[]}`
	for _, c := range []struct{ name, body, want string }{
		{"as it should be", good, list},
		{"empty pairs", "&&" + good + "&", list},
		{"percent at the end", good + "&a=%", refusal("4000", "(10420)cannot parse body, or request size is more than 1MB")},
		{"percent, no number", good + "&a=%zz", refusal("4000", "(10420)cannot parse body, or request size is more than 1MB")},
		{"percent in a name", good + "&%f=1", refusal("4000", "(10420)cannot parse body, or request size is more than 1MB")},
		{"no name", good + "&=1", refusal("4000", "(10310)error: parameter  key format error")},
		{"action twice", good + "&Action=ListQueue", refusal("4000", "(10330)parameter Action is NOT a repeatable parameter")},
		{"unknown twice", good + "&x=1&x=1", refusal("4000", "(10330)parameter x is NOT a repeatable parameter")},
		{"list entry twice", good + "&msgBody.1=1&msgBody.1=2", refusal("4000", "(10330)parameter msgBody.1 is NOT a repeatable parameter")},
		{"same to the signature", good + "&msgBody.1=1&msgBody_1=2", refusal("4000", "(10310)error: parameter msgBody_1 key format error")},
		{"too many", good + strings.Repeat("&x=1", 300), refusal("4000", "(10110)request parameters error")},
		{"ten thousand", good + strings.Repeat("&x=1", 10000), refusal("4000", "(10110)request parameters error")},
		{"too large", good + "&x=" + strings.Repeat("x", 4<<20), refusal("4000", "(10420)cannot parse body, or request size is more than 1MB")},
		{"not a form", "\x00\xff\n{}", refusal("4000", "(10280)action is not existed")},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := *r
			r.t = t
			r.want(r.post(c.body), c.want)
		})
	}
	v := sign("POST", testHost, "/", fields("Action=ListQueue", "unknown=1", "un_known=2", "UserpollingWaitSeconds=30000", "Region=gz", "RequestClient=x", "Token=t"))
	r.want(r.post(v.Encode()), list)
}

// Both HTTP servers accept a request of exactly the size limit, with and without a known length, and free all reserved memory.
func TestRequestSizes(t *testing.T) {
	r, address := serveRig(t)
	limit := r.server.config.Limits.RequestBytes
	for _, size := range []int{3 << 10, 4 << 10, 64<<10 - 1, 64 << 10, 64<<10 + 1, limit, limit + 1, 2 * limit} {
		want := noQueues
		if size > limit {
			want = refusal("4000", "(10420)cannot parse body, or request size is more than 1MB")
		}
		for _, known := range []bool{true, false} {
			body := sign("POST", testHost, "/", fields("Action=ListQueue")).Encode()
			body += strings.Repeat("&", size-len(body))
			request := httptest.NewRequest("POST", "/", strings.NewReader(body))
			request.Host = testHost
			c := dial(t, address)
			if known {
				c.write(fmt.Sprintf("POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", testHost, size, body))
			} else {
				request.ContentLength = -1
				c.write(fmt.Sprintf("POST / HTTP/1.1\r\nHost: %s\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", testHost, size, body))
			}
			r.want(r.serve(request), want)
			_, _, answer := c.answer()
			r.want(answer, want)
			c.conn.Close()
		}
	}
	for r.server.Conns() > 0 {
		runtime.Gosched()
	}
	if n := r.server.port.Reserved(); n != 0 {
		t.Errorf("%d bytes counted after all requests", n)
	}
}

func TestUnavailableNodeSendsOnlyProxiesOfApi3Elsewhere(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Unavailable = func() bool { return true } })
	for forwardedFor, want := range map[string]int{"": http.StatusOK, "192.0.2.1": http.StatusServiceUnavailable} {
		request := httptest.NewRequest("POST", "/", strings.NewReader("{}"))
		request.Header.Set("X-TC-Action", "DescribeQueueDetail")
		request.Header.Set("Authorization", "TC3-HMAC-SHA256 any")
		if forwardedFor != "" {
			request.Header.Set("X-Forwarded-For", forwardedFor)
		}
		answer := httptest.NewRecorder()
		r.server.ServeHTTP(answer, request)
		require.Equal(t, want, answer.Code)
		require.Contains(t, answer.Body.String(), `"Code":"ResourceUnavailable"`)
	}
}
