package sqsclient

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/iam/awscredentials"
)

type response struct {
	status int // 0 stands for a broken connection
	body   string
}

// script is a transport that gives its responses in order, and repeats the last.
type script struct {
	responses []response
	requests  []*http.Request
	bodies    []string
}

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	next := s.responses[min(len(s.requests), len(s.responses)-1)]
	body, err := io.ReadAll(r.Body)
	s.requests, s.bodies = append(s.requests, r), append(s.bodies, string(body))
	if err != nil || next.status == 0 {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: next.status, Header: http.Header{"Content-Type": {jsonType}}, Body: io.NopCloser(strings.NewReader(next.body))}, nil
}

func newScript(responses ...response) (*script, *Client) {
	s := &script{responses: responses}
	return s, New(Config{Name: "the source", Endpoints: []string{"http://a.test", "http://b.test"}, Region: "r",
		Credentials: awscredentials.Static("i", "k", "t"), Transport: s})
}

func TestRetries(t *testing.T) {
	ok := response{200, `{"QueueUrl":"u"}`}
	for name, row := range map[string]struct {
		responses []response
		hosts     string
		err       string
	}{
		"server error, then a broken connection": {[]response{{503, ""}, {}, ok}, "a b a", ""},
		"throttling":                             {[]response{{403, `{"__type":"com.amazonaws.sqs#RequestThrottled"}`}, ok}, "a b", ""},
		"no endpoint has ever responded":         {[]response{{}}, "a b", "GetQueueUrl at the source: no response from http://b.test: connection refused"},
		"refusal":                                {[]response{{403, `{"__type":"x#AccessDenied","message":"no\u001b"}`}}, "a", `AccessDenied: no\x1b`},
		"refusal in XML":                         {[]response{{400, `<ErrorResponse><Error><Code>C</Code><Message>m</Message></Error></ErrorResponse>`}}, "a", "C: m"},
		"redirect":                               {[]response{{307, ""}}, "a", "HTTP status 307: Temporary Redirect"},
		"another service":                        {[]response{{200, "<html>"}}, "a", "http://a.test is not an SQS endpoint"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, c := newScript(row.responses...)
			_, err := c.QueueURL(t.Context(), "q")
			if row.err == "" {
				require.NoError(t, err, name)
			} else {
				require.ErrorContains(t, err, row.err, name)
			}
			var hosts []string
			for _, r := range s.requests {
				hosts = append(hosts, strings.TrimSuffix(r.Host, ".test"))
				require.Equal(t, "t", r.Header.Get("X-Amz-Security-Token"))
				require.Contains(t, r.Header.Get("Authorization"), "x-amz-security-token")
			}
			require.Equal(t, row.hosts, strings.Join(hosts, " "), name)
		})
	}
}

func TestRetriesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := newScript(response{500, ""})
		start := time.Now()
		_, err := c.QueueURL(t.Context(), "q")
		require.True(t, IsUnavailable(err))
		require.WithinRange(t, time.Now(), start.Add(retryPeriod), start.Add(retryPeriod+maxRetryPause))
	})
}

func TestListQueuesFollowsTokens(t *testing.T) {
	s, c := newScript(response{200, `{"QueueUrls":["a"],"NextToken":"n"}`}, response{200, `{"QueueUrls":["b"]}`})
	urls, err := c.ListQueues(t.Context(), "p")
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, urls)
	require.JSONEq(t, `{"MaxResults":1000,"QueueNamePrefix":"p","NextToken":"n"}`, s.bodies[1])
}

func TestBatchRetriesOnlyTemporaryFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := newScript(
			response{200, `{"Successful":[{"Id":"0"}],"Failed":[{"Id":"1","Code":"InternalError"},{"Id":"2","Code":"Invalid","SenderFault":true}]}`},
			response{200, `{"Successful":[{"Id":"1"}]}`})
		results, _ := c.Delete(t.Context(), "u", []*Message{{ReceiptHandle: "a"}, {ReceiptHandle: "b"}, {ReceiptHandle: "c"}})
		require.NoError(t, errors.Join(results[:2]...))
		require.ErrorContains(t, results[2], "Invalid")
		require.JSONEq(t, `{"QueueUrl":"u","Entries":[{"Id":"1","ReceiptHandle":"b"}]}`, s.bodies[1])
	})
}

func TestSendNeedsAnAcknowledgementWithTheRightDigests(t *testing.T) {
	m := &Message{Body: "x", Attributes: Attributes{"a": {DataType: "Number", StringValue: "1"}}, SystemAttributes: map[string]string{traceHeader: "Root=1"}}
	body, attributes, system := md5Hex([]byte("x")), m.Attributes.Digest(), m.sendableSystemAttributes().Digest()
	good := `{"Successful":[{"Id":"0","MD5OfMessageBody":"` + body + `","MD5OfMessageAttributes":"` + attributes + `","MD5OfMessageSystemAttributes":"` + system + `"}]}`
	send := func(text string) error {
		_, c := newScript(response{200, text})
		results, _ := c.Send(t.Context(), "u", []*Message{m})
		return results[0]
	}
	require.NoError(t, send(good))
	for _, digest := range []string{body, attributes, system} {
		require.ErrorContains(t, send(strings.Replace(good, digest, "", 1)), "MD5 digest")
	}
	require.ErrorContains(t, send(`{}`), "no result for 1 of 1 entries")
}

func TestDigestOfAttributes(t *testing.T) {
	for want, attributes := range map[string]Attributes{
		"235c5c510d26fb653d073faed50ae77c": {"timestamp": {DataType: "Number", StringValue: "1493147359900"}},
		"fca026605781cb4126a1e9044df24232": {"Hello": {DataType: "String", StringValue: "There"}, "General": {DataType: "String", StringValue: "Kenobi"}},
		"9c554bf269f076b0108eb1ac00bb70f0": {"b": {DataType: "Binary", BinaryValue: []byte{2, 3, 4}}},
	} {
		require.Equal(t, want, attributes.Digest())
	}
}
