package sqs

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/frontend"
	"github.com/opencmq/cmq/internal/frontend/awscall"
	"github.com/opencmq/cmq/internal/frontend/cmqhttp"
)

const twoAttributes = `{"Hello":{"DataType":"String","StringValue":"There"},"General":{"DataType":"String","StringValue":"Kenobi"}}`

func TestLifeOfAMessage(t *testing.T) {
	r := newRig(t)
	sent := parse[sendResult](t, r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"hello","DelaySeconds":10,"MessageAttributes":%s}`, twoAttributes))
	require.Regexp(t, uuid, sent.MessageID)
	require.Equal(t, sendResult{sent.MessageID, "5d41402abc4b2a76b9719d911017c592", "fca026605781cb4126a1e9044df24232", "", ""}, sent)
	require.Equal(t, "{}", r.ok("ReceiveMessage", `{"QueueUrl":"q"}`))
	require.Equal(t, "0 0 1", r.counts("q"))

	r.clock.Advance(11 * time.Second)
	first := r.receive("q")[0]
	require.Equal(t, receivedMessage{
		MessageID: sent.MessageID, ReceiptHandle: first.ReceiptHandle, Body: "hello", MD5OfBody: sent.MD5OfMessageBody,
		MessageAttributes: parse[messageAttributes](t, twoAttributes), MD5OfMessageAttributes: sent.MD5OfMessageAttributes,
		Attributes: map[string]string{
			"SentTimestamp": "1700000000000", "ApproximateFirstReceiveTimestamp": "1700000011000", "ApproximateReceiveCount": "1", "SenderId": "000000000001",
		},
	}, first)
	require.Equal(t, "0 1 0", r.counts("q"))

	change := `{"QueueUrl":"q","ReceiptHandle":%q,"VisibilityTimeout":%d}`
	r.ok("ChangeMessageVisibility", change, first.ReceiptHandle, 100)
	r.clock.Advance(99 * time.Second)
	require.Empty(t, r.receive("q"))
	r.ok("ChangeMessageVisibility", change, first.ReceiptHandle, 0)
	second := r.receive("q")[0]
	require.Equal(t, "2", second.Attributes["ApproximateReceiveCount"])

	r.fails("400 InvalidParameterValue", "ChangeMessageVisibility", change, first.ReceiptHandle, 5)
	r.fails("404 ReceiptHandleIsInvalid", "DeleteMessage", `{"QueueUrl":"q","ReceiptHandle":"garbage"}`)
	r.ok("CreateQueue", `{"QueueName":"other"}`)
	require.Contains(t, r.fails("404 ReceiptHandleIsInvalid", "DeleteMessage", `{"QueueUrl":"other","ReceiptHandle":%q}`, second.ReceiptHandle), "another queue")
	r.ok("DeleteMessage", `{"QueueUrl":"q","ReceiptHandle":%q}`, second.ReceiptHandle)
	require.Equal(t, "0 0 0", r.counts("q"))
}

func TestDigestOfAttributes(t *testing.T) {
	require.Equal(t, "235c5c510d26fb653d073faed50ae77c", messageAttributes{"timestamp": {DataType: "Number", StringValue: "1493147359900"}}.digest())
	require.Equal(t, "9c554bf269f076b0108eb1ac00bb70f0", messageAttributes{"b": {DataType: "Binary", BinaryValue: []byte{2, 3, 4}}}.digest())
}

func TestInvalidMessageIsNotStored(t *testing.T) {
	r := newRig(t)
	r.ok("SetQueueAttributes", `{"QueueUrl":"q","Attributes":{"MaximumMessageSize":"1024"}}`)
	attribute := func(name, dataType, value string) string {
		return fmt.Sprintf(`"MessageBody":"a","MessageAttributes":{"%s":{"DataType":%q,"StringValue":"%s"}}`, name, dataType, value)
	}
	var eleven []string
	for i := range 11 {
		eleven = append(eleven, fmt.Sprintf(`"a%d":{"DataType":"String","StringValue":"v"}`, i))
	}
	for members, want := range map[string]string{
		`"MessageBody":""`:                                                          "MissingParameter",
		`"MessageBody":"\u0001"`:                                                    "InvalidMessageContents",
		`"MessageBody":"\ud83d"`:                                                    "InvalidMessageContents",
		`"MessageBody":"` + strings.Repeat("a", 1025) + `"`:                         "InvalidParameterValue",
		`"MessageBody":"a","DelaySeconds":901`:                                      "InvalidParameterValue",
		`"MessageBody":"a","MessageDeduplicationId":"d"`:                            "InvalidParameterValue",
		`"MessageBody":"a","MessageAttributes":{` + strings.Join(eleven, ",") + `}`: "InvalidParameterValue",
		attribute("n", "String", strings.Repeat("v", 1017)):                         "InvalidParameterValue",
		attribute("aWs.n", "String", "v"):                                           "InvalidParameterValue",
		attribute("cmq.bodyEncoding", "String", "base64"):                           "InvalidParameterValue",
		attribute("a..b", "String", "v"):                                            "InvalidParameterValue",
		attribute("a b", "String", "v"):                                             "InvalidParameterValue",
		attribute("n", "Text", "v"):                                                 "InvalidParameterValue",
		attribute("n", "String.", "v"):                                              "InvalidParameterValue",
		attribute("n", "String", ""):                                                "InvalidParameterValue",
		attribute("n", "Binary", "v"):                                               "InvalidParameterValue",
		attribute("n", "String", `\u0000`):                                          "InvalidParameterValue",
		attribute("n", "Number", "one"):                                             "InvalidParameterValue",
		attribute("n", "Number", "1e127"):                                           "InvalidParameterValue",
		attribute("n", "Number", strings.Repeat("1", 39)):                           "InvalidParameterValue",
		attribute(strings.Repeat("n", 257), "String", "v"):                          "InvalidParameterValue",
		`"MessageBody":"a","MessageGroupId":""`:                                     "InvalidParameterValue",
		`"MessageBody":"a","MessageGroupId":"a b"`:                                  "InvalidParameterValue",
		`"MessageBody":"a","MessageSystemAttributes":` + twoAttributes:              "InvalidParameterValue",
	} {
		r.fails("400 "+want, "SendMessage", `{"QueueUrl":"q",%s}`, members)
	}
	require.Equal(t, "0 0 0", r.counts("q"))
	r.ok("SendMessage", `{"QueueUrl":"q",%s}`, attribute("n", "String", strings.Repeat("v", 1016)))

	for _, member := range []string{`"MaxNumberOfMessages":0`, `"MaxNumberOfMessages":11`, `"WaitTimeSeconds":21`, `"VisibilityTimeout":-1`,
		`"MessageAttributeNames":["` + strings.Repeat("n", maxNameBytes) + `"]`} {
		r.fails("400 InvalidParameterValue", "ReceiveMessage", `{"QueueUrl":"q",%s}`, member)
	}
	require.Equal(t, "1 0 0", r.counts("q"))
	r.ok("PurgeQueue", `{"QueueUrl":"q"}`)
	require.Equal(t, "0 0 0", r.counts("q"))
}

func TestSelectAttributes(t *testing.T) {
	headers := []byte(`{"Hello":"1","Help.Me":"2","General":"3","empty":""}`)
	for patterns, want := range map[string]int{"": 0, "All": 3, ".*": 3, "*": 3, "Hel.*": 2, "Hello General": 2, "hello": 0, "Hel*": 0} {
		require.Len(t, selectAttributes(attributesOfHeaders(headers), strings.Fields(patterns)), want, patterns)
	}
}

func TestBatches(t *testing.T) {
	r := newRig(t)
	entries := func(format string, n int) string {
		var list []string
		for i := range n {
			list = append(list, fmt.Sprintf(format, i))
		}
		return strings.Join(list, ",")
	}
	batch := `{"QueueUrl":"q","Entries":[%s]}`
	for _, action := range []string{"SendMessageBatch", "DeleteMessageBatch", "ChangeMessageVisibilityBatch"} {
		r.fails("400 EmptyBatchRequest", action, batch, "")
		r.fails("400 TooManyEntriesInBatchRequest", action, batch, entries(`{"Id":"%d"}`, 11))
		r.fails("400 BatchEntryIdsNotDistinct", action, batch, `{"Id":"a"},{"Id":"a"}`)
		r.fails("400 InvalidBatchEntryId", action, batch, `{"Id":"a.b"}`)
	}
	r.fails("400 BatchRequestTooLong", "SendMessageBatch", batch, entries(`{"Id":"%d","MessageBody":"`+strings.Repeat("x", 1<<19+1)+`"}`, 2))
	require.Equal(t, "a:MissingParameter", outcomes(t, r.ok("SendMessageBatch", batch, `{"Id":"a"}`)))

	require.Equal(t, "a c d e b:InvalidMessageContents", outcomes(t, r.ok("SendMessageBatch", batch, `{"Id":"a","MessageBody":"a"},{"Id":"b","MessageBody":"\u0000"},`+
		`{"Id":"c","MessageBody":"c","DelaySeconds":60},{"Id":"d","MessageBody":"d","MessageAttributes":`+twoAttributes+`},{"Id":"e","MessageBody":"e"}`)))
	got := r.receive("q")
	require.Equal(t, "a d e", bodies(got))
	require.Equal(t, []int{0, 2, 0}, []int{len(got[0].MessageAttributes), len(got[1].MessageAttributes), len(got[2].MessageAttributes)})

	require.Equal(t, "a d x:ReceiptHandleIsInvalid e:MissingParameter", outcomes(t, r.ok("ChangeMessageVisibilityBatch", batch, fmt.Sprintf(
		`{"Id":"a","ReceiptHandle":%q,"VisibilityTimeout":0},{"Id":"x","ReceiptHandle":"x","VisibilityTimeout":0},`+
			`{"Id":"d","ReceiptHandle":%q,"VisibilityTimeout":500},{"Id":"e","ReceiptHandle":%q}`, got[0].ReceiptHandle, got[1].ReceiptHandle, got[2].ReceiptHandle))))
	require.Equal(t, "1 2 1", r.counts("q"))
	require.Equal(t, "a d e x:ReceiptHandleIsInvalid", outcomes(t, r.ok("DeleteMessageBatch", batch, fmt.Sprintf(
		`{"Id":"x","ReceiptHandle":"x"},{"Id":"a","ReceiptHandle":%q},{"Id":"d","ReceiptHandle":%q},{"Id":"e","ReceiptHandle":%q}`,
		got[0].ReceiptHandle, got[1].ReceiptHandle, got[2].ReceiptHandle))))
	require.Equal(t, "0 0 1", r.counts("q"))
}

// If the whole request failed, an SDK would retry it and store the first entry twice. Only a cluster that is not finalized needs several
// log entries for a batch.
func TestBatchReportsWhatWasStoredBeforeAFailure(t *testing.T) {
	r := newRig(t)
	r.level.Store(uint32(api.Level2))
	r.fake.Answer(func(req api.Request) (*api.Reply, error) {
		if send, is := req.Call.(*api.Send); is && send.Delay > 0 {
			return nil, api.ErrThrottled
		}
		return nil, nil
	})
	body := r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"},{"Id":"b","MessageBody":"b","DelaySeconds":1}]}`)
	require.Equal(t, "a b:RequestThrottled", outcomes(t, body))
	require.Contains(t, body, `"SenderFault":false`)
}

func TestMessagesOfOtherProtocols(t *testing.T) {
	r := newRig(t)
	_, err := frontend.Ask(t.Context(), r.fake, "1", "q", &api.Send{Bodies: [][]byte{{0, 0xff}, []byte("text")}, Headers: [][]byte{nil, []byte(`{"kind":"order"}`)}})
	require.NoError(t, err)
	got := parse[receiveResult](t, r.ok("ReceiveMessage", `{"QueueUrl":"q"}`)).Messages[0]
	require.Equal(t, "AP8=", got.Body)
	require.Equal(t, md5Hex([]byte("AP8=")), got.MD5OfBody)
	require.Equal(t, messageAttributes{"cmq.bodyEncoding": {DataType: "String", StringValue: "base64"}}, got.MessageAttributes, "also if the receive does not ask")
	require.Equal(t, messageAttributes{"kind": {DataType: "String", StringValue: "order"}}, r.receive("q")[0].MessageAttributes)

	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"back","MessageAttributes":%s}`, twoAttributes)
	reply, err := frontend.Ask(t.Context(), r.fake, "1", "q", &api.Receive{Max: 1})
	require.NoError(t, err)
	require.Equal(t, `{"General":"Kenobi","Hello":"There"}`, string(api.HeaderJSON(reply.Messages[0].Headers)))
}

func TestLongPoll(t *testing.T) {
	polls := frontend.NewPolls(1)
	r := newRig(t, func(port *cmqhttp.Config, _ *awscall.Config) { port.Polls = polls })
	r.fake.Waiting, r.fake.Cancelled = make(chan api.ShardID, 1), make(chan api.ShardID, 1)
	const poll = `{"QueueUrl":"q","WaitTimeSeconds":20}`
	start := func(ctx context.Context) <-chan string {
		request, result := r.request("POST", "/", "ReceiveMessage", poll).WithContext(ctx), make(chan string, 1)
		go func() {
			var body strings.Builder
			if response, err := r.client.Do(request); err == nil {
				response.Write(&body)
			}
			result <- body.String()
		}()
		<-r.fake.Waiting
		return result
	}
	waiting := start(t.Context())
	require.Equal(t, "{}", r.ok("ReceiveMessage", poll), "a poll beyond the limit gets no error")
	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"wake"}`)
	require.Contains(t, <-waiting, `"Body":"wake"`)

	free := func() bool { return polls.Open() == 0 }
	require.Eventually(t, free, time.Minute, time.Millisecond)
	ctx, disconnect := context.WithCancel(t.Context())
	start(ctx)
	disconnect()
	<-r.fake.Cancelled
	require.Eventually(t, free, time.Minute, time.Millisecond)

	waiting = start(t.Context())
	polls.End()
	require.Regexp(t, `(?s)^HTTP/1.1 200 OK.*\{\}$`, <-waiting, "a node that stops ends the poll without messages")
}

func TestQueueAtItsInFlightLimitIsEmpty(t *testing.T) {
	r := newRig(t)
	_, err := r.fake.SetQueueAttributes(t.Context(), "1", "q", api.QueueSettings{MaxInFlight: new(int64(1))})
	require.NoError(t, err)
	r.ok("SendMessageBatch", `{"QueueUrl":"q","Entries":[{"Id":"a","MessageBody":"a"},{"Id":"b","MessageBody":"b"}]}`)
	require.Equal(t, "a", bodies(r.receive("q")))
	require.Empty(t, r.receive("q"))
}

func TestDeadLettersAndMoveTasks(t *testing.T) {
	r := newRig(t)
	start := `{"SourceArn":%q,"DestinationArn":%q}`
	r.fails("400 InvalidParameterValue", "StartMessageMoveTask", start, arnOf+"q", "")
	r.ok("CreateQueue", `{"QueueName":"work","Attributes":{"RedrivePolicy":%q}}`, `{"deadLetterTargetArn":"`+arnOf+`q","maxReceiveCount":1}`)
	r.fails("404 ResourceNotFoundException", "StartMessageMoveTask", start, arnOf+"none", "")
	r.fails("404 ResourceNotFoundException", "StartMessageMoveTask", start, arnOf+"q", arnOf+"none")
	require.Equal(t, `{"Results":[]}`, r.ok("ListMessageMoveTasks", `{"SourceArn":%q}`, arnOf+"q"))
	endedTask := func() task {
		for {
			newest := parse[struct{ Results []task }](t, r.ok("ListMessageMoveTasks", `{"SourceArn":%q}`, arnOf+"q")).Results[0]
			if newest.Status != "RUNNING" {
				return newest
			}
		}
	}
	release := func(queue string, m receivedMessage) {
		r.ok("ChangeMessageVisibility", `{"QueueUrl":%q,"ReceiptHandle":%q,"VisibilityTimeout":0}`, queue, m.ReceiptHandle)
	}

	r.ok("SendMessage", `{"QueueUrl":"work","MessageBody":"a"}`)
	r.clock.Advance(time.Second)
	original := r.receive("work")[0]
	release("work", original)
	r.awaitCounts("q", "1 0 0")
	dead := r.receive("q")[0]
	require.Equal(t, original.MessageID, dead.MessageID)
	require.Equal(t, "2", dead.Attributes["ApproximateReceiveCount"])
	require.Equal(t, "1700000000000", dead.Attributes["SentTimestamp"])
	require.Equal(t, arnOf+"work", dead.Attributes["DeadLetterQueueSourceArn"])
	release("q", dead)

	handle := parse[struct{ TaskHandle string }](t, r.ok("StartMessageMoveTask", start, arnOf+"q", "")).TaskHandle
	r.awaitCounts("work", "1 0 0")
	r.awaitCounts("q", "0 0 0")
	for endedTask().ApproximateNumberOfMessagesMoved == 0 { // the source queue learns a moment later that the message has arrived
		runtime.Gosched()
	}
	require.Equal(t, task{
		Status: "COMPLETED", SourceArn: arnOf + "q", ApproximateNumberOfMessagesMoved: 1, ApproximateNumberOfMessagesToMove: 1, StartedTimestamp: 1700000001000,
	}, endedTask())
	r.fails("404 ResourceNotFoundException", "CancelMessageMoveTask", `{"TaskHandle":%q}`, handle)
	r.fails("400 InvalidParameterValue", "CancelMessageMoveTask", `{"TaskHandle":"x"}`)

	release("work", r.receive("work")[0])
	r.awaitCounts("q", "1 0 0")
	r.ok("CreateQueue", `{"QueueName":"other"}`)
	r.clock.Advance(time.Second)
	r.ok("StartMessageMoveTask", start, arnOf+"q", arnOf+"other")
	r.awaitCounts("other", "1 0 0")
	require.Equal(t, "1", r.receive("other")[0].Attributes["ApproximateReceiveCount"], "a moved message starts again")
	require.Equal(t, "COMPLETED", endedTask().Status)

	r.ok("SendMessage", `{"QueueUrl":"q","MessageBody":"not a dead letter"}`)
	r.ok("StartMessageMoveTask", start, arnOf+"q", "")
	require.Equal(t, "FAILED", endedTask().Status, "the task has left a message behind")
}

func TestCancelMoveTask(t *testing.T) {
	r := newRig(t)
	r.ok("CreateQueue", `{"QueueName":"work","Attributes":{"RedrivePolicy":%q}}`, `{"deadLetterTargetArn":"`+arnOf+`q","maxReceiveCount":1}`)
	for range 40 {
		_, err := frontend.Ask(t.Context(), r.fake, "1", "q", &api.Send{Bodies: [][]byte{{'a'}, {'b'}, {'c'}, {'d'}, {'e'}}})
		require.NoError(t, err)
	}
	start := fmt.Sprintf(`{"SourceArn":%q,"DestinationArn":%q,"MaxNumberOfMessagesPerSecond":1}`, arnOf+"q", arnOf+"work")
	handle := parse[struct{ TaskHandle string }](t, r.ok("StartMessageMoveTask", "%s", start)).TaskHandle
	r.fails("400 InvalidParameterValue", "StartMessageMoveTask", "%s", start)
	newest := func() task {
		return parse[struct{ Results []task }](t, r.ok("ListMessageMoveTasks", `{"SourceArn":%q}`, arnOf+"q")).Results[0]
	}
	running := newest()
	require.Equal(t, []any{"RUNNING", handle, arnOf + "work", int64(1)}, []any{running.Status, running.TaskHandle, running.DestinationArn, running.MaxNumberOfMessagesPerSecond})
	require.Contains(t, r.ok("CancelMessageMoveTask", `{"TaskHandle":%q}`, handle), "ApproximateNumberOfMessagesMoved")
	require.Equal(t, "CANCELLED", newest().Status)
}
