package protocol

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

// TestHTTPResponses checks the successful response of every action byte for byte.
func TestHTTPResponses(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.want(r.do("CreateQueue", "queueName=orders", "rewindSeconds=600"), `{"code":0,"message":"","requestId":"1","queueId":"queue-00000001"}`)
		r.want(r.do("ListQueue", "searchWord=nothing"), `{"code":0,"message":"","requestId":"1","totalCount":0,"queueList":[]}`)
		r.pause(2 * time.Millisecond) // lists are in the order of creation, and by name only within a millisecond
		r.ok("CreateQueue", "queueName=dead")
		r.want(r.do("ListQueue"), `{"code":0,"message":"","requestId":"1","totalCount":2,"queueList":[{"queueId":"queue-00000001","queueName":"orders"},{"queueId":"queue-00000002","queueName":"dead"}]}`)
		r.want(r.do("ListQueue", "offset=1", "limit=1"), `{"code":0,"message":"","requestId":"1","totalCount":2,"queueList":[{"queueId":"queue-00000002","queueName":"dead"}]}`)
		r.want(r.do("ListQueue", "limit=0", "searchWord="), `{"code":0,"message":"","requestId":"1","totalCount":2,"queueList":[]}`)
		r.want(r.do("GetQueueAttributes", "queueName=ORDERS"), `{"code":0,"message":"","requestId":"1","maxMsgHeapNum":1000000000,"pollingWaitSeconds":0,"visibilityTimeout":30,"maxMsgSize":1048576,"msgRetentionSeconds":345600,"createTime":1700000000,"lastModifyTime":1700000000,"activeMsgNum":0,"inactiveMsgNum":0,"delayMsgNum":0,"rewindSeconds":600,"rewindMsgNum":0,"rewindmsgNum":0,"minMsgTime":1700000000,"maxInFlight":120000}`)

		r.want(r.do("SendMessage", "queueName=orders", "msgBody=x"), `{"code":0,"message":"","requestId":"1","msgId":"#1"}`)
		r.want(r.do("BatchSendMessage", "queueName=orders", "msgBody.1=y", "msgBody.2=z", "delaySeconds=50"), `{"code":0,"message":"","requestId":"1","msgList":[{"msgId":"#2"},{"msgId":"#3"}]}`)
		r.advance(time.Second)
		r.want(r.do("ReceiveMessage", "queueName=orders"), `{"code":0,"message":"","requestId":"1","msgBody":"x","msgId":"#1","receiptHandle":"#4","enqueueTime":1700000000,"firstDequeueTime":1700000001,"nextVisibleTime":1700000031,"dequeueCount":1}`)
		r.want(r.do("GetQueueAttributes", "queueName=orders"), `{"code":0,"message":"","requestId":"1","maxMsgHeapNum":1000000000,"pollingWaitSeconds":0,"visibilityTimeout":30,"maxMsgSize":1048576,"msgRetentionSeconds":345600,"createTime":1700000000,"lastModifyTime":1700000000,"activeMsgNum":0,"inactiveMsgNum":1,"delayMsgNum":2,"rewindSeconds":600,"rewindMsgNum":0,"rewindmsgNum":0,"minMsgTime":1700000000,"maxInFlight":120000}`)
		r.want(r.do("DeleteMessage", "queueName=orders", "receiptHandle=#4"), success)
		r.want(r.do("RewindQueue", "queueName=orders", "startConsumeTime="+r.unix(0)), success)
		r.advance(50 * time.Second)
		r.want(r.do("BatchReceiveMessage", "queueName=orders", "numOfMsg=16"), `{"code":0,"message":"","requestId":"1","msgInfoList":[`+
			`{"msgBody":"y","msgId":"#2","receiptHandle":"#5","enqueueTime":1700000000,"firstDequeueTime":1700000051,"nextVisibleTime":1700000081,"dequeueCount":1},`+
			`{"msgBody":"x","msgId":"#1","receiptHandle":"#6","enqueueTime":1700000000,"firstDequeueTime":1700000051,"nextVisibleTime":1700000081,"dequeueCount":1},`+
			`{"msgBody":"z","msgId":"#3","receiptHandle":"#7","enqueueTime":1700000000,"firstDequeueTime":1700000051,"nextVisibleTime":1700000081,"dequeueCount":1}]}`)
		r.want(r.do("BatchDeleteMessage", "queueName=orders", "receiptHandle.0=#5", "receiptHandle.1=#6"), success)
		r.want(r.do("BatchDeleteMessage", "queueName=orders", "receiptHandle.1=#7", "receiptHandle.2=#6", "receiptHandle.3=x"),
			`{"code":6010,"message":"(10150)delete message partially failed","requestId":"1","errorList":[{"code":4430,"message":"(10260)receipt handle is invalid","receiptHandle":"#6"},{"code":4000,"message":"(10470)receiptHandle error","receiptHandle":"x"}]}`)
		r.want(r.do("BatchDeleteMessage", "queueName=orders", "receiptHandle.1=#7"),
			`{"code":6020,"message":"(10290)batch delete message failed","requestId":"1","errorList":[{"code":4430,"message":"(10260)receipt handle is invalid","receiptHandle":"#7"}]}`)
		r.want(r.do("BatchDeleteMessage", "queueName=orders", "receiptHandle.1=", `receiptHandle.2="\`),
			`{"code":6020,"message":"(10290)batch delete message failed","requestId":"1","errorList":[{"code":4000,"message":"(10470)receiptHandle error","receiptHandle":""},{"code":4000,"message":"(10470)receiptHandle error","receiptHandle":"\"\\"}]}`)

		r.ok("SendMessage", "queueName=orders", "msgBody=locked")
		r.want(r.do("ReceiveMessage", "queueName=orders", "visibilityTimeout=200"), `{"code":0,"message":"","requestId":"1","msgBody":"locked","msgId":"#8","receiptHandle":"#9","enqueueTime":1700000051,"firstDequeueTime":1700000051,"nextVisibleTime":1700000251,"dequeueCount":1}`)
		r.want(r.do("ChangeMessageVisibility", "queueName=orders", "receiptHandle=#9", "visibilityTimeout=60"), success)
		r.want(r.do("BatchChangeMessageVisibility", "queueName=orders", "receiptHandle.1=#9", "visibilityTimeout=0"), success)
		r.want(r.do("BatchChangeMessageVisibility", "queueName=orders", "receiptHandle.1=#9", "visibilityTimeout=0"),
			`{"code":6020,"message":"(10830)batch change message visibility failed","requestId":"1","errorList":[{"code":4430,"message":"(10260)receipt handle is invalid","receiptHandle":"#9"}]}`)
		r.want(r.do("BatchReceiveMessage", "queueName=orders", "numOfMsg=16", "visibilityTimeout=100"), `{"code":0,"message":"","requestId":"1","msgInfoList":[{"msgBody":"locked","msgId":"#8","receiptHandle":"#10","enqueueTime":1700000051,"firstDequeueTime":1700000051,"nextVisibleTime":1700000151,"dequeueCount":2}]}`)
		r.want(r.do("BatchChangeMessageVisibility", "queueName=orders", "receiptHandle.1=#10", "receiptHandle.2=x", "visibilityTimeout=43200"),
			`{"code":6010,"message":"(10820)change message visibility partially failed","requestId":"1","errorList":[{"code":4000,"message":"(10470)receiptHandle error","receiptHandle":"x"}]}`)
		r.ok("DeleteMessage", "queueName=orders", "receiptHandle=#10")

		r.want(r.do("SetQueueAttributes", "queueName=orders", "maxMsgHeapNum=2000000", "pollingWaitSeconds=1", "visibilityTimeout=2", "maxMsgSize=4096", "msgRetentionSeconds=500", "rewindSeconds=400", "maxInFlight=10000000",
			`deadLetterPolicy={"deadLetterQueue":"Dead","policy":0,"maxReceiveCount":3}`),
			`{"code":0,"message":"","requestId":"1","maxMsgHeapNum":2000000,"pollingWaitSeconds":1,"visibilityTimeout":2,"maxMsgSize":4096,"msgRetentionSeconds":500,"rewindSeconds":400,"maxInFlight":10000000,"deadLetterPolicy":"{\"deadLetterQueue\":\"dead\",\"policy\":0,\"maxReceiveCount\":3,\"maxTimeToLive\":0}"}`)
		r.want(r.do("SetQueueAttributes", "queueName=orders", "rewindSeconds=0", `deadLetterPolicy={"deadLetterQueue":"dead","policy":1,"maxTimeToLive":300}`),
			`{"code":0,"message":"","requestId":"1","maxMsgHeapNum":2000000,"pollingWaitSeconds":1,"visibilityTimeout":2,"maxMsgSize":4096,"msgRetentionSeconds":500,"rewindSeconds":0,"maxInFlight":10000000,"deadLetterPolicy":"{\"deadLetterQueue\":\"dead\",\"policy\":1,\"maxReceiveCount\":0,\"maxTimeToLive\":300}"}`)
		r.want(r.do("GetQueueAttributes", "queueName=orders"), `{"code":0,"message":"","requestId":"1","maxMsgHeapNum":2000000,"pollingWaitSeconds":1,"visibilityTimeout":2,"maxMsgSize":4096,"msgRetentionSeconds":500,"createTime":1700000000,"lastModifyTime":1700000051,"activeMsgNum":0,"inactiveMsgNum":0,"delayMsgNum":0,"rewindSeconds":0,"rewindMsgNum":0,"rewindmsgNum":0,"minMsgTime":1700000051,"maxInFlight":10000000,"deadLetterPolicy":"{\"deadLetterQueue\":\"dead\",\"policy\":1,\"maxReceiveCount\":0,\"maxTimeToLive\":300}"}`)
		r.want(r.do("ListDeadLetterSourceQueues", "deadLetterQueueName=dead"), `{"code":0,"message":"","requestId":"1","totalCount":1,"queueList":[{"queueId":"queue-00000001","queueName":"orders"}]}`)
		r.want(r.do("UnbindDeadLetterQueue", "queueName=orders"), success)
		r.want(r.do("ListDeadLetterSourceQueues", "deadLetterQueueName=dead", "limit=50"), `{"code":0,"message":"","requestId":"1","totalCount":0,"queueList":[]}`)

		r.want(r.do("SetQueueAttributes", "queueName=dead", "transaction=1", "firstQueryInterval=7"), `{"code":0,"message":"","requestId":"1","maxMsgHeapNum":1000000000,"pollingWaitSeconds":0,"visibilityTimeout":30,"maxMsgSize":1048576,"msgRetentionSeconds":345600,"rewindSeconds":0,"maxInFlight":120000,"transaction":1,"firstQueryInterval":7,"maxQueryCount":15}`)
		half := sendTo(1, "dead", "half")
		half.TcpSendMsg.IsTransaction = proto.Int32(1)
		require.Zero(t, r.loginTCP().call(half).GetResult())
		r.want(r.do("ReceiveMessage", "queueName=dead"), refusal("7000", "(10200)no message"))
		r.want(r.do("GetQueueAttributes", "queueName=dead"), `{"code":0,"message":"","requestId":"1","maxMsgHeapNum":1000000000,"pollingWaitSeconds":0,"visibilityTimeout":30,"maxMsgSize":1048576,"msgRetentionSeconds":345600,"createTime":1700000000,"lastModifyTime":1700000051,"activeMsgNum":0,"inactiveMsgNum":0,"delayMsgNum":0,"rewindSeconds":0,"rewindMsgNum":0,"rewindmsgNum":0,"minMsgTime":1700000051,"maxInFlight":120000,"transaction":1,"firstQueryInterval":7,"maxQueryCount":15,"preparedMsgNum":1,"undecidedMsgNum":0}`)
		r.ok("SetQueueAttributes", "queueName=dead", "transaction=0")
		r.ok("ClearQueue", "queueName=dead")

		r.want(r.do("ClearQueue", "queueName=orders"), success)
		r.want(r.do("DeleteQueue", "queueName=orders"), success)
	})
}

func TestHTTPDeadLetter(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=dead")
		r.ok("CreateQueue", "queueName=orders", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":1}`)
		r.ok("BatchSendMessage", "queueName=orders", "msgBody.1=x", "msgBody.2=y")
		r.ok("BatchReceiveMessage", "queueName=orders", "numOfMsg=2")
		r.advance(30 * time.Second)
		const source = `,"originalQueueId":"queue-00000002","originalEnqueueTime":1700000000,"originalDequeueCount":1,"originalDeadLetterReason":"maxReceiveCount"}`
		for _, got := range []string{r.ok("ReceiveMessage", "queueName=dead", "pollingWaitSeconds=30"),
			strings.TrimSuffix(r.ok("BatchReceiveMessage", "queueName=dead", "numOfMsg=2", "pollingWaitSeconds=30"), "]}")} {
			r.want(got[strings.Index(got, `"dequeueCount"`):], `"dequeueCount":1`+source)
		}
	})
}

// A consumer dead-letters a message that it has received, with a reason.
func TestHTTPDeadLetterMessage(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=dead")
		r.ok("CreateQueue", "queueName=orders", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":9}`)
		r.ok("BatchSendMessage", "queueName=orders", "msgBody.1=x", "msgBody.2=y")
		r.ok("BatchReceiveMessage", "queueName=orders", "numOfMsg=2")
		r.want(r.do("DeadLetterMessage", "queueName=orders", "receiptHandle=#3", "deadLetterError=no \"sku\"\n\xff"), success)
		r.want(r.do("DeadLetterMessage", "queueName=orders", "receiptHandle=#3"), refusal("4430", "(10260)receipt handle is invalid"))
		r.want(r.do("BatchDeadLetterMessage", "queueName=orders", "receiptHandle.1=#4"), success)
		r.whenIdle(`"activeMsgNum":2`, "GetQueueAttributes", "queueName=dead")
		const source = `"originalQueueId":"queue-00000002","originalEnqueueTime":1700000000,"originalDequeueCount":1,"originalDeadLetterReason":"consumer"`
		for _, want := range []string{source + `,"originalDeadLetterError":"no \"sku\"\n` + "\uFFFD" + `"}`, source + "}"} {
			got := r.ok("ReceiveMessage", "queueName=dead")
			r.want(got[strings.Index(got, `"originalQueueId"`):], want)
		}
		r.want(r.do("DeadLetterMessage", "queueName=dead", "receiptHandle=#5"), refusal("4490", "(10920)the queue has no dead-letter queue: set its deadLetterPolicy"))
	})
}

// A repeated request of a session is stored once.
func TestHTTPSession(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		const id = "sessionId=18446744073709551615"
		r.want(r.do("OpenSession", "queueName=q", id), `{"code":0,"message":"","requestId":"1","sessionEpoch":1}`)
		r.want(r.do("OpenSession", "queueName=q", id), `{"code":0,"message":"","requestId":"1","sessionEpoch":2}`)
		once := []string{"queueName=q", "msgBody=x", id, "sessionEpoch=2", "sessionNumber=1", "sessionAcked=1"}
		first := r.ok("SendMessage", once...)
		r.want(r.ok("SendMessage", once...), first)
		batch := []string{"queueName=q", "msgBody.1=y", "msgBody.2=z", id, "sessionEpoch=2", "sessionNumber=2"}
		first = r.ok("BatchSendMessage", batch...)
		r.want(r.ok("BatchSendMessage", batch...), first)
		if list := r.ok("BatchReceiveMessage", "queueName=q", "numOfMsg=16"); strings.Count(list, "msgBody") != 3 {
			t.Error(list)
		}
		r.want(r.do("SendMessage", "queueName=q", "msgBody=x", id, "sessionEpoch=1", "sessionNumber=3"),
			refusal("6000", "(10840)the producer session does not exist any more, the outcome of its requests is unknown"))
		for wrong, refused := range map[string]string{
			"sessionId=0":                    "(10350)parameter sessionId value or length is out of range",
			"sessionId=":                     "(10360)parameter sessionId error type",
			"sessionId=x":                    "(10360)parameter sessionId error type",
			"sessionId=18446744073709551616": "(10350)parameter sessionId value or length is out of range",
			"sessionId=1":                    "(10390)lacked of required parameter sessionEpoch",
			"sessionId=1&sessionEpoch=2":     "(10390)lacked of required parameter sessionNumber",
			"sessionId=1&sessionEpoch=2&sessionNumber=0":                 "(10350)parameter sessionNumber value or length is out of range",
			"sessionId=1&sessionEpoch=2&sessionNumber=1&sessionAcked=-1": "(10360)parameter sessionAcked error type",
			"sessionId.1=1": "(10330)parameter sessionId is NOT a repeatable parameter",
		} {
			r.want(r.do("SendMessage", append([]string{"queueName=q", "msgBody=x"}, strings.Split(wrong, "&")...)...), refusal("4000", refused))
		}
		r.want(r.do("OpenSession", "queueName=q"), refusal("4000", "(10390)lacked of required parameter sessionId"))
		r.want(r.do("OpenSession", "queueName=none", id), refusal("4440", "(10100)queue is not existed, or deleted"))
	})
}

// TestHTTPActionInAnyCase: a published client sends the name of an action in the wrong case.
func TestHTTPActionInAnyCase(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CREATEQUEUE", "queueName=q")
		r.ok("sendmessage", "queueName=q", "msgBody=x")
		r.ok("reCeiveMessage", "queueName=q")
	})
}

func TestHTTPClientRequestID(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		for given, echoed := range map[string]string{"7": `,"clientRequestId":7`, "18446744073709551615": `,"clientRequestId":18446744073709551615`,
			"18446744073709551616": "", "-1": "", "x": "", "": "", "1.0": ""} {
			r.want(r.do("ListQueue", "clientRequestId="+given), `{"code":0,"message":"","requestId":"1"`+echoed+`,"totalCount":0,"queueList":[]}`)
			r.want(r.do("DeleteQueue", "queueName=q", "clientRequestId="+given), `{"code":4440,"message":"(10100)queue is not existed, or deleted","requestId":"1"`+echoed+`}`)
		}
	})
}

// Bodies are stored exactly as sent. Bytes that JSON cannot represent are replaced in msgBody, and the exact body is added in
// Base64.
func TestHTTPBodiesSurvive(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		for body, quoted := range map[string]string{
			"hello world & =+%":        `"hello world & =+%"`,
			"a=b&c=d%26+":              `"a=b&c=d%26+"`,
			"你好 \U0001F600":            "\"你好 \U0001F600\"",
			"\"\\/\b\f\n\r\t\x00\x1f":  `"\"\\/\b\f\n\r\t\u0000\u001f"`,
			"\x7f<>\u2028":             "\"\x7f<>\u2028\"",
			"a\xff\xc3(\xed\xa0\x80":   "\"a\uFFFD\uFFFD(\uFFFD\uFFFD\uFFFD\"",
			"@all":                     `"@all"`,
			" ":                        `" "`,
			strings.Repeat("x", 65536): `"` + strings.Repeat("x", 65536) + `"`,
		} {
			r.ok("SendMessage", "queueName=q", "msgBody="+body)
			answer := r.ok("ReceiveMessage", "queueName=q")
			exact := ""
			if !utf8.ValidString(body) {
				exact = `,"msgBodyBase64":"` + base64.StdEncoding.EncodeToString([]byte(body)) + `"`
			}
			if !strings.Contains(answer, `"msgBody":`+quoted+exact+`,"msgId"`) {
				r.t.Errorf("%q came back as %.200s", body, answer)
			}
			r.ok("DeleteMessage", "queueName=q", "receiptHandle="+field(t, answer, "receiptHandle"))
		}
	})
}

func TestHTTPBatchTakesHeadersForEachMessage(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		r.ok("CreateTopic", "topicName=t")
		r.ok("Subscribe", "topicName=t", "subscriptionName=s", "protocol=queue", "endpoint=q")
		batch := []string{"msgBody.1=a", "msgBody.2=b", `msgHeaders.1={"n":"1"}`, `msgHeaders.2={"n":"2"}`}
		r.ok("BatchPublishMessage", append([]string{"topicName=t"}, batch...)...)
		r.ok("CreateQueue", "queueName=direct")
		r.ok("BatchSendMessage", append([]string{"queueName=direct"}, batch...)...)

		type message struct {
			MsgBody    string
			MsgHeaders map[string]string
		}
		var received struct{ MsgInfoList []message }
		require.NoError(t, json.Unmarshal([]byte(r.do("BatchReceiveMessage", "queueName=direct", "numOfMsg=16")), &received))
		require.Equal(t, []message{{"a", map[string]string{"n": "1"}}, {"b", map[string]string{"n": "2"}}}, received.MsgInfoList)

		require.Contains(t, r.do("BatchSendMessage", append([]string{"queueName=q", "msgHeaders={}"}, batch...)...), `"code":4000`, "both forms at once")
		require.Contains(t, r.do("BatchSendMessage", append([]string{"queueName=q", "msgBody.3=c"}, batch...)...), `"code":4000`, "too few headers")
	})
}

func TestHTTPMessageKeys(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q", "dedupWindowSeconds=60")
		r.ok("CreateTopic", "topicName=t")
		require.NotContains(t, r.ok("SendMessage", "queueName=q", "msgBody=x"), "keysAccepted")
		require.NotContains(t, r.ok("ReceiveMessage", "queueName=q"), "groupId")
		require.Contains(t, r.ok("SendMessage", "queueName=q", "msgBody=x", "groupId=g", "dedupId=d", "priority=low"), `"keysAccepted":true`)
		require.Contains(t, r.ok("ReceiveMessage", "queueName=q"), `"groupId":"g","dedupId":"d","priority":"low"`)

		batch := []string{"queueName=q", "msgBody.1=a", "msgBody.2=b", "msgBody.3=c"}
		for want, row := range map[string]struct {
			action string
			params []string
		}{
			"a group id must be":                    {"SendMessage", []string{"queueName=q", "msgBody=x", "groupId=订"}},
			"a deduplication id must be":            {"SendMessage", []string{"queueName=q", "msgBody=x", "dedupId=a b"}},
			"a priority must be":                    {"SendMessage", []string{"queueName=q", "msgBody=x", "priority=1"}},
			"groupId":                               {"BatchSendMessage", append([]string{"groupId.1=a", "groupId.2=b"}, batch...)},
			"one deduplication id for each message": {"BatchSendMessage", append([]string{"dedupId=a"}, batch...)},

			"allowUnmatched": {"PublishMessage", []string{"topicName=t", "msgBody=x", "allowUnmatched=yes"}},
		} {
			answer := r.do(row.action, row.params...)
			require.Contains(t, answer, `"code":4000`, want)
			require.Contains(t, answer, want)
		}
		require.Contains(t, r.ok("GetQueueAttributes", "queueName=q"), `"activeMsgNum":0,"inactiveMsgNum":2,"delayMsgNum":0`, "no refused message is stored")
		r.ok("SendMessage", "queueName=q", "msgBody=x", "priority=low", "delaySeconds=500")
	})
}

func TestHTTPGroupSettings(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=plain")
		require.NotContains(t, r.ok("GetQueueAttributes", "queueName=plain"), "shards")
		r.ok("CreateQueue", "queueName=q", "fifo=true", "dedupWindowSeconds=60", "dedupByContent=1", "dedupPerGroup=1", "shards=2")
		require.Contains(t, r.ok("GetQueueAttributes", "queueName=q"), `"dedupWindowSeconds":60,"fifo":true,"dedupByContent":true,"dedupPerGroup":true,"shards":2`)
		require.Contains(t, r.ok("SetQueueAttributes", "queueName=q", "fifo=1", "dedupByContent=false"), `"fifo":true,"dedupPerGroup":true`)

		require.Contains(t, r.do("SetQueueAttributes", "queueName=q", "fifo=false"), "cannot be changed")
		require.Contains(t, r.do("SetQueueAttributes", "queueName=q", "shards=2"), "cannot be set later")
		require.Contains(t, r.do("CreateQueue", "queueName=r", "shards=2", "maxInFlight=1"), "must have a single shard")
		require.Contains(t, r.do("CreateQueue", "queueName=r", "fifo=true", "shards=33"), "(10350)")
		require.Contains(t, r.do("CreateQueue", "queueName=r", "fifo=yes"), "(10360)")
		r.ok("CreateQueue", "queueName=r.fifo", "fifo=true")
		require.Contains(t, r.do("CreateQueue", "queueName=s.fifo"), "(10020)")
	})
}

func TestHTTPListMessageGroups(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=orders", "fifo=1")
		r.ok("SendMessage", "queueName=orders", "msgBody=x", `groupId=a"b`, "delaySeconds=60")
		r.want(r.do("ListMessageGroups", "queueName=orders"), `{"code":0,"message":"","requestId":"1","totalCount":1,"blockedCount":1,"groupList":[`+
			`{"groupId":"a\"b","msgNum":1,"inactiveMsgNum":0,"firstMsgId":"#1","dequeueCount":0,"blockedReason":"delayed","blockedUntil":1700000060}]}`)
		r.want(r.do("ListMessageGroups", "queueName=orders", "groupId="), `{"code":0,"message":"","requestId":"1","totalCount":0,"blockedCount":0,"groupList":[]}`)
		for wrong, module := range map[string]string{"limit=0": "(10350)", "limit=17": "(10350)", "blocked=yes": "(10360)", "groupId=a b": "(11430)"} {
			require.Contains(t, r.do("ListMessageGroups", "queueName=orders", wrong), module, wrong)
		}
		require.Contains(t, r.do("PeekMessage", "queueName=orders", "groupId=a b"), "(11430)")
		require.Contains(t, r.do("StartJob", "queueName=orders", "jobType=delete", "groupId=a b"), "(11430)")
	})
}
