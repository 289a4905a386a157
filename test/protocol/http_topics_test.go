package protocol

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// pushStatus matches the fields that describe the deliveries so far, and not the settings.
var pushStatus = regexp.MustCompile(`,"lastErrorTime":\d+,"lastError":"status 404","consecutiveFailures":\d+,"failingSince":\d+` +
	`|,"currentConcurrency":\d+|,"oldestMsgTime":\d+`)

// TestHTTPTopicResponses checks the successful response of the actions on topics and subscriptions byte for byte.
func TestHTTPTopicResponses(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		hook := r.endpoint(http.NotFound) + "?a=1" // so a message waits for its next attempt
		r.want(r.do("CreateTopic", "topicName=News"), `{"code":0,"message":"","requestId":"1","topicId":"topic-00000002"}`)
		r.want(r.do("CreateTopic", "topicName=routes", "filterType=2", "maxMsgSize=1048576", "msgRetentionSeconds=60", "trace=true"), `{"code":0,"message":"","requestId":"1","topicId":"topic-00000003"}`)
		r.want(r.do("ListTopic"), `{"code":0,"message":"","requestId":"1","totalCount":2,"topicList":[{"topicId":"topic-00000002","topicName":"News"},{"topicId":"topic-00000003","topicName":"routes"}]}`)
		r.want(r.do("ListTopic", "searchWord=none"), `{"code":0,"message":"","requestId":"1","totalCount":0,"topicList":[]}`)
		r.want(r.do("ListTopic", "offset=1", "limit=50"), `{"code":0,"message":"","requestId":"1","totalCount":2,"topicList":[{"topicId":"topic-00000003","topicName":"routes"}]}`)
		r.want(r.do("GetTopicAttributes", "topicName=news"), `{"code":0,"message":"","requestId":"1","msgCount":0,"maxMsgSize":262144,"msgRetentionSeconds":345600,"createTime":1700000000,"lastModifyTime":1700000000,"filterType":1,"usesIdempotencyKey":true}`)
		r.advance(time.Second)
		r.want(r.do("SetTopicAttributes", "topicName=routes", "maxMsgSize=2048"), success)
		r.want(r.do("GetTopicAttributes", "topicName=routes"), `{"code":0,"message":"","requestId":"1","msgCount":0,"maxMsgSize":2048,"msgRetentionSeconds":60,"createTime":1700000000,"lastModifyTime":1700000001,"filterType":2,"trace":true,"usesIdempotencyKey":true}`)

		r.want(r.do("ListSubscriptionByTopic", "topicName=none"), `{"code":0,"message":"","requestId":"1","totalCount":0,"subscriptionList":[]}`)
		r.want(r.do("ListSubscriptionByTopic", "topicName=news"), `{"code":0,"message":"","requestId":"1","totalCount":0,"subscriptionList":[]}`)
		r.want(r.do("Subscribe", "topicName=news", "subscriptionName=Sub", "protocol=HTTP", "endpoint="+hook), `{"code":0,"message":"","requestId":"1","subscriptionId":"subsc-00000004"}`)
		r.want(r.do("Subscribe", "topicName=routes", "subscriptionName=to-q", "protocol=Queue", "endpoint=q", "bindingKey.0=a.*", "bindingKey.1=#.z"), `{"code":0,"message":"","requestId":"1","subscriptionId":"subsc-00000005"}`)
		r.want(r.do("ListSubscriptionByTopic", "topicName=news", "searchWord=u", "offset=0", "limit=100"), `{"code":0,"message":"","requestId":"1","totalCount":1,"subscriptionList":[{"subscriptionId":"subsc-00000004","subscriptionName":"Sub","protocol":"http","endpoint":"`+hook+`"}]}`)
		r.want(r.do("GetSubscriptionAttributes", "topicName=news", "subscriptionName=sub"), `{"code":0,"message":"","requestId":"1","topicOwner":"1","msgCount":0,"protocol":"http","protocal":"http","endpoint":"`+hook+`","notifyStrategy":"EXPONENTIAL_DECAY_RETRY","notifyContentFormat":"JSON","createTime":1700000001,"lastModifyTime":1700000001,"filterTag":[],"filterTags":[],"bindingKey":[],"bindindKey":[]}`)
		r.want(r.do("GetSubscriptionAttributes", "topicName=routes", "subscriptionName=to-q"), `{"code":0,"message":"","requestId":"1","topicOwner":"1","msgCount":0,"protocol":"queue","protocal":"queue","endpoint":"q","notifyStrategy":"EXPONENTIAL_DECAY_RETRY","notifyContentFormat":"SIMPLIFIED","createTime":1700000001,"lastModifyTime":1700000001,"filterTag":[],"filterTags":[],"bindingKey":["a.*","#.z"],"bindindKey":["a.*","#.z"],"queueDelay":true}`)

		r.want(r.do("PublishMessage", "topicName=routes", "msgBody=x", "routingKey=a.b"), `{"code":0,"message":"","requestId":"1","msgId":"#1"}`)
		r.want(r.do("BatchPublishMessage", "topicName=routes", "msgBody.1=y", "msgBody.2=z", "routingKey=z"), `{"code":0,"message":"","requestId":"1","msgList":[{"msgId":"#2"},{"msgId":"#3"}]}`)
		for i, body := range []string{"x", "y", "z"} {
			r.want(r.do("ReceiveMessage", "queueName=q", "pollingWaitSeconds=30"), fmt.Sprintf(`{"code":0,"message":"","requestId":"1","msgBody":"%s","msgId":"#%d","receiptHandle":"#%d","enqueueTime":1700000001,"firstDequeueTime":1700000001,"nextVisibleTime":1700000031,"dequeueCount":1}`, body, 1+i, 4+i))
		}
		r.ok("PublishMessage", "topicName=news", "msgBody=waits", "msgTag.1=any")
		r.want(r.do("GetTopicAttributes", "topicName=news"), `{"code":0,"message":"","requestId":"1","msgCount":1,"maxMsgSize":262144,"msgRetentionSeconds":345600,"createTime":1700000000,"lastModifyTime":1700000000,"filterType":1,"usesIdempotencyKey":true}`)

		r.advance(time.Second)
		r.want(r.do("SetSubscriptionAttributes", "topicName=news", "subscriptionName=sub", "notifyStrategy=BACKOFF_RETRY", "notifyContentFormat=CLOUDEVENTS", "filterTag.1=red", "filterTag.2=蓝"), success)
		settings := pushStatus.ReplaceAllString(r.do("GetSubscriptionAttributes", "topicName=news", "subscriptionName=sub"), "")
		r.want(settings, `{"code":0,"message":"","requestId":"1","topicOwner":"1","msgCount":1,"protocol":"http","protocal":"http","endpoint":"`+hook+`","notifyStrategy":"BACKOFF_RETRY","notifyContentFormat":"CLOUDEVENTS","createTime":1700000001,"lastModifyTime":1700000002,"filterTag":["red","蓝"],"filterTags":["red","蓝"],"bindingKey":[],"bindindKey":[]}`)
		r.want(r.do("ClearSubscriptionFilterTags", "topicName=news", "subscriptionName=sub"), success)
		if answer := r.ok("GetSubscriptionAttributes", "topicName=news", "subscriptionName=sub"); !strings.Contains(answer, `"filterTag":[],"filterTags":[]`) {
			t.Errorf("tags are not cleared: %s", answer)
		}
		r.want(r.do("Unsubscribe", "topicName=news", "subscriptionName=SUB"), success)
		r.want(r.do("DeleteTopic", "topicName=NEWS"), success)
		r.want(r.do("ListTopic"), `{"code":0,"message":"","requestId":"1","totalCount":1,"topicList":[{"topicId":"topic-00000003","topicName":"routes"}]}`)
	})
}

// A value that begins with '@' may be omitted from the signature of a POST only if it is message content, a tag or a key.
func TestHTTPAtRule(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateTopic", "topicName=news")
		r.ok("CreateQueue", "queueName=q")
		r.ok("Subscribe", "topicName=news", "subscriptionName=s", "protocol=queue", "endpoint=q")
		signed := r.sign("POST", fields("Action=PublishMessage", "topicName=news", "msgBody=x")).Encode()
		for _, p := range []string{"msgTag.1=%40a", "routingKey=%40a", "filterTag.1=%40a", "bindingKey.1=%40a", "bindindKey.1=%40a"} {
			if answer := r.post(signed + "&" + p); !strings.HasPrefix(answer, `{"code":0,`) {
				t.Errorf("%s: %s", p, answer)
			}
		}
		for _, p := range []string{"subscriptionName=%40a", "endpoint=%40a", "pushSecret=%40a", "agent=%40a", "topicNames=%40a", "msgTag.1=a"} {
			if answer := r.post(signed + "&" + p); answer != refusal("4100", "(10030)authentication failed") {
				t.Errorf("%s: %s", p, answer)
			}
		}
	})
}

// testCA is a self-signed certificate.
const testCA = `-----BEGIN CERTIFICATE-----
MIIBdTCCARugAwIBAgIUAww3id/EwSI4epUHCnj/+07RWU4wCgYIKoZIzj0EAwIw
DzENMAsGA1UEAwwEdGVzdDAgFw0yNjExMjcwMzQwMzlaGA8yMTI2MTEwMzAzNDAz
OVowDzENMAsGA1UEAwwEdGVzdDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABKv2
Rgfd15duUPDbmLINwDP50oLwFYWknm8XgO0wIacS/McSKVunFdROtnC7BRps7pSD
UJKAW9MovRKVfPJu/I+jUzBRMB0GA1UdDgQWBBSmntpesGHmtj2W0CtmIQPAVcUX
eDAfBgNVHSMEGDAWgBSmntpesGHmtj2W0CtmIQPAVcUXeDAPBgNVHRMBAf8EBTAD
AQH/MAoGCCqGSM49BAMCA0gAMEUCIBXRu1AY9Ay39xzEsp94KAqV8EmtuEACqKec
juFGaIdFAiEAriDzcIe6pTYGf7WsZ8WtHFpfjgPUhaasv/wZBCug1r0=
-----END CERTIFICATE-----
`

// The extension attributes of a subscription are returned only if they are set. The secret is never returned.
func TestHTTPPushSettings(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.advance(time.Minute) // a new leader omits the number of agents until all of them could have reported
		r.setEpoch()
		r.ok("CreateQueue", "queueName=Failed")
		r.ok("CreateTopic", "topicName=news")
		hook := strings.Replace(r.endpoint(http.NotFound), "http:", "https:", 1) // for ca; nothing is pushed
		plain := `{"code":0,"message":"","requestId":"1","topicOwner":"1","msgCount":0,"protocol":"http","protocal":"http","endpoint":"` + hook + `","notifyStrategy":"EXPONENTIAL_DECAY_RETRY","notifyContentFormat":"JSON","createTime":1700000000,"lastModifyTime":1700000000,"filterTag":[],"filterTags":[],"bindingKey":[],"bindindKey":[]`
		get := func(name string) string {
			return r.do("GetSubscriptionAttributes", "topicName=news", "subscriptionName="+name)
		}
		r.ok("Subscribe", "topicName=news", "subscriptionName=plain", "protocol=http", "endpoint="+hook, "pushSecret=", "rateLimit=0", "concurrency=0", "ordered=false", "paused=0", "deadLetterQueueName=", "ca=", "agent=")
		r.want(get("plain"), plain+"}")
		r.ok("Subscribe", "topicName=news", "subscriptionName=full", "protocol=http", "endpoint="+hook, "pushSecret=0123456789abcdef", "rateLimit=25", "concurrency=1", "ordered=true", "paused=1",
			"deadLetterQueueName=failed", "ca="+testCA, "agent=east-1")
		full := plain + `,"pushSigned":true,"rateLimit":25,"concurrency":1,"ordered":true,"paused":true,"deadLetterQueueName":"Failed","ca":` + strconv.Quote(testCA) + `,"agent":"east-1","agents":0}`
		r.want(get("full"), full)
		r.ok("SetSubscriptionAttributes", "topicName=news", "subscriptionName=full", "notifyContentFormat=")
		r.want(get("full"), full)
		r.ok("SetSubscriptionAttributes", "topicName=news", "subscriptionName=full", "paused=false", "deadLetterQueueName=", "ca=")
		r.want(get("full"), plain+`,"pushSigned":true,"rateLimit":25,"concurrency":1,"ordered":true,"agent":"east-1","agents":0}`)
		r.ok("SetSubscriptionAttributes", "topicName=news", "subscriptionName=full", "pushSecret=", "rateLimit=0", "concurrency=0", "ordered=0", "agent=")
		r.want(get("full"), plain+"}")
	})
}
