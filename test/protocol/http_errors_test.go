package protocol

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

const big = 1 << 20

type errorRow struct {
	name   string
	action string
	items  []string
	code   string
	text   string
}

// checkErrors sends the request of each row, and compares the whole response. The rows may use the keys AKIDbob, of another account, and
// AKIDoff, which is disabled.
func (r *httpRig) checkErrors(rows []errorRow) {
	r.t.Helper()
	r.keys = map[string]adminapi.Key{"AKIDbob": r.otherAccount(), "AKIDoff": r.disabledKey()}
	for _, c := range rows {
		r.want(r.do(c.action, c.items...), refusal(c.code, c.text), c.name)
	}
}

// TestHTTPErrors provokes every error documented for queues and messages, and compares whole responses. Each row is a request with
// exactly one fault.
func TestHTTPErrors(t *testing.T) {
	const dlq0 = `{"deadLetterQueue":"dead","policy":0,"maxReceiveCount":3}`
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q", "maxMsgSize=65536")
		r.ok("CreateQueue", "queueName=large", "maxMsgSize=1048576")
		r.ok("CreateQueue", "queueName=back", "rewindSeconds=600")
		r.ok("CreateQueue", "queueName=dead")
		r.ok("CreateQueue", "queueName=source", "deadLetterPolicy="+dlq0)
		signedAt, margin := time.Now().Unix(), int64(30*r.margin.Seconds()) // all rows share the margin
		for _, wrong := range []int64{signedAt + 901 + margin, signedAt - 901} {
			response := r.do("ListQueue", fmt.Sprint("Timestamp=", wrong))
			require.Contains(t, response, fmt.Sprintf(
				`{"code":4100,"message":"(10030)authentication failed: the request's timestamp is %d,`, wrong))
		}
		r.checkErrors([]errorRow{
			{"unknown action", "CreateTopics", nil, "4000", "(10430)action name CreateTopics is not existed"},
			{"unknown action, odd name", "a\"\n", nil, "4000", `(10430)action name a\"\n is not existed`},
			{"empty action", "", nil, "4000", "(10280)action is not existed"},
			{"unknown key", "ListQueue", []string{"SecretId=AKIDnobody"}, "4100", "(10270)secret id is not existed"},
			{"key switched off", "ListQueue", []string{"SecretId=AKIDoff"}, "4100", "(10080)secret id status error"},
			{"time stamp not a number", "ListQueue", []string{"Timestamp=now"}, "4000", "(10360)parameter Timestamp error type"},
			{"nonce not a number", "ListQueue", []string{"Nonce=0x1"}, "4000", "(10360)parameter Nonce error type"},
			{"empty secret id", "ListQueue", []string{"SecretId="}, "4000", "(10390)lacked of required parameter SecretId"},

			{"create: no name", "CreateQueue", nil, "4000", "(10390)lacked of required parameter queueName"},
			{"create: empty name", "CreateQueue", []string{"queueName="}, "4000", "(10020)queue name format error"},
			{"create: digit first", "CreateQueue", []string{"queueName=1q"}, "4000", "(10020)queue name format error"},
			{"create: 65 characters", "CreateQueue", []string{"queueName=" + strings.Repeat("q", 65)}, "4000", "(10020)queue name format error"},
			{"create: dot", "CreateQueue", []string{"queueName=a.b"}, "4000", "(10020)queue name format error"},
			{"create: path", "CreateQueue", []string{"queueName=../q"}, "4000", "(10020)queue name format error"},
			{"create: NUL", "CreateQueue", []string{"queueName=q\x00"}, "4000", "(10020)queue name format error"},
			{"create: emoji", "CreateQueue", []string{"queueName=q😀"}, "4000", "(10020)queue name format error"},
			{"create: name as list", "CreateQueue", []string{"queueName.1=q"}, "4000", "(10330)parameter queueName is NOT a repeatable parameter"},
			{"create: exists", "CreateQueue", []string{"queueName=q"}, "4460", "(10210)queue is already existed"},
			{"create: exists in other case", "CreateQueue", []string{"queueName=Q"}, "4460", "(10210)queue is already existed"},
			{"create: heap too small", "CreateQueue", []string{"queueName=n", "maxMsgHeapNum=999999"}, "4000", "(10350)parameter maxMsgHeapNum value or length is out of range"},
			{"create: heap too large", "CreateQueue", []string{"queueName=n", "maxMsgHeapNum=1000000001"}, "4000", "(10350)parameter maxMsgHeapNum value or length is out of range"},
			{"create: polling too long", "CreateQueue", []string{"queueName=n", "pollingWaitSeconds=31"}, "4000", "(10350)parameter pollingWaitSeconds value or length is out of range"},
			{"create: polling negative", "CreateQueue", []string{"queueName=n", "pollingWaitSeconds=-1"}, "4000", "(10350)parameter pollingWaitSeconds value or length is out of range"},
			{"create: visibility 0", "CreateQueue", []string{"queueName=n", "visibilityTimeout=0"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"create: visibility too long", "CreateQueue", []string{"queueName=n", "visibilityTimeout=43201"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"create: size too small", "CreateQueue", []string{"queueName=n", "maxMsgSize=1023"}, "4000", "(10350)parameter maxMsgSize value or length is out of range"},
			{"create: size too large", "CreateQueue", []string{"queueName=n", "maxMsgSize=1048577"}, "4000", "(10350)parameter maxMsgSize value or length is out of range"},
			{"create: retention too short", "CreateQueue", []string{"queueName=n", "msgRetentionSeconds=59"}, "4000", "(10350)parameter msgRetentionSeconds value or length is out of range"},
			{"create: retention too long", "CreateQueue", []string{"queueName=n", "msgRetentionSeconds=1296001"}, "4000", "(10350)parameter msgRetentionSeconds value or length is out of range"},
			{"create: rewind too long", "CreateQueue", []string{"queueName=n", "rewindSeconds=1296001"}, "4000", "(10350)parameter rewindSeconds value or length is out of range"},
			{"create: rewind beyond retention", "CreateQueue", []string{"queueName=n", "msgRetentionSeconds=60", "rewindSeconds=61"}, "4000", "(10700)rewindSeconds cannot be greater than msgRetentionSeconds"},
			{"create: rewind beyond default retention", "CreateQueue", []string{"queueName=n", "rewindSeconds=345601"}, "4000", "(10700)rewindSeconds cannot be greater than msgRetentionSeconds"},
			{"create: trace not a switch", "CreateQueue", []string{"queueName=n", "trace=yes"}, "4000", "(10360)parameter trace error type"},
			{"create: transaction 2", "CreateQueue", []string{"queueName=n", "transaction=2"}, "4000", "(10350)parameter transaction value or length is out of range"},
			{"create: query interval 0", "CreateQueue", []string{"queueName=n", "firstQueryInterval=0"}, "4000", "(10350)parameter firstQueryInterval value or length is out of range"},
			{"create: query count 101", "CreateQueue", []string{"queueName=n", "maxQueryCount=101"}, "4000", "(10350)parameter maxQueryCount value or length is out of range"},

			{"policy: text", "CreateQueue", []string{"queueName=n", "deadLetterPolicy=dead"}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"policy: array", "CreateQueue", []string{"queueName=n", "deadLetterPolicy=[]"}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"policy: cut off", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"policy":0`}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"policy: cut off value", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"policy":`}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"policy: trailing text", "CreateQueue", []string{"queueName=n", "deadLetterPolicy=" + dlq0 + "x"}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"policy: name without quotes", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={policy:0}`}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"policy: deep", "CreateQueue", []string{"queueName=n", "deadLetterPolicy=" + strings.Repeat(`{"a":`, 1600)}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{
				"policy: too long", "CreateQueue", []string{"queueName=n", "deadLetterPolicy=" + strings.Repeat(`{"a":`, 20000)},
				"4000", "(10710)deadLetterPolicy must be a json string: it has 100000 bytes, and the limit is 8192",
			},
			{"policy: member twice", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"policy":0,"policy":1}`}, "4000", "(10720)deadLetterPolicy params error,please check it"},
			{"policy: no queue", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"policy":0,"maxReceiveCount":3}`}, "4000", "(10760)the deadLetterPolicy must has deadLetterQueue member, only be a string"},
			{"policy: queue a number", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":1,"policy":0}`}, "4000", "(10760)the deadLetterPolicy must has deadLetterQueue member, only be a string"},
			{"policy: member in other case", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"DeadLetterQueue":"dead","policy":0}`}, "4000", "(10760)the deadLetterPolicy must has deadLetterQueue member, only be a string"},
			{"policy: no policy", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead"}`}, "4000", "(10770)the deadLetterPolicy must has policy member , only set 0 or 1"},
			{"policy: policy 2", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead","policy":2}`}, "4000", "(10770)the deadLetterPolicy must has policy member , only set 0 or 1"},
			{"policy: policy as text", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead","policy":"0"}`}, "4000", "(10770)the deadLetterPolicy must has policy member , only set 0 or 1"},
			{"policy: no count", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxTimeToLive":300}`}, "4000", "(10720)deadLetterPolicy params error,please check it"},
			{"policy: count 0", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":0}`}, "4000", "(10720)deadLetterPolicy params error,please check it"},
			{"policy: count 1001", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":1001}`}, "4000", "(10720)deadLetterPolicy params error,please check it"},
			{"policy: time 299", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"dead","policy":1,"maxTimeToLive":299}`}, "4000", "(10720)deadLetterPolicy params error,please check it"},
			{"policy: time not below retention", "CreateQueue", []string{"queueName=n", "msgRetentionSeconds=300", `deadLetterPolicy={"deadLetterQueue":"dead","policy":1,"maxTimeToLive":300}`}, "4000", "(10720)deadLetterPolicy params error,please check it"},
			{"policy: queue does not exist", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"nothing","policy":0,"maxReceiveCount":3}`}, "4000", "(10730)deadLetter queue not exist"},
			{"policy: queue has no possible name", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"../x","policy":0,"maxReceiveCount":3}`}, "4000", "(10730)deadLetter queue not exist"},
			{"policy: nesting", "CreateQueue", []string{"queueName=n", `deadLetterPolicy={"deadLetterQueue":"source","policy":0,"maxReceiveCount":3}`}, "4000", "(10740)deadLetter queue is not allowed to nest"},
			{"policy: itself", "SetQueueAttributes", []string{"queueName=q", `deadLetterPolicy={"deadLetterQueue":"q","policy":0,"maxReceiveCount":3}`}, "4000", "(10740)deadLetter queue is not allowed to nest"},

			{"list: limit 51", "ListQueue", []string{"limit=51"}, "4000", "(10350)parameter limit value or length is out of range"},
			{"list: limit text", "ListQueue", []string{"limit=all"}, "4000", "(10360)parameter limit error type"},
			{"list: offset negative", "ListQueue", []string{"offset=-1"}, "4000", "(10350)parameter offset value or length is out of range"},
			{"list: search as list", "ListQueue", []string{"searchWord.0=x"}, "4000", "(10330)parameter searchWord is NOT a repeatable parameter"},
			{"sources: no name", "ListDeadLetterSourceQueues", nil, "4000", "(10390)lacked of required parameter deadLetterQueueName"},
			{"sources: bad name", "ListDeadLetterSourceQueues", []string{"deadLetterQueueName=-"}, "4000", "(10020)queue name format error"},
			{"sources: no queue", "ListDeadLetterSourceQueues", []string{"deadLetterQueueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"sources: limit", "ListDeadLetterSourceQueues", []string{"deadLetterQueueName=dead", "limit=x"}, "4000", "(10360)parameter limit error type"},

			{"get: no queue", "GetQueueAttributes", []string{"queueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"get: another's queue", "GetQueueAttributes", []string{"queueName=q", "SecretId=AKIDbob"}, "4440", "(10100)queue is not existed, or deleted"},
			{"get: bad name", "GetQueueAttributes", []string{"queueName=a b"}, "4000", "(10020)queue name format error"},
			{"set: no queue", "SetQueueAttributes", []string{"queueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"set: no name", "SetQueueAttributes", nil, "4000", "(10390)lacked of required parameter queueName"},
			{"set: range", "SetQueueAttributes", []string{"queueName=q", "visibilityTimeout=99999"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"set: policy", "SetQueueAttributes", []string{"queueName=q", "deadLetterPolicy=1"}, "4000", "(10710)deadLetterPolicy must be a json string"},
			{"set: rewind beyond retention", "SetQueueAttributes", []string{"queueName=q", "rewindSeconds=345601"}, "4000", "(10700)rewindSeconds cannot be greater than msgRetentionSeconds"},
			{"delete: no queue", "DeleteQueue", []string{"queueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"delete: dead-letter queue", "DeleteQueue", []string{"queueName=dead"}, "4000", "(10750)it is not allowed to be deleted when the queue is dead letter queue"},
			{"clear: no queue", "ClearQueue", []string{"queueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"clear: no name", "ClearQueue", nil, "4000", "(10390)lacked of required parameter queueName"},
			{"unbind: bad name", "UnbindDeadLetterQueue", []string{"queueName=0"}, "4000", "(10020)queue name format error"},
			{"unbind: not bound", "UnbindDeadLetterQueue", []string{"queueName=q"}, "4000", "(10730)deadLetter queue not exist"},
			{"route: no queue", "QueryQueueRoute", []string{"queueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"route: no name", "QueryQueueRoute", nil, "4000", "(10390)lacked of required parameter queueName"},
			{"rewind: off", "RewindQueue", []string{"queueName=q", "startConsumeTime=" + r.unix(0)}, "6050", "(10670)your queue cannot be rewinded"},
			{"rewind: no queue", "RewindQueue", []string{"queueName=none", "startConsumeTime=" + r.unix(0)}, "4440", "(10100)queue is not existed, or deleted"},
			{"rewind: no time", "RewindQueue", []string{"queueName=back"}, "4000", "(10390)lacked of required parameter startConsumeTime"},
			{"rewind: no name", "RewindQueue", []string{"startConsumeTime=" + r.unix(0)}, "4000", "(10390)lacked of required parameter queueName"},
			{"rewind: text", "RewindQueue", []string{"queueName=back", "startConsumeTime=yesterday"}, "4000", "(10360)parameter startConsumeTime error type"},
			{"rewind: before the window", "RewindQueue", []string{"queueName=back", "startConsumeTime=" + r.unix(-601-margin)}, "4000", "(10680)invalid rewind time, you can get the vaild range of that via GetQueueAttributes"},
			// A set's clock can be up to a second behind the client's, so the next second does not count as the future.
			{"rewind: future", "RewindQueue", []string{"queueName=back", "startConsumeTime=" + r.unix(2+margin)}, "4000", "(10680)invalid rewind time, you can get the vaild range of that via GetQueueAttributes"},
			{"rewind: milliseconds", "RewindQueue", []string{"queueName=back", "startConsumeTime=" + r.unix(0) + "000"}, "4000", "(10680)invalid rewind time, you can get the vaild range of that via GetQueueAttributes"},
			{"rewind: negative", "RewindQueue", []string{"queueName=back", "startConsumeTime=-1"}, "4000", "(10680)invalid rewind time, you can get the vaild range of that via GetQueueAttributes"},
			{"rewind: huge", "RewindQueue", []string{"queueName=back", "startConsumeTime=9223372036854775808"}, "4000", "(10680)invalid rewind time, you can get the vaild range of that via GetQueueAttributes"},

			{"send: no queue", "SendMessage", []string{"queueName=none", "msgBody=x"}, "4440", "(10100)queue is not existed, or deleted"},
			{"send: no name", "SendMessage", []string{"msgBody=x"}, "4000", "(10390)lacked of required parameter queueName"},
			{"send: no body", "SendMessage", []string{"queueName=q"}, "4000", "(10390)lacked of required parameter msgBody"},
			{"send: empty body", "SendMessage", []string{"queueName=q", "msgBody="}, "4000", "(10120)message body can't be empty"},
			{"send: body as list", "SendMessage", []string{"queueName=q", "msgBody.1=x"}, "4000", "(10330)parameter msgBody is NOT a repeatable parameter"},
			{"send: beyond the queue's size", "SendMessage", []string{"queueName=q", "msgBody=" + strings.Repeat("x", 65537)}, "4400", "(10230)exceed maximum message size"},
			{"send: beyond every size", "SendMessage", []string{"queueName=large", "msgBody=" + strings.Repeat("x", big+1)}, "4400", "(10230)exceed maximum message size"},
			{"send: delay negative", "SendMessage", []string{"queueName=q", "msgBody=x", "delaySeconds=-1"}, "4000", "(10692)delay seconds is out of range"},
			{"send: delay too long", "SendMessage", []string{"queueName=q", "msgBody=x", "delaySeconds=315360001"}, "4000", "(10692)delay seconds is out of range"},
			{"send: delay text", "SendMessage", []string{"queueName=q", "msgBody=x", "delaySeconds=1.0"}, "4000", "(10360)parameter delaySeconds error type"},
			{"batch send: none", "BatchSendMessage", []string{"queueName=q"}, "4000", "(10390)lacked of required parameter msgBody"},
			{"batch send: 17", "BatchSendMessage", append(numberedItems("msgBody", 17), "queueName=q"), "4000", "(10370)msgBody parameter batch size is out of range"},
			{"batch send: gap", "BatchSendMessage", []string{"queueName=q", "msgBody.1=x", "msgBody.3=x"}, "4000", "(10380)msgBody parameter is not consequent"},
			{"batch send: from 2", "BatchSendMessage", []string{"queueName=q", "msgBody.2=x", "msgBody.3=x"}, "4000", "(10380)msgBody parameter is not consequent"},
			{"batch send: one empty", "BatchSendMessage", []string{"queueName=q", "msgBody.1=x", "msgBody.2="}, "4000", "(10120)message body can't be empty"},
			{"batch send: one large", "BatchSendMessage", []string{"queueName=q", "msgBody.1=x", "msgBody.2=" + strings.Repeat("x", 65537)}, "4400", "(10230)exceed maximum message size"},
			{"batch send: total", "BatchSendMessage", []string{"queueName=large", "msgBody.1=x", "msgBody.2=" + strings.Repeat("x", big)}, "4470", "(10300)total message size exceed 1MB"},
			{"batch send: no queue", "BatchSendMessage", []string{"queueName=none", "msgBody.0=x"}, "4440", "(10100)queue is not existed, or deleted"},
			{"batch send: delay", "BatchSendMessage", []string{"queueName=q", "msgBody.1=x", "delaySeconds=315360001"}, "4000", "(10692)delay seconds is out of range"},

			{"receive: nothing there", "ReceiveMessage", []string{"queueName=q"}, "7000", "(10200)no message"},
			{"receive: no queue", "ReceiveMessage", []string{"queueName=none"}, "4440", "(10100)queue is not existed, or deleted"},
			{"receive: no name", "ReceiveMessage", nil, "4000", "(10390)lacked of required parameter queueName"},
			{"receive: wait negative", "ReceiveMessage", []string{"queueName=q", "pollingWaitSeconds=-1"}, "4000", "(10350)parameter pollingWaitSeconds value or length is out of range"},
			{"receive: wait text", "ReceiveMessage", []string{"queueName=q", "pollingWaitSeconds="}, "4000", "(10360)parameter pollingWaitSeconds error type"},
			{"batch receive: nothing there", "BatchReceiveMessage", []string{"queueName=q", "numOfMsg=16"}, "7000", "(10200)no message"},
			{"batch receive: no number", "BatchReceiveMessage", []string{"queueName=q"}, "4000", "(10390)lacked of required parameter numOfMsg"},
			{"batch receive: 0", "BatchReceiveMessage", []string{"queueName=q", "numOfMsg=0"}, "4000", "(10350)parameter numOfMsg value or length is out of range"},
			{"batch receive: 17", "BatchReceiveMessage", []string{"queueName=q", "numOfMsg=17"}, "4000", "(10350)parameter numOfMsg value or length is out of range"},
			{"batch receive: no queue", "BatchReceiveMessage", []string{"queueName=none", "numOfMsg=1"}, "4440", "(10100)queue is not existed, or deleted"},

			{"delete message: no handle", "DeleteMessage", []string{"queueName=q"}, "4000", "(10390)lacked of required parameter receiptHandle"},
			{"delete message: empty", "DeleteMessage", []string{"queueName=q", "receiptHandle="}, "4000", "(10470)receiptHandle error"},
			{"delete message: text", "DeleteMessage", []string{"queueName=q", "receiptHandle=abc"}, "4000", "(10470)receiptHandle error"},
			{"delete message: negative", "DeleteMessage", []string{"queueName=q", "receiptHandle=-1"}, "4000", "(10470)receiptHandle error"},
			{"delete message: 65 bits", "DeleteMessage", []string{"queueName=q", "receiptHandle=18446744073709551616"}, "4000", "(10470)receiptHandle error"},
			{"delete message: leading zero", "DeleteMessage", []string{"queueName=q", "receiptHandle=01"}, "4000", "(10470)receiptHandle error"},
			{"delete message: 64 KiB", "DeleteMessage", []string{"queueName=q", "receiptHandle=" + strings.Repeat("1", 65536)}, "4000", "(10470)receiptHandle error"},
			{"delete message: invalid", "DeleteMessage", []string{"queueName=q", "receiptHandle=1"}, "4430", "(10260)receipt handle is invalid"},
			{"delete message: invalid, 64 bits", "DeleteMessage", []string{"queueName=q", "receiptHandle=18446744073709551615"}, "4430", "(10260)receipt handle is invalid"},
			{"delete message: no queue", "DeleteMessage", []string{"queueName=none", "receiptHandle=1"}, "4440", "(10100)queue is not existed, or deleted"},
			{"batch delete: none", "BatchDeleteMessage", []string{"queueName=q"}, "4000", "(10390)lacked of required parameter receiptHandle"},
			{"batch delete: gap", "BatchDeleteMessage", []string{"queueName=q", "receiptHandle.0=1", "receiptHandle.2=1"}, "4000", "(10380)receiptHandle parameter is not consequent"},
			{"receive: visibility 0", "ReceiveMessage", []string{"queueName=q", "visibilityTimeout=0"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"receive: visibility too long", "BatchReceiveMessage", []string{"queueName=q", "numOfMsg=1", "visibilityTimeout=43201"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"change: no handle", "ChangeMessageVisibility", []string{"queueName=q", "visibilityTimeout=1"}, "4000", "(10390)lacked of required parameter receiptHandle"},
			{"change: bad handle", "ChangeMessageVisibility", []string{"queueName=q", "receiptHandle=x", "visibilityTimeout=1"}, "4000", "(10470)receiptHandle error"},
			{"change: invalid", "ChangeMessageVisibility", []string{"queueName=q", "receiptHandle=1", "visibilityTimeout=1"}, "4430", "(10260)receipt handle is invalid"},
			{"change: no timeout", "ChangeMessageVisibility", []string{"queueName=q", "receiptHandle=1"}, "4000", "(10390)lacked of required parameter visibilityTimeout"},
			{"change: timeout negative", "ChangeMessageVisibility", []string{"queueName=q", "receiptHandle=1", "visibilityTimeout=-1"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"change: uncounted but later", "ChangeMessageVisibility", []string{"queueName=q", "receiptHandle=1", "visibilityTimeout=1", "uncounted=true"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"change: timeout too long", "BatchChangeMessageVisibility", []string{"queueName=q", "receiptHandle.1=1", "visibilityTimeout=43201"}, "4000", "(10350)parameter visibilityTimeout value or length is out of range"},
			{"change: timeout text", "BatchChangeMessageVisibility", []string{"queueName=q", "receiptHandle.1=1", "visibilityTimeout=long"}, "4000", "(10360)parameter visibilityTimeout error type"},
			{"change: no queue", "ChangeMessageVisibility", []string{"queueName=none", "receiptHandle=1", "visibilityTimeout=1"}, "4440", "(10100)queue is not existed, or deleted"},
			{"batch change: no name", "BatchChangeMessageVisibility", []string{"receiptHandle.1=1", "visibilityTimeout=1"}, "4000", "(10390)lacked of required parameter queueName"},
			{"batch change: none", "BatchChangeMessageVisibility", []string{"queueName=q", "visibilityTimeout=1"}, "4000", "(10390)lacked of required parameter receiptHandle"},
			{"batch delete: no queue", "BatchDeleteMessage", []string{"queueName=none", "receiptHandle.1=1"}, "4440", "(10100)queue is not existed, or deleted"},
		})
	})
}

// TestHTTPCommonParameters covers the checks that precede the signature check.
func TestHTTPCommonParameters(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		for _, name := range []string{"Timestamp", "Nonce", "SecretId", "Signature"} {
			v := r.sign("POST", fields("Action=ListQueue"))
			v.Del(name)
			r.want(r.post(v.Encode()), refusal("4000", "(10390)lacked of required parameter "+name))
		}
		r.want(r.post(""), refusal("4000", "(10280)action is not existed"))
		r.want(r.post("Action=ListQueue&appId=1"), refusal("4000", "(10390)lacked of required parameter Timestamp"))
		v := r.sign("POST", fields("Action=ListQueue"))
		v.Set("Action", "DeleteQueue")
		r.want(r.post(v.Encode()), refusal("4100", "(10030)authentication failed"))
		v = r.sign("POST", fields("Action=Nonsense"))
		v.Set("Signature", "")
		r.want(r.post(v.Encode()), refusal("4100", "(10030)authentication failed"))
	})
}

func TestHTTPContentEncoding(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		request := r.request("POST", "/", "\x1f\x8b")
		request.Header.Set("Content-Encoding", "gzip")
		r.want(r.send(request), refusal("4000", "(10420)cannot parse body, or request size is more than 1MB"))
	})
}

// TestHTTPQueryAndBody: a POST may carry parameters in both, but no name twice; a GET only in the query.
func TestHTTPQueryAndBody(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		list := `{"code":0,"message":"","requestId":"1","totalCount":0,"queueList":[]}`
		send := func(method, query, body string) string {
			return r.send(r.request(method, "/?"+query, body))
		}
		get := r.sign("GET", fields("Action=ListQueue")).Encode()
		post := r.sign("POST", fields("Action=ListQueue"))
		r.want(send("GET", get, ""), list)
		r.want(send("GET", get, "Action=DeleteQueue&%%%"), list)
		r.want(send("POST", post.Encode(), ""), list)
		split := url.Values{"Action": post["Action"]}
		post.Del("Action")
		r.want(send("POST", split.Encode(), post.Encode()), list)
		r.want(send("POST", split.Encode(), post.Encode()+"&Action=ListQueue"), refusal("4000", "(10330)parameter Action is NOT a repeatable parameter"))
		r.want(send("GET", get+"&x=%z", ""), refusal("4000", "(10420)cannot parse uri, or request size is more than 1MB"))
	})
}

// TestHTTPNumbers covers the syntax of numbers, on a parameter with the range 1 to 43200.
func TestHTTPNumbers(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		for text, module := range map[string]string{
			"1": "", "43200": "", "0030": "", "2": "", "43199": "",
			"0": "10350", "43201": "10350", "-1": "10350", "-0": "10350", "2147483648": "10350", "4294967297": "10350", "9223372036854775808": "10350", "18446744073709551617": "10350", "-9223372036854775809": "10350",
			strings.Repeat("9", 10000): "10350",
			"":                         "10360", " 1": "10360", "1 ": "10360", "+1": "10360", "1.0": "10360", "0x1": "10360", "１": "10360", "1e3": "10360", "NaN": "10360", "-": "10360", "--1": "10360", "1_0": "10360", "true": "10360", "null": "10360",
		} {
			answer := r.do("SetQueueAttributes", "queueName=q", "visibilityTimeout="+text)
			if module == "" && !strings.HasPrefix(answer, `{"code":0,`) || module != "" && !strings.HasPrefix(answer, `{"code":4000,"message":"(`+module+`)parameter visibilityTimeout `) {
				t.Errorf("%.30q: %s", text, answer)
			}
		}
	})
}

func TestHTTPEdgesOfRanges(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		for name, edges := range map[string][2]string{
			"maxMsgHeapNum": {"1000000", "1000000000"}, "pollingWaitSeconds": {"0", "30"}, "visibilityTimeout": {"1", "43200"},
			"maxMsgSize": {"1024", "1048576"}, "msgRetentionSeconds": {"60", "1296000"}, "rewindSeconds": {"0", "345600"},
			"firstQueryInterval": {"1", "3600"}, "maxQueryCount": {"1", "100"}, "maxInFlight": {"1", "10000000"}, "trace": {"false", "true"}, "transaction": {"0", "1"},
		} {
			for i, edge := range edges {
				r.ok("CreateQueue", fmt.Sprintf("queueName=%s-%d", name, i), name+"="+edge)
				r.ok("SetQueueAttributes", "queueName=q", name+"="+edge, "rewindSeconds=0")
			}
		}
		r.ok("CreateQueue", "queueName="+strings.Repeat("q", 64))
		r.ok("CreateQueue", "queueName=a_b-C9", "deadLetterPolicy=")
		for _, delay := range []string{"0", "315360000"} {
			r.ok("SendMessage", "queueName=q", "msgBody=x", "delaySeconds="+delay)
		}
		r.ok("CreateQueue", "queueName=large", "maxMsgSize=1048576")
		r.ok("SendMessage", "queueName=large", "msgBody="+strings.Repeat("%", big))
		r.ok("BatchSendMessage", "queueName=large", "msgBody.1="+strings.Repeat("x", big-1), "msgBody.2=x")
		r.advance(time.Second)
		r.ok("BatchReceiveMessage", "queueName=large", "numOfMsg=1")
	})
}

// TestHTTPLists: numbering of list parameters, and that their order is by number, not by text.
func TestHTTPLists(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=q")
		for _, base := range []int{0, 1} {
			items := []string{"queueName=q"}
			for i := range 16 {
				items = append(items, fmt.Sprintf("msgBody.%d=%d", base+i, i))
			}
			r.ok("BatchSendMessage", items...)
			answer := r.ok("BatchReceiveMessage", "queueName=q", "numOfMsg=16")
			for i, part := range strings.Split(answer, `{"msgBody":`)[1:] {
				if !strings.HasPrefix(part, fmt.Sprintf(`"%d",`, i)) {
					t.Errorf("message %d begins %.20s", i, part)
				}
			}
		}
		for name, module := range map[string]string{
			"msgBody": "10310", "msgBody.": "10310", "msgBody.x": "10310", "msgBody.01": "10310", "msgBody.-1": "10310", "msgBody.1.1": "10310", "msgBody. 1": "10310",
			"msgBody.3": "10380", "msgBody.18446744073709551616": "10380", "msgBodies.2": "", "msgbody.2": "", "xmsgBody.2": "",
		} {
			answer := r.do("BatchSendMessage", "queueName=q", "msgBody.1=x", name+"=y")
			want := `{"code":4000,"message":"(` + module + `)`
			if module == "" {
				want = `{"code":0,`
			}
			if !strings.HasPrefix(answer, want) {
				t.Errorf("%s: %s", name, answer)
			}
		}
	})
}
