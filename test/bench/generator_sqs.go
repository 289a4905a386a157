package main

import (
	"crypto/md5"
	"encoding/hex"
	"time"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// sqsProtocol is the JSON protocol of SQS.
type sqsProtocol struct {
	queue   *rawhttp.SQSQueue
	message string
	digest  string // the MD5 of message
}

func newSQSProtocol(host, queue, message string) protocol {
	digest := md5.Sum([]byte(message))
	return &sqsProtocol{queue: rawhttp.NewSQSQueue(host, queue, secretID, secretKey), message: message, digest: hex.EncodeToString(digest[:])}
}

func (p *sqsProtocol) sendRequest() (headers, body []byte) { return p.queue.SendRequest(p.message) }

func (p *sqsProtocol) receiveRequest(wait time.Duration) (headers, body []byte) {
	return p.queue.ReceiveRequest(wait)
}

func (p *sqsProtocol) deleteRequest(handle []byte) (headers, body []byte) {
	return p.queue.DeleteRequest(handle)
}

func (p *sqsProtocol) sent(response []byte) bool {
	return rawhttp.StringAfter(response, `"MessageId":"`) != nil && string(rawhttp.StringAfter(response, `"MD5OfMessageBody":"`)) == p.digest
}

func (p *sqsProtocol) received(response []byte) []byte {
	if string(rawhttp.StringAfter(response, `"Body":"`)) != p.message || string(rawhttp.StringAfter(response, `"MD5OfBody":"`)) != p.digest {
		return nil
	}
	return rawhttp.StringAfter(response, `"ReceiptHandle":"`)
}

func (p *sqsProtocol) empty(response []byte) bool { return string(response) == "{}" }

func (p *sqsProtocol) deleted(response []byte) bool { return string(response) == "{}" }
