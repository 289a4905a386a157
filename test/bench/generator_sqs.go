package main

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"strconv"
	"strings"
	"time"
)

// sqsProtocol is the JSON protocol of SQS, with Signature Version 4.
type sqsProtocol struct {
	host, queue, message string
	digest               string // the MD5 of message

	second           int64 // the Unix time for which the next three fields are valid
	timestamp, scope string
	mac              hash.Hash

	headers, body, text, sum []byte
}

func newSQSProtocol(host, queue, message string) protocol {
	digest := md5.Sum([]byte(message))
	return &sqsProtocol{host: host, queue: queue, message: message, digest: hex.EncodeToString(digest[:])}
}

// setTime updates the timestamp, and derives the signing key if the day has changed.
func (p *sqsProtocol) setTime(now time.Time) {
	if now.Unix() == p.second {
		return
	}
	p.second, p.timestamp = now.Unix(), now.UTC().Format("20060102T150405Z")
	scope := p.timestamp[:8] + "/us-east-1/sqs/aws4_request"
	if scope == p.scope {
		return
	}
	p.scope, p.mac = scope, hmac.New(sha256.New, []byte("AWS4"+secretKey))
	for part := range strings.SplitSeq(scope, "/") {
		p.mac.Write([]byte(part))
		p.mac = hmac.New(sha256.New, p.mac.Sum(nil))
	}
}

// request signs a request. members are the parts of the body's members other than QueueUrl.
func (p *sqsProtocol) request(action string, members ...string) (headers, body []byte) {
	const contentType, signedHeaders = "application/x-amz-json-1.0", "content-type;host;x-amz-date;x-amz-target"
	p.setTime(time.Now())
	p.body = append(appendAll(appendAll(p.body[:0], `{"QueueUrl":"http://`, p.host, "/", p.queue, `",`), members...), '}')

	sum := sha256.Sum256(p.body)
	p.text = appendAll(p.text[:0], "POST\n/\n\ncontent-type:"+contentType+"\nhost:", p.host, "\nx-amz-date:", p.timestamp,
		"\nx-amz-target:AmazonSQS.", action, "\n\n"+signedHeaders+"\n")
	p.text = hex.AppendEncode(p.text, sum[:])
	sum = sha256.Sum256(p.text)
	p.text = hex.AppendEncode(appendAll(p.text[:0], "AWS4-HMAC-SHA256\n", p.timestamp, "\n", p.scope, "\n"), sum[:])
	p.mac.Reset()
	p.mac.Write(p.text)
	p.sum = p.mac.Sum(p.sum[:0])

	p.headers = appendAll(p.headers[:0], "Content-Type: "+contentType+"\r\nX-Amz-Date: ", p.timestamp, "\r\nX-Amz-Target: AmazonSQS.", action,
		"\r\nAuthorization: AWS4-HMAC-SHA256 Credential="+secretID+"/", p.scope, ", SignedHeaders="+signedHeaders+", Signature=")
	p.headers = append(hex.AppendEncode(p.headers, p.sum), "\r\n"...)
	return p.headers, p.body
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
