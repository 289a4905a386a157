package main

import (
	"crypto/md5"
	"encoding/hex"
	"strconv"
	"time"
)

// sqsProtocol is the JSON protocol of SQS.
type sqsProtocol struct {
	signer         awsSigner
	queue, message string
	digest         string // the MD5 of message
	body           []byte
}

func newSQSProtocol(host, queue, message string) protocol {
	digest := md5.Sum([]byte(message))
	signer := awsSigner{host: host, service: "sqs", contentType: "application/x-amz-json-1.0", targetPrefix: "AmazonSQS."}
	return &sqsProtocol{signer: signer, queue: queue, message: message, digest: hex.EncodeToString(digest[:])}
}

// request signs a request. members are the parts of the body's members other than QueueUrl.
func (p *sqsProtocol) request(action string, members ...string) (headers, body []byte) {
	p.body = append(appendAll(appendAll(p.body[:0], `{"QueueUrl":"http://`, p.signer.host, "/", p.queue, `",`), members...), '}')
	return p.signer.sign(action, p.body), p.body
}

func (p *sqsProtocol) sendRequest() (headers, body []byte) {
	return p.request("SendMessage", `"MessageBody":"`, p.message, `"`)
}

func (p *sqsProtocol) receiveRequest(wait time.Duration) (headers, body []byte) {
	return p.request("ReceiveMessage", `"WaitTimeSeconds":`, strconv.Itoa(int(wait.Seconds())))
}

func (p *sqsProtocol) deleteRequest(handle []byte) (headers, body []byte) {
	return p.request("DeleteMessage", `"ReceiptHandle":"`, string(handle), `"`)
}

func (p *sqsProtocol) sent(response []byte) bool {
	return stringAfter(response, `"MessageId":"`) != nil && string(stringAfter(response, `"MD5OfMessageBody":"`)) == p.digest
}

func (p *sqsProtocol) received(response []byte) []byte {
	if string(stringAfter(response, `"Body":"`)) != p.message || string(stringAfter(response, `"MD5OfBody":"`)) != p.digest {
		return nil
	}
	return stringAfter(response, `"ReceiptHandle":"`)
}

func (p *sqsProtocol) empty(response []byte) bool { return string(response) == "{}" }

func (p *sqsProtocol) deleted(response []byte) bool { return string(response) == "{}" }
