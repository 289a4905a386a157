package cmqhttp

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
)

// subscribing returns the parameters of a Subscribe request. The items in more replace or add parameters.
func subscribing(topic string, more ...string) []string {
	return append([]string{"topicName=" + topic, "subscriptionName=n", "protocol=queue", "endpoint=q"}, more...)
}

func TestInvalidMailAndSMSEndpoints(t *testing.T) {
	r := newRig(t)
	r.ok("CreateTopic", "topicName=t")
	for protocol, endpoints := range map[string][]string{
		"mail": {"nobody", "A <a@example.com>", "a@example.com\r\nBcc: b@example.com"},
		"sms":  {"12", "+49 151 1", "++4915112345", "1234567890123456"},
	} {
		for _, endpoint := range endpoints {
			r.want(r.do("Subscribe", subscribing("t", "protocol="+protocol, "endpoint="+endpoint)...), refusal("4000", "(10500)endpoint format error"))
		}
	}
}

// TestTopicEdges covers the largest allowed values, and unusual values that are valid.
func TestTopicEdges(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=q", "maxMsgSize=1048576")
	for i, items := range [][]string{{"maxMsgSize=1024", "filterType=1"}, {"maxMsgSize=1048576", "filterType=2"}, {"msgRetentionSeconds=60"}, {"msgRetentionSeconds=86400", "trace=0"}} {
		r.ok("CreateTopic", append(items, fmt.Sprintf("topicName=t%d", i))...)
	}
	push := []string{"protocol=http", "endpoint=https://h/"}
	for i, items := range [][]string{
		{"filterTag.0=" + strings.Repeat("é", 16), "filterTag.1=b", "filterTag.2=c, d", "filterTag.3=@", "filterTag.4= "},
		{"protocol=QUEUE", "notifyContentFormat=JSON"}, {"notifyStrategy=", "notifyContentFormat="},
		{"protocol=http", "endpoint=http://h/" + strings.Repeat("x", 491)}, {"protocol=hTTP", "endpoint=HTTPS://user:word@[2001:db8::1]:8443/a%20b?q=%0d"},
		{"protocol=mail", "endpoint=a+b@example.com"}, {"protocol=SMS", "endpoint=+4915112345678"}, {"protocol=function", "endpoint=http://gateway:8080/function/resize"},
		append(push, "pushSecret="+strings.Repeat("x", 256), "rateLimit=100000", "concurrency=1000"),
		append(push, "rateLimit=1"), append(push, "ca="+testCA+"\n"+testCA),
	} {
		r.ok("Subscribe", subscribing("t0", append(items, fmt.Sprintf("subscriptionName=s%d", i))...)...)
	}
	r.ok("Subscribe", "topicName=t0", "subscriptionName=aliases", "protocal=Queue", "endpoint=q", "filterTags.0=a", "filterTags.1=b")
	if answer := r.ok("GetSubscriptionAttributes", "topicName=t0", "subscriptionName=aliases"); !strings.Contains(answer, `"protocol":"queue"`) || !strings.Contains(answer, `"filterTag":["a","b"]`) {
		t.Errorf("aliases are not read: %s", answer)
	}
	r.ok("Subscribe", subscribing("t1", "subscriptionName=cpp", "bindingKey,1=a.b")...)
	r.ok("Subscribe", subscribing("t0", "subscriptionName=cpp", "filterTag,1=x")...)
	require.Contains(t, r.ok("GetSubscriptionAttributes", "topicName=t0", "subscriptionName=cpp"), `"filterTag":["x"]`)
	if answer := r.ok("GetSubscriptionAttributes", "topicName=t1", "subscriptionName=cpp"); !strings.Contains(answer, `"bindingKey":["a.b"]`) {
		t.Errorf("lists of the C++ client are not read: %s", answer)
	}
	r.ok("BatchPublishMessage", "topicName=t1", "msgBody.1=x", "routingkey=a.b")
	r.want(r.do("BatchPublishMessage", "topicName=t1", "msgBody.1=x", "routingkey=a.c"), refusal("6030", "(10730)no bindingKey or filterTag matches the routingKey or msgTag"))
	r.want(r.do("BatchPublishMessage", "topicName=t1", "msgBody.1=x", "routingkey="), refusal("4000", "(10700)parameters lack of routingKey"))
	r.ok("Unsubscribe", "topicName=t1", "subscriptionName=cpp")
	for i, key := range []string{"#", "*", "a.*.b.#", "..", "a b.ü", strings.Repeat("x", 64), strings.Repeat("a.", 15)} {
		r.ok("Subscribe", subscribing("t1", fmt.Sprintf("subscriptionName=s%d", i), "bindingKey.1="+key)...)
	}
	r.ok("PublishMessage", "topicName=t1", "msgBody="+strings.Repeat("x", big), "routingKey="+strings.Repeat(".", 15))
	r.ok("PublishMessage", "topicName=t1", "msgBody=x", "routingKey=*.#.a*", "msgTag.1=any")
	r.ok("PublishMessage", "topicName=t0", "msgBody=x", "routingKey=ignored", "msgTag.0="+strings.Repeat("é", 16), "msgTag.1=2", "msgTag.2=3", "msgTag.3=4", "msgTag.4=5")
	r.ok("ListSubscriptionByTopic", "topicName=t0", "limit=0", "offset=1000")
	r.server.config.Limits.SubscriptionsPerTopic = 3000 // which must be listed
	r.ok("ListSubscriptionByTopic", "topicName=t0", "offset=3000")
	r.ok("SetTopicAttributes", "topicName=t0")
}

// Config.Endpoint can refuse URLs. It is consulted only for the subscriptions that the server delivers itself.
func TestEndpointNotAllowed(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Endpoint = func(url string) error {
			if strings.Contains(url, "127.0.0.1") {
				return errors.New("127.0.0.1:7670 is an address of this cluster")
			}
			return nil
		}
	})
	r.ok("CreateTopic", "topicName=t")
	for _, protocol := range []string{"http", "function"} {
		r.want(r.do("Subscribe", subscribing("t", "protocol="+protocol, "endpoint=http://127.0.0.1:7670/")...), refusal("4000", "(10630)illegal endpoint"))
		r.want(r.do("Subscribe", subscribing("t", "protocol="+protocol, "endpoint=http://127.0.0.1:7670/", "agent=")...), refusal("4000", "(10630)illegal endpoint"))
		r.ok("Subscribe", subscribing("t", "subscriptionName=agent-"+protocol, "protocol="+protocol, "endpoint=http://127.0.0.1:7670/", "agent=east")...)
		r.ok("Subscribe", subscribing("t", "subscriptionName=far-"+protocol, "protocol="+protocol, "endpoint=http://192.0.2.1/")...)
	}
	r.ok("Subscribe", subscribing("t", "protocol=mail", "endpoint=a@127.0.0.1")...)
}

// A protocol that the server does not support is refused. Its messages must not wait forever or be delivered in another way.
func TestUnsupportedProtocolIsRefused(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Protocols = nil })
	r.ok("CreateTopic", "topicName=t")
	for protocol, endpoint := range map[string]string{"mail": "a@example.com", "SMS": "+4915112345"} {
		r.want(r.do("Subscribe", subscribing("t", "protocol="+protocol, "endpoint="+endpoint)...), refusal("4000", "(10510)undefined protocol"))
	}
	r.want(r.do("Subscribe", subscribing("t", "agent=east")...), refusal("4000", "(10350)parameter agent value or length is out of range"))
	r.ok("Subscribe", subscribing("t", "subscriptionName=queue", "agent=")...)
	r.ok("Subscribe", subscribing("t", "subscriptionName=http", "protocol=http", "endpoint=http://h/")...)
	r.ok("Subscribe", subscribing("t", "subscriptionName=function", "protocol=Function", "endpoint=http://h/")...)
}

// TestTopicFailures covers limits and failures of the server.
func TestTopicFailures(t *testing.T) {
	r := newRig(t)
	r.limit(func(l *api.Limits) { l.TopicsPerOwner, l.SubscriptionsPerTopic = 1, 1 })
	r.ok("CreateTopic", "topicName=t")
	r.want(r.do("CreateTopic", "topicName=more"), refusal("4450", "(10610)number of topics has reached the limit"))
	r.ok("Subscribe", subscribing("t")...)
	r.want(r.do("Subscribe", subscribing("t", "subscriptionName=more")...), refusal("4500", "(10480)number of subscription has reached the limit"))
	r.fake.Fail(errors.New("disk on fire"))
	for a := frontend.CreateTopic; a < frontend.ListSubscriptionByAgent; a++ {
		if a == frontend.QueryTopicRoute || a == frontend.GetSubscriptionHistory || a == frontend.TestFilterPolicy { // the node answers these itself
			continue
		}
		want := refusal("6000", "(10050)server internal error")
		body, state := "msgBody=x", "state=ready"
		if a == frontend.SetSubscriptionMessageState {
			state = "state=deleted"
		}
		if a == frontend.RewindSubscription {
			state = "cancel=false" // msgId asks for a resend
		}
		if a == frontend.PublishMessage || a == frontend.BatchPublishMessage {
			want = refusal("6000", "(10090)send message failed")
		}
		if a == frontend.BatchPublishMessage {
			body = "msgBody.1=x"
		}
		r.want(r.do(a.String(), subscribing("t", body, "msgId=1", state)...), want)
	}
}
