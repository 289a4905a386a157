package cmqhttp

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/opencmq/cmq/internal/frontend"
)

func TestRoutes(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=orders")
	r.ok("CreateTopic", "topicName=news")
	r.want(r.do("QueryTopicRoute", "topicName=news"), `{"code":0,"message":"","requestId":"1","addr":["127.0.0.1:7671"]}`)
	r.want(r.do("QueryQueueRoute", "queueName=orders"), `{"code":0,"message":"","requestId":"1","addr":["127.0.0.1:7671"]}`)
	r.want(r.do("ListEndpoint"), `{"code":0,"message":"","requestId":"1","http":["127.0.0.1:7670"],"tcp":["127.0.0.1:7671"]}`)
	r.server.config.Backend = frontend.NewBackend(twoNodes{r.fake})
	r.want(r.do("QueryQueueRoute", "queueName=orders"), `{"code":0,"message":"","requestId":"1","addr":["a:1","b:2"]}`)
}

// twoNodes is a backend that reports two addresses for a queue.
type twoNodes struct{ frontend.Unguarded }

func (twoNodes) QueueRoute(context.Context, string, string) ([]string, error) {
	return []string{"a:1", "b:2"}, nil
}

func TestPreparedMessages(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=orders", "transaction=1", "firstQueryInterval=7", "maxQueryCount=1")
	if _, err := r.fake.Prepare(t.Context(), "alice", "orders", [][]byte{[]byte("a"), []byte("bb"), []byte("ccc")}, 0, 1); err != nil {
		t.Fatal(err)
	}
	entry := func(i int, queries, next, undecided string) string {
		return fmt.Sprintf(`{"msgId":"#%d","msgSize":%d,"prepareTime":1700000000,"queryCount":%s,"nextQueryTime":%s,"undecided":%s,"producerNode":1}`, i, i, queries, next, undecided)
	}
	list := func(entries ...string) string {
		return `{"code":0,"message":"","requestId":"1","messageList":[` + strings.Join(entries, ",") + `]}`
	}
	r.want(r.do("ListPreparedMessages", "queueName=orders"), list(entry(1, "0", "1700000007", "0"), entry(2, "0", "1700000007", "0"), entry(3, "0", "1700000007", "0")))
	r.want(r.do("ListPreparedMessages", "queueName=orders", "afterMsgId=#1", "limit=1"), list(entry(2, "0", "1700000007", "0")))
	r.want(r.do("ListPreparedMessages", "queueName=orders", "undecided=1"), list())
	r.clock.Advance(7 * time.Second)
	if _, err := r.fake.Queries(t.Context(), "alice", "orders", 1, time.Hour); err != nil {
		t.Fatal(err)
	}
	r.clock.Advance(7 * time.Second)
	r.want(r.do("ListPreparedMessages", "queueName=orders", "undecided=1"),
		list(entry(1, "1", "0", "1"), entry(2, "0", "1700000007", "1"), entry(3, "0", "1700000007", "1")))

	r.want(r.do("ConfirmTransaction", "queueName=orders", "msgId.1=#1", "msgId.2=#2", "state=1"), success)
	r.want(r.do("ConfirmTransaction", "queueName=orders", "msgId.1=#1", "msgId.2=#3", "msgId.3=x", "state=2"),
		`{"code":6040,"message":"(10760)transaction confirmation partially failed","requestId":"1","errorList":[`+
			`{"code":4490,"message":"(10770)the message is already committed","msgId":"#1"},`+
			`{"code":4490,"message":"(10770)message id is invalid","msgId":"x"}]}`)
	r.want(r.do("ConfirmTransaction", "queueName=orders", "msgId.0=#1", "state=2"),
		`{"code":6040,"message":"(10750)transaction confirmation failed","requestId":"1","errorList":[`+
			`{"code":4490,"message":"(10770)the message is already committed","msgId":"#1"}]}`)
	r.want(r.do("ConfirmTransaction", "queueName=orders", "msgId.1=#1", "state=1"), success)
	for wrong, refused := range map[string]string{
		"":                     "(10390)lacked of required parameter state",
		"state=0&msgId.1=1":    "(10350)parameter state value or length is out of range",
		"state=3&msgId.1=1":    "(10350)parameter state value or length is out of range",
		"state=commit&msgId=1": "(10360)parameter state error type",
		"state=1":              "(10390)lacked of required parameter msgId",
	} {
		r.want(r.do("ConfirmTransaction", append([]string{"queueName=orders"}, strings.Split(wrong, "&")...)...), refusal("4000", refused))
	}
	for wrong, refused := range map[string]string{
		"undecided=maybe": "(10360)parameter undecided error type",
		"afterMsgId=-1":   "(10350)parameter afterMsgId value or length is out of range",
		"limit=51":        "(10350)parameter limit value or length is out of range",
	} {
		r.want(r.do("ListPreparedMessages", "queueName=orders", wrong), refusal("4000", refused))
	}
	if body := r.ok("ReceiveMessage", "queueName=orders"); !strings.Contains(body, `"msgBody":"a"`) {
		t.Error(body)
	}
}

// Peek returns messages page by page, truncates bodies as requested, and changes no message.
func TestPeek(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", "queueName=orders")
	r.want(r.do("PeekMessage", "queueName=orders"), `{"code":0,"message":"","requestId":"1","msgInfoList":[]}`)
	r.ok("SendMessage", "queueName=orders", "msgBody=café")
	r.ok("SendMessage", "queueName=orders", "msgBody=\xff\xfe")
	r.ok("SendMessage", "queueName=orders", `msgBody={"to":{"name":"Ann"}}`, "delaySeconds=60")
	first := func(body string) string {
		return `{"state":"ready","position":"0-0-0","msgSize":5,"msgBody":"` + body + `","msgId":"#1","enqueueTime":1700000000,"firstDequeueTime":0,"nextVisibleTime":0,"dequeueCount":0}`
	}
	page := func(messages, rest string) string {
		return `{"code":0,"message":"","requestId":"1","msgInfoList":[` + messages + `]` + rest + `}`
	}
	second := "{\"state\":\"ready\",\"position\":\"0-0-1\",\"msgSize\":2,\"msgBody\":\"\uFFFD\uFFFD\"" + `,"msgBodyBase64":"//4=","msgId":"#2","enqueueTime":1700000000,"firstDequeueTime":0,"nextVisibleTime":0,"dequeueCount":0}`
	third := `{"state":"delayed","position":"0-1700000060000-2","msgSize":21,"msgBody":"{\"to\":{\"name\":\"Ann\"}}","msgId":"#3","enqueueTime":1700000000,"firstDequeueTime":0,"nextVisibleTime":1700000060,"dequeueCount":0}`
	for ask, want := range map[string]string{
		"state=ready":                                  page(first("café")+","+second, ""),
		"numOfMsg=1&maxBodySize=4":                     page(first("caf"), `,"nextPosition":"0-0-1"`),
		"position=0-0-1&numOfMsg=1":                    page(second, ""),
		"position=&maxBodySize=0&numOfMsg=1":           page(first(""), `,"nextPosition":"0-0-1"`),
		"state=all&newestFirst=true&numOfMsg=2":        page(third+","+second, `,"nextPosition":"0-6917530727641081856-0"`),
		"newestFirst=1&position=0-0-0":                 page(first("café"), ""),
		"startEnqueueTime=1700000001":                  page("", ""),
		"endEnqueueTime=1700000000":                    page("", ""),
		"endEnqueueTime=0":                             page("", ""),
		"searchWord=CAF":                               page(first("café"), `,"searchedMsgNum":2`),
		"msgId=#3":                                     page(third, `,"searchedMsgNum":1`),
		"state=delayed&jsonPath=$.to.name":             page(third, `,"searchedMsgNum":1`),
		"state=all&jsonPath=to.name&jsonValue=A":       page("", `,"searchedMsgNum":3`),
		"jsonPath=to.name&jsonValue=Ann&state=delayed": page(third, `,"searchedMsgNum":1`),
	} {
		r.want(r.do("PeekMessage", append(strings.Split(ask, "&"), "queueName=orders")...), want)
	}
	for wrong, refused := range map[string]string{
		"numOfMsg=17":         "(10350)parameter numOfMsg value or length is out of range",
		"numOfMsg=0":          "(10350)parameter numOfMsg value or length is out of range",
		"state=lost":          "(10350)parameter state value or length is out of range",
		"position=tail":       "(10350)parameter position value or length is out of range",
		"maxBodySize=1048577": "(10350)parameter maxBodySize value or length is out of range",
		"jsonPath=to[*]":      "(10350)parameter jsonPath value or length is out of range",
		"jsonValue=Ann":       "(10390)lacked of required parameter jsonPath",
		"msgId=x":             "(10360)parameter msgId error type",
		"newestFirst=yes":     "(10360)parameter newestFirst error type",
		"endEnqueueTime=now":  "(10360)parameter endEnqueueTime error type",
	} {
		r.want(r.do("PeekMessage", "queueName=orders", wrong), refusal("4000", refused))
	}
	if body := r.ok("ReceiveMessage", "queueName=orders"); !strings.Contains(body, `"dequeueCount":1`) {
		t.Error(body)
	}
}
