package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"hash"
	"math/rand/v2"
	"net/url"
	"strconv"
	"time"

	"github.com/opencmq/cmq/test/bench/rawhttp"
)

// cmqProtocol is CMQ's HTTP API.
type cmqProtocol struct {
	queue, message string
	prefix         []byte // of the string to sign
	mac            hash.Hash
	form, sum      []byte
}

func newCMQProtocol(host, queue, message string) protocol {
	return cmqProtocolFor(host, queue, message)
}

func cmqProtocolFor(host, queue, message string) *cmqProtocol {
	return &cmqProtocol{queue: queue, message: message, prefix: []byte("POST" + host + "/?"), mac: hmac.New(sha256.New, []byte(secretKey))}
}

var formHeader = []byte("Content-Type: application/x-www-form-urlencoded\r\n")

// request signs a request. parameters are the parts of the action's own parameters, which must be sorted by name.
func (p *cmqProtocol) request(action string, parameters ...string) (headers, body []byte) {
	p.form = strconv.AppendInt(rawhttp.AppendAll(p.form[:0], "Action=", action, "&Nonce="), int64(rand.Int32()), 10)
	p.form = append(p.form, "&SecretId="+secretID+"&SignatureMethod=HmacSHA256&Timestamp="...)
	p.form = rawhttp.AppendAll(strconv.AppendInt(p.form, time.Now().Unix(), 10), parameters...)
	p.mac.Reset()
	p.mac.Write(p.prefix)
	p.mac.Write(p.form)
	p.sum = p.mac.Sum(p.sum[:0])
	p.form = rawhttp.AppendAll(p.form, "&Signature=", url.QueryEscape(base64.StdEncoding.EncodeToString(p.sum)))
	return formHeader, p.form
}

func (p *cmqProtocol) sendRequest() (headers, body []byte) {
	return p.request("SendMessage", "&msgBody=", p.message, "&queueName=", p.queue)
}

func (p *cmqProtocol) receiveRequest(wait time.Duration) (headers, body []byte) {
	return p.request("ReceiveMessage", "&pollingWaitSeconds=", strconv.Itoa(int(wait.Seconds())), "&queueName=", p.queue)
}

func (p *cmqProtocol) deleteRequest(handle []byte) (headers, body []byte) {
	return p.request("DeleteMessage", "&queueName=", p.queue, "&receiptHandle=", string(handle))
}

func (p *cmqProtocol) sent(response []byte) bool {
	return rawhttp.StringAfter(response, `"msgId":"`) != nil
}

func (p *cmqProtocol) received(response []byte) []byte {
	if string(rawhttp.StringAfter(response, `"msgBody":"`)) != p.message {
		return nil
	}
	return rawhttp.StringAfter(response, `"receiptHandle":"`)
}

func (p *cmqProtocol) empty(response []byte) bool {
	return bytes.HasPrefix(response, []byte(`{"code":7000,`))
}

func (p *cmqProtocol) deleted(response []byte) bool {
	return bytes.HasPrefix(response, []byte(`{"code":0,`))
}

// cmqPublisher publishes with CMQ's HTTP API.
type cmqPublisher struct {
	*cmqProtocol
	topic string
}

func (p cmqPublisher) sendRequest() (headers, body []byte) {
	return p.request("PublishMessage", "&msgBody=", p.message, "&topicName=", p.topic)
}
