package cmqhttp

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

func TestResponsesOfTestSubscription(t *testing.T) {
	r := newRig(t)
	r.ok("CreateTopic", "topicName=news")
	r.ok("Subscribe", "topicName=news", "subscriptionName=Sub", "protocol=http", "endpoint=https://example.com/hook")
	trial := api.DeliveryTestResult{Accepted: true, Status: 200, Took: 3 * time.Millisecond}
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		test, ok := req.Call.(*api.TestDelivery)
		if !ok {
			return nil, nil
		}
		trial.Sent = "POST / HTTP/1.1\n\n" + string(test.Body)
		return &api.Reply{Payload: api.Payload(trial)}, nil
	})
	r.want(r.do("TestSubscription", "topicName=news", "subscriptionName=sub", "msgBody=<hé\n>"), `{"code":0,"message":"","requestId":"1","taken":true,"reason":"","status":200,"tookMilliseconds":3,"sent":"POST / HTTP/1.1\n\n<hé\n>","advice":""}`)
	if answer := r.ok("TestSubscription", "topicName=news", "subscriptionName=sub"); !strings.Contains(answer, "This is a test of subscription sub of topic news.") {
		t.Errorf("a test without a body does not say what it is: %s", answer)
	}
	trial = api.DeliveryTestResult{Reason: "status", Status: 302, Took: 3 * time.Millisecond, Advice: "Redirects are not followed."}
	r.want(r.do("TestSubscription", "topicName=news", "subscriptionName=sub", "msgBody=x"), `{"code":0,"message":"","requestId":"1","taken":false,"reason":"status","status":302,"tookMilliseconds":3,"sent":"POST / HTTP/1.1\n\nx","advice":"Redirects are not followed."}`)
}

const keyInTopicOfTags = `{"code":4000,"message":"(11480)bindingKey would have no effect, because the topic ` +
	`filters by tags; use a tag or a filter policy, or a topic that filters by keys","requestId":"1"}`

// TestTopicClients replays whole requests of the published clients in their original order. Another implementation computed the
// signatures.
func TestTopicClients(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=orders")
	for _, c := range []struct{ name, path, contentType, body, answer string }{
		{"Python creates a topic", "/v2/index.php", "",
			"Action=CreateTopic&Nonce=2889712707386595659&Timestamp=1700000000&RequestClient=SDK_Python_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&filterType=1&maxMsgSize=65536&Signature=fis9kasJYdWm2h3zuWp5q9eTyNo%3D",
			`{"code":0,"message":"","requestId":"1","topicId":"topic-00000002"}`},
		{"Python subscribes a queue with its default format", "/v2/index.php", "",
			"Action=Subscribe&Nonce=2889712707386595659&Timestamp=1700000000&RequestClient=SDK_Python_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=py&notifyStrategy=EXPONENTIAL_DECAY_RETRY&notifyContentFormat=JSON&endpoint=orders&protocol=queue&filterTag.1=%40red&filterTag.2=blue+moon&Signature=NXdzvV5qavpevoMA2BOqhAQP0Ek%3D",
			`{"code":0,"message":"","requestId":"1","subscriptionId":"subsc-00000003"}`},
		{"Python publishes what begins with @", "/v2/index.php", "",
			"Action=PublishMessage&Nonce=2889712707386595659&Timestamp=1700000000&RequestClient=SDK_Python_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&msgBody=%40all&routingKey=&msgTag.1=%40red&Signature=%2Buayhvm7Sf%2F60EANkqOmieD0lVM%3D",
			`{"code":0,"message":"","requestId":"1","msgId":"#1"}`},
		{"Python publishes a batch", "/v2/index.php", "",
			"Action=BatchPublishMessage&Nonce=2889712707386595659&Timestamp=1700000000&RequestClient=SDK_Python_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&routingKey=&msgBody.1=a+b&msgBody.2=%40b&msgTag.1=blue+moon&Signature=LwxFNaXvpxigc%2BkMCHe%2BtPx5Qpo%3D",
			`{"code":0,"message":"","requestId":"1","msgList":[{"msgId":"#2"},{"msgId":"#3"}]}`},
		{"PHP subscribes with its spelling of the keys", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=Subscribe&Nonce=31337&Timestamp=1700000000&RequestClient=SDK_PHP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=php&notifyStrategy=BACKOFF_RETRY&notifyContentFormat=JSON&endpoint=orders&protocol=queue&bindindKey.1=a.*&bindindKey.2=%23&Signature=23s2XvGkEZ7PYTMsZx2KY2K4rt0%3D",
			keyInTopicOfTags},
		{"PHP subscribes with its defaults", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=Subscribe&Nonce=31337&Timestamp=1700000000&RequestClient=SDK_PHP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=php&notifyStrategy=BACKOFF_RETRY&notifyContentFormat=JSON&endpoint=orders&protocol=queue&Signature=ZUhZWrb1qysa7EH4WxneKBzPNlc%3D",
			`{"code":0,"message":"","requestId":"1","subscriptionId":"subsc-00000004"}`},
		{"PHP changes it, protocol and endpoint too", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=SetSubscriptionAttributes&Nonce=31337&Timestamp=1700000000&RequestClient=SDK_PHP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=php&notifyStrategy=EXPONENTIAL_DECAY_RETRY&notifyContentFormat=SIMPLIFIED&endpoint=orders&protocol=queue&Signature=UARkt3QV0DFZrpHGRlL%2FafEBIyA%3D",
			success},
		{"PHP reads it", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=GetSubscriptionAttributes&Nonce=31337&Timestamp=1700000000&RequestClient=SDK_PHP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=php&Signature=w%2FmfK4DRo4TuyZL%2Bu5B4IB1Fhhc%3D",
			`{"code":0,"message":"","requestId":"1","topicOwner":"alice","msgCount":0,"protocol":"queue","protocal":"queue","endpoint":"orders","notifyStrategy":"EXPONENTIAL_DECAY_RETRY","notifyContentFormat":"SIMPLIFIED","createTime":1700000000,"lastModifyTime":1700000000,"filterTag":[],"filterTags":[],"bindingKey":[],"bindindKey":[],"queueDelay":true}`},
		{"C++ subscribes with lists from 0", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=Subscribe&Nonce=846930886&Timestamp=1700000000&RequestClient=SDK_CPP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA256&topicName=news&subscriptionName=cpp&notifyStrategy=BACKOFF_RETRY&notifyContentFormat=JSON&endpoint=orders&protocol=queue&filterTag.0=blue%20moon&filterTag.1=green&Signature=Bbn82RmfilSBbNd%2FwGJFnKxJCxzK%2F6lpaYS8wtmMj2c%3D",
			`{"code":0,"message":"","requestId":"1","subscriptionId":"subsc-00000005"}`},
		{"C++ changes it with lists from 1 and empty words", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=SetSubscriptionAttributes&Nonce=846930886&Timestamp=1700000000&RequestClient=SDK_CPP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA256&topicName=news&subscriptionName=cpp&notifyStrategy=&notifyContentFormat=&filterTag.1=green&Signature=vWQiWEE4%2FiaS3ev%2FhsqxX9JhUoVAenCM0LCjRHWrYDc%3D",
			success},
		{"C++ publishes", "/v2/index.php", "application/x-www-form-urlencoded",
			"Action=PublishMessage&Nonce=846930886&Timestamp=1700000000&RequestClient=SDK_CPP_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA256&topicName=news&msgBody=c%20%2B%20p&routingKey=&msgTag.1=green&Signature=XqGyOGaNHurzD8%2FszoiL666wul%2BV%2BNbyrCLLaITbhoQ%3D",
			`{"code":0,"message":"","requestId":"1","msgId":"#4"}`},
		{"Java subscribes with a key to a topic of tags", "/", "*/*;charset=utf-8",
			"Action=Subscribe&Nonce=1804289383&Timestamp=1700000000&RequestClient=SDK_JAVA_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=java&protocol=queue&endpoint=orders&notifyStrategy=BACKOFF_RETRY&notifyContentFormat=JSON&bindingKey.1=*.cn&Signature=eQNGdP4SH3WJeEtJKqey6DSyJC4%3D",
			keyInTopicOfTags},
		{"Java subscribes with its defaults", "/", "*/*;charset=utf-8",
			"Action=Subscribe&Nonce=1804289383&Timestamp=1700000000&RequestClient=SDK_JAVA_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=java&protocol=queue&endpoint=orders&notifyStrategy=BACKOFF_RETRY&notifyContentFormat=JSON&Signature=3x9f3QZA3CMf1M27YLyj3iB%2FrIE%3D",
			`{"code":0,"message":"","requestId":"1","subscriptionId":"subsc-00000006"}`},
		{"Java clears tags in its own case", "/", "*/*;charset=utf-8",
			"Action=ClearSUbscriptionFIlterTags&Nonce=1804289383&Timestamp=1700000000&RequestClient=SDK_JAVA_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&subscriptionName=cpp&Signature=CVTTHHqINT05jYKwzF038q40iu0%3D",
			success},
		{"Java publishes with a key to a topic of tags", "/", "*/*;charset=utf-8",
			"Action=PublishMessage&Nonce=1804289383&Timestamp=1700000000&RequestClient=SDK_JAVA_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&msgBody=j&routingKey=any.cn&Signature=S75B8w%2Bf2%2BPeVPEhXrPz87NifCY%3D",
			`{"code":0,"message":"","requestId":"1","msgId":"#5"}`},
		{"Java lists without an offset", "/", "*/*;charset=utf-8",
			"Action=ListSubscriptionByTopic&Nonce=1804289383&Timestamp=1700000000&RequestClient=SDK_JAVA_1.3&SecretId=AKIDtest&SignatureMethod=HmacSHA1&topicName=news&limit=2&searchWord=p&Signature=1sLS3qDNqIl0dXXZhZTAjFX9rq8%3D",
			`{"code":0,"message":"","requestId":"1","totalCount":3,"subscriptionList":[{"subscriptionId":"subsc-00000005","subscriptionName":"cpp","protocol":"queue","endpoint":"orders"},{"subscriptionId":"subsc-00000004","subscriptionName":"php","protocol":"queue","endpoint":"orders"}]}`},
		{"Go publishes a batch from 0", "/", "application/x-www-form-urlencoded",
			"Action=BatchPublishMessage&Nonce=4039455774&Timestamp=1700000000&RequestClient=SDK_GO_1.2.0&SecretId=AKIDtest&SignatureMethod=HmacSHA1&clientRequestId=77&topicName=news&msgBody.0=g&msgBody.1=o&msgTag.0=green&routingKey=&Signature=SVaJL%2B8jTQAuG%2F1MeDwrxUWJpf0%3D",
			`{"code":0,"message":"","requestId":"1","clientRequestId":77,"msgList":[{"msgId":"#6"},{"msgId":"#7"}]}`},
		{"Go asks for the route", "/", "application/x-www-form-urlencoded",
			"Action=QueryTopicRoute&Nonce=4039455774&Timestamp=1700000000&RequestClient=SDK_GO_1.2.0&SecretId=AKIDtest&SignatureMethod=HmacSHA1&clientRequestId=77&topicName=news&Signature=SdeLHsVClKGAwGZQT2NeA2ehk10%3D",
			`{"code":0,"message":"","requestId":"1","clientRequestId":77,"addr":["127.0.0.1:7671"]}`},
	} {
		request := httptest.NewRequest("POST", c.path, strings.NewReader(c.body))
		request.Host = testHost
		if c.contentType != "" {
			request.Header.Set("Content-Type", c.contentType)
		}
		if got := r.serve(request); got != c.answer {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.answer)
		}
	}
	var bodies []string
	for len(bodies) < 13 {
		for _, part := range strings.Split(r.ok("BatchReceiveMessage", "queueName=orders", "numOfMsg=16", "pollingWaitSeconds=30"), `{"msgBody":"`)[1:] {
			body, _, _ := strings.Cut(part, `"`)
			bodies = append(bodies, body)
		}
	}
	slices.Sort(bodies) // each subscription delivers on its own
	// The subscriptions of PHP and Java have no tags. The subscription of C++ has none since Java cleared them.
	if got, want := strings.Join(bodies, "|"), "@all|@b|a b|c + p|c + p|g|g|g|j|j|j|o|o|o"; got != want {
		t.Errorf("received %s, want %s", got, want)
	}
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
