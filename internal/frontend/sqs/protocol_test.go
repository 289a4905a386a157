package sqs

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/base/clock"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/http1"
	"github.com/opencmq/cmq/internal/frontend/tlsconn"
	"github.com/opencmq/cmq/internal/iam/quota"
)

func TestAccepts(t *testing.T) {
	const signed = "Authorization: AWS4-HMAC-SHA256 Credential=x\r\n"
	for _, c := range []struct {
		headers, query, body string
		want                 bool
	}{
		{"X-AMZ-TARGET: AmazonSQS.ListQueues\r\n", "", "{}", true},
		{"X-Amz-Target: AmazonSQS.SendMessage\r\n", "", `{"MessageBody":"&SecretId=1"}`, true},
		{signed, "", "Action=ListQueues", true},
		{"Authorization: AWS4-ECDSA-P256-SHA256 x\r\n", "", "", true},
		{"", "Action=ListQueues&X-Amz-Algorithm=AWS4-HMAC-SHA256", "", true},
		{"", "", "Action=ListQueues&Version=2012-11-05", true},
		{"", "Version=2010-03-31", "", true},
		{"", "AWSAccessKeyId=a&SignatureVersion=2", "", true},
		{signed, "", "Action=SendMessage&SecretId=a", false},
		{"X-Amz-Target: x\r\n", "", "Action=SendMessage&SecretId=a", false},
		{"", "Version=2012-11-05", "SecretId=a", false},
		{"Authorization: Basic YTpi\r\n", "", "Action=ListQueue&appId=1", false},
		{"", "", "Action=SendMessage&appId=1&msgBody=Version=2012-11-05", false},
		{"", "", "", false},
	} {
		require.Equal(t, c.want, awscall.New(awscall.Config{}, Service()).Accepts(&http1.Request{Headers: []byte(c.headers), Query: []byte(c.query), Body: []byte(c.body)}), "%+v", c)
	}
}

// query sends a request of the Query protocol, and returns the status and the body without its XML declaration and request id.
func (r *rig) query(method, target, body string) (int, string) {
	r.t.Helper()
	response, text := r.send(r.request(method, target, "", body))
	require.Equal(r.t, "text/xml", response.Header.Get("Content-Type"))
	text = strings.TrimPrefix(text, `<?xml version="1.0" encoding="UTF-8"?>`)
	return response.StatusCode, strings.Replace(text, response.Header.Get("x-amzn-RequestId"), "ID", 1)
}

func TestQueryProtocol(t *testing.T) {
	r := newRig(t)
	const namespace = ` xmlns="http://queue.amazonaws.com/doc/2012-11-05/">`
	const metadata = "<ResponseMetadata><RequestId>ID</RequestId></ResponseMetadata>"
	_, body := r.query("GET", "/?Action=CreateQueue&Attribute.1.Name=VisibilityTimeout&Attribute.1.Value=5&QueueName=a", "")
	require.Equal(t, "<CreateQueueResponse"+namespace+"<CreateQueueResult><QueueUrl>http://"+r.host+"/000000000001/a</QueueUrl></CreateQueueResult>"+
		metadata+"</CreateQueueResponse>", body)

	_, body = r.query("POST", "/000000000001/a", "Action=GetQueueAttributes&AttributeName.1=VisibilityTimeout")
	require.Contains(t, body, "<GetQueueAttributesResult><Attribute><Name>VisibilityTimeout</Name><Value>5</Value></Attribute></GetQueueAttributesResult>")
	_, body = r.query("POST", "/000000000001/a", "Action=GetQueueAttributes&AttributeName.1=VisibilityTimeout&QueueUrl=q")
	require.Contains(t, body, "<Value>30</Value>", "QueueUrl takes precedence over the path")

	const entry = "&SendMessageBatchRequestEntry."
	_, body = r.query("POST", "/", "Action=SendMessageBatch&QueueUrl=a"+entry+"1.Id=x"+entry+"1.MessageBody=%3C%0D"+entry+"1.MessageAttribute.1.Name=n"+
		entry+"1.MessageAttribute.1.Value.DataType=String"+entry+"1.MessageAttribute.1.Value.StringValue=v"+entry+"2.Id=y"+entry+"2.MessageBody=%00")
	require.Regexp(t, "<SendMessageBatchResultEntry><Id>x</Id><MessageId>.*</SendMessageBatchResultEntry>"+
		"<BatchResultErrorEntry><Id>y</Id><SenderFault>true</SenderFault><Code>InvalidMessageContents</Code>", body)

	_, body = r.query("POST", "/a", "Action=ReceiveMessage&MessageAttributeNames.1=All")
	require.Contains(t, body, "<Body>&lt;&#xD;</Body>")
	require.Contains(t, body, "<MessageAttribute><Name>n</Name><Value><StringValue>v</StringValue><DataType>String</DataType></Value></MessageAttribute>")
	handle := regexp.MustCompile("<ReceiptHandle>(.*)</ReceiptHandle>").FindStringSubmatch(body)[1]
	_, body = r.query("POST", "/a", "Action=DeleteMessage&ReceiptHandle="+handle)
	require.Equal(t, "<DeleteMessageResponse"+namespace+metadata+"</DeleteMessageResponse>", body)
	_, body = r.query("POST", "/a", "Action=ReceiveMessage")
	require.Contains(t, body, "<ReceiveMessageResult></ReceiveMessageResult>")

	status, body := r.query("POST", "/000000000001/none", "Action=PurgeQueue")
	require.Equal(t, 400, status)
	require.Equal(t, "<ErrorResponse"+namespace+"<Error><Type>Sender</Type><Code>AWS.SimpleQueueService.NonExistentQueue</Code>"+
		"<Message>The specified queue does not exist.</Message></Error><RequestId>ID</RequestId></ErrorResponse>", body)
	for form, code := range map[string]string{
		"": "MissingAction", "Action=Fly": "InvalidAction", "Action=PurgeQueue": "MissingParameter", "Action=%zz": "MalformedQueryString",
		"Action=ListQueues&MaxResults=x": "InvalidParameterValue", strings.Repeat("a=1&", awscall.MaxParameters+1): "InvalidParameterValue",
	} {
		_, body = r.query("POST", "/", form)
		require.Contains(t, body, "<Code>"+code+"</Code>", form)
	}
}

func TestQueryFormOfBatchesWithReceiptHandles(t *testing.T) {
	r := newRig(t)
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	for _, action := range []string{"ChangeMessageVisibilityBatch", "DeleteMessageBatch"} {
		first, second := action+"RequestEntry.1.", action+"RequestEntry.2."
		form := url.Values{
			"Action": {action}, "QueueUrl": {"q"},
			first + "Id": {"good"}, first + "ReceiptHandle": {r.receive("q")[0].ReceiptHandle}, second + "Id": {"bad"}, second + "ReceiptHandle": {"x"},
		}
		if action != "DeleteMessageBatch" {
			form.Set(first+"VisibilityTimeout", "0")
			form.Set(second+"VisibilityTimeout", "0")
		}
		_, body := r.query("POST", "/", form.Encode())
		require.Contains(t, body, "<"+action+"ResultEntry><Id>good</Id>")
		require.Contains(t, body, "<BatchResultErrorEntry><Id>bad</Id>")
	}
	require.Equal(t, "0 0 0", r.counts("q"))
}

func TestTLS(t *testing.T) {
	r := newRig(t)
	r.set("q", "Policy", `{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}}`)
	certified := httptest.NewTLSServer(http.NotFoundHandler()) // provides a certificate, and a client that trusts it
	defer certified.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r.serve(&tlsconn.Listener{Listener: listener, Config: func() *tls.Config { return certified.TLS }, Logger: slog.New(slog.DiscardHandler)})
	r.scheme, r.client = "https", certified.Client()
	require.Equal(t, `{"QueueUrl":"https://`+r.host+`/000000000001/q"}`, r.ok("GetQueueUrl", `{"QueueName":"q"}`))
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
}

func TestJSONError(t *testing.T) {
	r := newRig(t)
	response, body := r.send(r.request("POST", "/", "GetQueueUrl", `{"QueueName":"none"}`))
	require.Equal(t, `{"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"The specified queue does not exist."}`, body)
	require.Equal(t, "AWS.SimpleQueueService.NonExistentQueue;Sender", response.Header.Get("x-amzn-query-error"))
	require.False(t, response.Close, "a client's mistake does not cost it the connection")
	r.fails("400 InvalidAction", "Fly", "{}")
	r.fails("400 InvalidParameterValue", "ListQueues", "{")
	require.Equal(t, "{}", r.ok("PurgeQueue", `{"QueueUrl":"q","Unknown":1}`))
}

func TestAuthentication(t *testing.T) {
	r := newRig(t)
	code := func(change func(*http.Request)) string {
		request := r.request("POST", "/", "ListQueues", "{}")
		change(request)
		response, _ := r.send(request)
		return response.Status[:4] + response.Header.Get("x-amzn-query-error")
	}
	require.Equal(t, "403 MissingAuthenticationToken;Sender", code(func(q *http.Request) { q.Header.Del("Authorization") }))
	require.Equal(t, "400 IncompleteSignature;Sender", code(func(q *http.Request) { q.Header.Del("X-Amz-Date") }))
	require.Equal(t, "403 SignatureDoesNotMatch;Sender", code(func(q *http.Request) { q.Header.Set("X-Amz-Target", "AmazonSQS.DeleteQueue") }))
	require.Equal(t, "400 InvalidParameterValue;Sender", code(func(q *http.Request) { q.Header.Set("X-Long", strings.Repeat("x", awscall.MaxHeaderBytes)) }))
	r.user = "nobody"
	r.fails("403 InvalidClientTokenId", "ListQueues", "{}")

	request, err := http.NewRequest("GET", "http://"+r.host+"/?Action=ListQueues&AWSAccessKeyId=1&SignatureVersion=2&Signature=x", nil)
	require.NoError(t, err)
	response, body := r.send(request)
	require.Equal(t, 403, response.StatusCode)
	require.Contains(t, body, "Signature Version 4")
}

// A client that is configured with a forward proxy sends an absolute URL, which net/http reads.
func TestAbsoluteURL(t *testing.T) {
	r := newRig(t)
	r.client.Transport = &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: r.host})}
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	require.Equal(t, "a", bodies(r.receive("q")))
	r.fails("400 NonExistentQueue", "PurgeQueue", `{"QueueUrl":"none"}`)
	for r.port.Port().Reserved() != 0 { // the port releases a request's memory after it has written the response
		runtime.Gosched()
	}
}

func TestOtherServices(t *testing.T) {
	r := newRig(t)
	r.users.Grant("1", "7")
	r.service = "sts"
	_, body := r.query("POST", "/", "Action=GetCallerIdentity&Version=2011-06-15")
	require.Contains(t, body, `<GetCallerIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><GetCallerIdentityResult>`+
		`<Arn>arn:aws:iam::000000000001:root</Arn><UserId>000000000001</UserId><Account>000000000001</Account>`)
	r.user = "7"
	_, body = r.query("POST", "/", "Action=GetCallerIdentity")
	require.Contains(t, body, "<Arn>arn:aws:iam::000000000001:user/7</Arn>")
	for service, action := range map[string]string{"sts": "AssumeRole", "sns": "ListTopics", "s3": "ListQueues"} {
		r.service = service
		status, body := r.query("POST", "/", "Action="+action)
		require.Equal(t, 400, status)
		require.Contains(t, body, "<Code>InvalidAction</Code>")
	}
}

func TestFailuresOfTheServer(t *testing.T) {
	var isolated atomic.Bool
	r := newRig(t, func(_ *cmqhttp.Config, c *awscall.Config) { c.Unavailable = isolated.Load })
	for err, want := range map[error]string{
		errors.New("broken"): "500 InternalError", context.DeadlineExceeded: "500 InternalError", api.ErrDiskFull: "503 ServiceUnavailable",
		api.ErrHeapFull: "403 OverLimit", api.ErrThrottled: "403 RequestThrottled", api.ErrTryAnotherNode: "503 ServiceUnavailable",
	} {
		r.fake.Fail(err)
		r.fails(want, "SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
		r.fails(want, "SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"}]}`)
	}
	r.fake.Fail(api.ErrQueueNameBusy)
	r.fails("400 QueueDeletedRecently", "SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	isolated.Store(true)
	r.fails("503 ServiceUnavailable", "ListQueues", "{}")
}

func TestPermissions(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", `{"QueueName":"secret"}`)
	r.users.Grant("1", "7", `{"version":"2.0","statement":[{"effect":"allow","action":["name/cmqqueue:SendMessage","name/cmqqueue:ListQueue"],`+
		`"resource":["qcs::cmqqueue:::queueName/uin/*/q"]}]}`)
	r.user = "7"
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`)
	require.NotContains(t, r.ok("ListQueues", "{}"), "secret")
	require.Contains(t, r.fails("403 AccessDenied", "SendMessage", `{"QueueUrl":"secret","MessageBody":"a"}`), "lacks the permission")
	for name := range actions {
		if name != "ListQueues" && name != "CancelMessageMoveTask" {
			for _, queue := range []string{"secret", "missing"} {
				r.fails("403 AccessDenied", name, `{"QueueUrl":%q,"QueueName":%[1]q,"SourceArn":%q}`, queue, arnOf+queue)
			}
		}
	}
	r.fails("403 AccessDenied", "CancelMessageMoveTask", `{"TaskHandle":%q}`, formatTaskHandle(1, arnOf+"secret"))

	r.users.Grant("1", "7", `{"version":"2.0","statement":[{"effect":"allow","action":["name/cmqqueue:CreateQueue"],"resource":["*"]}]}`)
	r.ok("CreateQueue", `{"QueueName":"secret"}`)
	r.fails("403 AccessDenied", "CreateQueue", `{"QueueName":"secret","Attributes":{"VisibilityTimeout":"30"}}`)

	r.user = "2"
	r.fails("400 NonExistentQueue", "PurgeQueue", `{"QueueUrl":"/000000000001/q"}`)
	r.ok("CreateQueue", `{"QueueName":"q"}`)
	r.fails("400 NonExistentQueue", "SendMessage", `{"QueueUrl":"/000000000001/q","MessageBody":"a"}`)
	require.Equal(t, "0 0 0", r.counts("q"), "another account's number never means the caller's queue")
}

func TestQuotas(t *testing.T) {
	now := clock.NewManual(time.Unix(1, 0))
	now.Advance(time.Minute)
	quotas := quota.NewLimiter(now)
	r := newRig(t, func(port *cmqhttp.Config, _ *awscall.Config) { port.Quotas = quotas })
	const send = `{"QueueUrl":"q","MessageBody":"a"}`
	for _, q := range []api.AccountQuotas{{Requests: 1000}, {QueueRequests: 1000}} {
		quotas.Set(nil)
		r.ok("SendMessage", send)
		handle := r.receive("q")[0].ReceiptHandle
		quotas.Set(map[string]*api.AccountQuotas{"1": &q})
		for quotas.Take("1", 0) == nil && quotas.TakeForQueue("1", "q") == nil {
		}
		require.Contains(t, r.fails("403 RequestThrottled", "SendMessage", send), "1000 requests a second")
		r.ok("DeleteMessage", `{"QueueUrl":"q","ReceiptHandle":%q}`, handle)
	}
	quotas.Set(map[string]*api.AccountQuotas{"1": {Backlog: 5}})
	quotas.SetBacklog("1", 5)
	r.fails("403 OverLimit", "SendMessage", send)
	r.fails("403 OverLimit", "SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"}]}`)
}

func TestSharedQueue(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", `{"QueueName":"private"}`)
	r.ok("SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"RedrivePolicy":%q}}`, `{"deadLetterTargetArn":"`+arnOf+`private"}`)
	r.ok("CreateQueue", `{"QueueName":"source","Attributes":{"RedrivePolicy":%q}}`, redriveTo("q", 1))
	r.ok("StartMessageMoveTask", `{"SourceArn":%q,"DestinationArn":%q}`, arnOf+"q", arnOf+"private")
	r.user = "2"
	r.fails("400 NonExistentQueue", "SendMessage", `{"QueueUrl":"/000000000001/partner","MessageBody":"a"}`)
	r.ok("SendMessage", `{"QueueUrl":"/000000000002/partner","MessageBody":"a"}`)
	r.fails("403 AccessDenied", "ReceiveMessage", `{"QueueUrl":"partner"}`)
	require.NotContains(t, r.attributes("partner"), "RedrivePolicy", "the names of the owner's other queues are private")
	require.Equal(t, `{"Results":[]}`, r.ok("ListMessageMoveTasks", `{"SourceArn":"arn:aws:sqs:r:000000000002:partner"}`))
}
