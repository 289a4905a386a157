package protocol

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// jobPause is enough for all pauses of a job that has a few messages and no low rate limit.
const jobPause = 200 * time.Millisecond

// whenIdle checks that the response to an action contains a text, after the server has finished its background work.
func (r *httpRig) whenIdle(has, action string, items ...string) {
	r.t.Helper()
	r.awaitIdle()
	require.Contains(r.t, r.do(action, items...), has)
}

// TestHTTPJobs redrives dead letters, moves messages, and deletes some.
func TestHTTPJobs(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=dead")
		r.ok("CreateQueue", "queueName=orders", `deadLetterPolicy={"deadLetterQueue":"dead","policy":0,"maxReceiveCount":1}`)
		r.want(r.do("ListJob"), `{"code":0,"message":"","requestId":"1","jobList":[]}`)
		r.ok("BatchSendMessage", "queueName=orders", "msgBody.1=a", "msgBody.2=b", "msgBody.3=c")
		r.ok("BatchReceiveMessage", "queueName=orders", "numOfMsg=16")
		r.advance(30 * time.Second) // their locks end
		r.whenIdle(`"activeMsgNum":3`, "GetQueueAttributes", "queueName=dead")
		r.advance(90 * time.Second)

		// One message is received in the meantime, and stays in the queue.
		r.want(r.do("ReceiveMessage", "queueName=dead"), `{"code":0,"message":"","requestId":"1","msgBody":"a","msgId":"#1","receiptHandle":"#7","enqueueTime":1700000030,"firstDequeueTime":1700000120,"nextVisibleTime":1700000150,"dequeueCount":1,"originalQueueId":"queue-00000002","originalEnqueueTime":1700000000,"originalDequeueCount":1,"originalDeadLetterReason":"maxReceiveCount"}`)
		r.want(r.do("StartJob", "queueName=dead", "jobType=redrive", "jobId=7", "sourceQueueName=orders", "messagesPerSecond=1000"),
			`{"code":0,"message":"","requestId":"1","jobInfo":{"jobId":"7","queueName":"dead","jobType":"redrive","state":"running","sourceQueueName":"orders","messagesPerSecond":1000,"searchedMsgNum":0,"doneMsgNum":0,"leavingMsgNum":0,"returnedMsgNum":0}}`)
		r.pause(jobPause)
		r.whenIdle(`"activeMsgNum":2`, "GetQueueAttributes", "queueName=orders")
		done := `{"jobId":"7","queueName":"dead","jobType":"redrive","state":"done","sourceQueueName":"orders","messagesPerSecond":1000,` +
			`"searchedMsgNum":2,"doneMsgNum":2,"leavingMsgNum":0,"returnedMsgNum":0,"notDeadMsgNum":0,"sourceGoneMsgNum":0,"lockedMsgNum":1,"delayedMsgNum":0}`
		r.pause(jobPause)
		r.whenIdle(done, "ListJob")
		r.want(r.do("SetJobState", "queueName=dead", "jobId=7", "state=cancelled"), refusal("4440", "(10900)job is not existed, or over"))
		r.want(r.do("BatchReceiveMessage", "queueName=orders", "numOfMsg=16"), `{"code":0,"message":"","requestId":"1","msgInfoList":[`+
			`{"msgBody":"b","msgId":"#2","receiptHandle":"#8","enqueueTime":1700000000,"firstDequeueTime":1700000120,"nextVisibleTime":1700000150,"dequeueCount":1},`+
			`{"msgBody":"c","msgId":"#3","receiptHandle":"#9","enqueueTime":1700000000,"firstDequeueTime":1700000120,"nextVisibleTime":1700000150,"dequeueCount":1}]}`)

		// A message keeps the fields about its original queue when it is moved to a third queue.
		r.advance(30 * time.Second)
		r.whenIdle(`"activeMsgNum":3`, "GetQueueAttributes", "queueName=dead")
		r.ok("CreateQueue", "queueName=shelf")
		r.ok("StartJob", "queueName=dead", "jobType=move", "targetQueueName=Shelf", "startEnqueueTime="+r.unix(100))
		r.pause(jobPause)
		r.whenIdle(`"activeMsgNum":2`, "GetQueueAttributes", "queueName=shelf")
		r.want(r.do("ReceiveMessage", "queueName=shelf"), `{"code":0,"message":"","requestId":"1","msgBody":"b","msgId":"#2","receiptHandle":"#10","enqueueTime":1700000150,"firstDequeueTime":1700000150,"nextVisibleTime":1700000180,"dequeueCount":1,"originalQueueId":"queue-00000002","originalEnqueueTime":1700000000,"originalDequeueCount":1,"originalDeadLetterReason":"maxReceiveCount"}`)
		r.pause(jobPause)
		r.whenIdle(`"state":"done"`, "ListJob")
		r.ok("StartJob", "queueName=dead", "jobType=delete", "searchWord=A")
		r.pause(jobPause)
		r.whenIdle(`"activeMsgNum":0`, "GetQueueAttributes", "queueName=dead")
	})
}

func TestHTTPJobsThatAreRefused(t *testing.T) {
	withHTTP(t, func(t *testing.T, r *httpRig) {
		r.ok("CreateQueue", "queueName=orders")
		for _, row := range []struct{ items, code, message string }{
			{"queueName=none jobType=redrive", "4440", "(10100)queue is not existed, or deleted"},
			{"queueName=orders jobType=move targetQueueName=none", "4440", "(10100)queue is not existed, or deleted"},
			{"queueName=orders jobType=redrive sourceQueueName=none", "4440", "(10100)queue is not existed, or deleted"},
			{"queueName=orders jobType=move targetQueueName=ORDERS", "4000", "(10910)messages cannot be moved to the queue in which they are"},
			{"queueName=orders jobType=move", "4000", "(10390)lacked of required parameter targetQueueName"},
			{"queueName=orders", "4000", "(10390)lacked of required parameter jobType"},
			{"queueName=orders jobType=copy", "4000", "(10350)parameter jobType value or length is out of range"},
			{"queueName=orders jobType=delete messagesPerSecond=0", "4000", "(10350)parameter messagesPerSecond value or length is out of range"},
			{"queueName=orders jobType=delete", "4000", "(10390)lacked of required parameter searchWord, jsonPath, msgId, startEnqueueTime, endEnqueueTime or sourceQueueName"},
			{"queueName=orders jobType=delete searchWord=", "4000", "(10350)parameter searchWord value or length is out of range"},
			{"queueName=orders jobType=delete jsonPath=", "4000", "(10350)parameter jsonPath value or length is out of range"},
			{"queueName=orders jobType=delete jsonValue=", "4000", "(10390)lacked of required parameter jsonPath"},
			{"queueName=orders jobType=delete msgId=", "4000", "(10360)parameter msgId error type"},
			{"queueName=orders jobType=delete startEnqueueTime=", "4000", "(10360)parameter startEnqueueTime error type"},
			{"queueName=orders jobType=delete endEnqueueTime=", "4000", "(10360)parameter endEnqueueTime error type"},
			{"queueName=orders jobType=delete sourceQueueName=", "4000", "(10020)queue name format error"},
			{"queueName=orders jobType=redrive jobId=0", "4000", "(10350)parameter jobId value or length is out of range"},
		} {
			r.want(r.do("StartJob", strings.Fields(row.items)...), refusal(row.code, row.message))
		}
		r.want(r.do("SetJobState", "queueName=orders", "jobId=1", "state=paused"), refusal("4440", "(10900)job is not existed, or over"))
		r.want(r.do("SetJobState", "queueName=orders", "jobId=1", "state=done"), refusal("4000", "(10350)parameter state value or length is out of range"))
		r.want(r.do("SetJobState", "queueName=orders", "state=paused"), refusal("4000", "(10390)lacked of required parameter jobId"))
		r.want(r.do("ListJob"), `{"code":0,"message":"","requestId":"1","jobList":[]}`)
		r.ok("StartJob", "queueName=orders", "jobType=delete", "jobId=5", "messagesPerSecond=1", "searchWord=a")
		r.whenIdle(`"jobId":"5"`, "ListJob")
	})
}
