package main

import (
	"bytes"
	"net/url"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// snsProtocol is the query protocol of SNS.
type snsProtocol struct {
	signer         rawhttp.AWSSigner
	topic, message string // topic is the escaped ARN
	body           []byte
}

func newSNSProtocol(host, topicARN, message string) *snsProtocol {
	signer := rawhttp.AWSSigner{Host: host, Service: "sns", ContentType: "application/x-www-form-urlencoded", SecretID: secretID, SecretKey: secretKey}
	return &snsProtocol{signer: signer, topic: url.QueryEscape(topicARN), message: message}
}

// request signs a request. parameters are the parts of the action's own parameters.
func (p *snsProtocol) request(action string, parameters ...string) (headers, body []byte) {
	p.body = rawhttp.AppendAll(rawhttp.AppendAll(p.body[:0], "Action=", action, "&Version=2010-03-31"), parameters...)
	return p.signer.Sign(action, p.body), p.body
}

func (p *snsProtocol) sendRequest() (headers, body []byte) {
	return p.request("Publish", "&TopicArn=", p.topic, "&Message=", p.message)
}

func (p *snsProtocol) sent(response []byte) bool {
	return bytes.Contains(response, []byte("<MessageId>"))
}
