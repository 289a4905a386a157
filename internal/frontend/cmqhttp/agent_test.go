package cmqhttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// agentRig has a topic with a subscription of the agent "plant". The subscription's id is subsc-00000002.
func agentRig(t *testing.T, more ...string) *rig {
	r := newRig(t)
	r.ok("CreateTopic", "topicName=news")
	r.ok("Subscribe", append([]string{"topicName=news", "subscriptionName=s", "protocol=http", "endpoint=http://10.0.0.7/", "agent=plant"}, more...)...)
	return r
}

const ofPlant = "subscriptionId=subsc-00000002"

// ask lists the subscriptions of an agent.
func (r *rig) ask(more ...string) string {
	return r.do("ListSubscriptionByAgent", append([]string{"agent=plant", "instance=7"}, more...)...)
}

func TestAgentBelowTheFloorIsRefused(t *testing.T) {
	r := agentRig(t)
	r.ok("PublishMessage", "topicName=news", "msgBody=m")
	for _, level := range []string{"agentLevel=1", "agentLevel=8"} {
		list := r.do("ListSubscriptionByAgent", "agent=plant", "instance=8", level)
		receive := r.do("ReceiveSubscriptionMessage", "agent=plant", ofPlant, level)
		for _, response := range []string{list, receive} {
			require.Contains(t, response, `"code":4000`)
			require.Contains(t, response, "install release 0.9.0 or newer of the agent")
		}
	}
	require.Contains(t, r.ask("agentLevel=9"), `"agents":1,`, "the refused process does not count as connected")
	got := r.do("ReceiveSubscriptionMessage", "agent=plant", ofPlant, "agentLevel=9")
	require.Contains(t, got, `"dequeueCount":1`, "the refused receives have locked nothing")

	handle := regexp.MustCompile(`"receiptHandle":"([^"]+)"`).FindStringSubmatch(got)[1]
	r.ok("DeleteSubscriptionMessage", "agent=plant", ofPlant, "receiptHandle="+handle, "agentLevel=8")
}

var version = regexp.MustCompile(`"version":"([0-9a-z]+)"`)

// An agent gets all settings that it needs to deliver, and no list if nothing has changed.
func TestAgentReceivesFullSubscriptionSettings(t *testing.T) {
	r := agentRig(t)
	const plain = `{"subscriptionId":"subsc-00000002","subscriptionName":"s","topicName":"news","topicOwner":"alice","msgRetentionSeconds":345600,"protocol":"http","endpoint":"http://10.0.0.7/",` +
		`"notifyStrategy":"EXPONENTIAL_DECAY_RETRY","notifyContentFormat":"JSON"}`
	answer := func(version, list string) string {
		return `{"code":0,"message":"","requestId":"1","version":"` + version + `","agents":1` + list + `}`
	}
	first := r.ask()
	v1 := version.FindStringSubmatch(first)[1]
	r.want(first, answer(v1, `,"subscriptionList":[`+plain+`]`))
	r.want(r.ask("version="+v1), answer(v1, ""))
	r.want(r.ask("version=other"), first)

	r.ok("CreateQueue", "queueName=Dead")
	r.ok("Subscribe", "topicName=news", "subscriptionName=full", "protocol=function", "endpoint=https://10.0.0.8/", "agent=PLANT", "notifyStrategy=BACKOFF_RETRY", "notifyContentFormat=CLOUDEVENTS",
		"pushSecret=0123456789abcdef", "rateLimit=25", "concurrency=1", "ordered=1", "paused=1", "deadLetterQueueName=dead", "ca="+testCA)
	r.ok("Subscribe", "topicName=news", "subscriptionName=ours", "protocol=http", "endpoint=http://10.0.0.7/")
	r.ok("Subscribe", "topicName=news", "subscriptionName=theirs", "protocol=http", "endpoint=http://10.0.0.7/", "agent=office")
	second := r.ask("version=" + v1)
	v2 := version.FindStringSubmatch(second)[1]
	r.want(second, answer(v2, `,"subscriptionList":[`+plain+`,{"subscriptionId":"subsc-00000004","subscriptionName":"full","topicName":"news","topicOwner":"alice","msgRetentionSeconds":345600,"protocol":"function","endpoint":"https://10.0.0.8/",`+
		`"notifyStrategy":"BACKOFF_RETRY","notifyContentFormat":"CLOUDEVENTS","pushSecret":"0123456789abcdef","pushSigned":true,"rateLimit":25,"concurrency":1,"ordered":true,"paused":true,"deadLetterQueueName":"Dead","ca":`+
		string(appendString(nil, testCA))+`}]`))
	if v1 == v2 {
		t.Error("another list has the same version")
	}
	r.want(r.ask("SecretId=AKIDbob"), answer(version.FindStringSubmatch(r.ask("SecretId=AKIDbob"))[1], `,"subscriptionList":[]`))

	r.want(r.do("ListSubscriptionByAgent", "agent=plant", "instance=18446744073709551615", "version="+v2), strings.Replace(answer(v2, ""), `"agents":1`, `"agents":2`, 1))
	r.want(r.ask("leaving=true", "version="+v2), answer(v2, ""))
	shown := r.do("GetSubscriptionAttributes", "topicName=news", "subscriptionName=s")
	if !strings.HasSuffix(shown, `,"agent":"plant","agents":1}`) {
		t.Error(shown)
	}
}

// An agent gets the exact bodies, with their tags and routing key.
func TestAgentsMessages(t *testing.T) {
	r := agentRig(t)
	body := "\x00\xff\"é"
	r.ok("PublishMessage", "topicName=news", "msgBody="+body, "msgTag.1=a", "msgTag.2=b")
	r.ok("PublishMessage", "topicName=news", "msgBody=two", "routingKey=x.y")
	receive := func(more ...string) string {
		return r.do("ReceiveSubscriptionMessage", append([]string{"agent=Plant", ofPlant}, more...)...)
	}
	one := receive("pollingWaitSeconds=0")
	r.want(one, `{"code":0,"message":"","requestId":"1","msgInfoList":[{"msgId":"#1","receiptHandle":"#3","msgBodyBase64":"AP8iw6k=","publishTimeMs":1700000000000,"firstDequeueTimeMs":1700000000000,"nextVisibleTimeMs":1700000030000,"dequeueCount":1,"msgTag":["a","b"],"routingKey":"","msgUuid":"c2000000-2000-4000-8010-000000005000"}]}`)
	r.want(receive("pollingWaitSeconds=0", "numOfMsg=16", "visibilityTimeout=5"), `{"code":0,"message":"","requestId":"1","msgInfoList":[{"msgId":"#2","receiptHandle":"#4","msgBodyBase64":"dHdv","publishTimeMs":1700000000000,"firstDequeueTimeMs":1700000000000,"nextVisibleTimeMs":1700000005000,"dequeueCount":1,"msgTag":[],"routingKey":"x.y","msgUuid":"c2000000-2000-4000-8010-000000006000"}]}`)
	r.want(receive("pollingWaitSeconds=0"), refusal("7000", "(10200)no message"))

	settle := func(action, handle string, more ...string) string {
		return r.do(action, append([]string{"agent=plant", ofPlant, "receiptHandle=" + handle}, more...)...)
	}
	r.want(settle("ChangeSubscriptionMessageVisibility", "#4", "visibilityTimeoutMs=1500"), success)
	r.clock.Advance(1499 * time.Millisecond)
	r.want(receive("pollingWaitSeconds=0"), refusal("7000", "(10200)no message"))
	r.clock.Advance(time.Millisecond)
	if again := receive("pollingWaitSeconds=0"); !strings.Contains(again, `"dequeueCount":2`) || !strings.Contains(again, "dHdv") {
		t.Error(again)
	}
	r.want(settle("ChangeSubscriptionMessageVisibility", "#3", "visibilityTimeoutMs=86400000"), success)
	r.want(settle("DeleteSubscriptionMessage", "#3"), success)
	r.want(settle("DeleteSubscriptionMessage", "#3"), refusal("4430", "(10260)receipt handle is invalid"))
	r.want(settle("ChangeSubscriptionMessageVisibility", "#3", "visibilityTimeoutMs=0"), refusal("4430", "(10260)receipt handle is invalid"))
}

func TestAgentsErrors(t *testing.T) {
	r := agentRig(t, "ordered=true")
	r.ok("Subscribe", "topicName=news", "subscriptionName=ours", "protocol=http", "endpoint=http://10.0.0.7/")
	outOf := func(name string) string {
		return refusal("4000", "(10350)parameter "+name+" value or length is out of range")
	}
	missing := func(name string) string { return refusal("4000", "(10390)lacked of required parameter "+name) }
	notThere := refusal("4000", "(10560)subscription is not existed")
	plant := func(more ...string) []string { return append([]string{"agent=plant", ofPlant}, more...) }
	for _, row := range []struct {
		action string
		items  []string
		want   string
	}{
		{"ListSubscriptionByAgent", []string{"instance=1"}, missing("agent")},
		{"ListSubscriptionByAgent", []string{"agent=a b", "instance=1"}, outOf("agent")},
		{"ListSubscriptionByAgent", []string{"agent=", "instance=1"}, outOf("agent")},
		{"ListSubscriptionByAgent", []string{"agent=" + strings.Repeat("a", 65), "instance=1"}, outOf("agent")},
		{"ListSubscriptionByAgent", []string{"agent=plant"}, missing("instance")},
		{"ListSubscriptionByAgent", []string{"agent=plant", "instance=0"}, outOf("instance")},
		{"ListSubscriptionByAgent", []string{"agent=plant", "instance=-1"}, outOf("instance")},
		{"ListSubscriptionByAgent", []string{"agent=plant", "instance=18446744073709551616"}, outOf("instance")},
		{"ListSubscriptionByAgent", []string{"agent=plant", "instance=1", "leaving=maybe"}, refusal("4000", "(10360)parameter leaving error type")},
		{"ReceiveSubscriptionMessage", []string{ofPlant}, missing("agent")},
		{"ReceiveSubscriptionMessage", []string{"agent=plant"}, missing("subscriptionId")},
		{"ReceiveSubscriptionMessage", []string{"agent=plant", "subscriptionId=subsc-2"}, outOf("subscriptionId")},
		{"ReceiveSubscriptionMessage", []string{"agent=plant", "subscriptionId=topic-00000001"}, outOf("subscriptionId")},
		{"ReceiveSubscriptionMessage", []string{"agent=plant", "subscriptionId=subsc-zzzzzzzzzzzzzzzz"}, outOf("subscriptionId")},
		{"ReceiveSubscriptionMessage", []string{"agent=plant", "subscriptionId=subsc-00000099"}, notThere},
		{"ReceiveSubscriptionMessage", []string{"agent=plant", "subscriptionId=subsc-00000003"}, notThere},
		{"ReceiveSubscriptionMessage", []string{"agent=office", ofPlant}, notThere},
		{"ReceiveSubscriptionMessage", plant("SecretId=AKIDbob"), notThere},
		{"ReceiveSubscriptionMessage", plant("SecretId=AKIDoff"), refusal("4100", "(10080)secret id status error")},
		{"ReceiveSubscriptionMessage", plant("numOfMsg=0"), outOf("numOfMsg")},
		{"ReceiveSubscriptionMessage", plant("numOfMsg=17"), outOf("numOfMsg")},
		{"ReceiveSubscriptionMessage", plant("pollingWaitSeconds=-1"), outOf("pollingWaitSeconds")},
		{"ReceiveSubscriptionMessage", plant("visibilityTimeout=0"), outOf("visibilityTimeout")},
		{"DeleteSubscriptionMessage", plant(), missing("receiptHandle")},
		{"DeleteSubscriptionMessage", plant("receiptHandle=x"), refusal("4000", "(10470)receiptHandle error")},
		{"DeleteSubscriptionMessage", plant("receiptHandle=1"), refusal("4430", "(10260)receipt handle is invalid")},
		{"DeleteSubscriptionMessage", plant("receiptHandle=1", "SecretId=AKIDbob"), notThere},
		{"ChangeSubscriptionMessageVisibility", plant("receiptHandle=1"), missing("visibilityTimeoutMs")},
		{"ChangeSubscriptionMessageVisibility", plant("receiptHandle=1", "visibilityTimeoutMs=86400001"), outOf("visibilityTimeoutMs")},
		{"ChangeSubscriptionMessageVisibility", plant("receiptHandle=1", "visibilityTimeoutMs=1.5"), refusal("4000", "(10360)parameter visibilityTimeoutMs error type")},
		{"Subscribe", []string{"topicName=news", "subscriptionName=q", "protocol=queue", "endpoint=q", "agent=plant"}, outOf("agent")},
	} {
		t.Run(row.action+fmt.Sprint(row.items), func(t *testing.T) {
			r.t = t
			r.want(r.do(row.action, row.items...), row.want)
		})
	}
	r.t = t
	r.ok("BatchPublishMessage", "topicName=news", "msgBody.1=a", "msgBody.2=b")
	r.ok("ReceiveSubscriptionMessage", plant("pollingWaitSeconds=0", "numOfMsg=2")...)
	r.want(r.do("ReceiveSubscriptionMessage", plant("pollingWaitSeconds=0")...), refusal("6070", "(10690)too many unacked(inactive) messages or delayed messages"))
}

// Failures of the server are reported as they are for queues.
func TestAgentsFailures(t *testing.T) {
	r := agentRig(t)
	r.fake.Fail(errors.New("disk on fire"))
	for action, want := range map[string]string{
		"ListSubscriptionByAgent":             refusal("6000", "(10050)server internal error"),
		"ReceiveSubscriptionMessage":          refusal("6000", "(10130)recieve message failed"),
		"DeleteSubscriptionMessage":           refusal("6000", "(10140)delete message failed"),
		"ChangeSubscriptionMessageVisibility": refusal("6000", "(10810)change message visibility failed"),
	} {
		r.want(r.do(action, "agent=plant", ofPlant, "instance=7", "receiptHandle=1", "visibilityTimeoutMs=1"), want)
	}
}

// A poll ends when its agent disconnects. Messages that it received anyway are released, and the receive does not count as an
// attempt.
func TestAgentThatDisconnected(t *testing.T) {
	r := agentRig(t)
	r.fake.Released = make(chan []api.Handle, 1)
	r.fake.Waiting, r.fake.Cancelled = make(chan api.ShardID, 1), make(chan api.ShardID, 1)
	ctx, cancel := context.WithCancel(t.Context())
	form := sign("POST", testHost, "/", fields("Action=ReceiveSubscriptionMessage", "agent=plant", ofPlant, "pollingWaitSeconds=20"))
	request := httptest.NewRequestWithContext(ctx, "POST", "/", strings.NewReader(form.Encode()))
	request.Host = testHost
	served := make(chan struct{})
	go func() {
		defer close(served)
		r.server.ServeHTTP(httptest.NewRecorder(), request)
	}()
	<-r.fake.Waiting
	cancel()
	<-r.fake.Cancelled
	<-served

	r.ok("PublishMessage", "topicName=news", "msgBody=x")
	request = httptest.NewRequest("POST", "/", strings.NewReader(form.Encode()))
	request.Host = testHost
	r.server.ServeHTTP(brokenWriter{make(http.Header)}, request)
	if handles := <-r.fake.Released; len(handles) != 1 {
		t.Error(handles)
	}
	if answer := r.ok("ReceiveSubscriptionMessage", "agent=plant", ofPlant); !strings.Contains(answer, `"dequeueCount":1`) {
		t.Error(answer)
	}
}
