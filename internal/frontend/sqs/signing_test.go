package sqs

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
	"github.com/opencmq/cmq/internal/frontend/frontendtest"
)

const testScope = "20231114/eu-west-1/sqs/aws4_request"

// signatureOf signs a canonical request with testDate and testScope.
func signatureOf(canonical string) string {
	key := []byte("AWS4" + frontendtest.Secret)
	for _, text := range append(strings.Split(testScope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", testDate, testScope, sha256.Sum256([]byte(canonical)))) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	return fmt.Sprintf("%x", key)
}

// signedListQueues returns a JSON request that has and signs the given headers, whose names must be in lower case. They replace the default
// headers, and an empty value removes a default header.
func (r *rig) signedListQueues(given map[string]string) *http.Request {
	headers := map[string]string{"host": r.host, "x-amz-date": testDate, "x-amz-target": "AmazonSQS.ListQueues"}
	maps.Copy(headers, given)
	maps.DeleteFunc(headers, func(_, value string) bool { return value == "" })
	request, err := http.NewRequest("POST", "http://"+r.host+"/", strings.NewReader("{}"))
	require.NoError(r.t, err)
	request.Host = headers["host"]
	names, lines := slices.Sorted(maps.Keys(headers)), ""
	for _, name := range names {
		request.Header.Set(name, headers[name])
		lines += name + ":" + headers[name] + "\n"
	}
	signed := strings.Join(names, ";")
	signature := signatureOf(fmt.Sprintf("POST\n/\n\n%s\n%s\n%x", lines, signed, sha256.Sum256([]byte("{}"))))
	request.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s", r.user, testScope, signed, signature))
	return request
}

func TestTencentActionHeaderTakesPrecedenceOverAWSHeaders(t *testing.T) {
	r := newRig(t)
	for _, request := range []*http.Request{r.request("POST", "/", "DeleteQueue", `{"QueueUrl":"q"}`), r.request("POST", "/q", "", "Action=DeleteQueue&Version=2012-11-05")} {
		request.Header.Set("X-TC-Action", "DescribeQueueDetail")
		response, err := r.client.Do(request)
		require.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		require.NoError(t, err)
		require.Empty(t, response.Header.Get("x-amzn-RequestId"))
		require.Contains(t, string(body), `{"Response":{"Error":{"Code":"AuthFailure`)
	}
	r.ok("GetQueueUrl", `{"QueueName":"q"}`)
}

func TestSignedHeaders(t *testing.T) {
	r := newRig(t)
	for name, headers := range map[string]map[string]string{
		"Date in HTTP's format":            {"x-amz-date": "", "date": "Tue, 14 Nov 2023 22:13:20 GMT"},
		"Date with a numeric time zone":    {"x-amz-date": "", "date": "Tue, 14 Nov 2023 22:13:20 -0000"},
		"Date in the format of X-Amz-Date": {"x-amz-date": "", "date": testDate},
		"X-Amz-Date overrides Date":        {"date": "Wed, 15 Nov 2023 00:00:00 GMT"},
		"a security token":                 {"x-amz-security-token": "any/token=="},
		"the length of the body":           {"content-length": "2"},
		"the hash of the body":             {"x-amz-content-sha256": fmt.Sprintf("%x", sha256.Sum256([]byte("{}")))},
	} {
		response, body := r.send(r.signedListQueues(headers))
		require.Equal(t, http.StatusOK, response.StatusCode, "%s: %s", name, body)
	}
	request := r.signedListQueues(map[string]string{"x-amz-security-token": "signed"})
	request.Header.Set("X-Amz-Security-Token", "changed")
	response, _ := r.send(request)
	require.Equal(t, "SignatureDoesNotMatch;Sender", response.Header.Get("x-amzn-query-error"))
}

func TestSignedHostMayOmitADefaultPort(t *testing.T) {
	r := newRig(t)
	for _, c := range []struct {
		signed, sent string
		status       int
	}{
		{"cmq.test", "cmq.test", 200}, {"cmq.test", "cmq.test:80", 200}, {"cmq.test", "cmq.test:443", 200},
		{"cmq.test:80", "cmq.test", 200}, {"cmq.test:443", "cmq.test", 200},
		{"cmq.test", "cmq.test:7670", 403}, {"cmq.test:7670", "cmq.test", 403}, {"other.test", "cmq.test", 403},
	} {
		request := r.signedListQueues(map[string]string{"host": c.signed})
		request.Host = c.sent // changes only the header; the client still connects to the rig
		response, body := r.send(request)
		require.Equal(t, c.status, response.StatusCode, "%+v: %s", c, body)
	}
}

// newRigWithSkew returns a rig that allows a clock skew of 15 minutes, and a function that sets the server's time relative to testDate.
func newRigWithSkew(t *testing.T) (*rig, func(time.Duration)) {
	var skew atomic.Int64
	r := newRig(t, func(port *cmqhttp.Config, c *awscall.Config) {
		start := c.Clock.Now()
		port.Window = 15 * time.Minute
		port.Clock = func() time.Time { return start.Add(time.Duration(skew.Load())) }
	})
	return r, func(d time.Duration) { skew.Store(int64(d)) }
}

func TestExpiredSignature(t *testing.T) {
	r, setSkew := newRigWithSkew(t)
	for _, sign := range []time.Duration{1, -1} {
		setSkew(sign * 15 * time.Minute)
		r.ok("ListQueues", "{}")
		setSkew(sign * (15*time.Minute + time.Second))
		require.Regexp(t, "^Signature expired", r.fails("403 SignatureDoesNotMatch", "ListQueues", "{}"))
	}
}

func TestPresignedURL(t *testing.T) {
	r, setSkew := newRigWithSkew(t)
	query := url.Values{
		"Action": {"SendMessage"}, "MessageBody": {"a"}, "X-Amz-Algorithm": {"AWS4-HMAC-SHA256"}, "X-Amz-Credential": {r.user + "/" + testScope},
		"X-Amz-Date": {testDate}, "X-Amz-SignedHeaders": {"host"}, "X-Amz-Expires": {"60"},
	}.Encode()
	signature := signatureOf(fmt.Sprintf("GET\n/000000000001/q\n%s\nhost:%s\n\nhost\n%x", query, r.host, sha256.Sum256(nil)))
	for age, want := range map[time.Duration]string{60 * time.Second: "<SendMessageResult>", 61 * time.Second: "<Code>SignatureDoesNotMatch</Code>"} {
		setSkew(age)
		request, err := http.NewRequest("GET", "http://"+r.host+"/000000000001/q?"+query+"&X-Amz-Signature="+signature, nil)
		require.NoError(t, err)
		_, body := r.send(request)
		require.Contains(t, body, want)
	}
	require.Equal(t, "a", bodies(r.receive("q")))
}

func TestJSONRequestToTheQueuePath(t *testing.T) {
	r := newRig(t)
	for _, queueURL := range []string{"http://" + r.host + "/000000000001/q", "https://sqs.eu-west-1.example.com/000000000001/q", "https://cmq.test:8443/000000000001/q"} {
		response, body := r.send(r.request("POST", "/000000000001/q", "SendMessage", fmt.Sprintf(`{"QueueUrl":%q,"MessageBody":"a"}`, queueURL)))
		require.Equal(t, http.StatusOK, response.StatusCode, body)
		require.Equal(t, "a", bodies(r.receive(queueURL)))
	}
}

func TestErrorShapes(t *testing.T) {
	r := newRig(t)
	for _, c := range []struct{ action, members, shape, header string }{
		{"SendMessage", `"MessageBody":"a","DelaySeconds":901`, "InvalidParameterValueException", "InvalidParameterValue"},
		{"SendMessage", `"MessageBody":""`, "MissingRequiredParameterException", "MissingParameter"},
		{"CreateQueue", `"QueueName":"q","Attributes":{"DelaySeconds":"1"}`, "QueueNameExists", "QueueAlreadyExists"},
		{"SendMessageBatch", `"Entries":[]`, "EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest"},
		{"DeleteMessage", `"ReceiptHandle":"x"`, "ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid"},
	} {
		response, body := r.send(r.request("POST", "/", c.action, `{"QueueUrl":"q",`+c.members+"}"))
		require.Equal(t, "com.amazonaws.sqs#"+c.shape, parse[map[string]string](t, body)["__type"])
		require.Equal(t, c.header+";Sender", response.Header.Get("x-amzn-query-error"))
	}
}

func TestServerErrorsHaveTheFaultTypeReceiver(t *testing.T) {
	r := newRig(t)
	for err, code := range map[error]string{errors.New("broken"): "InternalError", api.ErrDiskFull: "ServiceUnavailable"} {
		r.fake.Fail(err)
		response, _ := r.send(r.request("POST", "/", "SendMessage", `{"QueueUrl":"q","MessageBody":"a"}`))
		require.Equal(t, code+";Receiver", response.Header.Get("x-amzn-query-error"))
		_, body := r.query("POST", "/q", "Action=SendMessage&MessageBody=a")
		require.Contains(t, body, "<Type>Receiver</Type><Code>"+code+"</Code>")
	}
}

// The rows run in order, and later rows read the effects of earlier ones.
func TestQueryNamesOfListsAndMaps(t *testing.T) {
	r := newRig(t)
	const system = "&MessageSystemAttribute.1."
	for _, c := range []struct{ form, want string }{
		{"Action=AddPermission&Label=l&AWSAccountId.1=111111111111&AWSAccountId.2=222222222222&ActionName.1=SendMessage&ActionName.2=DeleteMessage", "<AddPermissionResponse"},
		{"Action=GetQueueAttributes&AttributeName.1=Policy", "SQS:SendMessage.*SQS:DeleteMessage.*111111111111:root.*222222222222:root"},
		{"Action=SendMessage&MessageBody=a" + system + "Name=AWSTraceHeader" + system + "Value.DataType=String" + system + "Value.StringValue=Root%3D1", "<MD5OfMessageSystemAttributes>"},
		{"Action=ReceiveMessage&MessageSystemAttributeName.1=AWSTraceHeader", "<Attribute><Name>AWSTraceHeader</Name><Value>Root=1</Value></Attribute>"},
		{"Action=SendMessage&MessageBody=b&MessageAttribute.1.Name=b&MessageAttribute.1.Value.DataType=Binary&MessageAttribute.1.Value.BinaryValue=AgME", "9c554bf269f076b0108eb1ac00bb70f0"},
		{"Action=ReceiveMessage&MessageAttributeName.1=b", "<BinaryValue>AgME</BinaryValue>"},
		{"Action=TagQueue&Tag.1.Key=a&Tag.1.Value=1&Tag.2.Key=b&Tag.2.Value=2", "<TagQueueResponse"},
		{"Action=UntagQueue&TagKey.1=a", "<UntagQueueResponse"},
		{"Action=ListQueueTags", "<ListQueueTagsResult><Tag><Key>b</Key><Value>2</Value></Tag></ListQueueTagsResult>"},
		{"Action=CreateQueue&QueueName=work&Attribute.Name=RedrivePolicy&Attribute.Value=" + url.QueryEscape(redriveTo("q", 1)), "/work</QueueUrl>"},
		{"Action=ListQueues", "<ListQueuesResult><QueueUrl>[^<]*/q</QueueUrl><QueueUrl>[^<]*/work</QueueUrl></ListQueuesResult>"},
		{"Action=ListDeadLetterSourceQueues", "<ListDeadLetterSourceQueuesResult><QueueUrl>[^<]*/work</QueueUrl></ListDeadLetterSourceQueuesResult>"},
		{"Action=StartMessageMoveTask&SourceArn=" + arnOf + "q", "<StartMessageMoveTaskResult><TaskHandle>"},
		{"Action=ListMessageMoveTasks&SourceArn=" + arnOf + "q", "<ListMessageMoveTasksResult><ListMessageMoveTasksResultEntry>.*<SourceArn>" + arnOf + "q</SourceArn>"},
	} {
		status, body := r.query("POST", "/000000000001/q", c.form)
		require.Equal(t, http.StatusOK, status, "%s: %s", c.form, body)
		require.Regexp(t, c.want, body, c.form)
	}
}
