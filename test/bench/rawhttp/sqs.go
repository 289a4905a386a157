package rawhttp

import (
	"strconv"
	"time"
)

// SQSQueue builds requests for one queue in the JSON protocol of SQS. A request is valid until the next one is built.
type SQSQueue struct {
	signer AWSSigner
	name   string
	body   []byte
}

// NewSQSQueue creates the builder for one connection to host.
func NewSQSQueue(host, name, secretID, secretKey string) *SQSQueue {
	return &SQSQueue{name: name, signer: AWSSigner{
		Host: host, Service: "sqs", ContentType: "application/x-amz-json-1.0", TargetPrefix: "AmazonSQS.", SecretID: secretID, SecretKey: secretKey,
	}}
}

// request signs a request. members are the parts of the body's members other than QueueUrl.
func (q *SQSQueue) request(action string, members ...string) (headers, body []byte) {
	q.body = append(AppendAll(AppendAll(q.body[:0], `{"QueueUrl":"http://`, q.signer.Host, "/", q.name, `",`), members...), '}')
	return q.signer.Sign(action, q.body), q.body
}

// SendRequest builds a SendMessage. message must need no escapes in JSON.
func (q *SQSQueue) SendRequest(message string) (headers, body []byte) {
	return q.request("SendMessage", `"MessageBody":"`, message, `"`)
}

// ReceiveRequest builds a ReceiveMessage for one message.
func (q *SQSQueue) ReceiveRequest(wait time.Duration) (headers, body []byte) {
	return q.request("ReceiveMessage", `"WaitTimeSeconds":`, strconv.Itoa(int(wait.Seconds())))
}

// DeleteRequest builds a DeleteMessage.
func (q *SQSQueue) DeleteRequest(handle []byte) (headers, body []byte) {
	return q.request("DeleteMessage", `"ReceiptHandle":"`, string(handle), `"`)
}
