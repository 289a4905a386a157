//go:build linux && soak

package overload

import (
	"bufio"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/opencmq/cmq/internal/iam/auth"
	"github.com/opencmq/cmq/test/support/cluster"
)

// floodWire is a send as bytes, which thousands of connections share. SDKs would need more memory and processor time
// than the nodes.
type floodWire struct {
	addr           string
	login, request []byte // login may be nil
	// exchange makes one request. A request that is throttled is neither accepted nor an error.
	exchange func(conn net.Conn, request []byte) (accepted, closes bool, err error)
}

// floodTarget is a node, with the key for plain POSTs.
type floodTarget struct {
	*cluster.Node
	sender senderKey
}

type senderKey struct{ SecretID, SecretKey string }

// floodProtocol sends a body to the queue or the topic named flood.
type floodProtocol struct {
	name string
	wire func(t *testing.T, n floodTarget, body string) floodWire
}

// floodProtocols begins with one of the HTTP port, and ends with TCP.
var floodProtocols = []floodProtocol{
	{"sqs", sqsWire}, {"sns", snsWire}, {"cmq2", api2Wire}, {"cmq3", api3Wire}, {"post", postWire}, {"tcp", tcpWire},
}

func newPost(t *testing.T, n floodTarget, path, contentType, body string) *http.Request {
	r, err := http.NewRequest(http.MethodPost, "http://"+n.HTTP+path, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Content-Type", contentType)
	return r
}

const formType = "application/x-www-form-urlencoded"

func signAWS(r *http.Request, service, body string) {
	scope := auth.Scope{Region: "us-east-1", Service: service}
	auth.SignSigV4(r, []byte(body), cluster.SecretID, cluster.SecretKey, scope, time.Now())
}

func sqsWire(t *testing.T, n floodTarget, body string) floodWire {
	body = `{"QueueUrl":"http://` + n.HTTP + `/flood","MessageBody":"` + body + `"}`
	r := newPost(t, n, "/", "application/x-amz-json-1.0", body)
	r.Header.Set("X-Amz-Target", "AmazonSQS.SendMessage")
	signAWS(r, "sqs", body)
	return httpWire(t, r, `"MessageId"`, "RequestThrottled")
}

func snsWire(t *testing.T, n floodTarget, body string) floodWire {
	request := func(form string) *http.Request {
		r := newPost(t, n, "/", formType, form)
		signAWS(r, "sns", form)
		return r
	}
	response, err := http.DefaultClient.Do(request("Action=ListTopics"))
	require.NoError(t, err)
	defer response.Body.Close()
	list, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	_, arn, _ := strings.Cut(string(list), "<TopicArn>")
	arn, _, _ = strings.Cut(arn, "<")
	form := url.Values{"Action": {"Publish"}, "TopicArn": {arn}, "Message": {body}}
	return httpWire(t, request(form.Encode()), "<MessageId>", "Throttl")
}

func api2Wire(t *testing.T, n floodTarget, body string) floodWire {
	form := url.Values{
		"Action": {"SendMessage"}, "queueName": {"flood"}, "msgBody": {body},
		"SecretId": {cluster.SecretID}, "Nonce": {"1"}, "Timestamp": {fmt.Sprint(time.Now().Unix())},
	}
	signed := &auth.Request{Method: http.MethodPost, Host: n.HTTP, Path: "/"}
	for name := range form {
		signed.Params = append(signed.Params, auth.Param{Name: []byte(name), Value: []byte(form.Get(name))})
	}
	auth.Sort(signed.Params)
	form.Set("Signature", auth.Sign(signed, cluster.SecretKey, false))
	return httpWire(t, newPost(t, n, "/", formType, form.Encode()), `{"code":0,`, "(10250)")
}

func api3Wire(t *testing.T, n floodTarget, body string) floodWire {
	body = `{"QueueName":"flood","DelaySeconds":0,"MsgContent":"` + body + `"}`
	now := time.Now().UTC()
	scope := now.Format(time.DateOnly) + "/tdmq/tc3_request"
	canonical := fmt.Sprintf("POST\n/\n\ncontent-type:application/json\nhost:%s\n\ncontent-type;host\n%x",
		n.HTTP, sha256.Sum256([]byte(body)))
	text := fmt.Sprintf("TC3-HMAC-SHA256\n%d\n%s\n%x", now.Unix(), scope, sha256.Sum256([]byte(canonical)))
	signature := []byte("TC3" + cluster.SecretKey)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, signature)
		mac.Write([]byte(part))
		signature = mac.Sum(nil)
	}
	r := newPost(t, n, "/", "application/json", body)
	r.Header.Set("X-TC-Action", "SendCmqMsg")
	r.Header.Set("X-TC-Version", "2020-02-17")
	r.Header.Set("X-TC-Timestamp", fmt.Sprint(now.Unix()))
	r.Header.Set("Authorization", fmt.Sprintf(
		"TC3-HMAC-SHA256 Credential=%s/%s, SignedHeaders=content-type;host, Signature=%x",
		cluster.SecretID, scope, signature))
	return httpWire(t, r, `"MsgId"`, "RequestLimitExceeded")
}

func postWire(t *testing.T, n floodTarget, body string) floodWire {
	r := newPost(t, n, "/queues/flood/messages", "text/plain", body)
	r.SetBasicAuth(n.sender.SecretID, n.sender.SecretKey)
	return httpWire(t, r, "", "too many requests")
}

// httpWire judges a response by the texts that its body may contain.
func httpWire(t *testing.T, r *http.Request, success, throttled string) floodWire {
	var request bytes.Buffer
	require.NoError(t, r.Write(&request))
	exchange := func(conn net.Conn, request []byte) (accepted, closes bool, err error) {
		if _, err := conn.Write(request); err != nil {
			return false, true, err
		}
		response, err := http.ReadResponse(bufio.NewReaderSize(conn, 1024), nil)
		if err != nil {
			return false, true, err
		}
		body, err := io.ReadAll(response.Body)
		accepted = response.StatusCode == http.StatusOK && bytes.Contains(body, []byte(success))
		if err == nil && !accepted && !bytes.Contains(body, []byte(throttled)) {
			err = fmt.Errorf("%s: %s", response.Status, body)
		}
		return accepted, response.Close, err
	}
	return floodWire{addr: r.Host, request: request.Bytes(), exchange: exchange}
}

func tcpWire(_ *testing.T, n floodTarget, body string) floodWire {
	signature := auth.SignConnect("flood", cluster.SecretID, cluster.SecretKey, false)
	return floodWire{
		addr: n.TCP, login: tcpFrame(1020, 199, cluster.SecretID, signature, "flood", "HmacSHA1"),
		request: tcpFrame(1021, 200, "flood", body), exchange: exchangeFrames,
	}
}

// tcpFrame returns a request whose body has the texts as its first fields.
func tcpFrame(command uint64, bodyField protowire.Number, texts ...string) []byte {
	var body []byte
	for i, text := range texts {
		body = protowire.AppendString(protowire.AppendTag(body, protowire.Number(i+1), protowire.BytesType), text)
	}
	frame := protowire.AppendVarint(protowire.AppendTag(make([]byte, 6), 1, protowire.VarintType), 1)
	frame = protowire.AppendVarint(protowire.AppendTag(frame, 2, protowire.VarintType), command)
	frame = protowire.AppendBytes(protowire.AppendTag(frame, bodyField, protowire.BytesType), body)
	binary.LittleEndian.PutUint32(frame[2:], uint32(len(frame)))
	return frame
}

func exchangeFrames(conn net.Conn, request []byte) (accepted, closes bool, err error) {
	if _, err := conn.Write(request); err != nil {
		return false, true, err
	}
	var head [6]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return false, true, err
	}
	response := make([]byte, binary.LittleEndian.Uint32(head[2:])-uint32(len(head)))
	if _, err := io.ReadFull(conn, response); err != nil {
		return false, true, err
	}
	var result uint64
	for rest := response; len(rest) > 0; {
		number, _, length := protowire.ConsumeField(rest)
		if number == 3 {
			result, _ = protowire.ConsumeVarint(rest[1:])
		}
		rest = rest[length:]
	}
	if result != 0 && result != 10250 {
		err = fmt.Errorf("result %d: %q", result, response)
	}
	return result == 0, false, err
}
